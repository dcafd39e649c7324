// SPDX-License-Identifier: Apache-2.0
//! A node whose kubelet has stopped: nothing ends or starts a pod there, so nothing is begun.

use crate::kubeadm::stand::{Stand, wait_until};

pub fn a_stopped_kubelet_is_reported(stand: &Stand) {
    let name = stand.name(1);
    let before = stand.picture(0, 1);
    stand.lab.node(1).stop_service("kubelet").unwrap();

    // The API does not know yet: the helper pod finds it out.
    let output = stand.replace(&["node", &name, "--yes"]);
    output.assert_exit(3, &["(helper-not-started)"]);
    output.assert_stderr(&format!("the kubelet of node {name}"));
    output.assert_stderr("systemctl status kubelet");
    assert_eq!(stand.helpers(), "", "no kubelet takes them away");
    assert_eq!(before, stand.picture(0, 1));

    // Now it knows.
    wait_until("the node to be NotReady", || !stand.is_ready(1));
    let output = stand.replace(&["node", &name, "--yes"]);
    output.assert_exit(3, &["(node-not-ready)", "systemctl status kubelet"]);
    stand.assert_no_helpers();
    assert_eq!(before, stand.picture(0, 1));
}

pub fn quorum_loss_is_reported(stand: &Stand) {
    // Earlier commands have cached the topology. This is the second member to fail.
    stand.lab.node(2).stop_etcd().unwrap();
    // Once it does not answer in time may be the machine's slowness.
    let mut failed = 0;
    wait_until("the API still serves", || {
        let kubectl = stand.lab.kubectl().unwrap();
        let asked = kubectl.args(["--request-timeout=2s", "get", "--raw", "/readyz"]);
        failed = if asked.try_it() { 0 } else { failed + 1 };
        failed == 3
    });
    let before = stand.picture(0, 1);
    let output = stand.replace(&["node", &stand.name(1), "--yes"]);
    output.assert_exit(3, &[]);
    for words in ["--via local", "--ssh", "remove, replace or wipe anything"] {
        assert!(output.stderr.contains(words), "{words}: {output:?}");
    }
    assert!(!output.stderr.contains("replace remove"), "{output:?}");
    assert_eq!(before, stand.picture(0, 1));
    let (code, report) = stand.health(&[]);
    assert_eq!(report["verdict"], "quorum-lost", "{report}");
    assert_eq!(code, Some(5), "{report}");
}
