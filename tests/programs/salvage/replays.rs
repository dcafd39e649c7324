// SPDX-License-Identifier: Apache-2.0

//! Short histories in which the log alone, or the revisions of the keys alone, would mislead.

use std::fs;
use std::path::{Path, PathBuf};

use lab::{Output, Run};
use serde_json::json;

use crate::db::etcd::{Etcd, binaries, db_of};
use crate::db::http::{b64, post};
use crate::salvage::bolt::Bolt;
use crate::salvage::command::{salvage, served};
use crate::salvage::operated::{ROOT, assert_refused, lose_metas, releases};
use crate::salvage::recording::{Cluster, PAGE_BYTES, copy_member};

/// Copies the files of a running member. Saving the backup `NAME.db` commits its database first.
fn copy(cluster: &Cluster, name: &str) -> PathBuf {
    let data = cluster.directories[0].with_file_name(name);
    cluster.members[0].save_snapshot(&data.with_extension("db"));
    copy_member(&cluster.directories[0], &data, true);
    data
}

fn run(release: &str, inputs: &[&Path], flags: &[&str]) -> (Output, Vec<u8>) {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("out.db");
    let inputs: Vec<_> = inputs.iter().map(|path| path.to_path_buf()).collect();
    (
        salvage(Some(release), &inputs, &file, flags),
        fs::read(file).unwrap_or_default(),
    )
}

fn lose_metas_and_log(data: &Path) {
    let mut bytes = fs::read(db_of(data)).unwrap();
    lose_metas(&mut bytes);
    fs::write(db_of(data), bytes).unwrap();
    fs::remove_dir_all(data.join("member/wal")).unwrap();
}

#[test]
fn a_transaction_that_reads_an_earlier_revision_has_its_original_outcome() {
    for release in releases() {
        let directory = tempfile::tempdir().unwrap();
        let cluster = Cluster::start(release, 1, directory.path());
        let etcd = &cluster.members[0];
        (0..10).for_each(|n| etcd.put(&format!("k{n}"), b"value"));
        let old = fs::read(db_of(&copy(&cluster, "old"))).unwrap();
        etcd.compact(6);
        for revision in [5, 6] {
            let key = b64(format!("k{revision}"));
            let body = json!({ "success": [
                { "requestRange": { "key": key, "revision": revision } },
                { "requestDeleteRange": { "key": key } },
            ] });
            assert_eq!(post(etcd.port, "/v3/kv/txn", &body).is_ok(), revision == 6);
        }
        let data = copy(&cluster, "data");
        for database in [fs::read(db_of(&data)).unwrap(), old, Vec::new()] {
            fs::write(db_of(&data), database).unwrap();
            let (ran, result) = run(release, &[&data], &[]);
            ran.assert_exit(0, &[]);
            assert_eq!(Bolt(&result).state(), served(etcd));
        }
    }
}

/// Their leaves precede the root, as those of a lost branch would.
#[test]
fn the_oldest_keys_stay_deleted_or_need_consent() {
    for release in releases() {
        let directory = tempfile::tempdir().unwrap();
        let cluster = Cluster::start(release, 1, directory.path());
        let etcd = &cluster.members[0];
        for prefix in ["old", "kept"] {
            (0..200).for_each(|n| etcd.put(&format!("{prefix}{n}"), &[b'v'; 900]));
        }
        etcd.etcdctl(&["del", "--prefix", "old"]);
        etcd.put("last", b"value");
        etcd.compact(etcd.revision());
        let data = copy(&cluster, "data");
        let (ran, result) = run(release, &[&data], &[]);
        ran.assert_exit(0, &[]);
        assert_eq!(Bolt(&result).state(), served(etcd));

        let mut bytes = fs::read(db_of(&data)).unwrap();
        for page in Bolt(&bytes).free_pages() {
            // A deletion's key is its revision, followed by `t`. etcd can reuse these pages at any time.
            let page = &mut bytes[page * PAGE_BYTES..][..PAGE_BYTES];
            if page
                .windows(18)
                .any(|key| key[8..12] == *b"_\0\0\0" && key[17] == b't')
            {
                page.fill(0);
            }
        }
        fs::write(db_of(&data), bytes).unwrap();
        assert_eq!(Bolt(&run(release, &[&data], &[]).1).state(), served(etcd));
        let (alone, _) = run(release, &[&db_of(&data)], &[]);
        assert_refused(&alone, "No complete tree");
        assert_refused(&alone, "is sound, and a salvage can bring back");
        assert_refused(&alone, "of the result with \"may be a deleted key\"");
    }
}

