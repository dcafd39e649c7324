// SPDX-License-Identifier: Apache-2.0

//! Tests the diagnosis of saved etcdctl output, alone and together with logs.

use super::*;

#[test]
fn every_output_format_gives_the_same_conclusion() {
    for stage in [HEALTHY, ONE_LOST, TWO_LOST] {
        for format in ["simple", "table", "json"] {
            let outputs = ["endpoint-status", "member-list", "endpoint-health"]
                .map(|command| stage.etcdctl_output(&format!("{command}.{format}")));
            stage.assert_conclusion(&diagnose_file(outputs[0].clone()).unwrap());
            stage.assert_conclusion(&diagnose_file(outputs.join("$ etcdctl COMMAND\n")).unwrap());
        }
    }
    let status: serde_json::Value =
        serde_json::from_str(&HEALTHY.etcdctl_output("endpoint-status.json")).unwrap();
    HEALTHY.assert_conclusion(&diagnose_file(format!("{status:#}")).unwrap());
}

#[test]
fn a_member_list_alone_does_not_show_health() {
    let report = diagnose_file(HEALTHY.etcdctl_output("member-list.table")).unwrap();
    assert_eq!(
        (outcome(&report).0, report.exit_code()),
        (Verdict::Unknown, 1)
    );
}

#[test]
fn an_etcdctl_that_reaches_nothing_is_neither_healthy_nor_a_lost_quorum() {
    let mut files = HEALTHY.logs("@.log");
    files.push(file(
        "etcd/endpointhealth",
        TWO_LOST.etcdctl_output("endpoint-health.simple"),
    ));
    assert_unknown(
        &diagnose_directory(&files).unwrap(),
        1,
        "etcdctl reached no member",
    );
}

#[test]
fn the_rules_of_a_live_check_apply() {
    let leader = "https://a:2379, a1, 3.6.5, 3.6.0, 20 MB, 19 MB, 5%, 2.1 GB, true, false, 7, 90000, 90000, , , false\n";
    for (more, id) in [
        ("memberID:161 alarm:NOSPACE", "alarm-nospace"),
        (
            r#"{"alarms":[{"memberID":161,"alarm":2}]}"#,
            "alarm-corrupt",
        ),
        (
            "https://a:2379 is unhealthy: failed to commit proposal: Active Alarm(s): NOSPACE ",
            "alarm-nospace",
        ),
        (
            "| https://b:2379 | b2 | 3.6.5 | 20 MB | false | false | 7 | 90000 | 90000 | memberID:178 |\n| | | | | | | | | | alarm:NOSPACE |",
            "alarm-nospace",
        ),
        (
            "https://b:2379, b2, 3.6.5, 20 MB, false, false, 7, 100, 100, ",
            "raft-lag",
        ),
        (
            "https://b:2379, b2, 3.6.5, 20 MB, true, false, 7, 90000, 90000, ",
            "leaders-differ",
        ),
        (
            "https://b:2379, b2, 3.6.5, 2.0 GB, false, false, 7, 90000, 90000, ",
            "db-near-quota",
        ),
    ] {
        let report = diagnose_file(format!("{leader}{more}\n")).unwrap();
        assert!(
            report.exit_code() >= 3 && report.text().contains(&format!("[{id}]")),
            "{}",
            report.text()
        );
    }
}

#[test]
fn tables_with_box_drawing_characters_are_read() {
    for stage in [HEALTHY, ONE_LOST, TWO_LOST] {
        let files = ["endpoint-status.table", "member-list.table"].map(|name| {
            file(
                name,
                stage
                    .etcdctl_output(name)
                    .replace('|', "│")
                    .replace("+--", "├──"),
            )
        });
        stage.assert_conclusion(&diagnose_directory(&files.to_vec()).unwrap());
    }
}

#[test]
fn a_status_without_its_stderr_does_not_hide_a_lost_member() {
    let output = ONE_LOST.etcdctl_output("endpoint-status.json");
    assert_unknown(
        &diagnose_file(output.lines().last().unwrap()).unwrap(),
        1,
        "there may be others",
    );
}

#[test]
fn output_from_another_time_does_not_override_the_logs() {
    for (logs, output, exit_code) in [(HEALTHY, TWO_LOST, 1), (ONE_LOST, HEALTHY, 3)] {
        let mut files = logs.logs("@.log");
        files.push(file(
            "status",
            output.etcdctl_output("endpoint-status.json"),
        ));
        assert_unknown(
            &diagnose_files(&files).unwrap(),
            exit_code,
            "disagree about",
        );
    }
}
