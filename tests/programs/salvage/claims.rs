// SPDX-License-Identifier: Apache-2.0

//! What a salvage says about data that it could not check, or cannot keep.

use std::fs;
use std::path::Path;
use std::process::Command;

use lab::Output;

use crate::db::etcd::{Etcd, binaries, copy_dir, db_of};
use crate::salvage::command::salvage;
use crate::salvage::operated::{assert_refused, lose_metas};

/// It has the v2 API.
const RELEASE: &str = "3.5.16";
const VOUCHES: &str = "No key is missing";

fn run(inputs: &[&Path], flags: &[&str]) -> Output {
    let directory = tempfile::tempdir().unwrap();
    let inputs = Vec::from_iter(inputs.iter().map(|it| it.to_path_buf()));
    salvage(
        Some(RELEASE),
        &inputs,
        &directory.path().join("out.db"),
        flags,
    )
}

fn damage(data: &Path, change: impl FnOnce(&mut [u8])) {
    let mut bytes = fs::read(db_of(data)).unwrap();
    change(&mut bytes);
    fs::write(db_of(data), bytes).unwrap();
}

#[test]
fn keys_of_the_v2_store_need_consent() {
    let directory = tempfile::tempdir().unwrap();
    let [data, damaged] = ["data", "damaged"].map(|name| directory.path().join(name));
    let stop_and_damage = |etcd: Etcd| {
        (0..8).for_each(|_| etcd.put("a", b"1"));
        etcd.stop();
        let _ = fs::remove_dir_all(&damaged);
        copy_dir(&data, &damaged);
        damage(&damaged, lose_metas);
    };
    stop_and_damage(Etcd::start(RELEASE, &data, &["--enable-v2"]));
    run(&[&damaged], &[]).assert_exit(0, &[]);

    let etcd = Etcd::start(RELEASE, &data, &["--enable-v2"]);
    for words in [
        "set /network/config x",
        "set /_hidden x",
        "mk --in-order /queue x",
    ] {
        let mut etcdctl = Command::new(binaries(RELEASE).etcdctl);
        etcdctl.env("ETCDCTL_API", "2").arg("--no-sync");
        etcdctl.arg(format!("--endpoints=http://127.0.0.1:{}", etcd.port));
        Output::of(etcdctl.args(words.split(' '))).assert_exit(0, &[]);
    }
    stop_and_damage(etcd);
    assert_refused(&run(&[&damaged], &[]), "v2 store, which has up to 3 keys");

    // The keys are now in a raft snapshot, which is enough without the log.
    stop_and_damage(Etcd::start(RELEASE, &data, &["--snapshot-count=2"]));
    assert_refused(&run(&[&damaged], &[]), "v2 store, which has up to 3 keys");
    let accepted = run(&[&damaged], &["--accept-data-loss"]);
    accepted.assert_exit(0, &[]);
    assert!(!accepted.stdout.contains(VOUCHES), "{accepted:?}");
    fs::remove_dir_all(damaged.join("member/wal")).unwrap();
    assert_refused(&run(&[&damaged], &["--auth-was-off"]), "up to 3 keys");
}

#[test]
fn only_keys_with_a_second_copy_are_vouched_for() {
    let directory = tempfile::tempdir().unwrap();
    let [data, backup] = ["data", "backup.db"].map(|name| directory.path().join(name));
    let etcd = Etcd::start(RELEASE, &data, &[]);
    etcd.put("first-key", b"1");
    etcd.save_snapshot(&backup);
    (0..4).for_each(|n| etcd.put(&format!("later{n}"), b"1"));
    etcd.stop();
    run(&[&data], &[]).assert_stdout(VOUCHES);

    fs::remove_dir_all(data.join("member/wal")).unwrap();
    let with_backup = run(&[&data, &backup], &[]);
    with_backup.assert_stdout("a second copy of 4 keys");
    with_backup.assert_stdout("backup.db was not offered, because it has a lower revision");

    damage(&data, |bytes| {
        for start in 0..bytes.len() {
            if bytes[start..].starts_with(b"first-key") {
                bytes[start] ^= 1;
            }
        }
    });
    let renamed = run(&[&data], &[]);
    renamed.assert_stdout("a second copy of 5 keys");
    assert!(!renamed.stdout.contains(VOUCHES), "{renamed:?}");
}
