# The format is described in docs/development/design/log-signatures.md; `cargo test -p etcd-logs` checks every entry.
group: C
title: "The write-ahead log, member/wal"
signatures:

  - id: wal-crc
    severity: fatal
    rank: 11
    role: member
    origin: data
    writers: any
    title: "a record of the write-ahead log is damaged"
    meaning: >-
      A WAL record fails its checksum. etcd repairs an incomplete last record automatically, so
      this record is in the middle of the log. Causes include disk errors and two processes
      writing to the same files. Restoring a snapshot loses all later writes.
    remedy: >-
      Replace this member while the others have quorum.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead.
    command: replace-member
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
      - text: "walpb: crc mismatch: expected: {expected:hex} computed: {computed:hex}: in file '{file:any}' at position: {offset:int}"
        kind: any
        in: "etcd 3.6.14 .. etcd 3.7.1"

  - id: wal-unrepairable
    severity: fatal
    rank: 13
    role: member
    origin: data
    writers: any
    title: "the write-ahead log cannot be read"
    cause: "the write-ahead log cannot be read: {reason}"
    meaning: >-
      etcd could not read the WAL at startup. Its automatic repair only removes an incomplete
      last record.
    remedy: >-
      Replace this member while the others have quorum.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead.
    command: replace-member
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
      - text: "proto: Record: "
        kind: any
      # From 3.7, the space after "proto:" depends on the build.
      - text: "cannot parse invalid wire-format data"
        kind: any
        needs: ["discovery failed"]
        in: "etcd 3.7.0 .. etcd 3.7.5"
      - text: "proto: illegal wireType "
        kind: any
        needs: ["discovery failed"]
        in: "etcd 3.5.0 .. etcd 3.6.14"
      - text: "wal: conflicting metadata found"
        kind: any
      - text: "unmarshal should never fail ("
        kind: any
        wrapper: true

  - id: wal-open
    severity: fatal
    rank: 13
    role: member
    origin: data
    writers: any
    title: "the write-ahead log cannot be opened"
    meaning: >-
      WAL files are missing, unreadable, or there is a gap in their numbers. Moving only snap/ away
      has the same effect once old segments have been rotated out, because without a snapshot etcd
      needs the entire log.
    remedy: >-
      Check that the data volume is mounted and readable, and move member/snap back if it was
      moved. If neither is the cause, replace this member.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead of replacing it.
    command: replace-member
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
      - text: "wal: file sequence numbers (starting from {first:int}) do not increase continuously"
        kind: any
        in: "etcd 3.6.14 .. etcd 3.7.1"

  - id: wal-locked
    severity: fatal
    rank: 13
    role: member
    origin: other
    writers: any
    title: "the write-ahead log is locked by another process"
    meaning: >-
      Only one process can use a data directory. Another etcd is running on this one, or the
      previous process has not exited yet. This does not damage the data.
    remedy: >-
      Find the process that has the files in member/wal open, for example with `fuser -v`, and
      stop it unless it is the running etcd member. Do not delete the files.
    references:
      - "etcd client/pkg/fileutil/lock.go"
    texts:
      - text: "fileutil: file already locked"
        kind: any
        needs: ["open wal error", "failed to open WAL", "discovery failed"]

  - id: wal-snap
    severity: fatal
    rank: 12
    role: member
    origin: data
    writers: any
    title: "the write-ahead log does not match the raft snapshot"
    meaning: >-
      The WAL has no record of the snapshot in member/snap. Files from different members or
      backups were mixed.
    remedy: >-
      Replace the member. Never combine snap/ and wal/ from different backups.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead of replacing it.
    command: replace-member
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
    role: member
    origin: data
    writers: any
    title: "entries are missing from the write-ahead log"
    meaning: >-
      Entries are missing inside the WAL: it is damaged or partly from another run.
    remedy: >-
      Replace this member while the others have quorum.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead.
    command: replace-member
    references:
      - "etcd wal/wal.go"
    texts:
      - text: "wal: slice bounds out of range"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: wal-maxentry
    severity: fatal
    rank: 12
    role: member
    origin: data
    writers: any
    title: "a record of the write-ahead log is longer than its file"
    meaning: >-
      The length of a record points past the end of the segment: the WAL is torn or damaged,
      as seen after a full disk.
    remedy: >-
      Check free disk space, then replace this member while the others have quorum. On etcd 3.5.5
      and 3.5.6, upgrade to 3.5.7 or later instead, which repairs an incomplete last record at
      startup.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead.
    command: replace-member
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
        except: ["repaired WAL"]
        in: "etcd 3.3.27 .. etcd 3.5.5"
      - text: "[wal] max entry size limit exceeded when decoding"
        kind: any
        except: ["repaired WAL"]
        in: "etcd 3.5.33 .. etcd 3.5.33"
      - text: "[wal] max entry size limit exceeded when reading {file:quoted}, recBytes: {bytes:int}, fileSize({size:int}) - offset({offset:int})"
        kind: any
        except: ["repaired WAL"]
        in: "etcd 3.6.14 .. etcd 3.7.1"

  - id: wal-save
    severity: fatal
    rank: 14
    role: member
    origin: other
    writers: any
    title: "the write-ahead log cannot be written"
    meaning: >-
      Creating the WAL, appending to it or deleting an old segment failed, and etcd stopped. The
      disk is full or read-only, it returned an I/O error, or its file system does not support the
      operation.
    remedy: >-
      Check the disk for free space, I/O errors and permissions. If its
      data directory is missing, rename that back first, or else replace the member.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead of replacing it.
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
      - text: "state and entries error: "
        kind: capnslog
        wrapper: true
      - text: "create wal error: "
        kind: capnslog
        wrapper: true
      - text: "failed to create WAL"
        kind: zap-msg
        wrapper: true
      - text: "failed to save hard state and entries"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        wrapper: true
      - text: "failed to release Raft wal"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        wrapper: true
      - text: "failed to release wal"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        wrapper: true
      - text: "failed to rename WAL during cleanup"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        wrapper: true

  - id: data-dir-gone
    severity: fatal
    rank: 13
    role: member
    origin: other
    writers: any
    title: "the data directory was moved or deleted while etcd was running"
    meaning: >-
      etcd keeps working with its open files after their directory is gone. It exits when it next
      lists that directory or creates a file in it.
    remedy: >-
      Stop etcd so that it does not start with an empty directory. Put the data back if it was
      moved or its volume unmounted, or else replace this member while the others have quorum.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead of replacing it.
    references:
      - "etcd etcdserver/server.go"
    texts:
      - text: "/member/{file:word}: no such file or directory"
        kind: os
        fatal_only: true
        needs: ["failed to purge", "failed to save", "raft save", "save snapshot error"]