#[test]
fn an_input_that_is_newer_without_any_put_is_not_ignored() {
    for release in releases() {
        let directory = tempfile::tempdir().unwrap();
        let mut cluster = Cluster::start(release, 1, directory.path());
        let etcd = &cluster.members[0];
        (0..30).for_each(|n| etcd.put(&format!("k{n}"), &[b'v'; 900]));
        let first = copy(&cluster, "first");
        etcd.delete("k1");
        etcd.delete("k2");
        etcd.compact(etcd.revision());
        etcd.etcdctl(&["defrag", "--command-timeout=60s"]);
        let (deleted, open) = (copy(&cluster, "deleted"), copy(&cluster, "open"));
        lose_metas_and_log(&deleted);
        let (ran, result) = run(release, &[&first, &deleted], &["--auth-was-off"]);
        match ran.code {
            Some(0) => assert_eq!(Bolt(&result).state(), served(etcd)),
            _ => assert_refused(&ran, "deleted/member/snap/db"),
        }

        etcd.etcdctl(&["user", "add", ROOT]);
        etcd.etcdctl(&["auth", "enable"]);
        let (closed, backup) = (
            directory.path().join("closed"),
            directory.path().join("closed.db"),
        );
        etcd.etcdctl(&["--user", ROOT, "snapshot", "save", backup.to_str().unwrap()]);
        copy_member(&cluster.directories[0], &closed, true);
        lose_metas_and_log(&closed);
        let accept = ["--accept-data-loss"];
        assert_refused(
            &run(release, &[&db_of(&open), &backup], &accept).0,
            "newer authentication data",
        );
        assert_refused(
            &run(release, &[&first, &closed], &accept).0,
            "authentication data",
        );
        let (ran, result) = run(release, &[&closed, &backup], &accept);
        ran.assert_exit(0, &[]);
        assert_eq!(Bolt(&result).pairs("auth")["authEnabled"], [1]);

        cluster.restore(&first.with_extension("db"));
        assert_refused(
            &run(release, &[&copy(&cluster, "restored"), &open], &[]).0,
            "different histories",
        );
    }
}

/// An idle member has not stored its last commit index, so etcd 3.4 discards an entry that it has applied.
#[test]
fn a_write_that_a_forced_start_removed_from_the_log_is_kept_or_reported() {
    let (release, directory) = ("3.4.23", tempfile::tempdir().unwrap());
    let cluster = Cluster::start(release, 2, directory.path());
    (0..10).for_each(|n| cluster.members[0].put(&format!("k{n}"), b"value"));
    let data = copy(&cluster, "forced");
    drop(cluster);
    let etcd = Etcd::start(release, &data, &["--force-new-cluster"]);
    etcd.put("later", b"value");
    let expected = served(&etcd);
    etcd.stop();
    let (ran, result) = run(release, &[&data], &[]);
    ran.assert_exit(0, &[]);
    assert_eq!(Bolt(&result).state(), expected);

    fs::remove_file(db_of(&data)).unwrap();
    match run(release, &[&data], &[]) {
        (ran, result) if ran.code == Some(0) => assert_eq!(Bolt(&result).state(), expected),
        (ran, _) => assert_refused(&ran, "Review the 1 key"),
    }
}

