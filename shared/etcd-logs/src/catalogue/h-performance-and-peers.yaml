# The format is described in docs/reference/log-signatures.md; `cargo test -p etcd-logs` checks every entry.
group: H
title: "Slow disk, slow network, overload, clocks, peers"
signatures:

  - id: slow-apply
    severity: warning
    rank: 63
    title: "requests take too long"
    meaning: >-
      Applying a request took more than 100 ms: a slow disk, too little CPU, or very large
      ranges.
    remedy: >-
      Look at the p99 of wal_fsync and backend_commit, at CPU throttling and at large LIST
      requests.
    at_least: 5
    references:
      - "etcd docs: faq"
      - "etcd etcdserver/util.go"
    texts:
      - text: "read-only range request {request:any} took too long ({took:duration}) to execute"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "apply request took too long"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"

  - id: slow-fsync
    severity: warning
    rank: 60
    title: "the disk is slow"
    cause: "an fdatasync of the write-ahead log took {took}"
    meaning: >-
      Writing the log to disk (fdatasync) took more than a second.
    remedy: >-
      Give etcd an SSD of its own; `fio --fdatasync=1` should show a p99 below 10 ms. Keep
      neighbours off the disk.
    at_least: 2
    references:
      - "etcd docs: op-guide/hardware"
      - "etcd docs: faq"
      - "etcd wal/wal.go"
    texts:
      - text: "sync duration of {took:duration}, expected less than {limit:duration}"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "slow fdatasync"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"

  - id: slow-heartbeat
    severity: warning
    rank: 62
    title: "the leader sends its heartbeats late"
    meaning: >-
      The leader missed its heartbeat interval because disk, CPU or network stalled. Elections
      follow.
    remedy: >-
      As for a slow disk; look at CPU limits too. Change heartbeat and election times only for
      a high round-trip time.
    at_least: 3
    references:
      - "etcd docs: faq"
      - "etcd docs: tuning"
      - "etcd etcdserver/raft.go"
    texts:
      - text: "failed to send out heartbeat on time (exceeded the {interval:duration} timeout for {over:duration}, to {peer:hex})"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "server is likely overloaded"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "leader failed to send out heartbeat on time; took too long, leader is overloaded likely from slow disk"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"

  - id: slow-readindex
    severity: warning
    rank: 58
    title: "linearizable reads cannot be confirmed"
    meaning: >-
      The leader does not confirm reads in time: no quorum, no leader, or a slow network.
    remedy: >-
      Check that there is a leader and that the peers reach each other.
    echo: true
    at_least: 3
    over_when: [ready, leader]
    references:
      - "etcd etcdserver/v3_server.go"
    texts:
      - text: "waiting for ReadIndex response took too long, retrying"
        kind: zap-msg
        in: "etcd 3.4.45 .. etcd 3.7.1"
      - text: "timed out waiting for read index response (local node might have slow network)"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "ignored out-of-date read index response"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: clock
    severity: warning
    rank: 64
    title: "the clocks of two members differ"
    cause: "the clock of peer {peer} differs by {drift}"
    meaning: >-
      A peer's clock is off by more than a second. Raft does not need clocks; leases,
      certificates and whoever reads the logs do.
    remedy: >-
      Repair NTP or chrony on both hosts.
    repeats_seconds: 30
    references:
      - "etcd docs: faq"
      - "etcd rafthttp/probing_status.go"
    texts:
      - text: "the clock difference against peer {peer:hex} is too high [{drift:duration} > {limit:duration}]"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "prober found high clock drift"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"

  - id: peer-unhealthy
    severity: warning
    rank: 50
    title: "a peer cannot be reached"
    cause: "peer {peer} cannot be reached"
    meaning: >-
      The peer port (2380) of another member does not answer; the error says why (refused,
      timeout, x509).
    remedy: >-
      Follow the error; look at the process of that peer and at the firewall.
    echo: true
    repeats_seconds: 30
    over_when: [ready, peer]
    references:
      - "etcd rafthttp/probing_status.go"
    texts:
      - text: "health check for peer {peer:hex} could not connect: {reason:any}"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "prober detected unhealthy status"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"

  - id: peer-lost
    severity: warning
    rank: 51
    title: "the connection to a peer broke"
    cause: "the connection to peer {peer} broke"
    meaning: >-
      A stream to another member was lost.
    remedy: >-
      If it is one peer, look at that peer; if it is all of them, look at this host.
    echo: true
    over_when: [ready, peer]
    references:
      - "etcd rafthttp/stream.go"
      - "etcd rafthttp/peer_status.go"
    texts:
      - text: "lost the TCP streaming connection with peer {peer:hex} ({stream:any})"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "lost TCP streaming connection with remote peer"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
      - text: "peer {peer:hex} became inactive (message send to peer failed)"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "peer became inactive (message send to peer failed)"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"

  - id: peer-dropped
    severity: warning
    rank: 55
    title: "messages to a peer were dropped"
    cause: "messages to peer {peer} were dropped: its sending buffer is full"
    meaning: >-
      The buffer towards a peer is full: the peer is too slow or the network is saturated.
    remedy: >-
      Check bandwidth, MTU and packet loss between the hosts and the load of that peer.
    echo: true
    over_when: [ready, peer]
    references:
      - "etcd rafthttp/peer.go"
    texts:
      - text: "dropped internal raft message to {peer:hex} since {buffer:any}'s sending buffer is full (bad/overloaded network)"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "dropped internal Raft message since sending buffer is full"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
      - text: "overloaded network"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: peer-url
    severity: warning
    rank: 53
    title: "a member does not tell its version"
    cause: "member {peer} does not answer at {url}"
    meaning: >-
      The leader asks every member for its version and one does not answer.
    remedy: >-
      As for an unreachable peer.
    echo: true
    over_when: [ready, peer, leader]
    references:
      - "etcd etcdserver/cluster_util.go"
    texts:
      - text: "failed to reach the peerURL({url:any}) of member {peer:hex} ({reason:any})"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "failed to reach the peer URL"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"

  - id: no-leader
    severity: critical
    rank: 52
    title: "there is no leader"
    meaning: >-
      Clients get this while no leader, or no stable one, is elected.
    remedy: >-
      Count the voters that can be reached. If the quorum is lost bring members back; only
      then think of disaster recovery.
    over_when: [ready, leader]
    references:
      - "etcd etcdserver/errors"
    texts:
      - text: "etcdserver: no leader"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "etcdserver: leader changed"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: timeout
    severity: error
    rank: 59
    title: "requests time out"
    meaning: >-
      A proposal was not committed in time: no quorum, an election, or a slow disk.
    remedy: >-
      As for a missing leader or a slow disk.
    at_least: 2
    over_when: [ready, leader]
    references:
      - "etcd etcdserver/errors"
    texts:
      - text: "etcdserver: request timed out"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "etcdserver: request timed out, possibly due to previous leader failure"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "etcdserver: request timed out, possibly due to connection lost"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: overload
    severity: error
    rank: 61
    title: "requests are refused: too many or too large"
    meaning: >-
      The applied index lags the committed one by more than 5000 entries, or a request is
      larger than --max-request-bytes (1.5 MiB if not set).
    remedy: >-
      Reduce the load or speed up the disk; split the large object.
    references:
      - "etcd docs: dev-guide/limit"
      - "etcd etcdserver/errors"
    texts:
      - text: "etcdserver: too many requests"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "etcdserver: request is too large"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: publish
    severity: warning
    rank: 58
    title: "the member cannot publish itself"
    meaning: >-
      The member runs but reaches no quorum to announce its name and client URLs, so the
      member list shows it as unstarted.
    remedy: >-
      See the peers and the quorum.
    echo: true
    over_when: [ready, leader]
    references:
      - "etcd etcdserver/server.go"
    texts:
      - text: "publish error: {reason:any}"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "failed to publish local member to cluster through raft"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"

  - id: stopped
    severity: info
    rank: 90
    title: "a request met a stopping server"
    meaning: >-
      A request arrived while this etcd was shutting down.
    remedy: >-
      Look for the reason of the shutdown just before.
    echo: true
    references:
      - "etcd etcdserver/errors"
    texts:
      - text: "etcdserver: server stopped"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: fd-limit
    severity: warning
    rank: 33
    title: "file descriptors run out"
    meaning: >-
      More than four fifths of the allowed file descriptors are in use, or none are left.
    remedy: >-
      Raise LimitNOFILE or the ulimit and look for clients that leak connections.
    references:
      - "etcd etcdserver/metrics.go"
    texts:
      - text: "80% of the file descriptor limit is used [used = {used:int}, limit = {limit:int}]"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "80% of file descriptors are used"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
      - text: "too many open files"
        kind: os

  - id: oom
    severity: fatal
    rank: 19
    title: "etcd ran out of memory"
    meaning: >-
      The process could not get memory or was killed for using too much: a large database,
      many watchers, or very large ranges.
    remedy: >-
      Raise the memory limit and reduce the size of the database.
    references:
      - "etcd docs: op-guide/hardware"
      - "kernel and container runtime"
    texts:
      - text: "cannot allocate memory"
        kind: os
      - text: "Killed"
        kind: plain
        whole: true
      - text: "OOMKilled"
        kind: os
      - text: "exit code 137"
        kind: os
      - text: "Out of memory: Killed process {pid:int} (etcd)"
        kind: os
      - text: "Memory cgroup out of memory: Killed process {pid:int} (etcd)"
        kind: os
