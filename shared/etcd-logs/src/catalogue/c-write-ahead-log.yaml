# The format is described in docs/reference/log-signatures.md; `cargo test -p etcd-logs` checks every entry.
group: C
title: "The write-ahead log, member/wal"
signatures:

  - id: wal-crc
    severity: fatal
    rank: 11
    title: "a record of the write-ahead log is damaged"
    meaning: >-
      A WAL record fails its checksum. A torn last record is repaired without a word, so this
      one lies in the middle: bit rot, a disk error, or two processes writing the same files.
    remedy: >-
      While the other members are healthy, replace this member. On a single member, work on a
      copy and restore the newest snapshot: everything after it is lost.
    command: "kubectl etcd-replace node {member}"
    references:
      - "etcd wal/wal.go"
      - "etcd wal/walpb/record.go"
      - "etcd docs: op-guide/data_corruption"
    texts:
      - text: "wal: crc mismatch"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.5.33"
      - text: "walpb: crc mismatch"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "walpb: crc mismatch in file '{file:any}' at position: {offset:int}"
        kind: any
        in: "etcd 3.6.14 .. etcd 3.7.1"

  - id: wal-unrepairable
    severity: fatal
    rank: 13
    title: "the write-ahead log cannot be read"
    cause: "the write-ahead log cannot be read: {reason}"
    meaning: >-
      Start-up gave up because the WAL is unreadable and the automatic repair, which only cuts
      a torn end, does not apply.
    remedy: >-
      While the other members are healthy, replace this member. On a single member, work on a
      copy and restore the newest snapshot: everything after it is lost.
    command: "kubectl etcd-replace node {member}"
    explained_by: [wal-crc, wal-maxentry, wal-slice, wal-snap, disk-ro, disk-full, perm]
    references:
      - "etcd etcdserver/storage.go"
      - "etcd etcdserver/bootstrap.go"
    texts:
      - text: "read wal error ({reason:any}) and cannot be repaired"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
        wrapper: true
      - text: "failed to read WAL, cannot be repaired"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
        wrapper: true
      - text: "WAL error ({reason:any}) cannot be repaired"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
        wrapper: true
      - text: "failed to repair WAL"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
        wrapper: true

  - id: wal-open
    severity: fatal
    rank: 13
    title: "the write-ahead log cannot be opened"
    meaning: >-
      WAL files are missing, unreadable, or there is a gap in their numbers. Moving only snap/
      away has the same effect once old segments have been rotated out, because without a
      snapshot etcd wants the log from its very beginning.
    remedy: >-
      Check that the volume is mounted and its permissions; do not start on an empty mount.
      Put a moved snap/ back, or replace the member.
    command: "kubectl etcd-replace node {member}"
    explained_by: [perm, disk-ro]
    references:
      - "etcd etcdserver/storage.go"
      - "etcd wal/wal.go"
    texts:
      - text: "open wal error: {reason:any}"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
        wrapper: true
      - text: "failed to open WAL"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
        wrapper: true
      - text: "wal: file not found"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: wal-snap
    severity: fatal
    rank: 12
    title: "the write-ahead log and the raft snapshot do not belong together"
    meaning: >-
      The WAL does not mention the snapshot that lies in snap/: files of two members or of two
      points in time were mixed.
    remedy: >-
      Replace the member. Never combine snap/ and wal/ from different backups.
    command: "kubectl etcd-replace node {member}"
    references:
      - "etcd wal/wal.go"
    texts:
      - text: "wal: snapshot mismatch"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "wal: snapshot not found"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: wal-slice
    severity: fatal
    rank: 12
    title: "the entry numbers of the write-ahead log jump"
    meaning: >-
      Entries are missing inside the WAL: it is damaged or partly from another run.
    remedy: >-
      While the other members are healthy, replace this member. On a single member, work on a
      copy and restore the newest snapshot: everything after it is lost.
    command: "kubectl etcd-replace node {member}"
    references:
      - "etcd wal/wal.go"
    texts:
      - text: "wal: slice bounds out of range"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: wal-maxentry
    severity: fatal
    rank: 12
    title: "a record of the write-ahead log is longer than its file"
    meaning: >-
      The length of a record points past the end of the segment: the WAL is torn or damaged,
      as seen after a full disk.
    remedy: >-
      While the other members are healthy, replace this member. On a single member, work on a
      copy and restore the newest snapshot: everything after it is lost. Check the free space
      first.
    command: "kubectl etcd-replace node {member}"
    references:
      - "k0sproject/k0s#2553"
      - "etcd#14025"
      - "etcd#15090"
      - "etcd#16526"
      - "etcd#18647"
      - "etcd wal/decoder.go"
    texts:
      - text: "wal: max entry size limit exceeded"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "[wal] max entry size limit exceeded when decoding"
        kind: any
        in: "etcd 3.5.33 .. etcd 3.5.33"
      - text: "[wal] max entry size limit exceeded when reading {file:quoted}, recBytes: {bytes:int}, fileSize({size:int}) - offset({offset:int})"
        kind: any
        in: "etcd 3.6.14 .. etcd 3.7.1"

  - id: wal-save
    severity: fatal
    rank: 14
    title: "the write-ahead log cannot be written"
    meaning: >-
      Appending to the WAL or deleting an old segment failed and etcd stopped: disk full,
      read-only, or an I/O error.
    remedy: >-
      Repair the disk, its space or permissions, then restart the member.
    explained_by: [disk-full, disk-ro, perm]
    references:
      - "etcd etcdserver/raft.go"
      - "etcd etcdserver/server.go"
    texts:
      - text: "failed to save Raft hard state and entries"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
        wrapper: true
      - text: "failed to purge wal file"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
        wrapper: true
