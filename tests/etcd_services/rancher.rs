// SPDX-License-Identifier: Apache-2.0

//! RKE2 and k3s. These are STAND-INS unless `LAB_RKE2_BINARY` or `LAB_K3S_BINARY` names a binary.

use lab::Style::{K3s, Rke2};

use crate::operator::{Operator, health_binary, power_cut_steps};

const REFUSED: i32 = 3;
const BLOCKS_RESET: &str = "`--cluster-reset` fails on this node";
const EXPERIMENTAL: &str = "is experimental. It was tested against stand-ins only.";

#[test]
fn k3s_servers_rejoin_their_cluster() {
    let operator = Operator::new("k3s", [K3s; 3]);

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
    assert!(
        file.contains("\nserver:") && file.contains(BLOCKS_RESET),
        "{file}"
    );
    let reset = operator
        .lab
        .shell(0, "/usr/local/bin/k3s server --cluster-reset >&2");
    assert!(
        reset
            .unwrap_err()
            .to_string()
            .contains("while server URL is set")
    );

    // A removed member with a tombstone. Its next start would create a new cluster.
    let data = K3s.data_dir();
    operator.shell(
        0,
        &format!(
            "systemctl stop k3s; touch {data}/tombstone; rm -r /etc/rancher/k3s/config.yaml.d"
        ),
    );
    let findings = operator.health()["findings"].to_string();
    assert!(
        findings.contains("would create a new, empty cluster")
            && !findings.contains("systemctl start"),
        "{findings}"
    );
    let members = operator.lab.member_list(1).unwrap();
    let id = members
        .iter()
        .find(|member| member.name.starts_with("n1-"))
        .unwrap()
        .hex();
    lab::until("the removal", lab::PATIENCE, || {
        operator
            .lab
            .etcdctl(1)
            .args(["member", "remove", &id])
            .ok()
            .map_err(|error| error.to_string())
    })
    .unwrap();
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
    assert_eq!(operator.shell(0, &format!("ls {data}/..")), "etcd\n");

    // Someone deleted the directory, and with it the member's name.
    operator.shell(1, &format!("systemctl stop k3s; rm -r {data}"));
    operator.assert_repairs(1, || {
        operator.replace("node n2 --ssh n3 --trust-image-version --yes", 0, &[])
    });
}

#[test]
fn rke2_servers_rejoin_their_cluster() {
    let operator = Operator::new("rke2", [Rke2; 3]);
    let report = operator.on_node(0, &health_binary(), "-o json --fail-on=degraded");
    assert!(
        report.success && !report.stdout.contains("process-not-a-member"),
        "{report:?}"
    );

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
    for step in power_cut_steps("verify")
        .into_iter()
        .filter(|step| *step != "add")
    {
        operator.shell(0, "rm -rf /etc/rancher/rke2/config.yaml.d");
        operator.lab.corrupt(0).unwrap();
        let report = operator.on_node(0, &health_binary(), "-o json").stdout;
        assert!(
            report.contains("/var/log/pods/") && report.contains("rke2-server is activating"),
            "{report}"
        );
        operator.assert_repairs(0, || operator.replace_with_power_cut(0, step));
    }
}
