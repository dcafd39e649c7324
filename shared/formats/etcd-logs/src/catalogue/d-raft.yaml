# The format is described in docs/development/design/log-signatures.md; `cargo test -p etcd-logs` checks every entry.
group: D
title: "Raft state"
signatures:

  - id: raft-tocommit
    severity: fatal
    rank: 10
    role: member
    origin: data
    writers: any
    title: "this member lost raft entries that it had acknowledged"
    cause: "entries up to {commit} were acknowledged but the raft log ends at {last}: data was wiped or rolled back under the same member id"
    meaning: >-
      The leader has committed entries that this member acknowledged but no longer has. Its data
      was wiped or rolled back while it kept its member ID. Causes include a VM snapshot, an old
      backup, tmpfs, and a disk that ignores fsync.
    remedy: >-
      Replace this member so that it joins with a new ID. Never start an empty data directory
      under the old ID.
    command: replace-member
    references:
      - "etcd#8935"
      - "etcd#10817"
      - "etcd#13509"
      - "etcd#15699"
      - "etcd#20269"
      - "raft log.go"
    texts:
      - text: "tocommit({commit:int}) is out of range [lastIndex({last:int})]"
        kind: any
        in: "etcd 3.3.27 .. raft 3.6.0"

  - id: raft-commit-range
    severity: fatal
    rank: 10
    role: member
    origin: data
    writers: any
    title: "the stored raft state points outside the raft log"
    cause: "the stored commit index {commit} is outside the raft log [{first}, {last}]"
    meaning: >-
      The hard state in the WAL names a commit index that the log does not contain.
    remedy: >-
      Replace this member while the others have quorum.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead.
    command: replace-member
    references:
      - "etcd#3591"
      - "raft raft.go"
    texts:
      - text: "state.commit {commit:int} is out of range [{first:int}, {last:int}]"
        kind: any
        in: "etcd 3.3.27 .. raft 3.6.0"
      - text: ") is out of range [prevApplied("
        kind: any
      - text: "unexpected committed entry index"
        kind: zap-msg
      - text: "first index of committed entry["
        kind: capnslog

  - id: raft-conflict
    severity: fatal
    rank: 10
    role: member
    origin: data
    writers: any
    title: "members have conflicting raft histories"
    cause: "raft entry {entry} conflicts with a committed entry (committed up to {committed})"
    meaning: >-
      A peer sent an entry that contradicts one already committed here: a member of a restored or
      forced new cluster is connected to the old cluster.
    remedy: >-
      Find out which members the API server uses and which have the higher revision. Stop the
      other members and replace them one at a time.
    command: replace-member
    references:
      - "etcd docs: op-guide/recovery"
      - "raft log.go"
    texts:
      - text: "entry {entry:int} conflict with committed entry [committed({committed:int})]"
        kind: any
        in: "etcd 3.3.27 .. raft 3.6.0"

  - id: raft-confstate
    severity: fatal
    rank: 14
    role: member
    origin: data
    writers: any
    title: "the stored raft state has no member configuration"
    meaning: >-
      etcd 3.7 starts from the latest snapshot record in the WAL, and that record does not list
      the voting members.
    remedy: >-
      Replace this member while the others have quorum.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead.
    command: replace-member
    references:
      - "etcd etcdserver/server.go"
    texts:
      - text: "panic: empty confstate"
        kind: plain
        in: "etcd 3.7.1 .. etcd 3.7.1"

  - id: raft-election
    severity: warning
    rank: 56
    role: symptom
    origin: other
    writers: any
    title: "the member keeps starting elections"
    meaning: >-
      No heartbeat arrived from a leader within the election timeout. One election at startup is
      normal. Repeated elections mean lost quorum, a network problem, or a stalled disk or CPU.
    remedy: >-
      Check that a majority of voting members is running and reachable on port 2380. Then check
      disk latency and CPU.
    echo: true
    at_least: 3
    over_when: [ready, leader]
    references:
      - "raft raft.go"
      - "Rancher docs: troubleshooting etcd"
    texts:
      - text: "{member:hex} is starting a new election at term {term:int}"
        kind: any
        in: "etcd 3.3.27 .. raft 3.6.0"

  - id: raft-lostleader
    severity: warning
    rank: 57
    role: symptom
    origin: other
    writers: any
    title: "the leader was lost or changed"
    meaning: >-
      This member lost its leader or saw a new one. Occasional changes are harmless. etcd's
      standard alert fires at four changes in 15 minutes.
    remedy: >-
      Check disk latency, network and CPU on the previous leader.
    echo: true
    at_least: 4
    over_when: [ready, leader]
    explained_by: [slow-fsync, slow-heartbeat]
    references:
      - "raft node.go"
      - "etcd contrib/mixin: etcdHighNumberOfLeaderChanges"
    texts:
      - text: "raft.node: {member:hex} lost leader {leader:hex} at term {term:int}"
        kind: any
        in: "etcd 3.3.27 .. raft 3.6.0"
      - text: "raft.node: {member:hex} changed leader from {from:hex} to {to:hex} at term {term:int}"
        kind: any
        in: "etcd 3.3.27 .. raft 3.6.0"

  - id: raft-stepdown
    severity: warning
    rank: 54
    role: peer
    origin: other
    writers: any
    title: "the leader stepped down because it lost quorum"
    meaning: >-
      The leader had no response from a majority within the election timeout, so it stepped down.
    remedy: >-
      Start the members that are down, or restore the network between the members.
    over_when: [ready, leader]
    references:
      - "raft raft.go"
    texts:
      - text: "{member:hex} stepped down to follower since quorum is not active"
        kind: any
        in: "etcd 3.3.27 .. raft 3.6.0"
