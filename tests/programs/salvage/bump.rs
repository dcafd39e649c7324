// SPDX-License-Identifier: Apache-2.0

//! The revision bump that a recovery writes into a snapshot, compared with etcdutl's.

use std::path::Path;

use db_report::{CheckOptions, Verdict, check_file};

use crate::db::etcd::{Etcd, db_of};
use crate::db::http::{b64, post};
use crate::salvage::client::Client;
use crate::salvage::command::{restore, served, start_restored};

const BUMP: i64 = 1_000_000_000;

/// The hash of `etcdutl snapshot status`, which covers every key and value of every bucket.
fn hash(data: &Path) -> u32 {
    let report = check_file(&db_of(data), CheckOptions::default(), &|_| ()).unwrap();
    assert_eq!(report.verdict, Verdict::Sound);
    report.state.unwrap().snapshot_status_hash.unwrap()
}

#[test]
fn the_result_equals_that_of_etcdutl_and_needs_only_the_releases_own_tool() {
    for release in ["3.4.23", "3.5.1", "3.5.16"] {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let etcd = Etcd::start(release, &path("data"), &["--election-timeout=500"]);
        let mut client = Client::new(1);
        (0..100).for_each(|_| client.create(&etcd));
        for _ in 0..2 {
            client.compact(&etcd);
            client.steps(&etcd, 60);
        }
        let revision = etcd.revision();
        etcd.save_snapshot(&path("original.db"));
        let bump = |to: &str, revision| {
            salvage::write_bumped_snapshot(
                &path("original.db"),
                &path(to),
                revision,
                salvage::Alarms::Keep,
                &|_| (),
            )
        };
        assert!(bump("lower.db", revision).is_err());
        bump("ours.db", revision + BUMP).unwrap();

        let flags = [&format!("--bump-revision={BUMP}"), "--mark-compacted"];
        let theirs = restore("3.5.16", &path("original.db"), &flags);
        let ours = restore("3.5.16", &path("ours.db"), &[]);
        assert_eq!(hash(&ours), hash(&theirs), "{release}");
        std::fs::remove_dir_all(ours).unwrap();

        let etcd = start_restored(release, &path("ours.db"));
        assert_eq!(etcd.revision(), revision + BUMP, "{release}");
        assert!(served(&etcd) == client.acknowledged.state_at(revision));
        let old = serde_json::json!({ "key": b64("x"), "revision": revision });
        let answer = post(etcd.port, "/v3/kv/range", &old).unwrap_err();
        assert!(answer.contains("compacted"), "{release}: {answer}");
        // bbolt has to split, merge and free the pages that we wrote.
        client.steps(&etcd, 60);
        (0..50).for_each(|_| client.delete_newest(&etcd));
        etcd.compact(etcd.revision());
        assert!(served(&etcd) == client.acknowledged.state_at(i64::MAX));
        etcd.stop();
        hash(&path("ours.restored"));
    }
}
