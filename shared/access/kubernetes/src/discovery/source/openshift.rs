// SPDX-License-Identifier: Apache-2.0

//! Recognises the etcd of an OpenShift cluster.

use crate::model::objects::has_label;
use crate::model::{ApiObjects, EtcdDeployment, Placement, etcd_pod};

/// Finds the static pods of OpenShift and OKD 4. Their namespace also has guard, installer and pruner
/// pods (openshift/cluster-etcd-operator bindata/etcd/pod.yaml).
pub(crate) fn find(objects: &ApiObjects) -> Option<EtcdDeployment> {
    let pods: Vec<_> = objects
        .pods
        .iter()
        .filter(|pod| pod.metadata.namespace.as_deref() == Some("openshift-etcd"))
        .filter(|pod| has_label(pod, "k8s-app", "etcd") || has_label(pod, "etcd", "true"))
        .filter_map(etcd_pod)
        .collect();
    if pods.is_empty() {
        return None;
    }
    let what = "static pods of OpenShift's etcd operator";
    let deployment = EtcdDeployment::from_pods(what, Placement::StaticPods, pods);
    Some(deployment.with_note(
        "the cluster-etcd-operator manages these members; check its conditions with `oc get etcd \
         cluster -o yaml`",
    ))
}
