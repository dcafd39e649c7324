// SPDX-License-Identifier: Apache-2.0

//! The next step that a report names.

use std::fs;
use std::path::Path;

use db_report::{CheckPhase, InspectOptions, Progress, inspect, next_steps};
use sha2::{Digest as _, Sha256};

use crate::member::{Member, database_at};
use crate::writer::{database, key_value, revision};

fn steps(path: &Path) -> String {
    let report = inspect(path, &InspectOptions::default(), &|_| ()).unwrap();
    next_steps(&report).join("\n")
}

#[test]
fn a_sound_wal_advises_comparing_its_last_index() {
    let mut member = Member::new(18);
    member.segment(0, (1, 20), None);
    let steps = steps(member.path());
    assert!(steps.contains("the WAL ends at entry 20"), "{steps}");
    assert!(steps.contains("`kubectl etcd-health -o wide`"), "{steps}");
}

#[test]
fn a_missing_wal_suggests_wal_dir() {
    assert!(steps(Member::new(18).path()).contains("--wal-dir DIR"));
}

#[test]
fn damaged_old_segments_can_be_moved_aside() {
    let mut member = Member::new(18);
    let (old, starts) = member.segment(0, (1, 10), None);
    member.segment(1, (11, 20), Some(15));
    member.raft_snapshot(15);
    let mut bytes = fs::read(&old).unwrap();
    bytes[starts[5] + 30] ^= 1;
    fs::write(&old, bytes).unwrap();
    let steps = steps(member.path());
    let first = "before \"0000000000000001-000000000000000b.wal\" out of the WAL directory";
    assert!(steps.contains(first), "{steps}");
    assert!(
        !steps.contains("acknowledged entries may be missing"),
        "{steps}"
    );
}

#[test]
fn changing_files_suppress_all_other_advice() {
    let mut member = Member::new(18);
    let (path, _) = member.segment(0, (1, 20), None);
    let report = inspect(member.path(), &InspectOptions::default(), &|progress| {
        if matches!(
            progress,
            Progress::PhaseStarted {
                phase: CheckPhase::Log,
                ..
            }
        ) {
            let mut bytes = fs::read(&path).unwrap();
            bytes.push(0);
            fs::write(&path, bytes).unwrap();
        }
    });
    let steps = next_steps(&report.unwrap());
    assert_eq!(steps.len(), 1, "{steps:?}");
    assert!(steps[0].contains("etcd is running"), "{steps:?}");
}

/// A database of Kubernetes at this version of etcd.
fn kubernetes_database(version: &str) -> Vec<u8> {
    let key = b"/registry/pods/default/a";
    let record = (revision(2, 0, false), key_value(key, 2, b"1"));
    let index = 7u64.to_be_bytes().to_vec();
    database(&[
        (
            "cluster",
            vec![(b"clusterVersion".to_vec(), version.into())],
        ),
        ("key", vec![record]),
        ("meta", vec![(b"consistent_index".to_vec(), index)]),
    ])
}

#[test]
fn the_restore_tool_matches_the_cluster_version() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("snapshot.db");
    for (version, command) in [
        ("3.4.0", "`etcdctl snapshot restore FILE --data-dir NEW`"),
        ("3.5.0", "`etcdutl snapshot restore FILE --data-dir NEW`"),
        ("3.6.0", "`etcdutl snapshot restore FILE --data-dir NEW`"),
    ] {
        let mut bytes = kubernetes_database(version);
        let hash = Sha256::digest(&bytes);
        bytes.extend(hash);
        fs::write(&path, bytes).unwrap();
        let steps = steps(&path);
        assert!(steps.contains(command), "{steps}");
        assert!(steps.contains("--bump-revision"), "{steps}");
    }
}

#[test]
fn recovery_is_advised_before_a_restore_of_a_members_database() {
    let dir = tempfile::tempdir().unwrap();
    let (path, bytes) = (dir.path().join("db"), kubernetes_database("3.5.0"));
    for length in [bytes.len(), bytes.len() - 4096] {
        fs::write(&path, &bytes[..length]).unwrap();
        let steps = steps(&path);
        let (before, _) = steps.split_once("`kubectl etcd-replace recover`").unwrap();
        assert!(!before.contains("snapshot restore"), "{steps}");
    }
}

#[test]
fn a_damaged_data_directory_can_be_salvaged() {
    let mut member = Member::new(18);
    member.segment(0, (1, 20), None);
    assert!(!steps(member.path()).contains("salvage"));
    fs::write(member.path().join("member/snap/db"), [1; 16384]).unwrap();
    let steps = steps(member.path());
    let offline = format!("salvage {} salvaged.db`", member.path().display());
    assert!(steps.contains(&offline), "{steps}");
    assert!(steps.contains("recover --dry-run --salvage`"), "{steps}");
}

#[test]
fn a_truncated_file_gets_snapshot_advice_unless_named_db() {
    let dir = tempfile::tempdir().unwrap();
    for (name, is_expected) in [("snapshot.db", true), ("db", false)] {
        let path = dir.path().join(name);
        fs::write(&path, &database_at(18)[..3 * 4096]).unwrap();
        let steps = steps(&path);
        let advice = "if this was saved as a snapshot";
        assert_eq!(steps.contains(advice), is_expected, "{steps}");
    }
}

#[test]
fn both_restore_tools_are_named_if_the_release_is_unknown() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    fs::write(&path, database_at(18)).unwrap();
    let steps = steps(&path);
    assert!(steps.contains("(`etcdctl` up to 3.4)"), "{steps}");
}
