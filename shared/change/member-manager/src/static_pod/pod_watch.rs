// SPDX-License-Identifier: Apache-2.0

//! Defines [`PodObserver`], which watches etcd's static pod, and can also stop it, restart the kubelet and
//! remove helper pods. [`MirrorPodObserver`] implements it through the Kubernetes API.

use std::cell::{OnceCell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use base::error::ShownError;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::Api;
use kubernetes::helper_pod::{remove_for_run, with_retries};
use kubernetes::pods::log_with_previous;
use kubernetes::{EtcdPod, KubeError, KubeTarget, etcd_pod};
use model::NodeObservation;

use super::own_api_server::{self, ApiServers};
use crate::view::Obstacle;
use crate::{NodeError, WaitFor};

const LOG_TIMEOUT: Duration = Duration::from_secs(20);

/// The calls that depend on how the node is reached. [`MirrorPodObserver`] overrides `set_run_id` and
/// `remove_helper_pods`. `MachinePodObserver`, for ssh and local access, overrides the other defaults.
/// [`ApiServers`] describes the API server on the node and the one that the node's kubelet uses.
#[async_trait(?Send)]
pub trait PodObserver {
    async fn pod(&self) -> Result<Option<EtcdPod>, NodeError>;

    /// The last lines of the log, including those of the previous container.
    async fn log(&self, lines: u32) -> Result<Vec<String>, NodeError>;

    /// Why this access method cannot complete a replacement, if it cannot.
    async fn obstacle(&self, node_servers: &ApiServers) -> Option<Obstacle>;

    /// Discards the result of [`obstacle`](Self::obstacle), if it can change.
    fn clear_cache(&self) {}

    /// Stops the pod after its manifest was moved out, if that is faster than waiting for the kubelet.
    async fn stop(&self, _: &ApiServers) {}

    /// Kills etcd after its manifest was moved out. After SIGTERM, it could answer its peers for a minute.
    async fn kill(&self, _: &ApiServers) {}

    /// Whether [`stop`](Self::stop) restarts the kubelet and the API server. It does so if the kubelet's API
    /// server needs this member, because the kubelet would then hang before it acts on a changed manifest.
    async fn restarts_kubelet(&self, _: &ApiServers) -> bool {
        false
    }

    /// Checks once that the node is Ready and that its API server, at `address`, answers.
    async fn readiness(
        &self,
        servers: &ApiServers,
        address: &str,
        goal: WaitFor,
    ) -> Result<(), String>;

    /// Makes the kubelet start an API server that is in a crash-loop back-off, if that is possible.
    async fn end_back_off(&self, _: &ApiServers) {}

    /// Adopts the ID of an interrupted operation (a run) that this process takes over.
    fn set_run_id(&self, _: &str) {}

    /// Removes the helper pods that earlier processes of a finished run left behind.
    async fn remove_helper_pods(&self) {}

    /// Log lines that contain etcd's version, for when the binary cannot be run.
    async fn version_lines(&self) -> Vec<String> {
        Vec::new()
    }

    /// Makes the kubelet act on a manifest that was put back. Without an API server, it can take minutes.
    async fn announce_manifest(&self, _: &ApiServers) {}
}

/// Observes the static pod through its mirror pod, the read-only copy that the kubelet creates in the API.
pub struct MirrorPodObserver {
    pub api: Arc<KubeTarget>,
    pub namespace: String,
    pub pod_name: String,
    pub node: NodeObservation,
    /// All nodes that run etcd.
    pub nodes: Vec<NodeObservation>,
    pub cached_obstacle: OnceCell<Option<Obstacle>>,
    /// The run ID in the labels of helper pods.
    pub run_id: RefCell<String>,
}

impl MirrorPodObserver {
    pub async fn get(&self) -> Result<Option<Pod>, KubeError> {
        let pods: Api<Pod> = Api::namespaced(self.api.client.clone(), &self.namespace);
        with_retries(&self.api, "the etcd pod", || pods.get_opt(&self.pod_name)).await
    }
}

#[async_trait(?Send)]
impl PodObserver for MirrorPodObserver {
    async fn pod(&self) -> Result<Option<EtcdPod>, NodeError> {
        let found = self.get().await.map_err(access_error)?;
        Ok(found.as_ref().and_then(etcd_pod))
    }

    async fn log(&self, lines: u32) -> Result<Vec<String>, NodeError> {
        let Some(pod) = self.pod().await? else {
            return Ok(Vec::new());
        };
        let log = log_with_previous(&self.api, &pod.container_ref(), lines, LOG_TIMEOUT).await;
        log.map_err(access_error)
    }

    async fn obstacle(&self, node_servers: &ApiServers) -> Option<Obstacle> {
        if let Some(cached) = self.cached_obstacle.get() {
            return cached.clone();
        }
        let server = &self.api.server;
        let found = own_api_server::obstacle(server, &self.node, &self.nodes, node_servers).await;
        self.cached_obstacle.get_or_init(|| found).clone()
    }

    /// Relies on Ready conditions, because this machine may be unable to reach the node's own API server.
    async fn readiness(&self, _: &ApiServers, _: &str, _: WaitFor) -> Result<(), String> {
        let pods: Api<Pod> = Api::namespaced(self.api.client.clone(), &self.namespace);
        let name = format!("kube-apiserver-{}", self.node.name);
        let pod = with_retries(&self.api, "the API server pod", || pods.get(&name)).await;
        let status = pod.map_err(|error| error.to_string())?.status;
        let mut conditions = status.unwrap_or_default().conditions.into_iter().flatten();
        if !conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True") {
            return Err(format!("pod {name} is not ready"));
        }
        let nodes: Api<Node> = Api::all(self.api.client.clone());
        let node = with_retries(&self.api, "the node", || nodes.get(&self.node.name)).await;
        node_readiness(&node.map_err(|error| error.to_string())?)
    }

    fn set_run_id(&self, run: &str) {
        self.run_id.replace(run.to_owned());
    }

    async fn remove_helper_pods(&self) {
        let run = self.run_id.borrow().clone();
        // If the removal fails, the pods exit at their deadline, and a later run removes them.
        let _ = remove_for_run(&self.api, &self.namespace, &run).await;
    }
}

/// Fails with the kubelet's reason unless the node is Ready.
pub(crate) fn node_readiness(node: &Node) -> Result<(), String> {
    let status = node.status.iter();
    let mut conditions = status.flat_map(|status| status.conditions.iter().flatten());
    match conditions.find(|condition| condition.type_ == "Ready") {
        Some(ready) if ready.status == "True" => Ok(()),
        ready => {
            let reason = ready
                .and_then(|ready| ready.message.as_deref())
                .unwrap_or("no status");
            Err(format!("it is NotReady ({})", reason.trim_end_matches('.')))
        }
    }
}

fn access_error(error: KubeError) -> NodeError {
    NodeError::Access(Box::new(ShownError::from(error)))
}
