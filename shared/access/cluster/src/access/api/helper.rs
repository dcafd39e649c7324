// SPDX-License-Identifier: Apache-2.0

//! Starts the helper pod for `--via api-helper`: a temporary pod that runs the node helper on an etcd node.
//! It reads the node's certificates and manifests, and opens connections to the members.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use base::error::ShownError;
use kubernetes::helper_pod::{HelperPod, HelperPodError, HelperPodSpec, safe_name};
use kubernetes::{ApiDiscovery, EtcdPod, KubeTarget};
use machine::Machine;
use model::{Distribution, ManifestFolder, NodeObservation};
use net::{Pem, TlsMaterial};
use tokio::time::timeout;

use super::streams::has_kubeadm_static_pods;
use crate::access::Settings;
use crate::access::source::machine::manifest_folder;

/// The kubelet stops the helper pod after this time, in case it is never removed.
const POD_DEADLINE_SECONDS: u64 = 900;
/// The time for starting the helper, and for reading a few small files with it.
const HELPER_TIMEOUT: Duration = Duration::from_secs(30);
/// The kubelet's `staticPodPath` as kubeadm sets it.
const MANIFEST_DIRECTORY: &str = "/etc/kubernetes/manifests";
const NAMESPACE: &str = "kube-system";

/// The CA, client certificate and key for the embedded etcd of k3s.
const K3S_CLIENT_FILES: [&str; 3] = [
    "/var/lib/rancher/k3s/server/tls/etcd/server-ca.crt",
    "/var/lib/rancher/k3s/server/tls/etcd/client.crt",
    "/var/lib/rancher/k3s/server/tls/etcd/client.key",
];

/// Returns the directories of these files, except those inside another of the directories.
fn directories_to_mount(files: &[[String; 3]]) -> Vec<String> {
    let mut directories: Vec<String> = files
        .iter()
        .flatten()
        .filter_map(|path| path.rsplit_once('/'))
        .map(|(directory, _)| directory.to_owned())
        .filter(|directory| !directory.is_empty())
        .collect();
    directories.sort_unstable();
    directories.dedup();
    let all = directories.clone();
    let is_inside = |path: &str, parent: &str| path.starts_with(&format!("{parent}/"));
    directories.retain(|directory| !all.iter().any(|other| is_inside(directory, other)));
    directories
}

/// A running helper pod, and what it read on its node.
pub struct NodeHelper {
    pub pod: HelperPod,
    pub node: String,
    /// The certificates that the user gave, or else those of the node.
    pub tls: TlsMaterial,
    /// The node's static pod manifests, if etcd is a kubeadm static pod.
    pub manifests: Option<ManifestFolder>,
}

/// Starts a helper pod on an etcd node, from which every member can be reached. Reads the node's
/// manifests, and its certificates if the user gave none.
pub async fn open(
    settings: &Settings,
    target: &Arc<KubeTarget>,
    discovery: &ApiDiscovery,
    given_tls: &TlsMaterial,
) -> Result<NodeHelper, ShownError> {
    let etcd = &discovery.etcd;
    let nodes = &discovery.observation.nodes;
    let ready = || nodes.iter().filter(|node| node.ready == Some(true));
    let has_running_pod = |node: &&NodeObservation| {
        etcd.pods
            .iter()
            .any(|pod| pod.is_running() && pod.node.as_ref() == Some(&node.name))
    };
    let node = ready().find(has_running_pod).or_else(|| ready().next());
    let node = node.ok_or_else(|| {
        ShownError::unknown("no etcd node is Ready, so no helper pod can run")
            .with_hint("see `kubectl get nodes`")
    })?;
    let mut pods = etcd.pods.iter();
    let etcd_pod = pods.find(|pod| pod.node.as_ref() == Some(&node.name));
    // Prefer `--helper-image`, then the image of this node's etcd pod, then that of the first etcd pod. k3s has none.
    let image = settings
        .helper_image
        .clone()
        .or_else(|| etcd_pod.or(etcd.pods.first())?.process.image.clone())
        .or_else(|| discovery.images.get(&node.name).cloned())
        .ok_or_else(|| {
            ShownError::usage("no image is known to be present on that node").with_hint(
                "name one with `--helper-image IMAGE` (any image works, even one without a shell)",
            )
        })?;
    // The possible paths of the CA, client certificate and key on an etcd node, best first.
    let mut files = etcd_pod.map(EtcdPod::certificate_paths).unwrap_or_default();
    if etcd.distribution == Some(Distribution::K3s) {
        files.push(K3S_CLIENT_FILES.map(str::to_owned));
    }
    let mut directories = match given_tls.cert {
        None => directories_to_mount(&files),
        Some(_) => Vec::new(),
    };
    // Other distributions keep their manifests elsewhere.
    if has_kubeadm_static_pods(&discovery.observation) {
        directories.push(MANIFEST_DIRECTORY.to_owned());
    }
    // One id for the whole process lets every round of `--watch` reuse the helper pod.
    static RUN: OnceLock<String> = OnceLock::new();
    let now = jiff::Timestamp::now().as_second();
    let run = RUN
        .get_or_init(|| format!("health-{now}-{}", std::process::id()))
        .clone();
    let name = format!("kubectl-etcd-{}", safe_name(&run));
    let program = helper_binary(settings, discovery.architectures.get(&node.name))?;
    let mut spec = HelperPodSpec {
        namespace: NAMESPACE.to_owned(),
        config_map: name.clone(),
        name,
        node: node.name.clone(),
        image,
        may_pull: settings.helper_image.is_some(),
        run_id: run,
        arguments: vec!["wait".to_owned()],
        host_directories: directories,
        deadline_seconds: Some(POD_DEADLINE_SECONDS),
        ..HelperPodSpec::default()
    };
    let helper = match HelperPod::start(target, &spec, &program).await {
        // The etcd pod's paths may not exist on the node. The helper can still open connections.
        Err(HelperPodError::MissingPath { .. }) => {
            spec.host_directories.clear();
            HelperPod::start(target, &spec, &program).await?
        }
        started => started?,
    };
    let machine = helper.connect_agent(&["agent"], HELPER_TIMEOUT).await?;
    let tls = complete_tls(machine.as_ref(), given_tls, &files, &node.name).await?;
    let manifests = read_manifests(machine.as_ref(), &spec).await;
    Ok(NodeHelper {
        pod: helper,
        node: node.name.clone(),
        tls,
        manifests,
    })
}

