// SPDX-License-Identifier: Apache-2.0

//! Healthy files that have gaps in their revisions, or newer records in unlinked pages. The shapes
//! in `agreement` add empty, compacted and defragmented ones.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use db_report::{KeyContent, Verdict, render};
use serde_json::{Value, json};

use crate::db::agreement::check;
use crate::db::etcd::{Etcd, binaries, copy_dir, db_of, free_port};
use crate::db::http::{b64, post};
use crate::db::lying_disk::{Client, FAST, PAGE_BYTES, Recording, inspected};
use crate::db::shapes::kubernetes;

const RELEASES: [&str; 2] = ["3.4.23", "3.5.16"];

#[track_caller]
fn assert_sound(data: &Path) -> KeyContent {
    let report = inspected(data);
    let database = report.database.as_ref().unwrap();
    assert_eq!(database.verdict, Verdict::Sound, "{}", render(&report));
    assert_eq!(check(&db_of(data)).verdict, Verdict::Sound);
    report.database.unwrap().state.unwrap().content.unwrap()
}

/// The file after a crash between the pages of a transaction and its meta page. A copy or a
/// snapshot of a running member can look the same.
fn unfinished(before: &[u8], after: &[u8]) -> Vec<u8> {
    [&before[..2 * PAGE_BYTES], &after[2 * PAGE_BYTES..]].concat()
}

fn delete_all(etcd: &Etcd) {
    let all = json!({ "key": b64([0]), "range_end": b64([0]) });
    etcd.call("/v3/kv/deleterange", &all);
}

/// Repeats a few requests, so that each record also matches entries that were applied long ago.
fn repeat(etcd: &Etcd, step: usize) {
    let put = json!({ "requestPut": { "key": b64("b"), "value": b64("same") } });
    let never = json!({ "key": b64("b"), "target": "MOD", "mod_revision": 1 });
    let leased = json!({ "key": b64("a"), "value": b64("same"), "lease": 7 });
    match step % 9 {
        0 | 1 => etcd.put("a", b"same"),
        2 => {
            etcd.call(
                "/v3/kv/txn",
                &json!({ "compare": [never], "success": [put] }),
            );
            etcd.delete("b");
            etcd.put("b", b"same");
        }
        3 => etcd.delete("b"),
        4 => delete_all(etcd),
        5 => {
            etcd.call("/v3/lease/grant", &json!({ "ID": 7, "TTL": 1000 }));
        }
        6 => {
            etcd.call("/v3/kv/put", &leased);
        }
        7 => {
            etcd.call("/v3/lease/revoke", &json!({ "ID": 7 }));
        }
        _ => etcd.put("b", b"same"),
    }
}

fn repeating(release: &'static str) -> Recording {
    let prepare = |etcd: &Etcd, client: &mut Client| {
        (0..20).for_each(|_| client.write(etcd));
        (0..9).for_each(|step| repeat(etcd, step));
    };
    let mut steps = 0..;
    let step = |etcd: &Etcd, _: &mut Client| repeat(etcd, steps.next().unwrap());
    Recording::new(release, 1, prepare, step, 0)
}

fn restore(snapshot: &Path, data: &Path, flags: &[&str]) -> Output {
    Command::new(binaries("3.5.16").etcdutl.unwrap())
        .args(["snapshot", "restore", "--name=m1", "--skip-hash-check"])
        .arg("--initial-cluster=m1=http://localhost:2380")
        .arg(snapshot)
        .arg("--data-dir")
        .arg(data)
        .args(flags)
        .output()
        .unwrap()
}

#[test]
fn an_unfinished_transaction_is_no_damage() {
    for release in RELEASES {
        let recording = repeating(release);
        let images = &recording.images;
        let transaction = |image: &[u8]| {
            let report = check(&db_of(&recording.with(image)));
            report.state.unwrap().txid
        };
        // A second transaction reuses pages of the older tree, which no crash can leave behind.
        let pairs = images.iter().zip(images.iter().skip(1));
        let consecutive: Vec<_> = pairs
            .filter(|(before, after)| transaction(before) + 1 == transaction(after))
            .collect();
        assert!(consecutive.len() >= 10, "{} pairs", consecutive.len());
        for (before, after) in consecutive {
            assert_sound(&recording.with(&unfinished(before, after)));
        }
        assert!(recording.is_served_correctly(&unfinished(&images[5], &images[6])));
    }
}

#[test]
fn a_rejected_write_is_not_a_lost_one() {
    for release in RELEASES {
        let dir = tempfile::tempdir().unwrap();
        let (data, copy) = (dir.path().join("data"), dir.path().join("copy"));
        let flags = [FAST[0], FAST[1], "--backend-batch-limit=1"];
        let etcd = Etcd::start(release, &data, &flags);
        let reject = |put: Value| assert!(post(etcd.port, "/v3/kv/put", &put).is_err());
        let plain = || json!({ "key": b64("b"), "value": b64("same") });
        // A change to the roles makes both releases store the consistent index.
        let mut roles = 0..;
        let mut assert_copy_is_sound = |login: &[&str]| {
            let role = format!("role-{}", roles.next().unwrap());
            etcd.etcdctl(&[login, &["role", "add", &role]].concat());
            copy_dir(&data, &copy);
            assert_sound(&copy);
        };
        etcd.put("a", b"1");
        reject(json!({ "key": b64("b"), "lease": 7 }));
        reject(json!({ "key": b64("b"), "ignore_value": true }));
        reject(json!({ "key": b64("b"), "ignore_lease": true }));
        assert_copy_is_sound(&[]);

        let member = &etcd.status()["header"]["member_id"];
        let alarm = |action| json!({ "action": action, "memberID": member, "alarm": "NOSPACE" });
        etcd.call("/v3/maintenance/alarm", &alarm("ACTIVATE"));
        reject(plain());
        assert_copy_is_sound(&[]);
        etcd.call("/v3/maintenance/alarm", &alarm("DEACTIVATE"));
        assert_copy_is_sound(&[]);

        etcd.etcdctl(&["user", "add", "root:secret"]);
        etcd.etcdctl(&["auth", "enable"]);
        reject(plain());
        assert_copy_is_sound(&["--user=root:secret"]);
        etcd.etcdctl(&["--user=root:secret", "auth", "disable"]);
        assert_copy_is_sound(&[]);
    }
}

