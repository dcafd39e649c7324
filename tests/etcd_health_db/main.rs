// SPDX-License-Identifier: Apache-2.0

//! `kubectl etcd-health db` as a user runs it, on real files of etcd, sound and broken.

#![allow(clippy::unwrap_used)] // helpers of tests, not only test functions

#[cfg(unix)]
mod input;
#[cfg(unix)]
mod recorded;

use std::fs;
use std::path::{Path, PathBuf};

use lab::{Output, User};
use serde_json::Value;

const HEALTH: &str = env!("CARGO_BIN_EXE_kubectl-etcd_health");
const PAGE_BYTES: usize = 4096;

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../tests/fixtures/db")
        .join(name)
}

fn run(path: &Path, more: &[&str]) -> Output {
    let user = User::default();
    Output::of(user.command(HEALTH).arg("db").arg(path).args(more))
}

fn json(path: &Path) -> (Value, i32) {
    let done = run(path, &["-o", "json"]);
    (done.json(), done.code.unwrap())
}

/// A broken copy of a fixture.
fn broken(name: &str, change: impl FnOnce(&mut Vec<u8>)) -> (tempfile::TempDir, PathBuf) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join(name);
    let mut bytes = fs::read(fixture(name)).unwrap();
    change(&mut bytes);
    fs::write(&path, bytes).unwrap();
    (dir, path)
}

/// The page of the bucket `key`: the leaf with the most elements.
fn key_page(bytes: &[u8]) -> usize {
    (2..bytes.len() / PAGE_BYTES)
        .filter(|page| bytes[page * PAGE_BYTES + 8] == 2)
        .max_by_key(|page| bytes[page * PAGE_BYTES + 10])
        .unwrap()
}

/// The hashes are those that each etcd reported. The files lack their unused ends, which the copies get back.
#[test]
fn the_data_directories_of_3_6_and_3_7_are_sound() {
    for (release, hash) in [("3.6.18", 2_676_025_904_u32), ("3.7.5", 3_117_046_439)] {
        let copy = tempfile::tempdir().unwrap();
        let member = fixture(&format!("../data-dirs/{release}/member"));
        lab::Run::new("cp").arg("-r").call([&member, copy.path()]);
        let segment = format!("member/wal/{0:016}-{0:016}.wal", 0);
        let segment = fs::File::options()
            .write(true)
            .open(copy.path().join(segment));
        segment.unwrap().set_len(64_000_000).unwrap();
        let (report, code) = json(copy.path());
        assert_eq!(code, 0, "{report}");
        let state = &report["database"]["state"];
        assert_eq!(state["hash_kv"]["hash"], hash);
        assert_eq!(
            state["identity"]["storage_version"],
            format!("{}.0", &release[..3])
        );
    }
}

#[test]
fn a_sound_snapshot_is_told_with_its_numbers() {
    let (report, code) = json(&fixture("etcd-3.5.1-snapshot.db"));
    assert_eq!(code, 0);
    assert_eq!(report["schema"], "kubectl-etcd-health/db/v1");
    assert_eq!(report["files"], "snapshot");
    assert_eq!(report["verdict"], "sound");
    let state = &report["database"]["state"];
    assert_eq!(state["content"]["compact_revision"], 20);
    assert_eq!(state["content"]["live_keys"], 29);
    assert_eq!(state["content"]["current_revision"], 33);
    assert_eq!(state["content"]["largest_by_bytes"][0]["resource"], "pods");
    assert_eq!(state["hash_kv"]["outcome"], "computed");
    assert_eq!(state["identity"]["members"][0]["name"], "m1");
    assert_eq!(state["identity"]["leases"], 1);
}

#[test]
fn a_snapshot_with_a_cut_or_padded_checksum_is_damaged() {
    for change in [-31, -1, 1, 100] {
        let (_directory, path) = broken("etcd-3.5.1-snapshot.db", |bytes| {
            bytes.resize(bytes.len().checked_add_signed(change).unwrap(), b'\n');
        });
        let (report, _) = json(&path);
        assert_eq!(report["verdict"], "damaged");
        assert_eq!(report["database"]["fault_counts"]["snapshot_length"], 1);
        assert_eq!(report["database"]["can_be_restored_from"], false);
    }
}

#[test]
fn two_files_of_the_same_history_have_the_same_hash() {
    let (old, _) = json(&fixture("etcd-3.4.23-db"));
    let (new, _) = json(&fixture("etcd-3.5.1-db"));
    let hash = |report: &Value| report["database"]["state"]["hash_kv"]["hash"].clone();
    assert!(hash(&old).is_u64());
    assert_eq!(hash(&old), hash(&new));
}

#[test]
fn a_snapshot_with_one_wrong_bit_is_not_restored_from() {
    let (_dir, path) = broken("etcd-3.4.23-snapshot.db", |bytes| {
        // Inside a value: no structure of the file breaks.
        let at = bytes
            .windows(40)
            .rposition(|window| window == [b'x'; 40])
            .unwrap();
        bytes[at + 20] ^= 1;
    });
    let (report, code) = json(&path);
    assert_eq!(code, 4);
    assert_eq!(report["database"]["fault_counts"]["snapshot_hash"], 1);
    assert_eq!(report["database"]["can_be_restored_from"], false);
    let steps = report["next_steps"].to_string();
    assert!(steps.contains("do not restore"), "{steps}");
}

