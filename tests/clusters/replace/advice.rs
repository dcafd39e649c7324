// SPDX-License-Identifier: Apache-2.0

//! Cases in which health's advice and replace's checks must agree.

use std::fs;

use lab::{LabSpec, eventually};

use crate::replace::refusals::{assert_refused, assert_refused_with};
use crate::replace::stand::Stand;

/// Corrupts two of five members and runs the advised commands. Returns the first one.
fn repair_two_of_five(spec: LabSpec, before: impl Fn(&Stand)) -> String {
    let stand = Stand::of(spec.without_api().members(5));
    for node in [1, 4] {
        stand.lab.inject("multiref", node);
    }
    stand.lab.put("before", "the repair").unwrap();
    before(&stand);
    let report = stand.diagnose(&[]).json();
    let mut advised = Vec::new();
    for finding in report["findings"].as_array().unwrap() {
        for command in lab::items_if_any(&finding["remedy"]["commands"]) {
            let words = command
                .as_str()
                .unwrap()
                .strip_prefix("kubectl etcd-replace ");
            advised.extend(words.filter(|words| !advised.contains(words)));
        }
    }
    assert_eq!(advised.len(), 2, "{:#}", report["findings"]);
    let remaining = format!("Still to repair: {}", stand.lab.node(4).member_name());
    for (command, expected) in advised.iter().zip([&remaining, "every member is healthy"]) {
        let words: Vec<_> = command.split(' ').chain(["--yes"]).collect();
        let output = stand.plain(&words);
        output.assert_exit(0, &[]);
        output.assert_stdout(expected);
    }
    stand.assert_whole();
    advised[0].to_owned()
}

#[test]
fn two_of_five_are_repaired_on_3_4() {
    let first = repair_two_of_five(LabSpec::named("replace-five"), |stand| {
        let text = assert_refused(stand, &stand.name(1), "change-would-be-refused", 0, 1);
        assert!(text.contains(&stand.lab.node(4).member_name()), "{text}");
    });
    assert!(first.contains("--also-remove"), "{first}");
}

#[test]
fn two_of_five_are_repaired_on_3_5_30() {
    let spec = LabSpec::named("replace-five-35").etcd("sid").unwrap();
    let first = repair_two_of_five(spec, |_| {});
    assert!(!first.contains("--also-remove"), "{first}");
}

#[test]
fn a_first_member_that_started_over_does_not_replace_the_one_with_the_data() {
    let stand = Stand::new();
    let lab = &stand.lab;
    let wipe = |node| {
        lab.node(node).stop_etcd().unwrap();
        fs::remove_dir_all(lab.node(node).data_dir().join("member")).unwrap();
    };
    let etcdctl = |node, words: &[&str]| {
        let run = || lab.etcdctl_at(node).args(words).ok();
        eventually("an answer", || run().map_err(|e| e.to_string()))
    };
    // As with kubeadm, the first member bootstraps alone and the second joins it.
    let pairs = [0, 1].map(|n| format!("{}={}", lab.node(n).member_name(), lab.node(n).peer_url()));
    lab.node(2).docker(["rm", "--force", "etcd"]).succeed();
    wipe(0);
    wipe(1);
    stand.remake(0, |made| made.flag("initial-cluster", &pairs[0]));
    etcdctl(0, &["endpoint", "health"]);
    lab.add_member(1, false).unwrap();
    stand.remake(1, |made| {
        made.flag("initial-cluster", &pairs.join(","));
        made.flag("initial-cluster-state", "existing");
    });
    etcdctl(1, &["put", "key", "value"]);
    // Otherwise the outcome would depend on which member starts an election first.
    stand.cut(1);
    wipe(0);
    lab.node(0).start_etcd().unwrap();
    etcdctl(0, &["endpoint", "health"]);

    let name = lab.node(1).member_name();
    let assert_split = |verdict: &str| {
        let report = stand.diagnose(&[]).json();
        assert_eq!(
            report["findings"][0]["id"], "split-cluster",
            "{}",
            report["findings"]
        );
        assert_eq!(report["verdict"], verdict, "{}", report["findings"]);
        let summary = report["summary"].as_str().unwrap();
        assert!(
            summary.ends_with(&format!("the data is on {name}")),
            "{summary}"
        );
    };
    assert_split("quorum-lost");
    let overrides = ["--even-if-healthy", "--even-if-more-data"];
    assert_refused_with(&stand, &name, &overrides, "quorum-lost", 0, 1);

    // After a restart it serves nothing, so only the empty member answers.
    lab.node(1).stop_etcd().unwrap();
    lab.node(1).start_etcd().unwrap();
    // The cached member list would give the split away.
    fs::remove_dir_all(stand.user.file("cache")).unwrap();
    assert_split("degraded");
    assert_refused(&stand, &name, "more-data-than-here", 0, 1);
}

/// The node's certificate is then valid for the node's own CA, but the other members reject it.
pub fn a_node_with_another_ca_does_not_hide_the_quorum(stand: &Stand) {
    let ca = stand
        .lab
        .node(1)
        .host_path("/etc/kubernetes/ssl/kube-ca.pem");
    fs::copy(stand.lab.folder().join("pki-foreign/ca.pem"), ca).unwrap();
    // The engines answer in a different order each time.
    for _ in 0..4 {
        let report = stand.diagnose(&[]).json();
        assert_eq!(report["quorum"]["healthy_voters"], 2, "{report}");
    }
}

pub fn a_stopped_member_with_another_ca_is_refused(stand: &Stand) {
    stand.lab.node(1).stop_etcd().unwrap();
    let text = assert_refused(stand, &stand.name(1), "certificate-address", 0, 1);
    assert!(text.contains("not signed by the cluster's CA"), "{text}");
}
