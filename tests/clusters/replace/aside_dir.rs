// SPDX-License-Identifier: Apache-2.0

//! A disk that the member's own data has filled: with `--aside-dir` the data goes to another one.

use std::fs;

use crate::replace::refusals::assert_refused_with;
use crate::replace::stand::Stand;

const FOLDER: &str = "/var/log/etcd-aside";
/// etcd leaves one of that name alone when it starts (`tmp*` it removes: server/etcdserver/server.go).
const RECEIVED: &str = "0000000000000042.snap.db";

/// A command on the broken member's node; its disk is mounted there alone.
fn on_node(stand: &Stand, words: &[&str]) -> String {
    let run = stand.lab.node(1).run(words).unwrap();
    run.succeed()
}

/// A received snapshot that nobody took away fills the disk to its last block: there is no room even for
/// the tool's lock file. Killed while it copies, it goes on with the flags of its beginning.
pub fn the_data_of_a_full_disk_leaves_it(stand: &Stand) {
    let name = stand.name(1);
    let snap = "/var/lib/etcd/member/snap";
    let received = format!("{snap}/{RECEIVED}");
    on_node(stand, &["mv", "/var/lib/etcd/filler-1M", &received]);
    let there = stand.lab.node(1).host_path(FOLDER);
    let _ = fs::remove_dir_all(&there);
    let flags = ["--aside-dir", FOLDER];

    let said = assert_refused_with(stand, &name, &flags, "aside-dir", 0, 1);
    assert!(said.contains("is not there"), "{said}");
    assert!(!there.exists(), "it is never made");
    fs::create_dir(&there).unwrap();
    let link = format!("{snap}/link");
    on_node(stand, &["ln", "-s", "db", &link]);
    let said = assert_refused_with(stand, &name, &flags, "data-not-copyable", 0, 1);
    assert!(said.contains("snap/link"), "{said}");
    on_node(stand, &["rm", &link]);

    let plan = stand.replace(&["plan", &name, "--aside-dir", FOLDER]);
    plan.assert_exit(4, &[]);
    plan.assert_stdout("delete the original");
    let words = ["node", &name, "--yes", "--aside-dir", FOLDER];
    stand.run_until(&words, "\"event\":\"set-aside\"").kill();
    let output = stand.plain(&["resume"]);
    output.assert_exit(0, &[]);
    stand.assert_whole();

    let left = on_node(stand, &["ls", "/var/lib/etcd"]);
    assert!(!left.contains("before-"), "{left}");
    let copies: Vec<_> = lab::names_in(&there).collect();
    let [copy] = &copies[..] else {
        panic!("one copy, and no unfinished one: {copies:?}");
    };
    let kept = there.join(copy).join("member/snap");
    assert!(kept.join("db").exists());
    assert!(fs::metadata(kept.join(RECEIVED)).unwrap().len() > 100_000_000);

    let copy = format!("{FOLDER}/{copy}");
    output.assert_stdout(&copy);
    let words = ["cleanup", &name, "--aside-dir", FOLDER, "--confirm", &copy];
    stand.replace(&words).good();
    // Only if it is empty.
    fs::remove_dir(&there).unwrap();
}
