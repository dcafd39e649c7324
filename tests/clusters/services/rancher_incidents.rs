// SPDX-License-Identifier: Apache-2.0

//! Whole incidents on one k3s cluster, each ended by the printed commands alone.

use std::time::Duration;

use lab::Style::K3s;
use lab::{Output, Writers, assert_contains, assert_lacks, health_binary, printed_commands};

use crate::services::operator::{Operator, REPLACE};
use crate::services::rancher_faults::{follow_restore_steps, ids, lose_two_members, run_printed};

const UNIT_FILE: &str = "/etc/systemd/system/k3s.service";

fn preflight_guards_a_reboot(operator: &Operator) {
    let preflight = |code, phrase: &str| {
        operator.expect(health_binary(), "preflight n2 --ssh n1", code, &[phrase])
    };
    preflight(0, "n2 may be rebooted");
    // Real nodes have other units there, so systemd does not delete the directory.
    operator.shell(
        1,
        "touch /etc/systemd/system/multi-user.target.wants/.other; systemctl disable k3s",
    );
    preflight(4, "k3s.service is disabled");
    operator.shell(1, "systemctl enable k3s");
    preflight(0, "would start");
    operator.shell(1, "echo 'node-label: [a=b]' >>/etc/rancher/k3s/config.yaml");
    preflight(1, "config.yaml\" has changed since the last start");
    operator.shell(
        1,
        &format!("sed -i 's/lab-join/other/' {UNIT_FILE}; systemctl daemon-reload"),
    );
    preflight(4, &format!("the token in {UNIT_FILE} is not the one"));
    operator.replace("restart n2 --ssh n1 --yes", 3, &["the token in"]);
    operator.shell(
        1,
        &format!("sed -i 's/other-token/lab-join-token/' {UNIT_FILE}; systemctl daemon-reload"),
    );
    operator.replace("restart n2 --ssh n1 --yes", 0, &[]);
    operator.wait_until_active();
    preflight(0, "would start");

    operator.shell(1, r#"mkdir -p /var/lib/own/v1 /var/lib/own/v2; cd /var/lib/own; ln -s v1 current
        echo 'plugins: [{name: EventRateLimit, path: rate.yaml}]' | tee v2/admission.yaml >v1/admission.yaml
        sed -i '1i apiVersion: apiserver.config.k8s.io/v1\nkind: AdmissionConfiguration' v?/admission.yaml; touch v1/rate.yaml v2/rate.yaml
        echo 'kube-apiserver-arg: [admission-control-config-file=/var/lib/own/current/admission.yaml]' >>/etc/rancher/k3s/config.yaml"#);
    operator.replace("restart n2 --ssh n1 --yes", 0, &[]);
    operator.wait_until_active();
    preflight(0, "would start");
    operator.shell(1, "ln -sfn v2 /var/lib/own/current");
    preflight(1, "/var/lib/own\" has changed");
    operator.shell(1, "mv /var/lib/own/v2/rate.yaml /var/lib/own/v2/old");
    preflight(1, "rate.yaml\" cannot be read");
    operator.shell(1, "touch /var/lib/own/v2/rate.yaml");
}

fn a_stopped_server_is_started(operator: &Operator) {
    operator.shell(2, "systemctl stop k3s");
    let report = operator.health();
    assert_eq!(
        ids(&report)[0],
        "process-exited",
        "{:#}",
        report["findings"]
    );
    assert_lacks(&report["findings"], "lease-lost");
    operator.replace("repair --ssh n1 --yes", 0, &[]);
    operator.wait_until_active();
}

/// Returns whether health names the wipe. A leader that is elected after the wipe sends the server the whole log
/// instead, which leaves nothing to repair. A stalled disk can cause that election.
fn wipe_the_first_server(operator: &Operator, seconds_down: u32) -> bool {
    let field = |node, command, name| {
        let fields = operator
            .lab
            .etcdctl(node)
            .args(["endpoint", command, "-wfields"]);
        let fields = fields.ok().ok()?;
        fields
            .lines()
            .find(|it| it.starts_with(name))
            .map(str::to_owned)
    };
    // The server gives up the leadership.
    operator.shell(0, "systemctl restart k3s");
    operator.wait_until_active();
    let term = field(1, "status", "\"RaftTerm\"").unwrap();
    operator.shell(
        0,
        &format!("systemctl stop k3s; rm -r /var/lib/rancher/k3s/server/db; sleep {seconds_down}; systemctl start --no-block k3s"),
    );
    lab::within(
        "a finding that names the wipe",
        Duration::from_secs(60),
        || {
            let report = operator.health();
            let is_named = ids(&report).contains(&"split-cluster")
                || report["findings"][0].to_string().contains("was wiped");
            let hashes = [0, 1].map(|node| field(node, "hashkv", "\"Hash\""));
            let has_caught_up = report["quorum"]["healthy_voters"] == 3
                && field(1, "status", "\"RaftTerm\"").is_some_and(|it| it != term)
                && hashes[0].is_some()
                && hashes[0] == hashes[1];
            lab::require(is_named || has_caught_up, format!("{report:#}")).map(|()| is_named)
        },
    )
}

/// Without data and without `server`, it creates a cluster that has the ids of the old one. It hangs instead if the
/// old leader reaches it before it has elected itself.
fn the_wiped_first_server_rejoins(operator: &Operator, seconds_down: u32) {
    assert!((0..3).any(|_| wipe_the_first_server(operator, seconds_down)));
    let output = Output::of(&mut operator.command(REPLACE, "repair --ssh n2 --yes"));
    let text = output.text();
    println!("{text}");
    assert_lacks(&text, "data-in-use");
    if output.code != Some(0) {
        // The first choice keeps the data of the running cluster.
        let answer = printed_commands(&text).find(|it| it.contains("--keep"));
        run_printed(operator, answer.unwrap());
    }
    operator.wait_until_active();
    assert_eq!(operator.health()["quorum"]["healthy_voters"], 3);
}

#[test]
fn k3s_rejoins_long_after_a_wipe() {
    the_wiped_first_server_rejoins(&Operator::new("k3s-wiped", [K3s; 3]), 15);
}

fn a_lost_quorum_is_repaired(operator: &Operator) {
    lose_two_members(operator);
    operator.replace("repair --ssh n3 --yes", 3, &["--etcd-binary"]);
    let etcd = operator.lab.node(0).folder().join("usr/lib/stand-in/etcd");
    let repair = format!("repair --ssh n3 --yes --etcd-binary {}", etcd.display());
    follow_restore_steps(
        operator,
        &operator.expect(REPLACE, &repair, 3, &["must now restore it"]),
    );
}

#[test]
fn k3s_loses_no_write_in_any_incident() {
    let operator = &Operator::new("k3s-incidents", [K3s; 3]);
    let lab = &operator.lab;
    preflight_guards_a_reboot(operator);
    // The wiped server would acknowledge writes to its own cluster.
    let urls = [1, 2].map(|it| lab.node(it).client_url());
    let writers =
        Writers::start(&urls, &lab.client_files(), 2, Duration::from_millis(100)).unwrap();
    a_stopped_server_is_started(operator);
    the_wiped_first_server_rejoins(operator, 0);
    lab.corrupt(1).unwrap();
    operator.advice();
    operator.replace("repair --ssh n1 --yes", 0, &[]);
    a_lost_quorum_is_repaired(operator);
    let written = writers.stop();
    operator.reboot_all();
    lab.wait_healthy().unwrap();
    assert!(!written.acknowledged.is_empty());
    for node in 0..3 {
        assert_eq!(written.missing(lab.etcdctl(node)).unwrap(), [""; 0]);
    }
    assert_contains(
        &operator.expect(health_binary(), "preflight --ssh n1", 0, &[]),
        "every member would start",
    );
}
