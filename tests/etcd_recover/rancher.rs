// SPDX-License-Identifier: Apache-2.0

//! The recovery that is printed for k3s and RKE2. Both are STAND-INS that run a real etcd.

use lab::{ServiceLab, Style};

use crate::platforms::operator;

/// The first server has no `server` setting, the second has it as a flag, and the intact third has
/// it in a file and its address as a flag.
pub fn k3s() {
    let lab = ServiceLab::up("recover-k3s", &[Style::K3s; 3]).unwrap();
    let (first, third) = (lab.node(0).address, lab.node(2).address);
    for (node, key, value) in [
        (1, "server", format!("https://{first}:6443")),
        (2, "node-ip", third.to_string()),
    ] {
        let script = format!(
            "sed -i '/^{key}:/d' /etc/rancher/k3s/config.yaml
             sed -i 's|k3s server|& --{key} {value}|' /etc/systemd/system/k3s.service
             systemctl daemon-reload"
        );
        lab.shell(node, &script).unwrap();
    }
    recover_from_the_third_server(&lab);
}

/// The data directory is not the default one, and the first server has no token.
pub fn rke2() {
    recover_from_the_third_server(&ServiceLab::up("recover-rke2", &[Style::Rke2; 3]).unwrap());
}

fn recover_from_the_third_server(lab: &ServiceLab) {
    let keys = |node: usize| {
        let get = ["get", "/registry/", "--prefix", "--consistency=s"];
        lab.etcdctl(node).args(get).ok().unwrap()
    };
    let before = keys(0);
    assert!(before.contains("/registry/"));
    for node in [0, 1] {
        lab.corrupt(node).unwrap();
    }
    let user = operator(lab);

    let provision = "cd /etc/rancher/*; mkdir config.yaml.d; touch config.yaml.d/50-rancher.yaml";
    lab.shell(2, provision).unwrap();
    let output = user.expect(&["recover", "--yes"], 3, "cluster's page in Rancher");
    assert!(!output.stderr.contains("--cluster-reset"));
    lab.shell(2, "rm -r /etc/rancher/*/config.yaml.d").unwrap();

    let output = user.expect(&["recover", "--yes"], 3, "is the most advanced");
    assert!(!(output.stdout + &output.stderr).contains(Style::TOKEN));
    assert_eq!(user.run_directory(), None);
    let mut node = None;
    for line in output.stderr.replace("&&\n", "&&").lines().map(str::trim) {
        if let Some(command) = line.strip_prefix("$ ") {
            lab.shell(node.unwrap(), command).unwrap();
        } else if line.contains(". On ") {
            let mut nodes = lab.nodes().iter();
            node = nodes.position(|node| line.contains(&format!("On {} ", node.address)));
        }
    }

    lab.wait_healthy().unwrap();
    let members = lab.member_list(2).unwrap();
    assert_eq!(members.iter().filter(|it| !it.is_learner).count(), 3);
    for node in 0..3 {
        assert_eq!(lab.member_list(node).unwrap(), members);
        assert!(keys(node) == before, "node {node} has other keys");
        let data = lab.style(node).data_dir();
        let kept =
            format!("test -f {data}.before-*/member/snap/db; find /etc -name '*kubectl-etcd*'");
        assert_eq!(lab.shell(node, &kept).unwrap(), "");
    }
}
