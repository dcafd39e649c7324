// SPDX-License-Identifier: Apache-2.0

//! `--upgrade-to` against a real etcd 3.5 and the data directories that it writes.

use std::path::Path;
use std::process::Command;

use crate::db::etcd::{Etcd, db_of};
use lab::Output;
use serde_json::json;

use crate::db::{etcd, http};

const RELEASE: &str = "3.5.16";

fn health(args: &[&str]) -> Output {
    let home = tempfile::tempdir().unwrap();
    Output::of(lab::user_command(lab::program!("kubectl-etcd_health"), home.path()).args(args))
}

#[track_caller]
fn assert_blockers(data: &Path, target: &str, expected: &[&str]) {
    let output = health(&[
        "db",
        data.to_str().unwrap(),
        "--upgrade-to",
        target,
        "-o",
        "json",
    ]);
    let report = output.json();
    let ids: Vec<_> = lab::items(&report["blockers"])
        .map(|item| item["id"].as_str().unwrap())
        .collect();
    assert_eq!(ids, expected, "{report:#}");
    assert_eq!(
        output.code,
        Some(if expected.is_empty() { 0 } else { 4 }),
        "{report:#}"
    );
}

fn v2(etcd: &Etcd, args: &[&str]) {
    let output = Command::new(etcd::binaries(RELEASE).etcdctl)
        .env("ETCDCTL_API", "2")
        .args([
            "--no-sync",
            "--timeout=60s",
            "--total-timeout=60s",
            "--endpoints",
            &format!("http://127.0.0.1:{}", etcd.port),
        ])
        .args(args)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
}

/// Follows the advice in the report: a low --snapshot-count and a few writes.
fn write_raft_snapshot(data: &Path) {
    let etcd = Etcd::start(RELEASE, data, &["--snapshot-count=2"]);
    (0..8).for_each(|_| etcd.put("a", b"1"));
    etcd.stop();
}

#[test]
fn v2_keys_block_the_upgrade_until_they_have_left_the_store_and_the_wal() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    let etcd = Etcd::start(RELEASE, &data, &["--enable-v2"]);
    v2(&etcd, &["set", "/network/config", "x"]);
    etcd.stop();
    assert_blockers(&data, "3.6", &["v2-wal"]);
    write_raft_snapshot(&data);
    assert_blockers(&data, "3.6", &["v2-keys"]);

    let etcd = Etcd::start(RELEASE, &data, &["--enable-v2"]);
    v2(&etcd, &["rm", "--recursive", "/network"]);
    etcd.stop();
    assert_blockers(&data, "3.6", &["v2-wal", "v2-keys"]);
    write_raft_snapshot(&data);
    assert_blockers(&data, "3.6", &[]);
    assert_blockers(&data, "3.7", &["skips-minor"]);
    // With this flag, 3.5 makes the same check of the store as 3.6.
    Etcd::start(RELEASE, &data, &["--v2-deprecation=write-only"]).stop();
}

#[test]
fn member_lists_differ_only_if_the_v3_store_is_wrong() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    let etcd = Etcd::start(RELEASE, &data, &[]);
    // A closed port: etcd does not shut down while a peer accepts connections without answering.
    let peer = std::net::TcpListener::bind("127.0.0.2:0")
        .unwrap()
        .local_addr()
        .unwrap();
    let learner = json!({ "peerURLs": [format!("http://{peer}")], "isLearner": true });
    let add = || http::post(etcd.port, "/v3/cluster/member/add", &learner);
    etcd.call(
        "/v3/cluster/member/remove",
        &json!({ "ID": add().unwrap()["member"]["ID"] }),
    );
    // A member's ID is derived from the current second, and a removed ID cannot be used again.
    std::thread::sleep(std::time::Duration::from_secs(1));
    add().unwrap();
    std::thread::sleep(std::time::Duration::from_secs(1));
    add().unwrap_err();
    etcd.stop();
    assert_blockers(&data, "3.6", &[]);
    write_raft_snapshot(&data);
    assert_blockers(&data, "3.6", &[]);

    // A stand-in for etcd#19557: only the v3 store has a different role for one member.
    let mut bytes = std::fs::read(db_of(&data)).unwrap();
    while let Some(at) = bytes.windows(9).position(|word| word == b"isLearner") {
        bytes[at] = b'_';
    }
    std::fs::write(db_of(&data), bytes).unwrap();
    assert_blockers(&data, "3.6", &["member-lists-differ"]);
}

#[test]
fn a_running_cluster_and_a_snapshot_say_what_they_cannot_show() {
    let directory = tempfile::tempdir().unwrap();
    let etcd = Etcd::start(RELEASE, &directory.path().join("data"), &[]);
    let endpoint = format!("--endpoints=http://127.0.0.1:{}", etcd.port);
    let output = health(&[&endpoint, "--upgrade-to", "3.6"]);
    output.assert_exit(4, &[]);
    for expected in [
        "blocker: etcd 3.5.16 on m1 is too old",
        "3.5.32",
        "not checked: the flags of m1",
        "not checked: v2 content",
    ] {
        output.assert_stdout(expected);
    }
    for wrong in [
        ["--upgrade-to", "3.9"],
        ["--upgrade-to=3.6", "--watch"],
        ["--upgrade-to=3.6", "-oname"],
    ] {
        assert_eq!(health(&[&endpoint, wrong[0], wrong[1]]).code, Some(2));
    }

    let snapshot = directory.path().join("snapshot.db");
    etcd.save_snapshot(&snapshot);
    let output = health(&["db", snapshot.to_str().unwrap(), "--upgrade-to", "3.6"]);
    output.assert_exit(1, &[]);
    output.assert_stdout("not a complete data directory");
}
