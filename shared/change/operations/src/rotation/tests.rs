// SPDX-License-Identifier: Apache-2.0

use super::*;

const SNAPSHOT: &[u8] = include_bytes!("../../../../../tests/fixtures/db/etcd-3.5.1-snapshot.db");

fn open(directory: &Path, job: Job, cluster: u64) -> Result<Rotation, ShownError> {
    Rotation::open(directory, job, ClusterId(cluster), 2.try_into().unwrap())
}

fn with_index(bytes: &[u8], index: i64) -> Vec<u8> {
    let (key, mut changed) = (b"consistent_index", bytes.to_vec());
    for (offset, window) in bytes.windows(key.len()).enumerate() {
        if window == key {
            changed[offset + key.len()..][..8].copy_from_slice(&index.to_be_bytes());
        }
    }
    changed
}

/// The revisions are made up, and are all above that of the file's last record.
async fn add(directory: &Path, bytes: &[u8], revision: i64, is_confirmed: bool) -> Added {
    let rotation = open(directory, Job::Backup, 0xa1).unwrap();
    fs::write(&rotation.partial, with_index(bytes, revision)).unwrap();
    rotation.add(revision, is_confirmed).await.unwrap()
}

/// The ends of the names of the job's files.
fn kept(directory: &Path) -> String {
    let mut names = file_names(directory).unwrap();
    names.retain(|it| it.starts_with("backup-a1-") && RotatedName::parse(it).is_some());
    let ends = names.iter().map(|it| it.split_once("Z-").unwrap().1);
    Vec::from_iter(BTreeSet::from_iter(ends))
        .join(" ")
        .replace(".db", "")
}

#[tokio::test]
async fn only_the_jobs_own_files_and_leftovers_are_deleted() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let others = [
        "etcd-a1-20270101T000000Z.db",
        "etcd-20270101T000000Z-n1-7.db.part",
        "defrag-a1-20270101T000000Z-r1-h1.db",
        "backup-b2-20270101T000000Z-r1-h1.db",
        "backup-a1-20270101T000000Z-r1-h1-mine.db",
        "backup-0a1-20270101T000000Z-r1-h1.db",
        ".defrag-a1.part",
        ".backup-c3.part",
    ];
    let _running = open(directory, Job::Backup, 0xc3).unwrap();
    for name in others.into_iter().chain([".backup-b2.part"]) {
        fs::write(directory.join(name), SNAPSHOT).unwrap();
    }
    // The clock was wrong during this run.
    fs::write(
        directory.join("backup-a1-20990101T000000Z-r100-h1.db"),
        with_index(SNAPSHOT, 100),
    )
    .unwrap();
    for revision in [101, 102] {
        add(directory, SNAPSHOT, revision, true).await;
    }
    assert_eq!(kept(directory), "r101-h1 r102-h1");
    assert!(others.iter().all(|it| directory.join(it).exists()));
    assert!(!directory.join(".backup-b2.part").exists());
    assert!(open(directory, Job::Backup, 0xc3).is_err());
}

#[tokio::test]
async fn another_history_or_an_unconfirmed_snapshot_replaces_no_backup() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let first = add(directory, SNAPSHOT, 100, true).await;
    let end = Revision::first_of(100);
    let (_, value) = last_record(&first.path, end).await.unwrap();
    let mut other = SNAPSHOT.to_vec();
    for (offset, window) in SNAPSHOT.windows(value.len()).enumerate() {
        other[offset] ^= u8::from(window == value);
    }
    for (bytes, revision, is_confirmed, is_lost, expected) in [
        (SNAPSHOT, 101, false, false, "r100-h1 r101-unconfirmed"),
        (SNAPSHOT, 102, false, false, "r100-h1 r102-unconfirmed"),
        (SNAPSHOT, 103, true, false, "r100-h1 r103-h1"),
        // It was wiped, and has passed the old revision.
        (&other, 200, true, true, "r100-h1 r103-h1 r200-h2"),
        (&other, 201, true, false, "r100-h1 r103-h1 r200-h2 r201-h2"),
        (&other, 202, true, false, "r100-h1 r103-h1 r201-h2 r202-h2"),
        // It was restored by hand.
        (
            SNAPSHOT,
            101,
            true,
            true,
            "r100-h1 r101-h3 r103-h1 r201-h2 r202-h2",
        ),
    ] {
        let added = add(directory, bytes, revision, is_confirmed).await;
        assert_eq!(
            (&*kept(directory), added.lost_history.is_some()),
            (expected, is_lost)
        );
    }
}

#[tokio::test]
async fn a_restore_that_raised_the_revision_replaces_no_backup() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    add(directory, SNAPSHOT, 100, true).await;
    let rotation = open(directory, Job::Backup, 0xa1).unwrap();
    for index in [3, 4] {
        fs::write(&rotation.partial, with_index(SNAPSHOT, index)).unwrap();
        rotation.add(1_000_000_000 + index, true).await.unwrap();
    }
    assert_eq!(kept(directory), "r100-h1 r1000000003-h2 r1000000004-h2");
}

#[tokio::test]
async fn a_snapshot_without_any_earlier_write_replaces_no_backup() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let first = add(directory, SNAPSHOT, 100, true).await;
    // Every record moves to a later revision, as if its key had been written again and then compacted.
    let mut rewritten = SNAPSHOT.to_vec();
    for (offset, window) in SNAPSHOT.windows(17).enumerate() {
        if window[..7] == [0; 7] && window[8] == b'_' {
            rewritten[offset + 6] = 1;
        }
    }
    let added = add(directory, &rewritten, 1000, true).await;
    assert!(added.lost_history.unwrap().contains("none of the writes"));
    assert!(added.deleted.is_empty() && first.path.exists());
}
