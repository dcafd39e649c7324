// SPDX-License-Identifier: Apache-2.0

//! The advice for an etcd that runs as a workload.

use super::*;

#[test]
fn a_workload_gets_no_command_for_the_control_plane() {
    let bitnami = start(0, "db-etcd-0", "3.5.19")
        .replace(r#""name""#, r#""data-dir":"/bitnami/etcd/data","name""#);
    for log in [
        include_str!("../data/failures/statefulset-removed.log").to_owned(),
        bitnami.clone() + &crash(1),
        bitnami
            + &include_str!("../data/failures/no-leader.log").replace("2027-03-03", "2027-03-04"),
    ] {
        let text = report_text(&diagnose(log), "log");
        let report = Vec::from_iter(text.split_whitespace()).join(" ");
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
