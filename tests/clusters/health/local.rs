// SPDX-License-Identifier: Apache-2.0

//! On a node: its own files, processes and logs.

use std::path::Path;

use lab::{Lab, Output};
use serde_json::Value;

use crate::health::support::{PLUGIN, Run, break_second, findings, lab, lab_to_look_at};

/// Runs the plugin inside a node, with caches kept in a folder.
pub fn on_node(lab: &Lab, node: usize, home: &Path, args: &[&str]) -> Output {
    Run::with("nsenter")
        .args(lab.node(node).nsenter_flags().expect("the node runs"))
        .args([PLUGIN])
        .args(args)
        .at_home(home)
        .run()
}

fn states(report: &Value) -> Vec<(&str, &str)> {
    let list = report["members"].as_array().map(Vec::as_slice);
    list.unwrap_or_default()
        .iter()
        .filter_map(|m| Some((m["label"].as_str()?, m["health"]["state"].as_str()?)))
        .collect()
}

#[test]
fn the_files_and_the_engine_of_a_node_are_enough() {
    let lab = lab_to_look_at();
    let home = tempfile::tempdir().expect("a folder");
    let answer = on_node(
        &lab,
        1,
        home.path(),
        &["-o", "json", "--fail-on", "degraded"],
    );
    answer.assert_exit(0, &[]);
    let report = answer.json();
    assert_eq!(report["observation"]["access"]["via"], "local");
    assert_eq!(
        report["quorum"]["healthy_voters"],
        3,
        "{:?}",
        states(&report)
    );
    let own = &report["observation"]["members"][1];
    assert_eq!(own["process"]["state_text"], "Up", "{own}");
}

#[test]
fn a_node_whose_etcd_and_engine_are_dead_still_tells_why_and_names_the_others() {
    let lab = lab();
    let home = tempfile::tempdir().expect("a folder");
    let args = ["--via", "local", "-o", "json"];
    let answer = on_node(&lab, 1, home.path(), &args);
    assert!(matches!(answer.code, Some(0 | 3)), "{answer:?}");

    break_second(&lab, "multiref");
    lab.node(1).stop_service("engine").expect("the engine ends");
    let answer = on_node(&lab, 1, home.path(), &args);
    answer.assert_exit(4, &[]);
    let report = answer.json();
    assert_eq!(
        states(&report),
        [
            ("etcd-n1", "healthy"),
            ("etcd-n2", "unhealthy"),
            ("etcd-n3", "healthy")
        ]
    );
    let top = &report["findings"][0];
    // No replacement can run until the engine is back, so the engine comes first.
    assert_eq!(top["id"], "runtime-down", "{:?}", findings(&report));
    assert!(top["echoes"].to_string().contains("db-multiref"), "{top}");
    let evidence = top["evidence"].to_string();
    assert!(evidence.contains("multiple references"), "{evidence}");
    assert!(
        evidence.contains("-json.log"),
        "the file is named: {evidence}"
    );
    assert!(
        evidence.contains("/var/lib/etcd on this machine")
            && evidence.contains("the page is referenced more than once"),
        "the database was read: {evidence}"
    );
}
