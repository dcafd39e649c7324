// SPDX-License-Identifier: Apache-2.0

use std::cell::{OnceCell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use base::error::ShownError;
use cluster::kubernetes::helper_pod::{patiently, remove_of_run};
use cluster::kubernetes::pods::{Execution, log_with_previous};
use cluster::kubernetes::{EtcdPod, KubeError, KubeTarget, etcd_pod};
use diagnosis::model::NodeObservation;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;

use super::own_api_server::{self, ApiServers};
use crate::node::NodeError;
use crate::node_view::Obstacle;

const DEADLINE: Duration = Duration::from_secs(20);

/// Who sees the pod: what it does now, and its log.
#[async_trait(?Send)]
pub trait PodWatch {
    /// The pod as it is now; `None` where there is none.
    async fn look(&self) -> Result<Option<EtcdPod>, NodeError>;

    /// The end of its log, the life before included.
    async fn log(&self, lines: u32) -> Result<Vec<String>, NodeError>;

    /// What forbids the work, by who has to act on the node and what that needs.
    async fn obstacle(&self, there: &ApiServers) -> Option<Obstacle>;

    /// From now on the work is that of another run: one that is taken over.
    fn work_for(&self, _: &str) {}

    /// Takes away what earlier lives of the run, which is over, have left beside the node's files.
    async fn tidy(&self) {}

    /// Lines among which etcd says its version, where its image cannot be asked.
    async fn version_lines(&self) -> Vec<String> {
        Vec::new()
    }
}

/// By the mirror pod that the kubelet shows in the API.
pub struct MirrorPod {
    /// The API server.
    pub target: Arc<KubeTarget>,
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Its node.
    pub node: NodeObservation,
    /// All nodes that carry etcd.
    pub nodes: Vec<NodeObservation>,
    /// What forbids the work through this API server, once that is known.
    pub obstacle: OnceCell<Option<Obstacle>>,
    /// The run, by which helper pods are known.
    pub run: RefCell<String>,
}

impl MirrorPod {
    /// The object; `None` where there is none.
    ///
    /// # Errors
    /// The API server does not tell.
    pub async fn get(&self) -> Result<Option<Pod>, KubeError> {
        let pods: Api<Pod> = Api::namespaced(self.target.client.clone(), &self.namespace);
        patiently(&self.target, "the etcd pod", || pods.get_opt(&self.name)).await
    }
}

#[async_trait(?Send)]
impl PodWatch for MirrorPod {
    async fn look(&self) -> Result<Option<EtcdPod>, NodeError> {
        let found = self.get().await.map_err(failed)?;
        Ok(found.as_ref().and_then(etcd_pod))
    }

    async fn log(&self, lines: u32) -> Result<Vec<String>, NodeError> {
        let Some(pod) = self.look().await? else {
            return Ok(Vec::new());
        };
        let at = Execution {
            namespace: &pod.namespace,
            pod: &pod.name,
            container: &pod.container,
        };
        let log = log_with_previous(&self.target, &at, lines, DEADLINE).await;
        log.map_err(failed)
    }

    async fn obstacle(&self, there: &ApiServers) -> Option<Obstacle> {
        if let Some(known) = self.obstacle.get() {
            return known.clone();
        }
        let server = &self.target.server;
        let found = own_api_server::obstacle(server, &self.node, &self.nodes, there).await;
        self.obstacle.get_or_init(|| found).clone()
    }

    fn work_for(&self, run: &str) {
        self.run.replace(run.to_owned());
    }

    async fn tidy(&self) {
        let run = self.run.borrow().clone();
        // They end by themselves, and the next run removes them then.
        let _ = remove_of_run(&self.target, &self.namespace, &run).await;
    }
}

fn failed(error: KubeError) -> NodeError {
    NodeError::Access(Box::new(ShownError::from(error)))
}
