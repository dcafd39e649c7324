// SPDX-License-Identifier: Apache-2.0

//! Saved answers are compared with each other, also from talosctl and after jq.

use serde_json::{Value, json};

use crate::{diagnose_file, recorded};

fn statuses() -> Vec<Value> {
    serde_json::from_str(&recorded("healthy/endpoint-status.json")).unwrap()
}

#[track_caller]
fn assert_result(input: &str, code: u8, phrase: &str) {
    let report = diagnose_file(input).unwrap();
    let text = Vec::from_iter(report.text().split_whitespace()).join(" ");
    assert!(
        report.exit_code() == code && text.contains(phrase),
        "{text}"
    );
}

#[test]
fn revisions_are_compared_at_the_applied_index() {
    for (revision, index, code, phrase) in [
        (4700, 8700, 0, "healthy"),
        (4700, 9000, 4, "revision-mismatch"),
        (4999, 9000, 1, "slightly"),
    ] {
        let mut all = statuses();
        for (it, (revision, index)) in
            all.iter_mut()
                .zip([(revision, index), (5000, 9000), (5000, 9000)])
        {
            it["Status"]["header"]["revision"] = json!(revision);
            it["Status"]["raftIndex"] = json!(index);
            it["Status"]["raftAppliedIndex"] = json!(index);
        }
        assert_result(&json!(all).to_string(), code, phrase);
    }
}

#[test]
fn member_lists_are_compared_unless_a_command_changed_them() {
    let (list, status) = (
        recorded("healthy/member-list.simple"),
        recorded("healthy/endpoint-status.simple"),
    );
    let with_learner = list.replacen("false", "true", 1);
    assert_result(&format!("{list}{list}{status}"), 0, "healthy");
    assert_result(&format!("{with_learner}{list}{status}"), 4, "is a learner");
    assert_result(
        &format!("{with_learner}$ etcdctl member promote 1\n{list}{status}"),
        0,
        "healthy",
    );
}

#[test]
fn the_output_of_jq_is_read_with_rounded_ids() {
    let mut text = recorded("healthy/member-list.simple");
    for mut it in statuses() {
        for path in ["/Status/leader", "/Status/header/member_id"] {
            let id = it.pointer_mut(path).unwrap();
            *id = json!(id.as_f64().unwrap().to_string().parse::<u64>().unwrap());
        }
        text += &format!("{it:#}\n");
    }
    assert_result(&text, 0, "3 working members");
}

#[test]
fn the_tables_of_talosctl_are_read() {
    let members = "NODE   ID   HOSTNAME   PEER URLS        CLIENT URLS      LEARNER\nn1     a1   cp1        https://a:2380   https://a:2379   false\n";
    let status = "NODE   MEMBER   DB SIZE   IN USE          LEADER   RAFT INDEX   RAFT TERM   RAFT APPLIED INDEX   LEARNER   ERRORS\nn1     a1       4 MB      3 MB (75.00%)   a1       90           4           90                   false\n";
    assert_result(&format!("{members}{status}"), 0, "cp1 a1 is the leader");
    assert_result(
        &format!(
            "{members}n1     b2              https://b:2380                    false\n{status}"
        ),
        4,
        "member-unstarted",
    );
    assert_result(
        &format!("{status}NODE   MEMBER   ALARM\nn1     a1       NOSPACE\n"),
        4,
        "kubectl etcd-health --via talos",
    );
}