/// Adds the node's certificates if the user gave none.
async fn complete_tls(
    machine: &dyn Machine,
    given_tls: &TlsMaterial,
    files: &[[String; 3]],
    node: &str,
) -> Result<TlsMaterial, ShownError> {
    if given_tls.cert.is_some() {
        return Ok(given_tls.clone());
    }
    let read = timeout(HELPER_TIMEOUT, read_certificates(machine, files, node)).await;
    // A timeout or a lost connection is an error, but missing files are not.
    if read.is_err() || machine.check_connection().is_err() {
        let node = node.to_owned();
        return Err(HelperPodError::NoResponse { node }.into());
    }
    let mut tls = given_tls.clone();
    if let Ok(Some([ca, cert, key])) = read {
        tls.ca = tls.ca.or(Some(ca));
        (tls.cert, tls.key) = (Some(cert), Some(key));
    }
    Ok(tls)
}

/// Reads the manifests if they are mounted. The other checks do not need them, so a failure is not an error.
async fn read_manifests(machine: &dyn Machine, spec: &HelperPodSpec) -> Option<ManifestFolder> {
    let mut mounted = spec.host_directories.iter();
    let directory = mounted.find(|path| path.as_str() == MANIFEST_DIRECTORY)?;
    let load = manifest_folder::load(machine, directory);
    let mut folder = timeout(HELPER_TIMEOUT, load).await.ok()??;
    folder.node = Some(spec.node.clone());
    machine.check_connection().is_ok().then_some(folder)
}

fn helper_binary(
    settings: &Settings,
    architecture: Option<&String>,
) -> Result<Vec<u8>, ShownError> {
    let architecture = architecture.map_or("amd64", String::as_str);
    let binary = settings.helper.load_binary(architecture);
    binary.map_err(ShownError::failed)
}

/// Reads the first complete set of CA, certificate and key.
async fn read_certificates(
    machine: &dyn Machine,
    files: &[[String; 3]],
    node: &str,
) -> Option<[Pem; 3]> {
    for [ca, cert, key] in files {
        let read = |path| async move {
            let text = machine.read_text(path).await?.into_bytes();
            let origin = format!("{path} on node {node}");
            std::io::Result::Ok(Pem { origin, text })
        };
        if let Ok(pems) = tokio::try_join!(read(ca.as_str()), read(cert), read(key)) {
            return Some(pems.into());
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pod_runs_the_binary_that_the_user_named() {
        let mut settings = Settings::merge(&Default::default(), &Default::default(), None).unwrap();
        let architecture = "s390x".to_owned();
        assert!(helper_binary(&settings, Some(&architecture)).is_err());
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "custom").unwrap();
        settings.helper.file = Some(file.path().to_owned());
        for architecture in [Some(&architecture), None] {
            assert_eq!(helper_binary(&settings, architecture).unwrap(), b"custom");
        }
    }
}
