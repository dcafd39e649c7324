// SPDX-License-Identifier: Apache-2.0

//! One small log for each kind of failure. They are stand-ins that contain real message texts.

use Verdict::{Damaged, Warning};
use etcd_logs::report_text;

use super::*;

/// The file in `data/failures`, its verdict and cause, and a part of its report.
const FAILURES: &[(&str, Verdict, &str, &str)] = &[
    (
        "rke2-token",
        Damaged,
        "bootstrap-token",
        "2 starts, 2 failures",
    ),
    ("k3s-restore-token", Damaged, "bootstrap-token", "--token"),
    (
        "k3s-duplicate-name",
        Damaged,
        "duplicate-node-name",
        "remove it",
    ),
    (
        "k3s-unknown-fatal",
        Damaged,
        "unlisted-fatal",
        "line 3: flannel exited",
    ),
    (
        "k3s-disk-stall",
        Damaged,
        "slow-fsync",
        "line 4: k3s.service: Main process exited",
    ),
    ("silent-exit", Damaged, "unlisted-fatal", "status=1/FAILURE"),
    (
        "no-leader",
        Damaged,
        "no-quorum",
        "not in contact with a leader at the end",
    ),
    (
        "stopped-in-a-loop",
        Warning,
        "restart-loop",
        "cgroup drivers",
    ),
    ("never-ready", Damaged, "restart-loop", "seen 3 times"),
    (
        "kubeadm-dead-member",
        Damaged,
        "join-dead-member",
        "kubectl etcd-replace remove 10.0.0.3",
    ),
    (
        "talos-learner",
        Warning,
        "learner-notready",
        "talosctl --nodes NODE logs etcd",
    ),
    ("etcdctl-timeout", Damaged, "no-answer", "Its own log"),
    ("apiserver-expired", Damaged, "tls-expired", "--ssh"),
    (
        "apiserver-refused",
        Damaged,
        "local-etcd-down",
        "crictl logs",
    ),
    ("pod-events", Damaged, "probe-failed", "logs --previous"),
    (
        "statefulset-removed",
        Damaged,
        "member-removed",
        "kubectl etcd-health --namespace",
    ),
    (
        "address-changed",
        Damaged,
        "bind-addr",
        "restore the old address",
    ),
    (
        "k3s-nospace",
        Damaged,
        "nospace",
        "/etc/rancher/k3s/config.yaml",
    ),
];

fn read_failure_log(name: &str) -> String {
    let root = env!("CARGO_MANIFEST_DIR");
    std::fs::read_to_string(format!("{root}/tests/data/failures/{name}.log")).unwrap()
}

/// The report without its line breaks.
fn report(log: &str) -> String {
    let text = report_text(&diagnose(log), "log");
    Vec::from_iter(text.split_whitespace()).join(" ")
}

#[test]
fn each_failure_has_its_verdict_cause_and_advice() {
    for (name, verdict, id, words) in FAILURES {
        let log = read_failure_log(name);
        let (found, report) = (diagnose(&log), report(&log));
        assert_eq!((found.verdict, cause(&found)), (*verdict, *id), "{name}");
        assert!(report.contains(words), "{report}");
        assert!(!report.contains("firewall"), "{report}");
    }
}

#[test]
fn each_failure_is_the_same_in_every_shape() {
    for (name, _, id, _) in FAILURES {
        shapes::assert_same_in_every_shape(&read_failure_log(name), id);
    }
}

#[test]
fn a_live_check_finds_the_same_cause() {
    let catalogue = catalogue().unwrap();
    // A live check asks systemd for the exit status instead of reading it from the journal.
    let needs_systemd = ["k3s-disk-stall", "silent-exit"];
    for (name, _, id, _) in FAILURES
        .iter()
        .filter(|(name, ..)| !needs_systemd.contains(name))
    {
        let scan = catalogue.scan(read_failure_log(name).lines()).unwrap();
        assert_eq!(cause(&catalogue.diagnose(&scan)), *id, "{name}");
    }
}

#[test]
fn a_workload_gets_no_command_for_the_control_plane() {
    let bitnami = start(0, "db-etcd-0", "3.5.19")
        .replace(r#""name""#, r#""data-dir":"/bitnami/etcd/data","name""#);
    for log in [
        read_failure_log("statefulset-removed"),
        bitnami.clone() + &crash(1),
        bitnami + &read_failure_log("no-leader").replace("2027-03-03", "2027-03-04"),
    ] {
        let report = report(&log);
        assert!(
            report.contains("kubectl etcd-health --namespace"),
            "{report}"
        );
        assert!(
            report.matches("kubectl etcd-").count()
                == report.matches("kubectl etcd-health --namespace").count()
                && !report.contains("k3s"),
            "{report}"
        );
    }
}

#[test]
fn a_server_token_is_not_quoted() {
    let report = report("FATA[0001] bad value K10ab::server:hunter2 for --token=hunter2\n");
    assert!(
        report.contains("bad value") && !report.contains("hunter2"),
        "{report}"
    );
}

#[test]
fn a_captured_value_holds_no_part_of_a_password() {
    let url = "https://root:(hunter2)@10.0.0.1:2380";
    let found = diagnose(format!(
        "2026-12-29 10:00:00.000000 W | etcdserver: failed to reach the peerURL({url}) of member \
         abcdef1234567890 (Get {url}/version: x509: certificate has expired or is not yet valid)\n"
    ));
    let found = format!("{found:?}");
    assert!(found.contains("[removed]@") && !found.contains("hunter2"));
}
