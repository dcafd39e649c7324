# The format is described in docs/development/design/log-signatures.md; `cargo test -p etcd-logs` checks every entry.
group: A
title: "The backend database, member/snap/db"
signatures:

  - id: db-multiref
    severity: fatal
    rank: 10
    role: member
    origin: data
    writers: any
    title: "a page of the database is referenced twice"
    cause: "page {page} of member/snap/db is referenced twice: the database is corrupt and every start panics"
    meaning: >-
      Two branches of the B+tree in member/snap/db point to the same page, so the file is
      corrupt. etcd walks the whole tree at every start, so restarting does not help. Common
      causes are disk or memory errors, a power loss, or a known bbolt bug. Keep the old data
      directory for analysis. Running `bbolt surgery` on a copy of the file is the last resort.
    remedy: >-
      Replace this member while the others have quorum.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead.
    command: replace-member
    references:
      - "etcd#10722"
      - "etcd#18642"
      - "rancher/rancher#35248"
      - "canonical/microk8s#976"
      - "bbolt db.go"
      - "bbolt tx.go"
    texts:
      - text: "panic: freepages: failed to get all reachable pages (page {page:int}: multiple references"
        kind: plain
        in: "bbolt 1.3.3 .. bbolt 1.5.0"
      - text: "page {page:int}: multiple references"
        kind: any
        in: "bbolt 1.3.3 .. bbolt 1.5.0"

  - id: db-oob
    severity: fatal
    rank: 10
    role: member
    origin: data
    writers: any
    title: "the database refers to a page beyond its end"
    cause: "a page of member/snap/db refers to page {page}, beyond the high-water mark {mark}"
    meaning: >-
      A page number in the tree is higher than the highest allocated page. The page that
      contains it is damaged, or the file was truncated or only partly restored.
    remedy: >-
      Replace this member while the others have quorum.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead.
    command: replace-member
    references:
      - "bbolt tx.go"
      - "bbolt tx_check.go"
    texts:
      - text: "panic: freepages: failed to get all reachable pages (page {page:int}: out of bounds: {mark:int}"
        kind: plain
        in: "bbolt 1.3.3 .. bbolt 1.5.0"

  - id: db-badtype
    severity: fatal
    rank: 10
    role: member
    origin: data
    writers: any
    title: "a database page has an invalid type"
    cause: "a page of member/snap/db has an invalid type: it was zeroed or overwritten"
    meaning: >-
      A page that the tree needs is neither branch nor leaf: it was zeroed or overwritten, as
      happens when a write is lost or torn by a power failure.
    remedy: >-
      Replace this member while the others have quorum.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead.
    command: replace-member
    references:
      - "bbolt tx_check.go"
    texts:
      - text: "panic: freepages: failed to get all reachable pages (page {page:int}: invalid type: {type:word}"
        kind: plain
        in: "bbolt 1.3.3 .. bbolt 1.5.0"

  - id: db-pageid
    severity: fatal
    rank: 10
    role: member
    origin: data
    writers: any
    title: "a database page was overwritten"
    cause: "page {page} of member/snap/db has the header of page {found}"
    meaning: >-
      Newer bbolt versions compare the number in a page header with the page's position in the file.
      They differ, so this page was overwritten with zeros or with another page.
    remedy: >-
      Replace this member while the others have quorum.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead.
    command: replace-member
    references:
      - "bbolt#358"
      - "bbolt#581"
      - "bbolt#1011"
      - "etcd#18096"
      - "etcd#20271"
      - "bbolt internal/common/page.go"
    texts:
      - text: "Page expected to be: {page:int}, but self identifies as {found:int}"
        kind: any
        in: "bbolt 1.3.12 .. bbolt 1.5.0"
      - text: "page {page:int}: has unexpected type/flags: {flags:hex}"
        kind: any
        in: "bbolt 1.3.12 .. bbolt 1.5.0"

  - id: db-alreadyfreed
    severity: fatal
    rank: 10
    role: member
    origin: data
    writers: any
    title: "a database page was freed twice"
    cause: "a write tried to free page {page} of member/snap/db a second time"
    meaning: >-
      The tree and the list of free pages contradict each other. The damage is older than this
      line: it only shows when a write touches the page.
    remedy: >-
      Compare the members with `etcdctl endpoint hashkv --cluster`. Replace this member while the
      others have quorum.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead.
    command: replace-member
    references:
      - "etcd#10010"
      - "etcd#17084"
      - "bbolt freelist.go"
    texts:
      - text: "panic: page {page:int} already freed"
        kind: plain
        in: "bbolt 1.3.3 .. bbolt 1.5.0"

  - id: db-freelist
    severity: fatal
    rank: 10
    role: member
    origin: data
    writers: any
    title: "the database freelist is corrupt"
    cause: "page {page} of member/snap/db should be the freelist but has type {type}"
    meaning: >-
      The page that the meta page names as the freelist has another type. This affects only
      files with a stored freelist: old files, or files written by other bbolt programs. Running
      `bbolt surgery freelist abandon` on a copy may repair it.
    remedy: >-
      Replace this member while the others have quorum.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead.
    command: replace-member
    references:
      - "bbolt freelist.go"
      - "bbolt cmd/bbolt"
    texts:
      - text: "panic: invalid freelist page: {page:int}, page type is {type:any}"
        kind: plain
        in: "bbolt 1.3.3 .. bbolt 1.5.0"

  - id: db-open
    severity: fatal
    rank: 10
    role: member
    origin: data
    writers: any
    title: "the database file cannot be opened"
    cause: "member/snap/db cannot be opened: {reason}"
    meaning: >-
      Neither meta page is valid, or the file is not a bbolt database. `version mismatch` means
      that it has another file format. `file size too small` means that it was truncated, for
      example by a full disk or an interrupted copy.
    remedy: >-
      Replace this member while the others have quorum.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead.
    command: replace-member
    explained_by: [disk-full, disk-ro, fs-unsupported, perm, oom, db-open-os]
    references:
      - "etcd mvcc/backend/backend.go"
      - "bbolt errors.go"
    texts:
      - text: "cannot open database at {path:any} ({reason:any})"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
        wrapper: true
      - text: "failed to open database"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
        wrapper: true
      - text: "failed to create temporary datastore client: {reason=failed to read consistent index}"
        kind: plain
      - text: "failed to create temporary datastore client: panic: {reason:any}"
        kind: plain
        wrapper: true
      - text: "{reason=invalid database}"
        kind: any
        in: "bbolt 1.3.3 .. bbolt 1.5.0"
        whole: true
      - text: "{reason=checksum error}"
        kind: any
        in: "bbolt 1.3.3 .. bbolt 1.5.0"
        whole: true
      - text: "{reason=version mismatch}"
        kind: any
        in: "bbolt 1.3.3 .. bbolt 1.5.0"
        whole: true
      - text: "{reason=file size too small}"
        kind: any
        in: "bbolt 1.3.3 .. bbolt 1.5.0"
        whole: true

  - id: db-open-os
    severity: fatal
    rank: 11
    role: member
    origin: node
    writers: any
    title: "the operating system does not let etcd open its database"
    cause: "the operating system does not let etcd open its database: {reason}"
    meaning: >-
      The error does not come from the content of the file, so the data is not shown to be damaged.
      New data on the same volume would probably fail too.
    remedy: >-
      Keep the data, and correct the volume or the limit that the error names. etcd needs a local
      file system that supports locks and mmap.
    explained_by: [disk-full, disk-ro, fs-unsupported, perm, oom]
    references:
      - "bbolt db.go"
    texts:
      - text: "cannot open database at {path:any} ({reason:any})"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
        except: ["invalid database", "checksum error", "version mismatch", "file size too small", "timeout"]
      - text: "failed to open database"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
        needs_error: true
        except: ["invalid database", "checksum error", "version mismatch", "file size too small", "EOF"]
      - text: "failed to create temporary datastore client: {reason:any}"
        kind: plain
        except: ["panic: ", "failed to read consistent index"]

  - id: db-meta
    severity: fatal
    rank: 10
    role: member
    origin: data
    writers: any
    title: "both meta pages of the database are invalid"
    meaning: >-
      bbolt keeps two copies of its root record. Both failed their checksum, either when the file
      was opened or while it was in use.
    remedy: >-
      Replace this member while the others have quorum.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead.
    command: replace-member
    references:
      - "bbolt db.go"
    texts:
      - text: "panic: bolt.DB.meta(): invalid meta pages"
        kind: plain
        in: "bbolt 1.3.3 .. bbolt 1.5.0"
      - text: "both meta pages are invalid"
        kind: any
        in: "bbolt 1.4.3 .. bbolt 1.5.0"

  - id: db-highwater
    severity: fatal
    rank: 10
    role: member
    origin: data
    writers: any
    title: "the database tree is inconsistent"
    meaning: >-
      bbolt found an invalid page while reading the tree. The file is corrupt.
    remedy: >-
      Replace this member while the others have quorum.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead.
    command: replace-member
    references:
      - "bbolt bucket.go"
      - "bbolt cursor.go"
    texts:
      - text: "page {page:int} above high water mark ({mark:int})"
        kind: any
        in: "bbolt 1.3.3 .. bbolt 1.5.0"
      - text: "invalid page type: {page:int}: {flags:hex}"
        kind: any
        in: "bbolt 1.3.3 .. bbolt 1.5.0"
      - text: "misplaced bucket header"
        kind: any
        in: "bbolt 1.3.3 .. bbolt 1.5.0"
      - text: "panic: freepages: failed to get all reachable pages"
        kind: plain
        wrapper: true

  - id: db-keys
    severity: fatal
    rank: 11
    role: member
    origin: data
    writers: any
    title: "the stored keys or revisions are inconsistent"
    meaning: >-
      etcd found a record in member/snap/db that it cannot decode, or one that is missing or out of
      order. The pages of the file can be intact.
    remedy: >-
      Replace this member while the others have quorum.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead.
    command: replace-member
    references:
      - "etcd#10010"
      - "etcd mvcc/key_index.go"
      - "etcd mvcc/kvstore_txn.go"
    texts:
      - text: "range failed to find revision pair"
        kind: zap-msg
      - text: "range cannot find rev ("
        kind: capnslog
      - text: "'put' with an unexpected smaller revision"
        kind: zap-msg
      - text: "got an unexpected empty keyIndex"
        kind: any
      - text: "store.keyindex: "
        kind: capnslog
      - text: "failed to unmarshal mvccpb.KeyValue"
        kind: zap-msg
      - text: "cannot unmarshal event: "
        kind: capnslog
      - text: "failed to unmarshal lease proto item"
        kind: plain
      - text: "failed to find a bucket"
        kind: zap-msg
      - text: "bucket {bucket:word} does not exist"
        kind: capnslog
        fatal_only: true
      - text: "failed to unmarshal 'authpb.Role'"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
      - text: "failed to unmarshal 'authpb.User'"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
      - text: "Cannot unmarshal confState json retrieved from the backend"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
      - text: "couldn't read members from backend"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
      - text: "failed to unmarshal downgrade information"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
      - text: "failed to tombstone an existing key"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
      - text: "panic: lease ID must be 8-byte"
        kind: plain

  - id: db-crash
    severity: fatal
    rank: 13
    role: member
    origin: other
    writers: any
    title: "etcd panicked in the database code, so the database is probably corrupt"
    meaning: >-
      The panic has no known message, but its stack trace starts in bbolt or in the code that loads
      the keys at startup. A damaged member/snap/db is the usual cause. A bug in etcd or faulty
      memory can also cause it.
    remedy: >-
      Check the data directory. If the database is damaged or every start panics, replace this
      member while the others have quorum.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead.
    command: { health: "db DIR" }
    references:
      - "bbolt#229"
      - "etcd#9704"
      - "etcd#15498"
    texts: []

  - id: db-sigbus
    severity: fatal
    rank: 12
    role: member
    origin: data
    writers: any
    title: "the database file is truncated or unreadable"
    meaning: >-
      etcd accessed the memory-mapped database beyond the end of the truncated file, or the disk
      returned an I/O error.
    remedy: >-
      Check `dmesg` for I/O errors, and replace the disk if there are any. Then replace this
      member.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead of replacing it.
    command: replace-member
    references:
      - "Go runtime"
    texts:
      - text: "unexpected fault address {address:hex}"
        kind: os
      - text: "fatal error: fault"
        kind: os
        whole: true
      - text: "[signal SIGBUS: bus error"
        kind: os

  - id: db-mmap
    severity: fatal
    rank: 14
    role: member
    origin: other
    writers: any
    title: "the database file cannot grow or be mapped"
    meaning: >-
      bbolt could not map or extend its file because memory, address space or disk space ran
      out, or because fsync failed.
    remedy: >-
      Free disk space and memory, and check `dmesg` for I/O errors.
    explained_by: [disk-full, disk-ro, oom]
    references:
      - "bbolt db.go"
    texts:
      - text: "mmap allocate error: {reason:any}"
        kind: any
        in: "bbolt 1.3.3 .. bbolt 1.5.0"
      - text: "mmap too large"
        kind: any
        in: "bbolt 1.3.3 .. bbolt 1.5.0"
      - text: "file resize error: {reason:any}"
        kind: any
        in: "bbolt 1.3.3 .. bbolt 1.5.0"
      - text: "file sync error: {reason:any}"
        kind: any
        in: "bbolt 1.3.3 .. bbolt 1.5.0"

  - id: db-commit
    severity: fatal
    rank: 14
    role: member
    origin: other
    writers: any
    title: "a database transaction could not be committed"
    cause: "a database transaction failed: {reason}"
    meaning: >-
      bbolt could not begin, write or commit a transaction, and etcd exited. The usual cause is a
      full or failing disk.
    remedy: >-
      Repair the disk or free space. If the database does not open
      afterwards, replace the member.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead of replacing it.
    explained_by: [disk-full, disk-ro]
    references:
      - "etcd mvcc/backend/batch_tx.go"
      - "etcd mvcc/backend/backend.go"
    texts:
      - text: "cannot commit tx ({reason:any})"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
        wrapper: true
      - text: "failed to commit tx"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
        wrapper: true
      - text: "cannot begin tx ({reason:any})"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
        wrapper: true
      - text: "failed to begin tx"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
        wrapper: true
      - text: "failed to create a bucket"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        wrapper: true
      - text: "failed to delete a bucket"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        wrapper: true
      - text: "failed to write to a bucket"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        wrapper: true
      - text: "failed to delete a key"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        wrapper: true

  - id: defrag-crash
    severity: fatal
    rank: 14
    role: member
    origin: other
    writers: any
    title: "etcd exited during a defragmentation"
    meaning: >-
      A defragmentation copies the database to a new file, which then replaces the old one. etcd
      crashed while copying, or could not exchange the files.
    remedy: >-
      Check the disk for errors and for room for a second copy of the database, then start the
      member again. Check its data directory before you defragment any other member.
    explained_by: [disk-full, disk-ro, perm]
    references:
      - "etcd backend/backend.go"
    texts:
      - text: "unexpected panic during defrag"
        kind: zap-msg
        in: "etcd 3.6.4 .. etcd 3.6.14"
        wrapper: true
      - text: "failed to close database"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        wrapper: true
      - text: "failed to close tmp database"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        wrapper: true
      - text: "failed to rename tmp database"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        wrapper: true

  - id: db-flock
    severity: warning
    rank: 19
    role: member
    rule: db-locked
    origin: other
    writers: any
    title: "the database file is locked by another process, or is slow to open"
    meaning: >-
      etcd has waited more than ten seconds for the lock on member/snap/db: a second etcd or another
      process holds the file, or the disk is so slow that opening takes that long. Port 2379 does
      not respond during the wait.
    remedy: >-
      On the node, run `fuser -v DATA_DIR/member/snap/db` with the node's path, which can differ
      from a container's. Stop any process that it lists besides this etcd.
    details: >-
      A backup manifest in the static pod directory can start a second etcd. If there is no other
      process, the database is large or the node is slow. Check again after the start, which can
      still find damage.
    references:
      - "kubernetes/kubeadm#2823"
      - "kubernetes/kubernetes#129364"
      - "etcd etcdserver/backend.go"
    texts:
      - text: "another etcd process is using {path:quoted}{comma:any} and holds the file lock, or loading backend file is taking >10 seconds"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
      - text: "db file is flocked by another process, or taking too long"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"

  - id: db-check
    severity: offline
    rank: 15
    role: member
    origin: data
    writers: any
    title: "an offline check found freelist errors in the database"
    meaning: >-
      This message comes from an offline bbolt check, never from a running etcd. An unreachable page
      that is not free is a leak and loses nothing; a reachable page that is free will be
      overwritten, which is real corruption.
    remedy: >-
      For "unreachable unfreed" pages, stop the member and run `etcdutl defrag`. For any other
      error, replace the member.
    without_quorum: >-
      If it is the only member or there is no quorum, use `kubectl etcd-replace recover` instead of replacing it.
    references:
      - "bbolt#581"
      - "bbolt#1164"
      - "bbolt tx_check.go"
    texts:
      - text: "page {page:int}: unreachable unfreed"
        kind: any
        in: "bbolt 1.3.3 .. bbolt 1.5.0"
      - text: "page {page:int}: reachable freed"
        kind: any
        in: "bbolt 1.3.3 .. bbolt 1.5.0"
      - text: "page {page:int}: double freed"
        kind: any
        in: "bbolt 1.3.3 .. bbolt 1.5.0"

  - id: snapfile-check
    severity: offline
    rank: 15
    role: member
    origin: other
    writers: any
    title: "a snapshot file failed its integrity check"
    meaning: >-
      `snapshot status` or `snapshot restore` found that the file is damaged or lacks the hash that
      `snapshot save` appends. A file without the hash is a plain copy of member/snap/db.
    remedy: >-
      If the file is compressed or is a zip archive, unpack it first; otherwise use another
      snapshot, or take a new one from a healthy member. Use --skip-hash-check only for a trusted
      copy of member/snap/db.
    references:
      - "etcd etcdutl/snapshot/v3_snapshot.go"
      - "etcd docs: op-guide/recovery"
    texts:
      - text: "snapshot file integrity check failed. {errors:int} errors found."
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "expected sha256 {want:any}, got {got:any}"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "snapshot missing hash but --skip-hash-check=false"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
