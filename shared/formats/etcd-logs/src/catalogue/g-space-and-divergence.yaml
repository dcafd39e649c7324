# The format is described in docs/development/design/log-signatures.md; `cargo test -p etcd-logs` checks every entry.
group: G
title: "Space, alarms, diverged data"
signatures:

  - id: nospace
    severity: critical
    rank: 26
    role: node
    rule: alarm-nospace
    origin: other
    writers: any
    title: "the database reached its quota"
    meaning: >-
      The database exceeded --quota-backend-bytes (2 GiB by default, with a suggested maximum of
      8 GiB). While the NOSPACE alarm is active, the cluster accepts only reads and deletes.
      Defragment the leader last, and find out which keys are growing.
    remedy: >-
      `kubectl etcd-replace defrag` frees the space and disarms the alarm. Do not disarm while a
      CORRUPT alarm is active.
    details: >-
      With etcdctl, run `etcdctl compact REVISION`, then `etcdctl defrag` on one member at a time,
      then `etcdctl alarm disarm`. If a program embeds etcd and has exited, raise the quota in its
      settings first, because these commands need a running member.
    rancher_remedy: >-
      Run `kubectl etcd-replace defrag`. If that frees too little or etcd does not start, raise
      the quota in /etc/rancher/k3s/config.yaml or /etc/rancher/rke2/config.yaml, and restart one
      server at a time.
    rancher_details: >-
      To raise it, add `quota-backend-bytes=8589934592` (or more than the current size) to
      `etcd-arg`. A server defragments etcd and clears the alarm at startup.
    workload_remedy: >-
      With etcdctl, run `etcdctl compact REVISION`, then `etcdctl defrag` on one member at a time,
      then `etcdctl alarm disarm`. Do not disarm while a CORRUPT alarm is active.
    command: { replace: "defrag" }
    over_when: [disarm, defragmented, datastore]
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
      - text: "alarm:{alarm=NOSPACE}"
        kind: any
        except: ["DEACTIVATE", "disarm", "excluded", "took too long", "request stats"]
      - text: "etcdserver: no space"
        kind: any
        whole: true

  - id: alarm-raised
    severity: critical
    rank: 28
    role: node
    origin: other
    writers: any
    title: "an alarm is active"
    cause: "the alarm {alarm} was raised for member {peer}"
    meaning: >-
      The alarm NOSPACE or CORRUPT was raised for a member. It stays active until it is disarmed,
      even after that member is removed.
    remedy: >-
      Run `etcdctl alarm list`. Disarm NOSPACE only after you compact and defragment, and CORRUPT
      only when all members have the same hash.
    echo: true
    over_when: [disarm, datastore]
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
    role: identity
    origin: other
    writers: any
    title: "the CORRUPT alarm is active"
    meaning: >-
      etcd rejects requests because one member's data differs from the others.
    remedy: >-
      Find the member that differs with `etcdctl endpoint hashkv --cluster` and replace it. Only
      then run `etcdctl alarm disarm`.
    over_when: [disarm, consistent]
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
      - text: "alarm:{alarm=CORRUPT}"
        kind: any
        except: ["DEACTIVATE", "disarm", "excluded", "took too long", "request stats"]

  - id: hash-divergence
    severity: critical
    rank: 15
    role: member
    rule: hash-mismatch
    origin: data
    writers: any
    title: "a member's data differs from its peers"
    meaning: >-
      Two members have different key-value hashes at the same revision. A bug in etcd 3.5.0 to
      3.5.2 can cause this, so upgrade from those releases.
    remedy: >-
      Replace the members whose hash differs from the majority. If no hash has a majority, stop
      all writes, keep every data directory and restore a snapshot.
    command: replace-member
    over_when: [disarm, consistent]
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
      - text: "failed compaction hash check"
        kind: zap-msg
        in: "etcd 3.5.33 .. etcd 3.5.33"
      - text: "Detected compaction hash mismatch but cannot identify the corrupted members, so intentionally set the memberID as 0"
        kind: zap-msg
        in: "etcd 3.6.14 .. etcd 3.7.1"

  - id: future-rev
    severity: error
    rank: 61
    role: slowness
    origin: other
    writers: any
    title: "a client requested a future revision"
    meaning: >-
      A client requested a revision that the store has not reached, because an older snapshot was
      restored or this member is lagging.
    remedy: >-
      Restart the API servers and controllers. Use --bump-revision and --mark-compacted when you
      restore a snapshot.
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
    role: node
    origin: other
    writers: etcd
    title: "the file system is full"
    meaning: >-
      The file system (not the etcd quota) has no space left. etcd stops, or leaves its last
      record torn.
    remedy: >-
      Free disk space, for example by removing old backups, logs or container images.
    references:
      - "etcd#8935"
      - "errno ENOSPC"
    anywhere:
      - { text: "o space left on device", except: ["inotify", "cgroup"] }
    texts:
      - text: "no space left on device"
        kind: os

  - id: disk-ro
    severity: fatal
    rank: 31
    role: node
    origin: node
    writers: etcd
    title: "the disk is failing or the file system is read-only"
    meaning: >-
      The file system became read-only, reports I/O errors or needs a repair.
    remedy: >-
      Check `dmesg` for I/O errors, then repair or replace the disk and mount it writable.
    details: >-
      `smartctl -a DEVICE` shows the health of the disk. We have not run these commands. If the
      disk is writable, check ProtectSystem and ReadWritePaths in the unit, or the container's mounts.
    references:
      - "errno EROFS"
      - "errno EIO"
      - "errno EUCLEAN"
    anywhere:
      - { text: "ead-only file system", except: ["/sys/", "/proc/"] }
      - { text: "Remounting filesystem read-only" }
      - { text: "nput/output error" }
    texts:
      - text: "read-only file system"
        kind: os
      - text: "input/output error"
        kind: os
      - text: "structure needs cleaning"
        kind: os
