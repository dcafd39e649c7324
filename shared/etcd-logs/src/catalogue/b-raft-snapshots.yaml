# The format is described in docs/reference/log-signatures.md; `cargo test -p etcd-logs` checks every entry.
group: B
title: "Raft snapshots and their agreement with the database"
signatures:

  - id: snap-corrupt
    severity: error
    rank: 16
    title: "a raft snapshot file is corrupt"
    meaning: >-
      A .snap file fails its checksum or cannot be decoded. etcd renames it to .broken and
      tries the one before.
    remedy: >-
      If the member starts from an older snapshot, watch it and check the disk. If no snapshot
      is left or its database is missing, replace the member.
    references:
      - "etcd etcdserver/api/snap/snapshotter.go"
    texts:
      - text: "corrupted snapshot file {path:any}: {reason:any}"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "snap file is corrupt"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
      - text: "snap: crc mismatch"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "failed to read a snap file"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
        wrapper: true

  - id: snap-broken
    severity: warning
    rank: 17
    title: "a corrupt raft snapshot file was set aside"
    meaning: >-
      The consequence of a corrupt raft snapshot: the file was renamed, or renaming it failed.
    remedy: >-
      Keep the .broken files for analysis and check the disk.
    echo: true
    references:
      - "etcd etcdserver/api/snap/snapshotter.go"
    texts:
      - text: "cannot rename broken snapshot file {path:any} to {to:any}: {reason:any}"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "renamed to a broken snap file"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"

  - id: snap-none
    severity: error
    rank: 16
    title: "no raft snapshot is available"
    meaning: >-
      There is no readable .snap file. That is normal on a new member; beside an existing
      write-ahead log it means that the snapshots were lost.
    remedy: >-
      With the other members healthy, replace this member.
    command: "kubectl etcd-replace node {member}"
    references:
      - "etcd etcdserver/api/snap/snapshotter.go"
    texts:
      - text: "snap: no available snapshot"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: snap-db-missing
    severity: fatal
    rank: 11
    title: "the database file of a raft snapshot is missing"
    meaning: >-
      The newest raft snapshot needs INDEX.snap.db, which is not on disk: etcd was killed or
      lost power between writing the two, or the directory was put back incompletely.
    remedy: >-
      Replace the member while the others are healthy. On a single member, restore a snapshot
      file.
    command: "kubectl etcd-replace node {member}"
    references:
      - "etcd#11949"
      - "etcd#12492"
      - "etcd#14569"
      - "etcd#14749"
      - "kubernetes/kubernetes#88574"
      - "etcd etcdserver/api/snap/db.go"
    texts:
      - text: "failed to find [SNAPSHOT-INDEX].snap.db"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
      - text: "snap: snapshot file doesn't exist"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "failed to find database snapshot file"
        kind: any
        in: "etcd 3.4.13 .. etcd 3.7.1"

  - id: snap-recover
    severity: fatal
    rank: 14
    title: "the member could not be restored from its raft snapshot"
    meaning: >-
      Start-up panicked while loading the raft snapshot. The error names the real reason,
      often a missing .snap.db.
    remedy: >-
      Follow the reason in the error; mostly the member has to be replaced.
    command: "kubectl etcd-replace node {member}"
    explained_by: [snap-db-missing, snap-corrupt, disk-ro, perm]
    references:
      - "etcd#11949"
      - "etcd etcdserver/bootstrap.go"
    texts:
      - text: "recovering backend from snapshot error: {reason:any}"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
        wrapper: true
      - text: "failed to recover v3 backend from snapshot"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
        wrapper: true
      - text: "recovered store from snapshot error: {reason:any}"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
        wrapper: true
      - text: "failed to recover from snapshot"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.6.14"
        wrapper: true

  - id: snap-index
    severity: fatal
    rank: 10
    title: "the database is older than the raft snapshot"
    cause: "the database is at index {db} but the raft snapshot at {snapshot}: an old db file was put back, or writes were lost"
    meaning: >-
      The database file ends before the newest raft snapshot begins: somebody put an old db
      back, or writes to it were lost.
    remedy: >-
      Replace the member, and never restore only the db file into an existing member
      directory.
    command: "kubectl etcd-replace node {member}"
    references:
      - "etcd etcdserver/bootstrap.go"
    texts:
      - text: "database file ({path:any} index {db:int}) does not match with snapshot (index {snapshot:int})"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: db-gone
    severity: fatal
    rank: 10
    title: "the database file is missing"
    cause: "the database {path} is missing although a write-ahead log exists"
    meaning: >-
      There is a write-ahead log but no member/snap/db: half of the data directory was deleted
      or not restored.
    remedy: >-
      Move the whole member/ directory aside and join as a new member. Put a database back only
      if it is this member's own, of the same moment as its write-ahead log.
    command: "kubectl etcd-replace node {member}"
    references:
      - "etcd etcdserver/bootstrap.go"
    texts:
      - text: "database file ({path:any}) of the backend is missing"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: cindex-never
    severity: warning
    rank: 60
    title: "the database holds no consistent index"
    meaning: >-
      The database never recorded how far the raft log was applied: it is brand new, very old,
      or not this member's.
    remedy: >-
      Make sure that the database file belongs to this member.
    references:
      - "etcd etcdserver/server.go"
    texts:
      - text: "consistent index never saved (snapshot index={snapshot:int})"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "consistent index was never saved"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"

  - id: snap-send-fail
    severity: error
    rank: 32
    title: "a database snapshot could not be transferred"
    meaning: >-
      The leader sends its database to a new or lagging member and the transfer fails: network
      trouble, or a full disk at the receiver.
    remedy: >-
      Check the free space at the receiver and the network between the two. The member stays
      behind until a transfer succeeds.
    explained_by: [disk-full, disk-ro]
    over_when: [ready, peer]
    references:
      - "etcd rafthttp/http.go"
      - "etcd etcdserver/snapshot_merge.go"
    texts:
      - text: "failed to save KV snapshot"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
        wrapper: true
      - text: "failed to send database snapshot"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
        wrapper: true
      - text: "failed to save incoming database snapshot"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
        wrapper: true
