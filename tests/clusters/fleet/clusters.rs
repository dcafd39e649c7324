// SPDX-License-Identifier: Apache-2.0

use std::thread;

use lab::loopback::{EtcdProcesses, SilentPort, TOKEN, Workstation};
use lab::setup::EtcdRelease;
use lab::{OF_THE_MACHINE, Output, eventually};
use serde_json::json;

use crate::fleet::support::{HEALTH, entry, health, promtool};

/// The name of the degraded cluster's context. It needs quoting in a shell and in a label.
const DEGRADED: &str = r#"it's "b"\$HOME"#;

fn cluster_without(killed: usize) -> EtcdProcesses {
    let mut cluster = EtcdProcesses::start(&EtcdRelease::Sid, 3).unwrap();
    (1..=killed).for_each(|index| cluster.kill(index));
    if killed < 2 {
        cluster.wait_healthy().unwrap();
    } else {
        eventually("the loss of the leader", || {
            let status = cluster
                .etcdctl(0)
                .args(["endpoint", "status"])
                .done()
                .unwrap()
                .stdout;
            lab::require(status.contains("no leader"), status)
        });
    }
    cluster
}

#[test]
fn one_run_reports_healthy_degraded_lost_and_unreachable_clusters() {
    let starting = [0, 1, 2].map(|killed| thread::spawn(move || cluster_without(killed)));
    let clusters = starting.map(|thread| thread.join().unwrap());
    let mut workstation = Workstation::new().unwrap();
    for (name, cluster) in ["good", DEGRADED, "lost"].iter().zip(&clusters) {
        workstation.add_cluster(name, &cluster.settings()).unwrap();
    }
    let silent = SilentPort::open().unwrap();
    let mut settings = clusters[0].settings();
    settings["endpoints"] = json!(silent.url);
    workstation.add_cluster("unreachable", &settings).unwrap();
    let eks = format!("{}/eks", workstation.api.url);
    workstation
        .add_context("eks", &eks, &json!({ "token": TOKEN }))
        .unwrap();
    workstation
        .add_context("expired", &eks, &json!({ "token": "old" }))
        .unwrap();

    the_table_lists_the_worst_first(&workstation);
    json_holds_each_report(&workstation);
    promtool_accepts_the_metrics(&workstation);
    for (globs, fail_on, code) in [
        (["good", "eks"], "degraded", 0),
        (["good", "expired"], "warning", 1),
        ([DEGRADED, "expired"], "warning", 4),
        ([DEGRADED, "good"], "quorum-lost", 0),
        ([DEGRADED, "expired"], "quorum-lost", 1),
    ] {
        let output = health(
            &workstation,
            &[
                "--contexts",
                globs[0],
                "--contexts",
                globs[1],
                "--fail-on",
                fail_on,
            ],
        );
        assert_eq!(output.code, Some(code), "{globs:?} {fail_on}: {output:?}");
    }
}

fn the_table_lists_the_worst_first(workstation: &Workstation) {
    let output = health(workstation, &["--all-contexts"]);
    assert_eq!(
        (output.code, output.stderr.as_str()),
        (Some(5), ""),
        "{output:?}"
    );
    let rows: Vec<Vec<&str>> = output
        .stdout
        .lines()
        .map(|line| {
            line.split("   ")
                .map(str::trim)
                .filter(|cell| !cell.is_empty())
                .collect()
        })
        .collect();
    let expected: [&[&str]; 7] = [
        &["CONTEXT", "VERDICT", "HEALTHY", "TOP FINDING", "DETAILS"],
        &["lost", "quorum-lost", "0/3", "quorum-lost"],
        &[DEGRADED, "degraded", "2/3", "member-refused"],
        &["expired", "unknown", "-", "login-required"],
        &["unreachable", "unknown"],
        &["good"],
        &["eks", "managed", "-", "-", "-"],
    ];
    for (index, start) in expected.iter().enumerate() {
        assert!(
            rows[index].starts_with(start),
            "{start:?} in\n{}",
            output.stdout
        );
    }
    let plugins = std::path::Path::new(HEALTH).parent().unwrap();
    let pasted = Output::of(
        workstation
            .command("/bin/sh")
            .env("PATH", plugins)
            .args(["-c", rows[2][4]]),
    );
    pasted.assert_exit(4, &[]);
}

fn json_holds_each_report(workstation: &Workstation) {
    let output = health(
        workstation,
        &["--contexts=!lost", "--contexts=!unreachable", "-ojson"],
    );
    assert_eq!(output.json()["schema"], "kubectl-etcd/fleet/v1");
    assert_eq!(output.json()["verdict"], "degraded");
    assert!(!output.stdout.contains(TOKEN));
    let good = &entry(&output, "good")["report"];
    assert_eq!(good["schema"], "kubectl-etcd/report/v1");
    assert_eq!(good["quorum"]["healthy_voters"], 3);
    for finding in good["findings"].as_array().unwrap() {
        let of_the_machine = OF_THE_MACHINE.contains(&finding["id"].as_str().unwrap());
        assert!(finding["severity"] == "info" || of_the_machine, "{finding}");
    }
    assert_eq!(
        entry(&output, DEGRADED)["report"]["findings"][0]["subject"]["name"],
        "m1"
    );
    assert_eq!(
        entry(&output, "eks")["summary"],
        "the control plane is managed by Amazon EKS"
    );
}

