# The format is described in docs/reference/log-signatures.md; `cargo test -p etcd-logs` checks every entry.
group: G
title: "Space, alarms, diverged data"
signatures:

  - id: nospace
    severity: critical
    rank: 26
    title: "the database reached its quota"
    meaning: >-
      The size of the database exceeded --quota-backend-bytes (2 GiB if not set). The alarm
      NOSPACE is on: the cluster only reads and deletes.
    remedy: >-
      Compact to the current revision, defragment one member after the other (the leader
      last), then `etcdctl alarm disarm`; not while an alarm CORRUPT is on, which that ends, too.
      Find what writes so much; a quota up to 8 GiB is supported.
    over_when: [disarm]
    references:
      - "etcd docs: op-guide/maintenance"
      - "etcd api/v3rpc/rpctypes/error.go"
      - "etcd etcdserver/server.go"
    texts:
      - text: "etcdserver: mvcc: database space exceeded"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "applying raft message exceeded backend quota"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "message exceeded backend quota; raising alarm"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
      - text: "alarm {alarm=NOSPACE} raised by peer {peer:hex}"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "{alarm=NOSPACE}"
        kind: any
        whole: true
        except: ["alarm disarmed"]

  - id: alarm-raised
    severity: critical
    rank: 28
    title: "an alarm is on"
    cause: "the alarm {alarm} was raised for member {peer}"
    meaning: >-
      The alarm NOSPACE or CORRUPT was raised for a member. It stays until it is disarmed,
      also after that member is gone.
    remedy: >-
      See `etcdctl alarm list`, treat the cause, then disarm: CORRUPT only when the hashes of all
      members are equal.
    echo: true
    over_when: [disarm]
    references:
      - "etcd etcdserver/apply.go"
    texts:
      - text: "alarm {alarm:word} raised by peer {peer:hex}"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "alarm raised"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.5.33"

  - id: corrupt-cluster
    severity: critical
    rank: 25
    title: "the alarm CORRUPT is on"
    meaning: >-
      Requests are refused because a member was found to hold other data than the rest.
    remedy: >-
      Find the differing member by HashKV at one revision, replace it, and only then `etcdctl
      alarm disarm`.
    over_when: [disarm]
    references:
      - "etcd#13766"
      - "etcd docs: op-guide/data_corruption"
    texts:
      - text: "etcdserver: corrupt cluster"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "alarm {alarm=CORRUPT} raised by peer {peer:hex}"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "{alarm=CORRUPT}"
        kind: any
        whole: true
        except: ["alarm disarmed"]

  - id: hash-divergence
    severity: critical
    rank: 15
    title: "the data of a member differs from its peers"
    meaning: >-
      At the same revision the hash of the keys is not the same as on a peer: data diverged
      silently.
    remedy: >-
      The majority's hash is right: replace the member(s) in the minority. Without a majority
      stop all writes, keep every data directory and restore a snapshot. Releases 3.5.0, 3.5.1 and
      3.5.2 can cause this: upgrade to the newest 3.5.
    command: "kubectl etcd-replace node {member}"
    over_when: [disarm]
    references:
      - "etcd#13766"
      - "etcd etcdserver/corrupt.go"
      - "etcd docs: op-guide/data_corruption"
    texts:
      - text: "{member:hex} found data inconsistency with peers"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "found different hash values from remote peer"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
      - text: "found hash mismatch"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
      - text: "checkInitialHashKV failed"
        kind: zap-msg
        in: "etcd 3.5.33 .. etcd 3.7.1"
      - text: "Detected compaction hash mismatch"
        kind: zap-msg
        in: "etcd 3.6.14 .. etcd 3.7.1"

  - id: future-rev
    severity: error
    rank: 61
    title: "a client asks for a revision that does not exist yet"
    meaning: >-
      A client remembers a revision newer than the store has: after a restore of an older
      snapshot, or because this member lags.
    remedy: >-
      Restart the API servers and controllers. When a snapshot is restored the next time, use
      --bump-revision and --mark-compacted.
    references:
      - "etcd docs: op-guide/recovery"
      - "etcd api/v3rpc/rpctypes/error.go"
    texts:
      - text: "etcdserver: mvcc: required revision is a future revision"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: disk-full
    severity: fatal
    rank: 30
    title: "the file system is full"
    meaning: >-
      The file system (not the etcd quota) has no space left. etcd stops, or leaves its last
      record torn.
    remedy: >-
      Free space: old snapshots, logs, container images. Then restart and see that the
      write-ahead log opens.
    references:
      - "etcd#8935"
      - "errno ENOSPC"
    texts:
      - text: "no space left on device"
        kind: os

  - id: disk-ro
    severity: fatal
    rank: 31
    title: "the disk or file system fails"
    meaning: >-
      The file system became read-only, reports I/O errors or needs a repair.
    remedy: >-
      Read `dmesg` and the SMART values, repair or replace the disk, then replace the member.
    command: "kubectl etcd-replace node {member}"
    references:
      - "errno EROFS"
      - "errno EIO"
      - "errno EUCLEAN"
    texts:
      - text: "read-only file system"
        kind: os
      - text: "input/output error"
        kind: os
      - text: "structure needs cleaning"
        kind: os
