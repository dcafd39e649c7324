// SPDX-License-Identifier: Apache-2.0

//! One check with an empty cache.

use std::time::Instant;

use lab::{Output, User};
use serde_json::{Value, json};

pub const REPLACE: &str = lab::program!("kubectl-etcd_replace");

/// The series that a recording keeps.
const SERIES: &[&str] = &[
    "etcd_disk_wal_fsync",
    "etcd_disk_backend_commit_duration_seconds_count",
    "etcd_disk_backend_commit_duration_seconds_sum",
    "etcd_network_active_peers",
    "etcd_network_client_grpc_sent",
    "etcd_server_heartbeat",
    "etcd_server_leader_changes",
    "etcd_server_proposals",
    "etcd_server_slow",
];

pub fn health(name: &str, path: &str, access: &[&str]) -> Value {
    let user = User::default().env("PATH", path);
    let mut command = user.command(lab::health_binary());
    let start = Instant::now();
    let report = Output::of(command.args(["-o", "json"]).args(access)).json();
    let is_measured = report["observation"]["members"][0]["measurement"].is_object();
    println!(
        "{name}: {:.1?}, measured: {is_measured}, {:#?}",
        start.elapsed(),
        warnings(&report)
    );
    if let Ok(directory) = std::env::var("ETCD_SLOW_RECORD") {
        let text = format!("{}\n", trimmed(report["observation"].clone()));
        std::fs::write(format!("{directory}/{name}.json"), text).unwrap();
    }
    report
}

fn trimmed(mut observation: Value) -> Value {
    observation["kubernetes"].take();
    for member in observation["members"].as_array_mut().unwrap() {
        member["process"].take();
        member["node"].take();
        for probe in ["client_tls", "peer_tls"] {
            member[probe] = json!({"outcome": "not-tried"});
        }
        for sample in ["now", "before"] {
            if let Some(Value::Object(values)) =
                member.pointer_mut(&format!("/metrics/value/{sample}/values"))
            {
                values.retain(|name, _| SERIES.iter().any(|it| name.starts_with(it)));
            }
        }
    }
    observation
}

pub fn warnings(report: &Value) -> Vec<String> {
    let findings = report["findings"].as_array().unwrap().iter();
    let line = |it: &Value| {
        format!("{} {}: {}", it["id"], it["subject"]["name"], it["cause"]).replace('"', "")
    };
    findings
        .filter(|it| it["severity"] != "info")
        .map(line)
        .collect()
}

#[track_caller]
pub fn assert_first(report: &Value, id: &str, member: &str, cause: &str) {
    let is_right = |it: &String| it.starts_with(&format!("{id} {member}:")) && it.contains(cause);
    assert!(
        warnings(report).first().is_some_and(is_right),
        "{:#}",
        report["findings"]
    );
}
