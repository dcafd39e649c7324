// SPDX-License-Identifier: Apache-2.0

//! Recognizes the headers with which `kubectl cluster-info dump` and `minikube logs` separate programs.

/// Who wrote a file, or the part of it after a header.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Section {
    /// Only the lines themselves can show it.
    #[default]
    Unknown,
    /// The cluster's etcd, with the name of its pod.
    Etcd(String),
    /// An application's etcd. It counts only if the cluster's own has no log.
    OtherEtcd(String),
    /// The node or the API server. Their lines about etcd count only if etcd has no log.
    System,
    /// The node, once etcd's own log has been found. It is only searched for the end of etcd's process.
    NodeEvents,
    Unrelated,
}

impl Section {
    /// Classifies the log of a container.
    pub fn of_container(namespace: &str, pod: &str, container: &str) -> Self {
        let is_system = matches!(namespace, "kube-system" | "openshift-etcd");
        match container {
            "etcd" | "etcd-container" | "etcd-manager" | "etcd-member"
                if is_system && pod.starts_with("etcd") && !pod.contains("-events") =>
            {
                Self::Etcd(pod.to_owned())
            }
            _ if container.ends_with("etcd") => Self::OtherEtcd(pod.to_owned()),
            "kube-apiserver" if is_system => Self::System,
            _ => Self::Unrelated,
        }
    }

    /// Returns the section that follows if `line` is a header.
    #[cold]
    pub(super) fn after(line: &str) -> Option<Self> {
        if let Some(rest) = line.strip_prefix("==== START logs for container ") {
            let (container, pod) = rest.strip_suffix(" ====")?.split_once(" of pod ")?;
            let (namespace, pod) = pod.split_once('/')?;
            return Some(Self::of_container(namespace, pod, container));
        }
        if line.starts_with("==== END logs for ") {
            return Some(Self::System);
        }
        let title = line
            .trim_start_matches("* ")
            .strip_circumfix("==> ", " <==")?;
        let (name, container_id) = title.split_once(" [").unwrap_or((title, ""));
        Some(match name {
            "etcd" => Self::Etcd(name.to_owned()),
            "kube-apiserver" | "kubelet" | "dmesg" => Self::System,
            "Audit"
            | "Last Start"
            | "Docker"
            | "containerd"
            | "CRI-O"
            | "container status"
            | "describe nodes"
            | "kernel"
            | "coredns"
            | "storage-provisioner" => Self::Unrelated,
            _ if !container_id.is_empty() || name.starts_with("kube") && !name.contains("etcd") => {
                Self::Unrelated
            }
            // `tail` puts such a header before each file.
            _ => Self::Unknown,
        })
    }
}
