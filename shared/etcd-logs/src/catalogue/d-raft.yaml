# The format is described in docs/reference/log-signatures.md; `cargo test -p etcd-logs` checks every entry.
group: D
title: "Raft state"
signatures:

  - id: raft-tocommit
    severity: fatal
    rank: 10
    title: "acknowledged raft entries of this member are gone"
    cause: "entries up to {commit} were acknowledged but the raft log ends at {last}: data was wiped or rolled back under the same member id"
    meaning: >-
      The leader holds more entries as committed than this member has, although this member
      once acknowledged them: its data was wiped or rolled back while it kept its member id
      (VM snapshot, old backup, tmpfs, a disk that lies about fsync).
    remedy: >-
      Remove the member, move its data aside and add it as a new one with a new id. Never
      start emptied data under the old id.
    command: "kubectl etcd-replace node {member}"
    references:
      - "etcd#8935"
      - "etcd#10817"
      - "etcd#13509"
      - "etcd#15699"
      - "etcd#20269"
      - "raft log.go"
    texts:
      - text: "tocommit({commit:int}) is out of range [lastIndex({last:int})]. Was the raft log corrupted, truncated, or lost?"
        kind: any
        in: "etcd 3.3.27 .. raft 3.6.0"

  - id: raft-commit-range
    severity: fatal
    rank: 10
    title: "the stored raft state points outside the raft log"
    cause: "the stored commit index {commit} lies outside the raft log [{first}, {last}]"
    meaning: >-
      The hard state in the WAL names a commit index that the log does not contain.
    remedy: >-
      Remove the member, move its data aside and add it as a new one.
    command: "kubectl etcd-replace node {member}"
    references:
      - "etcd#3591"
      - "raft raft.go"
    texts:
      - text: "state.commit {commit:int} is out of range [{first:int}, {last:int}]"
        kind: any
        in: "etcd 3.3.27 .. raft 3.6.0"

  - id: raft-conflict
    severity: fatal
    rank: 10
    title: "two different raft histories meet"
    cause: "raft entry {entry} contradicts an entry that was already committed (up to {committed})"
    meaning: >-
      A peer sent an entry that contradicts one already committed here: a member of a restored
      or forced new cluster talks to the old one.
    remedy: >-
      Find out which history is the true one (the cluster that the API server uses, the higher
      revision). Stop the members of the other one, move their data aside, and let them join again
      as new members.
    command: "kubectl etcd-replace node {member}"
    references:
      - "etcd docs: op-guide/recovery"
      - "raft log.go"
    texts:
      - text: "entry {entry:int} conflict with committed entry [committed({committed:int})]"
        kind: any
        in: "etcd 3.3.27 .. raft 3.6.0"

  - id: raft-election
    severity: warning
    rank: 56
    title: "the member starts elections"
    meaning: >-
      No heartbeat of a leader came within the election timeout. Once is normal at a start;
      again and again with a growing term means no quorum, a broken network, or a stalled disk
      or CPU.
    remedy: >-
      Count the voters that can be reached; check port 2380 in both directions, TLS, disk
      latency and CPU.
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
    title: "the leader was lost or changed"
    meaning: >-
      This member saw its leader go or be replaced. A few changes are harmless; four within a
      quarter of an hour is where the usual alert fires.
    remedy: >-
      Look at disk, network and CPU of the old leader.
    echo: true
    at_least: 4
    over_when: [ready, leader]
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
    title: "the leader stepped down because it lost the quorum"
    meaning: >-
      The leader heard nothing from a majority for a whole election timeout and gave up its
      role.
    remedy: >-
      Bring the other members or the network between them back.
    over_when: [ready, leader]
    references:
      - "raft raft.go"
    texts:
      - text: "{member:hex} stepped down to follower since quorum is not active"
        kind: any
        in: "etcd 3.3.27 .. raft 3.6.0"
