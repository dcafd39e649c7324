// SPDX-License-Identifier: Apache-2.0

//! The comparisons of the data raise no false alarm.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use lab::Output;
use lab::loopback::EtcdProcesses;
use lab::setup::EtcdRelease;
use serde_json::Value;

use crate::health::support::{Run, findings};

/// The findings that a comparison of the data can give.
const ABOUT_DATA: [&str; 4] = [
    "hash-not-compared",
    "hash-mismatch",
    "revision-mismatch",
    "cluster-started-anew",
];

fn check(etcd: &EtcdProcesses, home: &Path) -> Output {
    let [ca, cert, key] = etcd.client_files();
    let run = Run::new().at_home(home);
    let run = run.env("ETCDCTL_CACERT", ca).env("ETCDCTL_CERT", cert);
    run.env("ETCDCTL_KEY", key)
        .args(["-ojson", "--endpoints", &etcd.endpoints().join(",")])
        .run()
}

fn assert_no_alarm(answer: &Output) {
    let report = answer.json();
    for (id, ..) in findings(&report) {
        assert!(
            !ABOUT_DATA.contains(&id.as_str()),
            "{:#}",
            report["findings"]
        );
    }
    assert_eq!(report["quorum"]["healthy_voters"], 3);
}

fn write_and_compact(etcd: &EtcdProcesses) -> lab::Result<()> {
    let put = etcd.etcdctl(0).args(["put", "key", "value", "-wjson"]);
    let answer: Value = serde_json::from_str(&put.ok()?).unwrap_or_default();
    let revision = answer["header"]["revision"].to_string();
    etcd.etcdctl(1).args(["compact", &revision]).ok().map(drop)
}

#[test]
fn writes_and_compactions_raise_no_alarm_in_fifty_checks() {
    for release in [EtcdRelease::Bookworm, EtcdRelease::Sid] {
        let etcd = EtcdProcesses::start(&release, 3).unwrap();
        let (home, is_done) = (tempfile::tempdir().unwrap(), AtomicBool::new(false));
        let answers = std::thread::scope(|scope| {
            scope.spawn(|| {
                while !is_done.load(Relaxed) {
                    write_and_compact(&etcd).unwrap();
                }
            });
            let answers = Vec::from_iter((0..50).map(|_| check(&etcd, home.path())));
            is_done.store(true, Relaxed);
            answers
        });
        answers.iter().for_each(assert_no_alarm);

        // An idle cluster stays at the revision of its last compaction.
        assert_no_alarm(&check(&etcd, home.path()));
    }
}
