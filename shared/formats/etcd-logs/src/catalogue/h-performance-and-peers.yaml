# The format is described in docs/development/design/log-signatures.md; `cargo test -p etcd-logs` checks every entry.
group: H
title: "Slow disk, slow network, overload, clocks, peers"
signatures:

  - id: slow-apply
    severity: warning
    rank: 63
    role: slowness
    rule: slow-applies
    origin: other
    writers: any
    title: "requests take too long"
    meaning: >-
      Applying a request took more than 100 ms because of a slow disk, too little CPU, or very large
      ranges.
    remedy: >-
      Check disk latency (the wal_fsync and backend_commit metrics), free memory, CPU throttling and large
      LIST requests.
    at_least: 5
    explained_by: [expensive-read]
    references:
      - "etcd docs: faq"
      - "etcd etcdserver/util.go"
    texts:
      - text: "took too long ({took:duration}) to execute"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "apply request took too long"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
      - text: "apply entries took too long [{took:duration} for "
        kind: capnslog

  - id: expensive-read
    severity: warning
    rank: 63
    role: slowness
    rule: slow-applies
    origin: other
    writers: any
    title: "a client makes expensive reads"
    cause: "reading ranges takes too long, most recently {keys} keys from {key}"
    meaning: >-
      The trace of a slow request shows that it spent most of its time reading a range of keys,
      and not waiting for other members. A lack of CPU makes such reads slower.
    remedy: >-
      Make the client use a watch, or read less at a time. If the range is small, check the
      member's CPU.
    details: >-
      On Kubernetes, the API server's audit log shows who makes these LIST requests.
    at_least: 5
    references:
      - "etcd pkg/traceutil/trace.go"
    texts:
      - text: "range_begin:{key:any}; range_end:{end:any}; response_count:{keys:int};"
        kind: any
        in: "etcd 3.5.0 .. etcd 3.7.1"
        except: ["range_end:;", "response_count:0;"]
        steps:
          - "range keys from bolt db"
          - "range keys from in-memory index tree"
          - "count revisions from in-memory index tree"
          - "filter and sort the key-value pairs"
          - "assemble the response"

  - id: request-waited
    severity: info
    rank: 65
    role: slowness
    origin: other
    writers: any
    title: "requests waited for raft"
    meaning: >-
      The trace of a slow request shows that it spent most of its time waiting for the leader, a
      disk or earlier entries. Its key says nothing about the cause.
    remedy: >-
      Do not look for the cause in these requests. Check the cluster with `--ssh` while it is
      slow, which compares the members' disks, CPUs and links.
    references:
      - "etcd etcdserver/v3_server.go"
    texts:
      - text: "'agreement among raft nodes before linearized reading'"
        kind: any
        in: "etcd 3.5.0 .. etcd 3.7.1"
        steps: ["agreement among raft nodes before linearized reading"]
      - text: "'process raft request'"
        kind: any
        in: "etcd 3.5.0 .. etcd 3.7.1"
        steps: ["process raft request"]

  - id: slow-fsync
    severity: warning
    rank: 60
    role: slowness
    rule: disk-slow
    origin: other
    writers: any
    title: "the disk is slow"
    cause: "an fdatasync of the write-ahead log took {took}"
    meaning: >-
      Writing the log to disk (fdatasync) took more than a second.
    remedy: >-
      Move etcd to a dedicated SSD. The 99th percentile of fdatasync latency should be below 10
      ms.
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
    role: slowness
    rule: heartbeats-missed
    origin: other
    writers: any
    title: "the leader is sending heartbeats late"
    meaning: >-
      The leader missed its heartbeat interval because disk, CPU or network stalled. Elections
      follow.
    remedy: >-
      Check disk latency and CPU limits on the leader. Raise --heartbeat-interval and
      --election-timeout only if network latency is high.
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
      - text: "failed to send out heartbeat on time (exceeded the {interval:duration} timeout for {over:duration})"
        kind: capnslog

  - id: slow-readindex
    severity: warning
    rank: 58
    role: symptom
    origin: other
    writers: any
    title: "linearizable reads are timing out"
    meaning: >-
      The leader does not confirm reads in time. The cluster has no quorum or no leader, or the
      network is slow.
    remedy: >-
      Check that the cluster has a leader and that the members can reach each other on port 2380.
      If so, check disk latency and CPU load on each member.
    echo: true
    at_least: 3
    over_when: [ready, leader]
    explained_by: [slow-fsync, slow-heartbeat]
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
    role: slowness
    rule: clock-differs
    origin: other
    writers: any
    title: "the clocks of two members differ"
    cause: "the clock of peer {peer} differs by {drift}, or its response was delayed"
    meaning: >-
      A peer's clock differs by more than a second. Raft does not depend on clocks, but leases
      and certificates do.
    remedy: >-
      Fix time synchronization (NTP or chrony) on both hosts.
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

  - id: snapshot-catch-up
    severity: warning
    rank: 50
    role: peer
    origin: other
    writers: any
    title: "the member is catching up with a snapshot from the leader"
    meaning: >-
      The leader sends its whole database to a member that is new or far behind. The member's
      requests time out until it has received and installed the snapshot.
    remedy: >-
      Wait, and do not restart the member, because the transfer would start again. If it keeps
      receiving snapshots, check its disk and its network connection to the leader.
    repeats_seconds: 300
    over_when: [ready, applied]
    references:
      - "etcd rafthttp/http.go"
    texts:
      - text: "receiving database snapshot"
        kind: any
      - text: "received and saved database snapshot"
        kind: any

  - id: peer-unhealthy
    severity: warning
    rank: 50
    role: peer
    origin: other
    writers: any
    title: "a peer is unreachable"
    cause: "peer {peer} is unreachable"
    meaning: >-
      The peer port (2380) of another member does not respond. The error gives the reason (refused,
      timeout, x509).
    remedy: >-
      Check that etcd is running on that peer and that its peer port (2380) is reachable from
      this host.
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
    role: peer
    origin: other
    writers: any
    title: "the connection to a peer was lost"
    cause: "the connection to peer {peer} was lost"
    meaning: >-
      A stream to another member was lost.
    remedy: >-
      Check that etcd is running on that peer. If all peers are affected, check this host's
      network.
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
    role: symptom
    origin: other
    writers: any
    title: "messages to a peer were dropped"
    cause: "messages to peer {peer} were dropped because the send buffer is full"
    meaning: >-
      The send buffer for a peer is full: the peer is too slow or the network is saturated.
    remedy: >-
      Check the load on that peer, and the bandwidth, MTU and packet loss between the hosts.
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
    role: peer
    origin: other
    writers: any
    title: "a member's peer URL is unreachable"
    cause: "member {peer} is unreachable at {url}"
    meaning: >-
      The leader asks every member for its version and one does not answer.
    remedy: >-
      Check that etcd is running on that peer and that its peer port (2380) is reachable from
      this host.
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
    role: peer
    origin: other
    writers: any
    title: "there is no leader"
    meaning: >-
      Clients receive this error while the cluster has no stable leader.
    remedy: >-
      Check that a majority of voting members is running and reachable. Try to restart failed
      members before you use disaster recovery.
    repeats_seconds: 60
    over_when: [ready, leader]
    references:
      - "etcd etcdserver/errors"
    texts:
      - text: "etcdserver: no leader"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: leader-changed
    severity: warning
    rank: 57
    role: symptom
    origin: other
    writers: any
    title: "reads failed because the leader changed"
    meaning: >-
      Reads that are waiting during an election fail with this error, and clients retry them. A
      few of them are normal for one election.
    remedy: >-
      If this continues, check disk latency, network and CPU on the previous leader.
    echo: true
    at_least: 10
    repeats_seconds: 30
    explained_by: [slow-fsync, slow-heartbeat]
    references:
      - "etcd etcdserver/errors"
    texts:
      - text: "etcdserver: leader changed"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: timeout
    severity: error
    rank: 59
    role: symptom
    origin: other
    writers: any
    title: "requests are timing out"
    meaning: >-
      A proposal was not committed in time because of a lost quorum, an election, or a slow disk.
    remedy: >-
      Check that a majority of voting members is running and reachable. If so, check disk
      latency and free memory on each member.
    at_least: 2
    repeats_seconds: 60
    over_when: [ready, leader]
    explained_by: [slow-fsync, slow-heartbeat, overload]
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

  - id: health-failed
    severity: warning
    rank: 59
    role: symptom
    origin: other
    writers: any
    title: "the member fails its health check"
    meaning: >-
      A read for /health failed or took too long. The kubelet restarts etcd if its probe keeps
      failing.
    remedy: >-
      Check that a majority of voting members is running and reachable. If so, check disk latency
      and CPU load on each member.
    echo: true
    repeats_seconds: 10
    over_when: [ready, leader]
    explained_by: [slow-fsync, slow-heartbeat, slow-apply]
    references:
      - "etcd etcdserver/api/etcdhttp/health.go"
    texts:
      - text: "/health error; QGET failed"
        kind: any
        wrapper: true
      - text: "serving /health false; QGET fails"
        kind: zap-msg
        wrapper: true
      - text: "Health check error"
        kind: zap-msg
        wrapper: true
        except: ["[-]non_learner failed"]
      - text: "serving /health false; Range fails"
        kind: zap-msg
        wrapper: true

  - id: overload
    severity: error
    rank: 61
    role: slowness
    origin: other
    writers: etcd
    title: "requests are too frequent or too large"
    meaning: >-
      The applied index lags the committed one by more than 5000 entries, or a request is
      larger than --max-request-bytes (1.5 MiB if not set).
    remedy: >-
      Reduce the request rate or use a faster disk. Split objects that exceed
      --max-request-bytes.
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
      - text: "message larger than max ("
        kind: any

  - id: publish
    severity: warning
    rank: 58
    role: symptom
    origin: other
    writers: any
    title: "the member cannot register with the cluster"
    meaning: >-
      The member is running but cannot reach a quorum to publish its name and client URLs. A new
      member stays unstarted in the member list.
    remedy: >-
      Check that a majority of voting members is running and that this member can reach them on
      port 2380. If it is the only member, check its data directory with `kubectl etcd-health db`,
      because its log may end before its database.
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
    role: harmless
    origin: other
    writers: any
    title: "a request arrived during shutdown"
    meaning: >-
      A request arrived while this etcd was shutting down.
    remedy: >-
      No action is needed if the shutdown was planned.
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
    role: node
    rule: file-descriptors
    origin: other
    writers: etcd
    title: "etcd is running out of file descriptors"
    meaning: >-
      More than 80% of the allowed file descriptors are in use.
    remedy: >-
      Raise LimitNOFILE or the ulimit, and check for clients that leak connections.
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
      - text: "file descriptor limit of etcd process is too low; please set higher"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"

  - id: oom
    severity: fatal
    rank: 19
    role: member
    rule: process-oom
    origin: node
    writers: any
    title: "etcd ran out of memory"
    meaning: >-
      The process could not allocate memory or was killed for using too much. The usual cause is a
      large database, many watchers, or very large ranges.
    remedy: >-
      Raise the memory limit or add memory to the node. Compact and defragment a large database.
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
      - text: "A process of this unit has been killed by the OOM killer"
        kind: plain
        needs: ["etcd", "k3s", "rke2"]
      - text: "Failed with result 'oom-kill'"
        kind: plain
        needs: ["etcd", "k3s", "rke2"]
      - text: "systemd-oomd killed"
        kind: plain
        needs: ["etcd", "k3s", "rke2"]
      - text: "oom-kill:constraint="
        kind: plain
        needs: ["task=etcd,", "task=k3s-server,"]
      - text: "Kill process {pid:int} (etcd)"
        kind: plain
      - text: "Killed process {pid:int} (etcd)"
        kind: plain
      - text: "Killed process {pid:int} (k3s-server)"
        kind: plain
      - text: "reaped process {pid:int} (etcd)"
        kind: plain
      - text: "runtime: out of memory"
        kind: plain
      - text: "fatal error: out of memory"
        kind: plain

  - id: unit-killed
    severity: fatal
    rank: 20
    role: member
    origin: other
    writers: any
    title: "etcd was killed with SIGKILL"
    meaning: >-
      systemd reports that the process was killed. The sender can be the OOM killer, systemd
      itself after a stop timeout, or a user.
    remedy: >-
      Check the kernel log for an OOM kill at that time, then start the unit again.
    details: >-
      We have not run this command.
    command: { shell: "journalctl -k --grep oom" }
    explained_by: [oom]
    references:
      - "systemd.service(5)"
    texts:
      - text: "process exited, code=killed, status=9/KILL"
        kind: plain
        needs: ["etcd", "k3s", "rke2"]