#[test]
fn a_compaction_may_remove_the_newest_records() {
    for release in RELEASES {
        let dir = tempfile::tempdir().unwrap();
        let (data, copy) = (dir.path().join("data"), dir.path().join("copy"));
        let flags = [FAST[0], FAST[1], "--backend-batch-limit=1"];
        let etcd = Etcd::start(release, &data, &flags);
        kubernetes(&etcd, 100, 300);
        let deletions: [fn(&Etcd); 2] = [|etcd| etcd.delete("a"), delete_all];
        for delete in deletions {
            etcd.put("a", b"same");
            delete(&etcd);
            etcd.compact(etcd.revision());
            // The compaction's last commit can follow its response.
            lab::eventually("the end of the compaction", || {
                let report = check(&db_of(&data));
                let content = report.state.and_then(|state| state.content);
                let is_done = content.is_some_and(|content| !content.compaction_unfinished);
                lab::require(is_done && !report.changed_while_read, String::new())
            });
            copy_dir(&data, &copy);
            let content = assert_sound(&copy);
            let ends_early = content.last_revision < Some(content.compact_revision);
            assert_eq!(ends_early, release == "3.4.23", "{content:?}");

            let before = fs::read(db_of(&data)).unwrap();
            etcd.put("a", b"same");
            copy_dir(&data, &copy);
            let after = fs::read(db_of(&copy)).unwrap();
            fs::write(db_of(&copy), unfinished(&before, &after)).unwrap();
            assert_sound(&copy);
        }
    }
}

#[test]
fn a_member_may_be_killed_during_writes_and_a_compaction() {
    for release in RELEASES {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        // The compaction removes one record at a time and pauses in between.
        let flags = [FAST[0], FAST[1], "--experimental-compaction-batch-limit=1"];
        let etcd = Etcd::start(release, &data, &flags);
        for _ in 0..2 {
            kubernetes(&etcd, 5000, 20);
        }
        let (port, revision) = (etcd.port, etcd.revision());
        etcd.call("/v3/kv/compaction", &json!({ "revision": revision }));
        std::thread::scope(|scope| {
            let put = json!({ "key": b64("a"), "value": b64("same") });
            scope.spawn(move || while post(port, "/v3/kv/put", &put).is_ok() {});
            let mut client = Client::new(0);
            (0..50).for_each(|_| client.write(&etcd));
            etcd.kill();
        });
        assert!(assert_sound(&data).compaction_unfinished);
    }
}

#[test]
fn a_restored_member_and_one_that_receives_its_snapshot_are_sound() {
    for release in RELEASES {
        // An older state, whose unlinked pages hold a write that the restored member receives again.
        let recording = repeating(release);
        let older = recording.with(&unfinished(&recording.images[0], &recording.images[1]));
        let bump = ["--bump-revision=1000000", "--mark-compacted"];
        for flags in [&[][..], &bump] {
            let dir = tempfile::tempdir().unwrap();
            let (data, joined) = (dir.path().join("data"), dir.path().join("joined"));
            // etcdutl accepts a bump only together with a compaction.
            assert!(!restore(&db_of(&older), &data, &bump[..1]).status.success());
            let done = restore(&db_of(&older), &data, flags);
            assert!(done.status.success(), "{done:?}");
            let restored = assert_sound(&data);
            assert_eq!(restored.current_revision > 1_000_000, !flags.is_empty());
            Etcd::start(release, &data, &FAST).stop();
            assert_sound(&data);

            let peers = [0, 1].map(|_| format!("http://127.0.0.1:{}", free_port()));
            let listen = peers
                .each_ref()
                .map(|url| format!("--listen-peer-urls={url}"));
            let leader = Etcd::start(release, &data, &[&listen[0]]);
            (0..4).for_each(|step| repeat(&leader, step));
            let id = &leader.status()["header"]["member_id"];
            let update = json!({ "ID": id, "peerURLs": [peers[0]] });
            leader.call("/v3/cluster/member/update", &update);
            // Raft ignores a member change until it has noted that the previous one was applied.
            leader.etcdctl(&["alarm", "list"]);
            leader.call("/v3/cluster/member/add", &json!({ "peerURLs": [peers[1]] }));
            // A restored log begins with a raft snapshot, so the leader has to send its database.
            let joining = [
                "--name=m2",
                "--initial-cluster-state=existing",
                &listen[1],
                &format!("--initial-advertise-peer-urls={}", peers[1]),
                &format!("--initial-cluster=m1={},m2={}", peers[0], peers[1]),
            ];
            let follower = Etcd::start(release, &joined, &joining);
            (0..4).for_each(|step| repeat(&follower, step));
            follower.stop();
            leader.kill();
            assert!(!inspected(&joined).raft_snapshots.is_empty());
            assert!(assert_sound(&joined).current_revision > restored.current_revision);
            assert_sound(&data);
        }
    }
}
