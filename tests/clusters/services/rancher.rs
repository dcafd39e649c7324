// SPDX-License-Identifier: Apache-2.0

//! RKE2 and k3s. These are STAND-INS unless `LAB_RKE2_BINARY` or `LAB_K3S_BINARY` names a binary.

use lab::Style::{K3s, Rke2};
use lab::{Scenarios, assert_contains, health_binary};
use serde_json::{Value, json};

use crate::services::operator::{Operator, REPLACE};

const REFUSED: i32 = 3;
const PLANNED: i32 = 4;
const BLOCKS_RESET: &str = "`--cluster-reset` fails on this node";
const EXPERIMENTAL: &str = "is experimental. It was tested";

#[test]
fn k3s_servers_rejoin_their_cluster() {
    let operator = Operator::new("k3s", [K3s; 3]);
    let mut scenarios = Scenarios::default();
    scenarios.run("HTTP endpoints", || http_endpoints_are_read(&operator));
    scenarios.run("join conditions", || {
        a_server_that_could_not_join_is_refused(&operator)
    });
    scenarios.run("duplicate key", || the_last_duplicate_key_wins(&operator));
    scenarios.run("mounts", || only_a_mount_in_the_data_matters(&operator));
    scenarios.end();

    // The first server has no `server` setting. A flag that leads back to it cannot be overridden.
    operator.lab.corrupt(0).unwrap();
    let advice = operator.advice();
    let edit_unit = |edit: &str| {
        operator.shell(
            0,
            &format!("sed -i '{edit}' /etc/systemd/system/k3s.service; systemctl daemon-reload"),
        )
    };
    edit_unit("s|k3s server|& --server https://n1:6443|");
    operator.replace(
        &advice,
        REFUSED,
        &["join-server", "--server in the unit's ExecStart="],
    );
    edit_unit("s| --server https://n1:6443||");
    operator.assert_repairs(0, || {
        operator.replace(
            &advice,
            0,
            &[EXPERIMENTAL, "99-kubectl-etcd.yaml", BLOCKS_RESET],
        )
    });
    let file = operator.shell(0, "cat /etc/rancher/k3s/config.yaml.d/99-kubectl-etcd.yaml");
    assert_contains(&file, "\nserver:");
    assert_contains(&file, BLOCKS_RESET);
    // k3s 1.22 would run this reset.
    if K3s.real_binary().is_none() {
        let reset = operator
            .lab
            .shell(0, "/usr/local/bin/k3s server --cluster-reset >&2");
        assert_contains(&reset.unwrap_err(), "while server URL is set");
    }

    // A removed member with a tombstone. Its next start would create a new cluster.
    let data = K3s.data_dir();
    operator.shell(
        0,
        &format!(
            "systemctl stop k3s; touch {data}/tombstone; rm -r /etc/rancher/k3s/config.yaml.d"
        ),
    );
    let findings = operator.health()["findings"].to_string();
    assert_contains(&findings, "would create a new, empty cluster");
    lab::assert_lacks(&findings, "systemctl start");
    lab::assert_lacks(&findings, "etcd-replace restart");
    let members = operator.lab.member_list(1).unwrap();
    let id = members
        .iter()
        .find(|member| member.name.starts_with("n1-"))
        .unwrap()
        .hex();
    lab::eventually("the removal", || {
        operator
            .lab
            .etcdctl(1)
            .args(["member", "remove", &id])
            .attempt()
    });
    // Rancher's own restore needs its first node to stay without a `server` setting.
    operator.shell(
        0,
        "cd /etc/rancher/k3s; mkdir config.yaml.d; mv config.yaml config.yaml.d/50-rancher.yaml",
    );
    operator.assert_repairs(0, || operator.replace("node n1 --ssh n1 --yes", 0, &[]));
    assert_eq!(
        operator.shell(0, "ls /etc/rancher/k3s/config.yaml.d"),
        "50-rancher.yaml\n"
    );
    operator.shell(0, &format!("test -f {data}.before-*/tombstone"));

    let confirmations = operator.shell(0, &format!("printf ' --confirm %s' {data}.before-*"));
    operator.replace(&format!("cleanup n1 --ssh n1{confirmations}"), 0, &[]);
    lab::assert_lacks(&operator.shell(0, &format!("ls {data}/..")), "before");

    // Someone deleted the directory, and with it the member's name.
    operator.shell(1, &format!("systemctl stop k3s; rm -r {data}"));
    operator.assert_repairs(1, || the_server_is_awaited(&operator));
}

/// Port 2379 serves only gRPC, and the HTTP endpoints listen on each node's loopback address.
fn http_endpoints_are_read(operator: &Operator) {
    let report = operator.health();
    let members = report["observation"]["members"].as_array().unwrap();
    assert_eq!(members.len(), 3);
    let version = members[0]["status"]["value"]["version"].as_str().unwrap();
    let patch = version.strip_prefix("3.5.").map(str::parse::<u32>);
    let readyz = match patch {
        Some(Ok(..11)) => "skipped",
        _ => "answered",
    };
    for member in members {
        for (probe, outcome) in [
            ("metrics", "answered"),
            ("http_health", "answered"),
            ("http_readyz", readyz),
        ] {
            assert_eq!(member[probe]["outcome"], outcome, "{}", member[probe]);
        }
        assert!(member["metrics"]["value"]["now"]["values"]["etcd_server_has_leader"] == 1.0);
    }
    assert_eq!(report["skipped_checks"], json!([]));

    // Before etcd 3.5.8, the client port also serves HTTP.
    if matches!(patch, Some(Ok(..8))) {
        return;
    }
    // One node cannot reach the loopback addresses of the others.
    let local = operator.on_node(0, health_binary(), "-o json").stdout;
    let local: Value = serde_json::from_str(&local).unwrap();
    let skipped = &local["skipped_checks"][0];
    assert_eq!(
        skipped["checks"],
        json!(["disk", "load", "quota", "health pages", "clock"])
    );
    let names = lab::items(&skipped["members"]);
    let mut nodes: Vec<_> = names.map(|name| &name.as_str().unwrap()[..2]).collect();
    nodes.sort_unstable();
    assert_eq!(nodes, ["n2", "n3"]);
    let text = operator.on_node(0, health_binary(), "-o wide").stdout;
    assert_contains(&text, "Not checked on n");
}

