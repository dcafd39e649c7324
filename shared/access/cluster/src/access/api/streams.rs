// SPDX-License-Identifier: Apache-2.0

//! Tunnels connections to the members through the API server.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use etcd_api::{Endpoint, EtcdError, Stream, StreamFactory};
use kubernetes::helper_pod::HelperPod;
use kubernetes::pods::port_forward;
use kubernetes::{ApiDiscovery, KubeTarget};
use model::{Distribution, KubernetesObservation};

/// The time that the API server and a busy kubelet need to open a session.
pub(super) const PORT_FORWARD_OVERHEAD: Duration = Duration::from_secs(4);
/// The time needed to start the helper binary in its pod.
const EXEC_OVERHEAD: Duration = Duration::from_secs(8);

const KUBEADM_NAMESPACE: &str = "kube-system";

/// Opens a separate port-forward for each stream, to the pod at the endpoint's address.
pub struct PodStreams {
    target: Arc<KubeTarget>,
    /// Maps a host to the namespace and name of its pod.
    pods: BTreeMap<String, (String, String)>,
    /// Pods that do not exist yet, such as that of a member that is being replaced.
    expected_pods: BTreeMap<String, (String, String)>,
    /// The helper pod of `--via api-helper`, which connects to addresses that have no etcd pod. For one of
    /// the `expected_pods`, a port-forward is tried first, because it costs much less than an exec.
    helper: Option<HelperPod>,
}

impl PodStreams {
    pub fn new(
        target: &Arc<KubeTarget>,
        discovery: &ApiDiscovery,
        helper: Option<HelperPod>,
    ) -> Self {
        let mut pods_by_host = BTreeMap::new();
        for pod in &discovery.etcd.pods {
            for host in pod.hosts() {
                pods_by_host
                    .entry(host)
                    .or_insert_with(|| (pod.namespace.clone(), pod.name.clone()));
            }
        }
        let mut expected_pods = expected_pods(&discovery.observation);
        if let Some(set) = discovery
            .observation
            .etcd
            .as_ref()
            .and_then(|it| it.stateful_set.as_ref())
        {
            let names = discovery
                .etcd
                .pods
                .iter()
                .map(|it| &it.name)
                .chain(&set.missing_pods);
            expected_pods
                .extend(names.map(|name| (name.clone(), (set.namespace.clone(), name.clone()))));
        }
        Self {
            target: Arc::clone(target),
            pods: pods_by_host,
            expected_pods,
            helper,
        }
    }
}

#[async_trait]
impl StreamFactory for PodStreams {
    /// Forwards to the endpoint's pod. The helper is a fallback only if discovery saw no such pod.
    async fn open(&self, endpoint: &Endpoint) -> Result<Box<dyn Stream>, EtcdError> {
        let existing_pod = self.pods.get(&endpoint.host);
        // The DNS name of a StatefulSet's pod begins with the pod's name.
        let expected = [
            &endpoint.host,
            endpoint.host.split('.').next().unwrap_or_default(),
        ];
        let why = match existing_pod.or_else(|| {
            expected
                .into_iter()
                .find_map(|it| self.expected_pods.get(it))
        }) {
            Some((namespace, pod)) => {
                match port_forward(&self.target, namespace, pod, endpoint.port).await {
                    Ok(stream) => return Ok(Box::new(stream)),
                    Err(error) => error.to_string(),
                }
            }
            None => "no etcd pod has that address: there is nothing to forward to".to_owned(),
        };
        if existing_pod.is_none()
            && let Some(helper) = &self.helper
        {
            return helper.connect(endpoint).await;
        }
        let endpoint = endpoint.to_string();
        Err(EtcdError::NoRoute { endpoint, why })
    }

    fn overhead(&self) -> Duration {
        match &self.helper {
            Some(_) => EXEC_OVERHEAD,
            None => PORT_FORWARD_OVERHEAD,
        }
    }
}

/// Maps each address of a kubeadm node to the namespace and name of its etcd pod, even if that pod
/// does not exist now. The kubelet names it `etcd-NODE` (kubernetes pkg/kubelet/config/common.go).
fn expected_pods(observation: &KubernetesObservation) -> BTreeMap<String, (String, String)> {
    let mut pods = BTreeMap::new();
    if has_kubeadm_static_pods(observation) {
        for node in &observation.nodes {
            for address in &node.addresses {
                let pod = (KUBEADM_NAMESPACE.to_owned(), format!("etcd-{}", node.name));
                pods.insert(address.clone(), pod);
            }
        }
    }
    pods
}

pub(super) fn has_kubeadm_static_pods(observation: &KubernetesObservation) -> bool {
    let etcd = observation.etcd.as_ref();
    etcd.is_some_and(|etcd| etcd.distribution == Some(Distribution::Kubeadm) && etcd.static_pods)
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::{EtcdDeploymentSummary, NodeObservation};

    /// A member that is being replaced has no pod for a while, and is reached once it has one again.
    #[test]
    fn a_kubeadm_pod_name_is_derived_from_its_node() {
        let mut observation = KubernetesObservation {
            nodes: vec![NodeObservation {
                name: "cp-2".to_owned(),
                addresses: vec!["10.0.0.2".to_owned(), "cp-2".to_owned()],
                ..NodeObservation::default()
            }],
            ..KubernetesObservation::default()
        };
        assert!(
            expected_pods(&observation).is_empty(),
            "who knows where etcd is"
        );
        observation.etcd = Some(EtcdDeploymentSummary {
            distribution: Some(Distribution::Kubeadm),
            static_pods: true,
            ..EtcdDeploymentSummary::default()
        });
        let pod = ("kube-system".to_owned(), "etcd-cp-2".to_owned());
        assert_eq!(expected_pods(&observation).get("10.0.0.2"), Some(&pod));
    }
}