fn promtool_accepts_the_metrics(workstation: &Workstation) {
    let metrics = |selection: &str, code: i32, expected: &[&str]| {
        let output = health(workstation, &[selection, "-oprometheus"]);
        output.assert_exit(code, &[]);
        promtool()
            .args(["check", "metrics"])
            .input(output.stdout.clone())
            .succeed();
        for sample in expected {
            assert!(
                output.stdout.contains(&format!("\netcd_health_{sample}")),
                "{sample} in\n{}",
                output.stdout
            );
        }
        output.stdout
    };
    let degraded =
        r#"findings{context="it's \"b\"\\$HOME",id="member-refused",severity="degraded"} 1"#;
    let expired = r#"verdict{context="expired",verdict="unknown"} 1"#;
    let all = metrics(
        "--all-contexts",
        5,
        &[
            degraded,
            expired,
            r#"verdict{context="lost",verdict="quorum-lost"} 1"#,
            r#"verdict{context="unreachable",verdict="healthy"} 0"#,
            r#"verdict{context="eks",verdict="managed"} 1"#,
            r#"failures_tolerated{context="good"} 1"#,
            r#"failures_tolerated{context="lost"} -"#,
            r#"certificate_expiry_timestamp_seconds{context="good",member="m2",port="peer"} 2"#,
            r#"check_timestamp_seconds{context="expired"} "#,
        ],
    );
    assert!(
        !all.contains(r#"failures_tolerated{context="unreachable"}"#),
        "{all}"
    );
    metrics(&format!("--context={DEGRADED}"), 4, &[degraded]);
    metrics("--context=expired", 1, &[expired]);
}

#[test]
fn the_alert_rules_pass_their_tests() {
    for name in ["alerts_test.yaml", "backup_alerts_test.yaml"] {
        let tests = format!("{}/clusters/fleet/{name}", env!("CARGO_MANIFEST_DIR"));
        promtool().call(["test", "rules", &tests]);
    }
}

#[test]
fn a_settings_file_is_not_used_for_another_cluster_with_the_same_context_name() {
    let cluster = cluster_without(0);
    let [mut first, mut second] = [(); 2].map(|()| Workstation::new().unwrap());
    first.add_cluster("default", &cluster.settings()).unwrap();
    second.add_cluster("default", &json!({})).unwrap();
    health(&first, &["--context=default"]).assert_exit(0, &[]);

    let other = format!("--kubeconfig={}", second.path(".kube/config").display());
    let refused = health(&first, &["--context=default", &other]);
    refused.assert_exit(
        2,
        &["was used for the cluster at", "rename-context default"],
    );
    health(&first, &["--context=default"]).assert_exit(0, &[]);

    let forget = refused
        .stderr
        .lines()
        .find(|it| it.trim().starts_with("rm "));
    Output::of(first.command("sh").args(["-c", forget.unwrap()])).assert_exit(0, &[]);
    health(&first, &["--context=default", &other]).assert_exit(0, &[]);
}

#[test]
fn one_cluster_is_never_reported_under_another_name() {
    let mut workstation = Workstation::new().unwrap();
    assert_eq!(health(&workstation, &["--all-contexts"]).code, Some(2));
    let silent = SilentPort::open().unwrap();
    for name in ["eu/prod", "eu:prod"] {
        workstation
            .add_cluster(name, &json!({ "endpoints": silent.url }))
            .unwrap();
    }
    workstation
        .add_cluster("typo", &json!({ "endpionts": silent.url }))
        .unwrap();
    let output = health(&workstation, &["--all-contexts", "-ojson"]);
    output.assert_exit(1, &[]);
    assert_eq!(
        entry(&output, "eu:prod")["error"]["id"],
        "settings-ambiguous"
    );
    lab::assert_contains(&entry(&output, "typo")["summary"], "typo.yaml");

    let socket = workstation.path("docker.sock").display().to_string();
    for [flag, value] in [
        ["--endpoints", &silent.url],
        ["--docker-host", &socket],
        ["--ssh", &silent.url.replace("https", "ssh")],
        ["--context", "typo"],
        ["--kube-cluster", "typo"],
        ["--concurrency", "0"],
        ["--context-timeout", "0s"],
        ["-o", "name"],
    ] {
        let output = health(&workstation, &["--all-contexts", flag, value]);
        assert_eq!(
            (output.code, output.stdout.as_str()),
            (Some(2), ""),
            "{output:?}"
        );
        output.assert_stderr(flag);
    }
}
