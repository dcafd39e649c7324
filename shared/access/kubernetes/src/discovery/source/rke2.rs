// SPDX-License-Identifier: Apache-2.0

//! Recognises the etcd of an RKE2 cluster.

use crate::model::{ApiObjects, EtcdDeployment, Placement, etcd_pod};

/// Finds RKE2's static pods. They have kubeadm's labels, but their settings are in a file on the node
/// (rancher/rke2 pkg/podexecutor; annotation `etcd.k3s.io/initial`).
pub(crate) fn find(objects: &ApiObjects) -> Option<EtcdDeployment> {
    let pods: Vec<_> = objects
        .pods_with_label("kube-system", "component", "etcd")
        .filter(|pod| {
            let annotations = pod.metadata.annotations.as_ref();
            annotations.is_some_and(|a| a.contains_key("etcd.k3s.io/initial"))
                || objects.any_version_contains("+rke2")
        })
        .filter_map(etcd_pod)
        .collect();
    let what = "RKE2 static pods";
    (!pods.is_empty()).then(|| EtcdDeployment::from_pods(what, Placement::StaticPods, pods))
}
