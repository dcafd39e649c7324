// SPDX-License-Identifier: Apache-2.0

//! Selects the lines of the kubelet and systemd that can show whether etcd was started.

use super::is_etcd_tool;

const TOPICS: &[&str] = &[
    "failed to run Kubelet",
    "parse kubelet flag",
    "ubelet config",
    "flags-based config",
    "in-flight KubeletConfiguration",
    "Adding static pod path",
    "Adding pod path",
    "/etcd.yaml\"",
    "/etcd.yaml\\",
    "etcd.service: Failed to load",
];

/// The usual directories of static pods. A worker node often lacks its directory, which does no harm.
const USUAL_POD_PATHS: &[&str] = &[
    "/etc/kubernetes/manifests",
    "/etc/kubernetes/static-pods",
    "/etc/kubelet.d",
    "/agent/pod-manifests",
];

/// Whether the line is about the kubelet's own start, or about etcd's manifest, pod or unit.
pub(crate) fn concerns_start(text: &str) -> bool {
    if text.contains("Unable to read config path") {
        let mut values = text.split('"').map(|it| it.trim_end_matches('/'));
        return !values.any(|value| USUAL_POD_PATHS.iter().any(|path| value.ends_with(path)));
    }
    // systemd's "Started kubelet" continues with a description, and appears even if the kubelet exits.
    text.trim_end_matches('"').ends_with("Started kubelet")
        || TOPICS.iter().any(|topic| text.contains(topic))
        || text.contains("etcd-") && names_etcd_pod(text)
}

fn names_etcd_pod(text: &str) -> bool {
    let words = text.split([' ', '"', '\\', '(']);
    let mut pods = words.filter_map(|word| {
        word.strip_prefix("kube-system/")
            .or_else(|| word.strip_suffix("_kube-system"))
    });
    // An error about a volume names the pod without its namespace.
    let volume_owner = || {
        let (_, rest) = text.split_once("MountVolume")?.1.split_once(") pod ")?;
        rest.split(['"', '\\']).find(|it| !it.is_empty())
    };
    pods.next().or_else(volume_owner).is_some_and(|pod| {
        // A static pod's name ends with its node, and that of a StatefulSet's pod with a number.
        let node = pod.strip_prefix("etcd-");
        node.is_some_and(|node| node.parse::<u32>().is_err()) && !is_etcd_tool(pod)
    })
}