/// Runs `check` while the second server has these lines at the end of its configuration.
fn with_settings(operator: &Operator, lines: &str, check: impl FnOnce()) {
    struct Restore<'a>(&'a Operator);
    impl Drop for Restore<'_> {
        fn drop(&mut self) {
            let _ = (self.0.lab).shell(1, "cat /run/config.yaml >/etc/rancher/k3s/config.yaml");
        }
    }
    operator.shell(
        1,
        &format!("cd /etc/rancher/k3s; cp config.yaml /run; echo '{lines}' >>config.yaml"),
    );
    let _restore = Restore(operator);
    check();
}

const PLAN_SECOND: &str = "node n2 --ssh n1 --even-if-healthy";

fn a_server_that_could_not_join_is_refused(operator: &Operator) {
    let state = || {
        let unit = operator.shell(1, "systemctl show -p InvocationID,ActiveState k3s");
        (unit, operator.lab.member_list(0).unwrap())
    };
    with_settings(operator, "disable-network-policy: true", || {
        let before = state();
        let phrases = ["join-server", "disable-network-policy is true, but false"];
        operator.replace(PLAN_SECOND, REFUSED, &phrases);
        operator.replace(&format!("{PLAN_SECOND} --yes"), REFUSED, &phrases);
        assert_eq!(state(), before);
    });
    let done = operator.on_node(1, REPLACE, "node n2 --even-if-healthy");
    let text = done.stdout + &done.stderr;
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert_contains(&text, "were not compared");
}

fn the_last_duplicate_key_wins(operator: &Operator) {
    let lines = "cluster-domain: other.example\ncluster-domain: cluster.local";
    with_settings(operator, lines, || {
        operator.replace(PLAN_SECOND, PLANNED, &[])
    });
}

/// The mounts exist only in the node's mount namespace. The one for snapshots stays there for the
/// replacement of this server.
fn only_a_mount_in_the_data_matters(operator: &Operator) {
    let data = K3s.data_dir();
    let mount = |path: &str| operator.shell(1, &format!("mkdir {path}; mount -t tmpfs x {path}"));
    mount(&format!("{data}/../snapshots"));
    operator.replace(PLAN_SECOND, PLANNED, &[]);
    mount(&format!("{data}/disk"));
    operator.replace(PLAN_SECOND, REFUSED, &["data-mount-point", "etcd/disk"]);
    operator.shell(1, &format!("umount {data}/disk; rmdir {data}/disk"));
}

/// An exhaustive run delays the server for longer than the replacement waits.
fn the_server_is_awaited(operator: &Operator) {
    let (seconds, phrase, state) = match lab::is_exhaustive() {
        true => (3600, "k3s.service has not started yet", "activating"),
        false => (15, "k3s.service is active", "active"),
    };
    operator.shell(1, &format!("echo {seconds} >/run/ready-delay"));
    operator.replace("node n2 --ssh n3 --trust-image-version --yes", 0, &[phrase]);
    let unit = operator.shell(1, "systemctl show --value -p ActiveState k3s");
    assert_eq!(unit.trim(), state);
    operator.shell(
        1,
        "rm /run/ready-delay; systemctl is-active k3s || systemctl restart k3s",
    );
}

#[test]
fn rke2_servers_rejoin_their_cluster() {
    let operator = Operator::new("rke2", [Rke2; 3]);
    let report = operator.on_node(0, health_binary(), "-o json --fail-on=degraded");
    assert!(
        report.success && !report.stdout.contains("process-not-a-member"),
        "{report:?}"
    );

    http_endpoints_are_read(&operator);

    operator.lab.mount_disk(1).unwrap();
    // etcd outlives the service, `server` leads back to the same node, and the data moves to another disk.
    operator.shell(
        1,
        "sed -i 's|^server:.*|server: https://n2:9345|' /etc/rancher/rke2/config.yaml",
    );
    operator.assert_repairs(1, || {
        operator.replace(
            "node n2 --ssh n1 --even-if-healthy --aside-dir /mnt --yes",
            0,
            &[EXPERIMENTAL],
        );
        operator.shell(
            1,
            "find /mnt -name db | grep .; test -f /var/lib/custom-rke2/agent/etcd.yaml.before-*",
        );
    });

    // The first server has neither `server` nor `token`. RKE2 itself does the step "add".
    let steps = lab::STEPS[1..].iter().filter(|step| **step != "add");
    for step in lab::sample(steps, |it| (**it).to_owned()) {
        operator.shell(0, "rm -rf /etc/rancher/rke2/config.yaml.d");
        operator.lab.corrupt(0).unwrap();
        let report = operator.on_node(0, health_binary(), "-o json").stdout;
        assert_contains(&report, "journalctl --unit rke2-server");
        assert_contains(&report, "etcd-replace node");
        lab::assert_lacks(&report, "quorum-lost");
        operator.assert_repairs(0, || operator.replace_with_power_cut(0, step));
    }
}
