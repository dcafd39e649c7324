// SPDX-License-Identifier: Apache-2.0
//! A control-plane node is destroyed. Its member is removed with only a kubeconfig.

use std::fs;
use std::time::Duration;

use lab::setup::{KubernetesBinary, kubernetes};
use lab::{PATIENCE, Run, Writers, until};

use crate::kubeadm::stand::{Stand, wait_until};
use crate::kubeadm::workstation::shell;

const GONE: usize = 2;

pub fn is_removed_and_rebuilt() {
    let stand = Stand::new();
    let (lab, node) = (&stand.lab, stand.lab.node(GONE));
    let tls = [lab.ca(), lab.client_cert(), lab.client_key()];
    let pause = Duration::from_millis(200);
    let writers = Writers::start(&[lab.node(0).client_url()], &tls, 2, pause).unwrap();
    let link = |state| {
        let ip = Run::new("ip").args(["link", "set", &node.cable, state]);
        ip.succeed();
    };
    lab.make_follower(GONE).unwrap();
    link("down");
    node.stop_etcd().unwrap();
    node.stop_service("kubelet").unwrap();
    fs::remove_dir_all(node.data_dir().join("member")).unwrap();
    stand.wait_served();
    wait_until("the node to be NotReady", || !stand.is_ready(GONE));

    let removal = until("the advice to remove the member", PATIENCE, || {
        let report = shell(&stand, "kubectl etcd-health").stdout;
        eprintln!("{report}");
        printed(&report, "kubectl etcd-replace remove").ok_or(report)
    });
    let members = stand.members();
    let refused = stand.replace(&["remove", &node.name, "--yes"]);
    refused.assert_exit(3, &[]);
    assert_eq!(stand.members(), members);
    let paste = |line: &str| {
        let output = shell(&stand, line);
        assert_eq!(output.code, Some(0), "{line}: {output:?}");
        output.stdout
    };
    let report = paste(&format!("{} --yes", removal.unwrap()));
    eprintln!("{report}");
    assert_eq!(lab.member_list(0).unwrap().len(), 2);
    stand.assert_no_helpers();

    let kubeadm = kubernetes(KubernetesBinary::Kubeadm).unwrap();
    for peer in lab.nodes() {
        let path = peer.host_path("/etc/lab/sbin/kubeadm");
        std::os::unix::fs::symlink(&kubeadm, path).unwrap();
    }
    paste(&printed(&report, "delete node").unwrap());

    let join = paste(&printed(&report, "--print-join-command").unwrap());
    assert!(join.contains("kubeadm join "), "no join command");

    // No controller signs tokens or certificates in this lab, so the node keeps its credentials, and
    // only the phase that joins etcd runs.
    link("up");
    node.start_service("kubelet").unwrap();
    let join = node.run([&kubeadm]).unwrap().within(2 * PATIENCE);
    join.args(["join", "phase", "etcd-join", "--control-plane"])
        .arg(format!("--apiserver-advertise-address={}", node.address))
        .succeed();

    let written = writers.stop();
    eprintln!("{} writes acknowledged", written.acknowledged.len());
    stand.assert_whole();
    for member in lab.members() {
        let lost = written.missing(lab.etcdctl_on([member])).unwrap();
        assert!(lost.is_empty(), "{} lost {lost:?}", member.name);
    }
}

/// The printed command that contains `words`.
fn printed(output: &str, words: &str) -> Option<String> {
    let output = output.replace("&&\n", "&&");
    let line = output.lines().find(|line| line.contains(words))?;
    Some(line.trim().trim_start_matches("$ ").to_owned())
}
