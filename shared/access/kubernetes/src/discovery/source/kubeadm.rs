// SPDX-License-Identifier: Apache-2.0

//! Recognises the etcd of a kubeadm or kind cluster.

use etcd_api::config::in_target_cluster;
use model::EtcdConfig;

use crate::model::{ApiObjects, EtcdDeployment, EtcdPod, Placement, etcd_pod};

/// Finds the static pods of kubeadm and kind, which have the label `component=etcd` and are configured
/// by flags (kubernetes cmd/kubeadm/app/phases/etcd/local.go). RKE2 uses the same label with a
/// configuration file, so `rke2::find` must run before this function.
pub(crate) fn find(objects: &ApiObjects) -> Option<EtcdDeployment> {
    let etcd_pods: Vec<EtcdPod> = objects
        .pods_with_label("kube-system", "component", "etcd")
        .filter_map(etcd_pod)
        .collect();
    let pods: Vec<EtcdPod> = etcd_pods
        .iter()
        .filter(|pod| is_main(pod, &etcd_pods))
        .cloned()
        .collect();
    let first = pods.first()?;
    let is_kind = first
        .node
        .as_deref()
        .and_then(|name| objects.node(name))
        .and_then(|node| node.spec.as_ref()?.provider_id.as_deref())
        .is_some_and(|id| id.starts_with("kind://"));
    // The API shows a static pod as a mirror pod.
    let has_mirror_pod = pods
        .iter()
        .any(|pod| pod.process.pod.as_ref().is_some_and(|facts| facts.mirror));
    let (what, placement) = match (is_kind, has_mirror_pod) {
        (true, _) => ("kind (kubeadm) static pods", Placement::StaticPods),
        (false, true) => ("kubeadm static pods", Placement::StaticPods),
        (false, false) => ("pods labelled component=etcd", Placement::Pods),
    };
    Some(EtcdDeployment::from_pods(what, placement, pods))
}

/// Whether a pod belongs to the main etcd. The manifest of a second etcd for events is usually a copy
/// with the same label.
fn is_main(pod: &EtcdPod, etcd_pods: &[EtcdPod]) -> bool {
    let pods_on_node = Vec::from_iter(etcd_pods.iter().filter(|other| other.node == pod.node));
    let processes = pods_on_node.iter().map(|other| &other.process);
    let configs: Vec<&EtcdConfig> = processes.map(|process| &process.config).collect();
    // Given no client ports, this marks the etcd with the lowest port that is not for events.
    let is_in_target = in_target_cluster(&configs, &[]);
    let mut candidates = pods_on_node.iter().zip(is_in_target);
    candidates.any(|(other, belongs)| belongs && other.name == pod.name)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_second_etcd_on_the_same_nodes_is_left_out() {
        let pod = |name: &str, node: &str, client: u16, peer: u16| {
            let pod = json!({
                "metadata": {"name": format!("{name}-{node}"), "namespace": "kube-system",
                    "labels": {"component": "etcd"}},
                "spec": {"nodeName": node, "containers": [{"name": "etcd", "command": ["etcd",
                    format!("--name={name}-{node}"),
                    format!("--advertise-client-urls=https://{node}:{client}"),
                    format!("--initial-cluster=x=https://n1:{peer},y=https://n2:{peer}")]}]}
            });
            serde_json::from_value(pod).unwrap()
        };
        let objects = ApiObjects {
            pods: vec![
                pod("etcd-events", "n1", 2381, 2382),
                pod("etcd", "n1", 2379, 2380),
                pod("etcd", "n2", 2379, 2380),
                pod("etcd-events", "n2", 2381, 2382),
            ],
            ..ApiObjects::default()
        };
        let names: Vec<String> = find(&objects)
            .unwrap()
            .pods
            .into_iter()
            .map(|pod| pod.name)
            .collect();
        assert_eq!(names, ["etcd-n1", "etcd-n2"]);
    }
}
