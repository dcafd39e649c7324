// SPDX-License-Identifier: Apache-2.0

//! Static pods.

use lab::LabSpec;
use serde_json::json;

use crate::start::row::{NOT_MOUNTED, ROW, Row};
use crate::start::run::run;
use crate::start::site::{Cluster, Site};

const MANIFEST: &str = "/etc/kubernetes/manifests/etcd.yaml";
const CONFIG: &str = "/var/lib/kubelet/config.yaml";

const ROWS: &[Row] = &[
    Row {
        name: "kubelet-config",
        finding: "kubelet-config",
        inject: "edit $config 's/^failSwapOn:.*/failSwapOn: maybe/'",
        names: &[CONFIG, "failSwapOn"],
        undo: "restore $config",
        ..ROW
    },
    Row {
        name: "kubelet-flag",
        finding: "kubelet-flag",
        inject: "edit $flags 's/--/--network-plugin=cni --/'",
        place: Some(("/var/lib/kubelet/kubeadm-flags.env", "network-plugin")),
        undo: "restore $flags",
        ..ROW
    },
    Row {
        name: "certificate-missing",
        finding: "kubelet-certificate",
        inject: "use_certificate_file",
        names: &["/var/lib/kubelet/pki/kubelet-client-current.pem"],
        undo: "restore $kubeconfig",
        ..ROW
    },
    Row {
        name: "certificate-expired",
        finding: "kubelet-certificate",
        inject: "use_certificate_file; write_expired_certificate",
        names: &["/etc/kubernetes/kubelet.conf", "expired"],
        undo: "restore $kubeconfig; rm $certificate",
        ..ROW
    },
    Row {
        name: "pod-path",
        finding: "kubelet-pod-path",
        inject: "edit $config 's,^staticPodPath:.*,&-typo,'",
        place: Some((CONFIG, "/etc/kubernetes/manifests-typo")),
        undo: "restore $config",
        ..ROW
    },
    Row {
        name: "runtime-down",
        finding: "runtime-down",
        inject: "systemctl stop containerd",
        names: &["containerd is not running"],
        ..ROW
    },
    Row {
        name: "pause-image",
        finding: "pause-image",
        inject: "rename_image pause hidden",
        names: &["localhost/pause:lab"],
        undo: "rename_image hidden pause",
        ..ROW
    },
    Row {
        name: "pod-image",
        finding: "pod-image",
        inject: "edit $manifest 's,/etcd:.*,/etcd:3.5.99-0,'",
        place: Some((MANIFEST, "localhost/etcd:3.5.99-0")),
        undo: "restore $manifest",
        ..ROW
    },
    Row {
        name: "yaml-error",
        finding: "manifest-unreadable",
        inject: r"edit $manifest 's/^    image:/\timage:/'",
        names: &[MANIFEST, "line "],
        undo: "restore $manifest",
        ..ROW
    },
    Row {
        name: "cpu-request",
        finding: "pod-rejected",
        inject: "edit $manifest 's/cpu: 100m/cpu: 987654m/'",
        place: Some((MANIFEST, "987654m")),
        undo: "restore $manifest",
        ..ROW
    },
    Row {
        name: "program-missing",
        finding: "program-missing",
        inject: "edit $manifest 's/- etcd$/- etdc/'",
        place: Some((MANIFEST, "etdc")),
        undo: "restore $manifest",
        ..ROW
    },
    Row {
        name: "volume-missing",
        finding: "pod-cannot-start",
        inject: "edit $manifest 's,path: /etc/kubernetes/pki/etcd,&-typo,; s/OrCreate//'",
        place: Some((MANIFEST, "/etc/kubernetes/pki/etcd-typo")),
        undo: "restore $manifest",
        ..ROW
    },
    Row {
        name: "host-path",
        finding: "data-elsewhere",
        inject: "use_new_directory",
        place: Some((MANIFEST, "/var/lib/etcd-new")),
        undo: "restore $manifest",
        clean: "rm -rf /var/lib/etcd-new",
        ..ROW
    },
    Row {
        name: "mount-path",
        finding: "data-elsewhere",
        inject: "edit $manifest 's,mountPath: /var/lib/etcd,&-new,'",
        place: Some((MANIFEST, "/var/lib/etcd-new")),
        undo: "restore $manifest",
        ..ROW
    },
    NOT_MOUNTED,
];

pub fn site(name: &str, nodes: usize) -> Site {
    let mut spec = LabSpec::kubeadm(name).members(nodes);
    spec.nodes = nodes;
    Site::new(Cluster::containers(spec), include_str!("kubeadm.sh"))
}

#[test]
fn three_nodes() {
    run("start-k3", ROWS, |name| site(name, 3));
}

#[test]
fn one_node() {
    run("start-k1", ROWS, |name| site(name, 1).also_on_node());
}

#[test]
fn the_error_of_another_pod_does_not_block_a_repair() {
    let site = site("start-other", 3);
    let (Cluster::Containers(lab), operator) = (&site.cluster, &site.operators[0]) else {
        return;
    };
    let container = json!({"name": "etcd", "image": "localhost/missing:1"});
    let spec = json!({"nodeName": "n2", "hostNetwork": true, "automountServiceAccountToken": false, "containers": [container]});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "etcd-backup-29012345-x7k2p"}, "spec": spec});
    let kubectl = || lab.kubectl_with(["--namespace", "kube-system"]);
    kubectl()
        .args(["create", "serviceaccount", "default"])
        .try_it();
    kubectl().input(pod.to_string()).call(["create", "-f-"]);
    let last_error = "grep 'Error syncing pod.*kube-system/etcd-' /var/log/kubelet.log | tail -n 1";
    let wait_for_its_error = || {
        lab::eventually("the error of the other pod", || {
            let line = site.shell(last_error);
            lab::require(line.contains("etcd-backup"), line)
        });
    };
    wait_for_its_error();
    lab.inject("multiref", 1);
    wait_for_its_error();
    assert_eq!(
        operator.report().unwrap()["findings"][0]["id"],
        "db-multiref"
    );
    let output = operator.replace("node n2 --yes");
    output.assert_exit(0, &[]);
    output.assert_stdout("replaced member");
}

#[test]
fn an_error_in_the_log_of_a_running_kubelet_is_not_its_exit() {
    let site = site("start-driver", 1);
    let line = "E0103 08:00:00.000000 7 driver-call.go:274] mount command failed, status: Failure";
    site.shell(&format!("echo '{line}' >>/var/log/kubelet.log"));
    site.operators[0]
        .replace("restart --dry-run")
        .assert_exit(4, &[]);
}
