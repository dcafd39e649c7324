// SPDX-License-Identifier: Apache-2.0

//! The history that is read from the logs of real etcd releases.

use std::path::Path;

use etcd_files::{ChangeKind, EntryKind, WalHistory, WalScan, check_wal};
use serde_json::json;

use crate::db::etcd::{Etcd, RELEASES, free_port};

fn history(data: &Path) -> (WalHistory, u64) {
    let directory = data.join("member/wal");
    let report = check_wal(&directory, None, &|_| {}).unwrap();
    let scan = WalScan::read(&directory, &report).unwrap();
    assert_eq!(Some(scan.history.end()), report.last_entry);
    (scan.history, report.identity.unwrap().member_id)
}

#[test]
fn etcds_own_requests_are_told_from_writes_and_a_forced_removal_from_a_requested_one() {
    for release in RELEASES {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join("data");
        let etcd = Etcd::start(release, &data, &[]);
        etcd.etcdctl(&["alarm", "list"]);
        etcd.stop();
        let (unused, id) = history(&data);
        assert_eq!(unused.first_start_term(id), Some(2), "{release}");
        assert!(unused.has_caught_up() && !unused.has_writes(), "{release}");

        let etcd = Etcd::start(release, &data, &[]);
        etcd.put("key", b"value");
        // Raft ignores a member change until it has noted that the previous one was applied.
        let change = |verb: &str, body| {
            etcd.etcdctl(&["alarm", "list"]);
            etcd.call(&format!("/v3/cluster/member/{verb}"), &body)
        };
        let add = |is_learner: bool| {
            // Within one second, the same URL would give the removed member's id again.
            let url = format!("http://127.0.0.1:{}", free_port());
            let member = json!({ "peerURLs": [url], "isLearner": is_learner });
            change("add", member)["member"]["ID"].take()
        };
        change("remove", json!({ "ID": add(true) }));
        add(false);
        etcd.stop();
        Etcd::start(release, &data, &["--force-new-cluster"]).stop();
        let (used, _) = history(&data);
        let writes = used.entries().filter(|(_, e)| e.kind == EntryKind::Write);
        assert_eq!(writes.count(), 1, "{release}");
        let changes: Vec<_> = used.member_changes().iter().map(|c| c.kind).collect();
        let expected = [
            ChangeKind::AddVoter,
            ChangeKind::AddLearner,
            ChangeKind::Remove,
            ChangeKind::AddVoter,
            ChangeKind::ForcedRemove,
        ];
        assert_eq!(changes, expected, "{release}");
    }
}