/// The user may not write the other key of the lease, which only the newer release checks.
#[test]
fn a_transaction_that_a_newer_release_denies_needs_consent() {
    let (release, newer, directory) = ("3.5.16", "3.5.30", tempfile::tempdir().unwrap());
    let cluster = Cluster::start(release, 1, directory.path());
    let etcd = &cluster.members[0];
    etcd.call("/v3/lease/grant", &json!({ "ID": 7, "TTL": 3600 }));
    etcd.etcdctl(&["put", "other", "value", "--lease=7"]);
    etcd.etcdctl(&["user", "add", ROOT]);
    etcd.etcdctl(&["user", "add", "app:pw"]);
    etcd.etcdctl(&["role", "add", "app"]);
    etcd.etcdctl(&["role", "grant-permission", "app", "readwrite", "own"]);
    etcd.etcdctl(&["user", "grant-role", "app", "app"]);
    etcd.etcdctl(&["auth", "enable"]);
    let (old, data) = (
        directory.path().join("old.db"),
        directory.path().join("data"),
    );
    etcd.etcdctl(&["--user", ROOT, "snapshot", "save", old.to_str().unwrap()]);
    let old = fs::read(db_of(&cluster.directories[0])).unwrap();
    let endpoint = format!("--endpoints=127.0.0.1:{}", etcd.port);
    let transaction = Run::new(binaries(release).etcdctl).args([
        endpoint.as_str(),
        "--user=app:pw",
        "--dial-timeout=60s",
        "--command-timeout=60s",
        "txn",
    ]);
    let sent = transaction
        .input("\nput own value --lease=7\n\n\n")
        .done()
        .unwrap();
    assert!(sent.stdout.contains("SUCCESS"), "{}", sent.stderr);
    // A later write ensures that the transaction is in the log before the copy.
    etcd.etcdctl(&["--user", ROOT, "put", "later", "value"]);
    copy_member(&cluster.directories[0], &data, false);

    for database in [old, Vec::new()] {
        fs::write(db_of(&data), database).unwrap();
        let (ran, result) = run(release, &[&data], &[]);
        ran.assert_exit(0, &[]);
        assert!(Bolt(&result).state().contains_key("own"));

        let (ran, result) = run(newer, &[&data], &[]);
        assert_refused(&ran, "the cluster's exact release");
        assert!(result.is_empty());
    }
    let file = directory.path().join("out.db");
    let ran = salvage(Some(newer), &[data], &file, &["--accept-data-loss"]);
    ran.assert_exit(0, &[]);
    let review = fs::read_to_string(file.with_extension("db.review.txt")).unwrap();
    assert!(
        review.starts_with("own\t") && review.lines().count() == 1,
        "{review}"
    );
}

/// A member whose log was deleted starts a new one, and skips its entries up to the old index.
#[test]
fn a_new_log_does_not_replace_the_old_database_beside_it() {
    for release in releases() {
        let directory = tempfile::tempdir().unwrap();
        let mut cluster = Cluster::start(release, 1, directory.path());
        (0..30).for_each(|n| cluster.members[0].put(&format!("k{n}"), &[b'v'; 900]));
        let expected = served(&cluster.members[0]);
        let sound = fs::read(db_of(&copy(&cluster, "old"))).unwrap();
        let mut damaged = sound.clone();
        lose_metas(&mut damaged);
        // A skipped put is never answered, so the new log is recorded without the old database.
        cluster.members.clear();
        fs::remove_dir_all(&cluster.directories[0]).unwrap();
        cluster.restart();
        (0..3).for_each(|n| cluster.members[0].put(&format!("skipped{n}"), b"value"));
        let data = copy(&cluster, "data");
        for database in [sound, damaged] {
            fs::write(db_of(&data), database).unwrap();
            assert_refused(
                &run(release, &[&data], &["--auth-was-off"]).0,
                "holds 3 writes that the result may lack",
            );
            let (ran, result) = run(release, &[&data], &["--auth-was-off", "--accept-data-loss"]);
            ran.assert_exit(0, &[]);
            assert_eq!(Bolt(&result).state(), expected);
        }
    }
}
