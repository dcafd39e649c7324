// SPDX-License-Identifier: Apache-2.0

//! What this machine's own kubelet and container runtime do.

use std::fs;
use std::path::Path;
use std::time::Duration;

use cluster::cri;
use containers::docker::{DockerHost, Endpoint, Engine, ListFilter};

/// An engine of this machine answers at once, or is not asked any longer.
const DEADLINE: Duration = Duration::from_secs(5);

/// The labels of a container (k8s `pkg/kubelet/types/labels.go`).
type Labels<'a> = [(&'a str, &'a str); 3];

/// Whether a runtime of this machine shows a running container of the static pod "etcd" of this node. Where none
/// answers, processes and the lock on the database alone tell.
pub async fn runtime_runs_etcd(node: &str) -> bool {
    let pod = format!("etcd-{node}");
    let labels = [
        ("io.kubernetes.pod.namespace", "kube-system"),
        // The API server's events may have an etcd of their own.
        ("io.kubernetes.pod.name", pod.as_str()),
        ("io.kubernetes.container.name", "etcd"),
    ];
    for socket in cri::SOCKETS.iter().map(Path::new) {
        if socket.exists() && cri::runs(socket, &labels).await == Some(true) {
            return true;
        }
    }
    docker_runs(&labels).await
}

/// Whether the machine's Docker engine shows a running container with these labels.
async fn docker_runs(labels: &Labels<'_>) -> bool {
    let host = DockerHost::default_local();
    if !host.local_socket().is_some_and(Path::exists) {
        return false;
    }
    let Ok(engine) = Engine::new(&Endpoint { host, tls: None }) else {
        return false;
    };
    let label = |(name, value)| ("label".to_owned(), format!("{name}={value}"));
    let filter = ListFilter {
        all: false,
        filters: labels.map(label).to_vec(),
    };
    let listed = engine
        .with_deadline(DEADLINE)
        .list_containers(&filter)
        .await;
    listed.is_ok_and(|containers| !containers.is_empty())
}

/// Whether a kubelet runs on this machine; what cannot be seen is not known to be missing.
pub fn kubelet_runs() -> bool {
    let Ok(entries) = fs::read_dir("/proc") else {
        return true;
    };
    entries.flatten().any(|entry| {
        let is_pid = entry.file_name().to_string_lossy().parse::<u32>().is_ok();
        is_pid && fs::read(entry.path().join("cmdline")).is_ok_and(|words| is_kubelet(&words))
    })
}

/// `kubelet …`, or `hyperkube kubelet …`.
fn is_kubelet(cmdline: &[u8]) -> bool {
    let mut words = cmdline
        .split(|byte| *byte == 0)
        .map(|word| word.rsplit(|byte| *byte == b'/').next());
    match words.next().flatten() {
        Some(b"kubelet") => true,
        Some(b"hyperkube") => words.next().flatten() == Some(b"kubelet"),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kubelet_is_told_by_its_command() {
        let of = |words: &str| is_kubelet(words.replace(' ', "\0").as_bytes());
        assert!(of("/usr/bin/kubelet --config=/var/lib/kubelet/config.yaml"));
        assert!(of("/hyperkube kubelet --v=2"));
        for other in ["kubelet-wrapper", "tail -f kubelet", "hyperkube proxy", ""] {
            assert!(!of(other), "{other}");
        }
    }
}
