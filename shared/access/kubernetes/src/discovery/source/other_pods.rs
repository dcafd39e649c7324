// SPDX-License-Identifier: Apache-2.0

//! Recognises an etcd that runs in ordinary pods.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Pod;
use model::Distribution;

use crate::model::objects::is_api_server;
use crate::model::pod::resolved_pod;
use crate::model::{ApiObjects, EtcdDeployment, EtcdPod, Placement};

/// The label or annotation that identifies each controller of etcd pods.
const CONTROLLERS: &[(&str, &str)] = &[
    // openshift/hypershift: the namespace of a hosted control plane.
    (
        "hypershift.openshift.io/hosted-control-plane",
        "HyperShift, for a hosted control plane",
    ),
    // gardener/etcd-druid.
    ("gardener.cloud/role", "Gardener's etcd-druid"),
    ("druid.gardener.cloud/scaleable", "Gardener's etcd-druid"),
    // kubermatic: a user cluster's namespace in the management (seed) cluster.
    (
        "etcd.kubermatic.k8c.io/tls-peer-enabled",
        "Kubermatic, for a user cluster",
    ),
    // coreos/etcd-operator and its successors.
    ("etcd_cluster", "an etcd operator"),
    ("helm.sh/chart", "a Helm chart"),
];

/// Finds the pods of a StatefulSet or an operator. Hosted control planes run other clusters' etcd this
/// way.
pub(crate) fn find(objects: &ApiObjects) -> Option<EtcdDeployment> {
    // The pods with the same namespace and owner form one etcd cluster.
    let mut groups: BTreeMap<(String, String), Vec<(&Pod, EtcdPod)>> = BTreeMap::new();
    for pod in objects.pods.iter().filter(|pod| !is_api_server(pod)) {
        if let Some(etcd) = resolved_pod(pod, &objects.references) {
            let key = (etcd.namespace.clone(), owner(pod));
            groups.entry(key).or_default().push((pod, etcd));
        }
    }
    let group_names: Vec<String> = groups
        .keys()
        .map(|(namespace, owner)| format!("{owner} in namespace {namespace}"))
        .collect();
    if groups.len() > 1 {
        let mut deployment =
            EtcdDeployment::without_pods("several etcd clusters in pods", Placement::Nowhere);
        deployment.notes.push(format!(
            "this cluster hosts {} etcd clusters, and its API server uses none of them: {}; \
             choose one with `--namespace NAMESPACE --statefulset NAME`",
            group_names.len(),
            group_names.join(", ")
        ));
        return Some(deployment);
    }
    let ((namespace, owner), pods) = groups.into_iter().next()?;
    let is_official = pods.iter().any(|(pod, _)| official_cluster(pod).is_some());
    let controller = pods.first().and_then(|(pod, _)| controller(pod));
    let what = match controller {
        Some(controller) => {
            format!("pods managed by {controller} ({owner} in namespace {namespace})")
        }
        None => format!("pods of {owner} in namespace {namespace}"),
    };
    let etcd = pods.into_iter().map(|(_, etcd)| etcd).collect();
    Some(EtcdDeployment {
        distribution: is_official.then_some(Distribution::EtcdOperator),
        ..EtcdDeployment::from_pods(what, Placement::Pods, etcd)
    })
}

/// The official operator gives each pod an owner of its own. The subdomain is the cluster's name.
fn official_cluster(pod: &Pod) -> Option<&String> {
    let owner = pod.metadata.owner_references.as_ref()?.first()?;
    let name = pod.spec.as_ref()?.subdomain.as_ref();
    name.filter(|_| owner.api_version.starts_with("operator.etcd.io/"))
}

fn owner(pod: &Pod) -> String {
    match pod.metadata.owner_references.iter().flatten().next() {
        _ if let Some(cluster) = official_cluster(pod) => format!("EtcdCluster {cluster}"),
        Some(owner) => format!("{} {}", owner.kind, owner.name),
        None => "no controller".to_owned(),
    }
}

fn controller(pod: &Pod) -> Option<&'static str> {
    let labels = pod.metadata.labels.as_ref();
    let annotations = pod.metadata.annotations.as_ref();
    let has_key = |key: &str| {
        labels
            .iter()
            .chain(&annotations)
            .any(|map| map.contains_key(key))
    };
    let (_, controller) = CONTROLLERS.iter().find(|(key, _)| has_key(key))?;
    Some(*controller)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_members_of_the_official_operator_are_one_cluster() {
        let pod = |cluster: &str, number: u8| {
            let name = format!("{cluster}-{number}");
            let owner = json!({"apiVersion": "operator.etcd.io/v1alpha1", "kind": "EtcdMember", "name": name, "uid": name});
            let etcd = json!({"name": "etcd", "image": "etcd:v3.7.5", "command": ["/usr/local/bin/etcd"], "args": [format!("--name={name}")]});
            let pod = json!({"metadata": {"name": name, "namespace": "a", "ownerReferences": [owner]},
                "spec": {"subdomain": cluster, "containers": [etcd]}});
            serde_json::from_value::<Pod>(pod).unwrap()
        };
        let mut objects = ApiObjects {
            pods: vec![pod("kv", 0), pod("kv", 1), pod("kv", 2)],
            ..ApiObjects::default()
        };
        let found = find(&objects).unwrap();
        assert_eq!(found.pods.len(), 3);
        assert_eq!(found.distribution, Some(Distribution::EtcdOperator));
        objects.pods.push(pod("other", 0));
        assert!(find(&objects).unwrap().notes[0].contains("hosts 2 etcd clusters"));
    }
}