#[test]
fn one_lost_head_is_a_warning() {
    let (_dir, path) = broken("etcd-3.5.1-db", |bytes| bytes[20] ^= 1);
    let (report, code) = json(&path);
    assert_eq!(code, 3);
    assert_eq!(report["verdict"], "warning");
}

#[test]
fn a_revision_compacted_away_is_not_comparable() {
    let done = run(&fixture("etcd-3.5.1-db"), &["--rev", "5"]);
    done.assert_exit(0, &[]);
    let text = done.stdout;
    assert!(text.contains("not comparable"), "{text}");
    assert!(text.contains("20 to 33"), "{text}");
    // The keys are still those of the newest revision.
    assert!(text.contains("29 keys, "), "{text}");
    let done = run(&fixture("etcd-3.5.1-db"), &["--rev", "25"]);
    let text = done.stdout;
    assert!(text.contains(" keys at revision 25, "), "{text}");
}

#[test]
fn the_hash_after_a_compaction_of_the_members_can_be_had() {
    let hash = |more: &[&str]| {
        let done = run(&fixture("etcd-3.5.1-db"), more);
        done.assert_exit(0, &[]);
        let text = done.stdout;
        let line = text.lines().find(|line| line.contains("hashkv"));
        line.unwrap().trim().to_owned()
    };
    let later = hash(&["--compacted", "32"]);
    assert!(
        later.ends_with("at revision 33 (compact revision 32)"),
        "{later}"
    );
    assert_ne!(later.split(' ').nth(1), hash(&[]).split(' ').nth(1));
    let past = hash(&["--compacted", "40"]);
    assert!(past.contains("not comparable"), "{past}");
}

#[test]
fn what_is_not_of_etcd_is_refused_in_one_sentence() {
    let dir = tempfile::tempdir().unwrap();
    let text = dir.path().join("notes.txt");
    fs::write(&text, "hello ".repeat(2000)).unwrap();
    for (path, code, says) in [
        (text.as_path(), 1, "is not an etcd file"),
        (dir.path(), 1, "contains no etcd data"),
        (Path::new("/no/such/file"), 1, "no such file or directory"),
    ] {
        let done = run(path, &[]);
        let error = done.stderr;
        assert_eq!(done.code, Some(code), "{error}");
        assert!(error.contains(says), "{error}");
        assert!(done.stdout.is_empty());
    }
}

#[test]
fn a_data_dir_tells_database_and_log_together() {
    let dir = tempfile::tempdir().unwrap();
    let member = dir.path().join("member");
    fs::create_dir_all(member.join("snap")).unwrap();
    fs::create_dir_all(member.join("wal")).unwrap();
    let wal = "0000000000000000-0000000000000000.wal";
    fs::copy(fixture("etcd-3.5.1-db"), member.join("snap/db")).unwrap();
    fs::copy(fixture(wal), member.join("wal").join(wal)).unwrap();
    let snapshot = "0000000000000002-0000000000000015.snap";
    fs::copy(fixture(snapshot), member.join("snap").join(snapshot)).unwrap();
    let (report, code) = json(dir.path());
    // The fixture's log is cut to its written part, as a copy of a repaired one.
    assert_eq!(code, 3, "{report:#}");
    assert_eq!(report["files"], "data_dir");
    assert_eq!(report["wal"]["faults"][0]["kind"], "no_reserved_space");
    assert_eq!(report["raft_snapshots"][0]["index"], 21);
    // Without the end of the log the database is ahead of it.
    let mut bytes = fs::read(fixture(wal)).unwrap();
    let mut at = 0;
    // At the end of a record, as if the rest had never been written.
    while at < bytes.len() / 2 {
        let field = u64::from_le_bytes(bytes[at..at + 8].try_into().unwrap());
        let padding = if field >> 63 == 1 { field >> 56 & 7 } else { 0 };
        at += 8 + (field & 0x00ff_ffff_ffff_ffff) as usize + padding as usize;
    }
    bytes[at..].fill(0);
    fs::write(member.join("wal").join(wal), bytes).unwrap();
    let (report, code) = json(dir.path());
    assert_eq!(code, 4);
    let faults = report["faults"].to_string();
    assert!(faults.contains("database_ahead_of_wal"), "{faults}");
}

#[test]
fn a_rejected_argument_is_quoted_without_its_password() {
    for flag in [
        "",
        "--dial-timeout=",
        "--docker-host=",
        "--ssh=",
        "--endpoints=",
    ] {
        let argument = format!("{flag}bad://me:s3cret,s3cret@127.0.0.1:1");
        let output = Output::of(User::default().command(HEALTH).arg(argument));
        output.assert_exit(2, &[]);
        assert!(!format!("{output:?}").contains("s3cret"), "{output:?}");
    }
}
