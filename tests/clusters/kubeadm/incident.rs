// SPDX-License-Identifier: Apache-2.0
//! The incident on a kubeadm cluster, from a kubeconfig only.

use std::fs;

use lab::setup::{KubernetesBinary, kubernetes};
use lab::{Output, assert_contains};

use crate::kubeadm::client::Client;
use crate::kubeadm::rights::replace_while_roles_are_briefly_unknown;
use crate::kubeadm::stand::{REPLACE, Stand};

pub fn the_first_member_is_replaced_while_the_api_serves(stand: &Stand) {
    let name = stand.name(0);
    let old = fs::read_to_string(stand.manifest(0)).unwrap();

    let (code, report) = stand.health(&[]);
    assert_eq!(report["verdict"], "degraded", "{report}");
    assert_ne!(code, Some(0));
    let findings = report["findings"].to_string();
    assert_contains(&findings, "multiple references");
    assert_contains(&findings, "etcd-replace node");

    // Its own API server is down with it: the way that is left is named, and nothing is begun.
    let before = stand.picture(1, 0);
    let of_first = stand.lab.kubeconfig_of(0).unwrap();
    let words = ["node", &name, "--yes"];
    let refused = Output::of(&mut stand.command(REPLACE, &of_first, &words));
    assert_ne!(refused.code, Some(0), "{refused:?}");
    refused.assert_stderr("another API server");
    assert_eq!(before, stand.picture(1, 0));

    let client = Client::start(stand);
    replace_while_roles_are_briefly_unknown(stand, &name);
    client.finish(stand).assert_served();

    stand.assert_whole();
    stand.assert_well();

    // The manifest is the old one but for the two settings, and the old one is kept outside.
    let new = fs::read_to_string(stand.manifest(0)).unwrap();
    let settings = |line: &&str| !line.contains("- --initial-cluster");
    let rest =
        |text: &str| -> Vec<String> { text.lines().filter(settings).map(str::to_owned).collect() };
    assert_eq!(rest(&old), rest(&new));
    assert_contains(&new, "- --initial-cluster-state=existing\n");
    let kept = stand.lab.node(0).host_path("/etc/kubernetes/kubectl-etcd");
    let kept: Vec<_> = lab::paths_in(kept).collect();
    assert_eq!(kept.len(), 1, "{kept:?}");
    assert_eq!(fs::read_to_string(&kept[0]).unwrap(), old);
    let data = stand.lab.node(0).data_dir();
    let mut names: Vec<_> = lab::names_in(&data).collect();
    names.sort();
    assert_eq!(names.len(), 2, "{names:?}");
    assert!(names[1].starts_with("member.before-"), "{names:?}");

    stand.lab.wait_control_plane().unwrap();
    // kubeadm finds what it looks for.
    let kubeadm = stand
        .lab
        .node(0)
        .run([kubernetes(KubernetesBinary::Kubeadm).unwrap()])
        .unwrap();
    kubeadm.call(["certs", "check-expiration"]);
    assert_upgradable(stand, 0);
}

/// kubeadm would upgrade that node, its etcd included.
fn assert_upgradable(stand: &Stand, node: usize) {
    let kubeadm = |words: &[&str]| {
        let kubeadm = kubernetes(KubernetesBinary::Kubeadm).unwrap();
        stand
            .lab
            .node(node)
            .run([
                "env".as_ref(),
                "KUBECONFIG=/etc/kubernetes/admin.conf".as_ref(),
                kubeadm.as_os_str(),
            ])
            .unwrap()
            .args(words)
            // The lab has no CoreDNS, and no pod network for the Job.
            .arg("--ignore-preflight-errors=CoreDNSUnsupportedPlugins,CoreDNSMigration,CreateJob")
            .succeed()
    };
    let version = stand.kubectl(&[
        "get",
        "node",
        &stand.name(node),
        "-o=jsonpath={.status.nodeInfo.kubeletVersion}",
    ]);
    let plan = kubeadm(&["upgrade", "plan", &version]);
    assert_contains(&plan, "Cluster version: ");
    let upgrade = kubeadm(&["upgrade", "node", "--dry-run", "--skip-phases=addon"]);
    let written = "Would write file \"/etc/kubernetes/manifests/kube-apiserver.yaml\"";
    assert_contains(&upgrade, written);
}
