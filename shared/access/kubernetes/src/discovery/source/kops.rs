// SPDX-License-Identifier: Apache-2.0

//! Recognises the etcd of a kops cluster.

use etcd_api::Endpoint;
use model::EtcdConfig;

use crate::model::pod::etcd_pod_with_container;
use crate::model::{ApiObjects, EtcdDeployment, Placement};

/// The client port of the cluster `main` (kops pkg/model/components/etcdmanager).
const MAIN_CLIENT_PORT: u16 = 4001;
/// The optional clusters and their client ports (kops pkg/wellknownports).
const OTHER_CLUSTERS: [(&str, u16); 2] = [("events", 4002), ("leases", 4004)];

/// Finds the etcd-manager pods of kops, which run etcd as a child process.
pub(crate) fn find(objects: &ApiObjects) -> Option<EtcdDeployment> {
    let mut pods = Vec::new();
    for pod in objects.pods_with_label("kube-system", "k8s-app", "etcd-manager-main") {
        // The only container of an etcd-manager pod runs etcd.
        let container = pod.spec.as_ref().and_then(|spec| spec.containers.first());
        let manager =
            container.and_then(|it| etcd_pod_with_container(pod, it, &Default::default()));
        let Some(mut manager) = manager else {
            continue;
        };
        // The container's arguments are those of etcd-manager, not of etcd.
        manager.process.config = EtcdConfig::default();
        pods.push(manager);
    }
    if pods.is_empty() {
        return None;
    }
    let hosts = pods.iter().filter_map(|pod| pod.host_address.clone());
    let endpoints = hosts
        .map(|host| Endpoint {
            tls: true,
            host,
            port: MAIN_CLIENT_PORT,
        })
        .collect();
    let what = "the main cluster of kops etcd-manager";
    let mut deployment = EtcdDeployment::without_pods(what, Placement::StaticPods);
    deployment.pods = pods;
    deployment.endpoints = endpoints;
    if let Some(pod) = deployment.pods.first() {
        // The command uses 127.0.0.1, because the certificates contain no node address
        // (kops docs/operations/etcd_administration).
        let note = format!(
            "etcdctl and the certificates are only in the etcd-manager pod; check etcd there: `kubectl -n \
             kube-system exec {} -- sh -c 'D=/rootfs/srv/kubernetes/kube-apiserver; [ -d $D ] || \
             D=/rootfs/etc/kubernetes/pki/kube-apiserver; ETCDCTL_API=3 \
             $(ls /opt/etcd-v3*/etcdctl | tail -n 1) --endpoints=https://127.0.0.1:{MAIN_CLIENT_PORT} \
             --cacert=$D/etcd-ca.crt --cert=$D/etcd-client.crt --key=$D/etcd-client.key endpoint health'`",
            pod.name
        );
        deployment = deployment.with_note(note);
    }
    for (name, port) in OTHER_CLUSTERS {
        let label = format!("etcd-manager-{name}");
        let mut managers = objects.pods_with_label("kube-system", "k8s-app", &label);
        if managers.next().is_some() {
            deployment = deployment.with_note(format!(
                "kops runs a separate etcd for {name} on port {port}; check it with `--endpoints`"
            ));
        }
    }
    Some(deployment)
}
