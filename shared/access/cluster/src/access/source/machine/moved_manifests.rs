// SPDX-License-Identifier: Apache-2.0

//! Finds the etcd manifest that the operator moved away to stop a kubeadm member.

use kubernetes::{etcd_pod, pod_from_yaml};
use machine::Machine;
use model::{ACTIVE_MANIFEST, MovedManifest};

use super::distributions::kubeadm_installation;
use super::storage::read_mounted_directory;
use crate::access::nodes::Installation;

/// The kubelet runs a manifest as root, so a file that another user could have written does not count. The
/// pruned directories hold the outdated copies that kubeadm and this tool keep.
const SEARCH: &str = "timeout 5 find /etc/kubernetes /root /home /tmp /var/tmp /opt -maxdepth 3 \
    ( -path /etc/kubernetes/tmp -o -path /etc/kubernetes/kubectl-etcd ) -prune -o \
    -type f -name *etcd* ! -name *.key ! -name *.crt ! -name *.pem ! -name *.db -size -32k -uid 0 ! -perm /022 -print0";
const MAX_FILES: usize = 50;

/// Returns the installation that the moved manifests describe, if the kubelet has no etcd manifest.
pub(super) async fn detect(machine: &dyn Machine) -> Option<Installation> {
    if !machine.exists("/etc/kubernetes/pki/etcd").await || machine.exists(ACTIVE_MANIFEST).await {
        return None;
    }
    // `find` fails if one of the directories is missing, but still searches the others.
    let output = machine
        .run(&Vec::from_iter(SEARCH.split(' ')))
        .await
        .ok()?
        .stdout;
    let output = String::from_utf8_lossy(&output);
    let mut paths = Vec::from_iter(output.split_terminator('\0'));
    paths.sort_unstable();
    // A manifest among the unread files could make the result ambiguous.
    if paths.len() > MAX_FILES {
        return None;
    }

    let (mut texts, mut found) = (Vec::new(), Vec::new());
    for path in paths {
        let text = machine.read_text(path).await.unwrap_or_default();
        let Some(pod) = pod_from_yaml(&text).as_ref().and_then(etcd_pod) else {
            continue;
        };
        // The kubelet still runs a file that was only renamed.
        let name = path.strip_prefix("/etc/kubernetes/manifests/");
        if name.is_some_and(|it| !it.starts_with('.') && !it.contains('/')) {
            return None;
        }
        if texts.contains(&text) {
            continue;
        }
        texts.push(text);
        let installation = kubeadm_installation(path, pod.process.config);
        let storage = read_mounted_directory(machine, &installation).await;
        let manifest = MovedManifest {
            path: path.to_owned(),
            image: pod.process.image,
            identity: storage.as_ref().and_then(|it| it.identity),
            data_dir: storage.map(|it| it.data_dir),
        };
        found.push((installation, manifest));
    }
    found.sort_by_key(|(_, manifest)| manifest.identity.is_none());
    let (installations, moved_manifests): (Vec<_>, Vec<_>) = found.into_iter().unzip();
    Some(Installation {
        moved_manifests,
        ..installations.into_iter().next()?
    })
}
