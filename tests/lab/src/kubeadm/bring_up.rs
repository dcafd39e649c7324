// SPDX-License-Identifier: Apache-2.0

use std::fs;
use std::path::Path;

use super::control_plane::ControlPlane;
use super::documents::Documents;
use super::release::Release;
use super::{StaticPod, etcd_growth, heal, images, kubelet};
use crate::error::{LabError, Result};
use crate::etcd::{CertificateFor, EtcdCtl, Golden, Pki, seed};
use crate::files;
use crate::node::{Network, Node, SshKeys, boot, prepare, storage_driver};
use crate::run::Run;
use crate::setup::{EtcdBinaries, KubernetesBinary, kubernetes};
use crate::spec::LabSpec;
use crate::wait::at_once;

/// The phases of `kubeadm init` that wait for an API server or need one.
const LATER: &str = "preflight,wait-control-plane,upload-config,upload-certs,mark-control-plane,\
                     bootstrap-token,kubelet-finalize,addon";
/// What all control-plane nodes have in common; the etcd CA is the lab's own.
const COMMON: &[&str] = &[
    "ca.crt",
    "ca.key",
    "front-proxy-ca.crt",
    "front-proxy-ca.key",
    "sa.key",
    "sa.pub",
];
const PKI: &str = "/etc/kubernetes/pki";

/// Makes the cluster on nodes that are not there yet; returns the engines' version.
pub(crate) fn bring_up(
    spec: &LabSpec,
    binaries: &EtcdBinaries,
    network: &Network,
    nodes: &[Node],
    keys: &SshKeys,
    stage: &(dyn Fn(&str) + Sync),
) -> Result<String> {
    let folder = spec.folder();
    let pki = Pki::make(&folder.join("pki"), "etcd-ca")?;
    pki.issue(
        "client",
        &CertificateFor::client("kubectl-etcd-lab", Some("system:masters")),
    )?;
    let release = Release::installed()?;
    let runtime = release.runtime();
    let documents = Documents {
        release: &release,
        etcd_version: &binaries.version,
        balancer: network.host(),
        nodes,
        has_pod_network: spec.has_pod_network,
    };
    let driver = storage_driver(&folder);
    at_once(nodes, |node| {
        prepare(node, nodes, &spec.engine, driver, keys)?;
        runtime.install(node, driver)?;
        kubelet::install(node)?;
        network.connect(node.index)?;
        if spec.has_pod_network {
            super::pod_network::install(node, nodes)?;
        }
        boot(node)
    })?;
    stage("nodes are up");
    let engine = std::thread::scope(|scope| {
        let engines = scope.spawn(|| {
            let versions = at_once(nodes, |node| {
                let version = runtime.wait(node)?;
                images::load_control_plane(node, &release)?;
                images::use_etcd(node, binaries, spec.etcd.image)?;
                heal::save_images(node)?;
                Ok(version)
            });
            stage("their engines have the images");
            versions
        });
        write_files(&pki, &documents)?;
        stage("kubeadm has written certificates and manifests");
        let ctl = EtcdCtl {
            program: binaries.etcdctl.clone(),
            pki: pki.clone(),
        };
        etcd_growth::grow(&ctl, nodes, &binaries.etcd, || {
            seed(&ctl, &nodes[0], spec.etcd.keys)
        })?;
        stage("etcd has grown to all members");
        let versions = engines
            .join()
            .unwrap_or_else(|_| Err(LabError::value("a thread of the lab panicked")))?;
        Ok::<_, LabError>(versions.into_iter().next().unwrap_or_default())
    })?;
    let kubeconfig = folder.join("kubeconfig");
    files::copy(
        nodes[0].host_path("/etc/kubernetes/admin.conf"),
        &kubeconfig,
    )?;
    let plane = ControlPlane::of(folder, nodes.to_vec(), network.host())?;
    plane.balancer.start(nodes)?;
    at_once(nodes, kubelet::enable)?;
    plane.wait_every_server()?;
    stage("every API server answers");
    finish(&documents)?;
    stage("kubeadm has registered the control planes");
    if spec.has_pod_network {
        plane
            .kubectl()
            .args([
                "taint",
                "nodes",
                "--all",
                "node-role.kubernetes.io/control-plane-",
            ])
            .ok()?;
    }
    plane.wait_nodes()?;
    stage("nodes are ready");
    if release.minor < 32 {
        // An older kubelet whose pods started without an API server creates their mirror pods a minute
        // later, unless it is restarted. Restarting it before its Node reports ephemeral storage would
        // make it reject the etcd pod permanently.
        at_once(nodes, |node| node.kill_service(kubelet::SERVICE, "TERM"))?;
    }
    plane.wait_mirror_pods()?;
    stage("mirror pods are there");
    Ok(engine)
}

