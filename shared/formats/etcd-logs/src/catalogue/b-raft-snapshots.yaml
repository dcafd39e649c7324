# The format is described in docs/development/design/log-signatures.md; `cargo test -p etcd-logs` checks every entry.
group: B
title: "Raft snapshots and their agreement with the database"
signatures:

  - id: snap-corrupt
    severity: error
    rank: 16
    role: member
    origin: data
    writers: any
    title: "a raft snapshot file is corrupt"
    meaning: >-
      A .snap file fails its checksum or cannot be decoded. etcd renames it to .broken and tries the
      previous one.
    remedy: >-
      Check the disk for errors. If the member cannot start from an older raft snapshot, replace
      it.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead of replacing it.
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
      - text: "snap: empty snapshot"
        kind: any

  - id: snap-broken
    severity: warning
    rank: 17
    role: member
    origin: data
    writers: any
    title: "a corrupt raft snapshot file was renamed"
    meaning: >-
      etcd found a corrupt raft snapshot and renamed the file, or failed to rename it.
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
    role: member
    origin: data
    writers: any
    title: "no raft snapshot is available"
    meaning: >-
      There is no readable .snap file. This is normal on a new member. If a write-ahead log
      exists, the snapshots were lost.
    remedy: >-
      Replace this member while the others have quorum.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead.
    command: replace-member
    references:
      - "etcd etcdserver/api/snap/snapshotter.go"
    texts:
      - text: "snap: no available snapshot"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: snap-db-missing
    severity: fatal
    rank: 11
    role: member
    origin: data
    writers: any
    title: "the database file of a raft snapshot is missing"
    meaning: >-
      The newest raft snapshot needs INDEX.snap.db, which is not on disk: etcd was killed or lost
      power between writing the two, or the directory was only partly restored.
    remedy: >-
      Replace this member while the others have quorum.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead.
    command: replace-member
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
    role: member
    origin: data
    writers: any
    title: "the member could not recover from its raft snapshot"
    meaning: >-
      etcd panicked while loading a raft snapshot, at startup or after the leader sent one. The
      error gives the cause, often a missing .snap.db.
    remedy: >-
      Replace this member while the others have quorum.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead.
    command: replace-member
    explained_by: [snap-db-missing, snap-corrupt, disk-full, disk-ro, perm]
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
      - text: "failed to open snapshot backend"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        wrapper: true
      - text: "failed to restore mvcc store"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        wrapper: true
      - text: "failed to restore alarm store"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        wrapper: true
      - text: "failed to restore v2 store"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        wrapper: true

  - id: snap-save
    severity: fatal
    rank: 14
    role: member
    origin: other
    writers: any
    title: "the snapshot directory cannot be written"
    meaning: >-
      etcd could not create member/snap, save a raft snapshot in it or remove an old one, and it
      exited.
    remedy: >-
      Check the data volume for free space, I/O errors and permissions, then start the member
      again.
    explained_by: [disk-full, disk-ro, perm]
    references:
      - "etcd etcdserver/raft.go"
      - "etcd etcdserver/server.go"
    texts:
      - text: "failed to create snapshot directory"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        wrapper: true
      - text: "failed to save Raft snapshot"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        wrapper: true
      - text: "failed to sync Raft snapshot"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        wrapper: true
      - text: "failed to purge snap db file"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        wrapper: true
      - text: "failed to purge snap file"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        wrapper: true
      - text: "failed to save snapshot"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        wrapper: true
        fatal_only: true

  - id: snap-index
    severity: fatal
    rank: 10
    role: member
    origin: data
    writers: any
    title: "the database is older than the raft snapshot"
    cause: "the database is at index {db} but the raft snapshot is at {snapshot}: an old db file was restored, or writes were lost"
    meaning: >-
      The database has applied fewer entries than the latest raft snapshot covers. An old db
      file was restored, or writes were lost.
    remedy: >-
      Replace this member. Never copy only the db file into an existing data directory.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead of replacing it.
    command: replace-member
    references:
      - "etcd etcdserver/bootstrap.go"
    texts:
      - text: "database file ({path:any} index {db:int}) does not match with snapshot (index {snapshot:int})"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: db-gone
    severity: fatal
    rank: 10
    role: member
    origin: data
    writers: any
    title: "the database file is missing"
    cause: "the database {path} is missing although a write-ahead log exists"
    meaning: >-
      There is a write-ahead log but no member/snap/db: part of the data directory was deleted or
      not restored.
    remedy: >-
      Replace this member while the others have quorum. Do not copy in a db file from another
      member or backup.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead.
    command: replace-member
    references:
      - "etcd etcdserver/bootstrap.go"
    texts:
      - text: "database file ({path:any}) of the backend is missing"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: cindex-never
    severity: warning
    rank: 60
    role: slowness
    origin: data
    writers: any
    title: "the database has no consistent index"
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
    role: node
    origin: other
    writers: any
    title: "a database snapshot could not be transferred"
    meaning: >-
      The leader failed to send its database to a new or lagging member, because of a network
      problem or a full disk on that member.
    remedy: >-
      Check free disk space on the receiving member, and the network between it and the leader.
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