/// Takes the state to go back to: every etcd halted at once, so that the copies are of one moment
/// as after a failure of the power.
pub(crate) fn take_golden(nodes: &[Node], folder: &Path) -> Result<()> {
    at_once(nodes, Node::pause_etcd)?;
    let golden = Golden::of(folder);
    let taken = at_once(nodes, |node| golden.take(node));
    at_once(nodes, Node::unpause_etcd)?;
    taken.map(|_| ())
}

/// Runs kubeadm on a node, with a configuration file.
fn kubeadm(node: &Node, document: &str, words: &[&str]) -> Result<String> {
    let path = "/run/lab/kubeadm.yaml";
    files::write(node.host_path(path), document)?;
    node.run([kubernetes(KubernetesBinary::Kubeadm)?])?
        .args(words)
        .args(["--config", path])
        .ok()
}

/// Certificates, kubeconfigs, kubelet configuration and manifests of every node.
fn write_files(pki: &Pki, documents: &Documents<'_>) -> Result<()> {
    let nodes = documents.nodes;
    let first = &nodes[0];
    for node in nodes {
        let folder = node.host_path(&format!("{PKI}/etcd"));
        files::create_dir(&folder)?;
        pki.install("ca", &folder.join("ca.crt"), &folder.join("ca.key"))?;
    }
    let document = documents.of(first);
    for authority in ["ca", "front-proxy-ca", "sa"] {
        // The phase of the service accounts' key takes no configuration.
        if authority == "sa" {
            first
                .run([kubernetes(KubernetesBinary::Kubeadm)?])?
                .args(["init", "phase", "certs", "sa"])
                .ok()?;
        } else {
            kubeadm(first, &document, &["init", "phase", "certs", authority])?;
        }
    }
    for node in &nodes[1..] {
        for name in COMMON {
            let from = first.host_path(&format!("{PKI}/{name}"));
            let to = node.host_path(&format!("{PKI}/{name}"));
            Run::new("cp").arg("-a").arg(&from).arg(&to).ok()?;
        }
    }
    let skipped = match documents.release.minor {
        ..26 => LATER.to_owned(),
        _ => format!("{LATER},show-join-command"),
    };
    at_once(nodes, |node| {
        kubeadm(
            node,
            &documents.of(node),
            &["init", "--skip-phases", &skipped],
        )?;
        // One instance of each is enough. It uses the balancer, so it survives the loss of any member.
        for component in ["controller-manager", "scheduler"] {
            if node.index == 0 {
                kubelet::set_server(node, component, documents.balancer)?;
            } else {
                let manifest = StaticPod::of(node, &format!("kube-{component}")).manifest();
                fs::remove_file(&manifest).map_err(LabError::file("remove", &manifest))?;
            }
        }
        Ok(())
    })
    .map(|_| ())
}

/// Runs the phases that need an API server.
fn finish(documents: &Documents<'_>) -> Result<()> {
    let phase = |node: &Node, name: &[&str]| {
        kubeadm(
            node,
            &documents.of(node),
            &[&["init", "phase"], name].concat(),
        )
    };
    phase(&documents.nodes[0], &["upload-config", "all"])?;
    phase(&documents.nodes[0], &["bootstrap-token"])?;
    at_once(documents.nodes, |node| phase(node, &["mark-control-plane"])).map(|_| ())
}
