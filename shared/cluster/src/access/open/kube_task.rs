// SPDX-License-Identifier: Apache-2.0

//! Queries the Kubernetes API in the background, so that a slow API server delays nothing else.

use std::sync::Arc;
use std::time::Duration;

use diagnosis::model::KubernetesObservation;
use kubernetes::{ApiDiscovery, KubeError, KubeLogin, KubeTarget, is_up_without_etcd, observe};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};

use crate::access::nodes::SourceResult;

/// How many times the API server is tried before it counts as down.
const MAX_ATTEMPTS: u32 = 4;
/// No further attempt starts after this time.
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(350);

pub(super) type KubeReceiver = mpsc::UnboundedReceiver<SourceResult<KubernetesObservation>>;

/// The API client, and what was discovered with it.
pub(super) type ApiResponse = (Arc<KubeTarget>, ApiDiscovery);

/// A query of the Kubernetes API that runs in the background.
pub(super) struct KubeTask {
    pub server: String,
    result: JoinHandle<Result<ApiResponse, KubeError>>,
    /// Caps the timeouts of `into_receiver` and `Opener::list_nodes`. `Opener::visit_cached_nodes` lowers it
    /// if too few members are running for a quorum.
    pub max_wait: Duration,
    /// The time from which a new wait measures its timeout. See [`Self::spawn`].
    started_at: watch::Receiver<Option<Instant>>,
}

impl KubeTask {
    /// Logs in, and lists the nodes and the etcd pods, optionally in one namespace.
    ///
    /// Timeouts count from the end of the login, which may be interactive. A query without `is_required` only
    /// adds to the report, so a wait that begins during its login counts from the call to `spawn` instead.
    pub fn spawn(login: KubeLogin, namespace: Option<String>, is_required: bool) -> Self {
        let server = login.server.clone();
        let (start_sender, started_at) = watch::channel((!is_required).then(Instant::now));
        let result = tokio::spawn(async move {
            let target = Arc::new(login.log_in().await?);
            start_sender.send_replace(Some(Instant::now()));
            let discovered = match observe_with_retries(&target, namespace.as_deref()).await {
                Err(error) if error.is_transient() && is_up_without_etcd(&target).await => {
                    let server = target.server.clone();
                    return Err(KubeError::NoEtcd { server });
                }
                discovered => discovered?,
            };
            Ok((target, discovered))
        });
        Self {
            server,
            result,
            max_wait: Duration::MAX,
            started_at,
        }
    }

    /// Waits for the result without a timeout.
    pub async fn result(&mut self) -> Result<ApiResponse, KubeError> {
        (&mut self.result).await.unwrap_or_else(|error| {
            Err(KubeError::Other {
                server: self.server.clone(),
                what: "the nodes".to_owned(),
                why: format!("the request was interrupted: {error}"),
            })
        })
    }

    /// Waits until `limit` after `started_at`. On a timeout, returns `None` and lets the query run.
    pub async fn result_within(
        &mut self,
        limit: Duration,
    ) -> Option<Result<ApiResponse, KubeError>> {
        match self.wait_for_start_time().await {
            Some(began) => timeout_at(began + limit, self.result()).await.ok(),
            // The login failed, so the task has finished.
            None => Some(self.result().await),
        }
    }

    /// Whether the query is still running `limit` after `started_at`.
    pub async fn takes_longer_than(&mut self, limit: Duration) -> bool {
        let Some(began) = self.wait_for_start_time().await else {
            return false;
        };
        // The condition never holds, so this waits until the task ends and thereby closes the channel.
        let task_end = self.started_at.wait_for(|_| false);
        timeout_at(began + limit, task_end).await.is_err()
    }

    /// Returns `started_at`. A required query first waits for its login, and gives `None` if that fails.
    async fn wait_for_start_time(&mut self) -> Option<Instant> {
        let began = self.started_at.wait_for(Option::is_some).await;
        began.ok().and_then(|instant| *instant)
    }

    /// Sends the result through a channel. After `limit`, it cancels the query and sends a timeout.
    pub fn into_receiver(mut self, limit: Duration) -> KubeReceiver {
        let limit = limit.min(self.max_wait);
        let (sender, receiver) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            let result = self.result_within(limit).await.unwrap_or_else(|| {
                self.result.abort();
                Err(KubeError::TimedOut {
                    server: self.server.clone(),
                    what: "listing the nodes".to_owned(),
                    seconds: limit.as_secs(),
                })
            });
            let _ = sender.send(match result {
                Ok((_, discovered)) => SourceResult::Found(discovered.observation),
                Err(error) => {
                    let why = error.to_string();
                    let mut result = result_from_error(self.server, error);
                    if let SourceResult::Found(discovered) = &mut result {
                        discovered.notes.push(why);
                    }
                    result
                }
            });
        });
        receiver
    }
}

/// Reports the server as reachable after a rejection (such as a 403), and otherwise as missing.
pub(super) fn result_from_error(
    server: String,
    error: KubeError,
) -> SourceResult<KubernetesObservation> {
    if error.is_rejection() {
        return SourceResult::Found(KubernetesObservation {
            server,
            reachable: Some(Ok(())),
            ..KubernetesObservation::default()
        });
    }
    SourceResult::Missing {
        source_url: server,
        error: error.into(),
    }
}

/// Returns a closed channel that already holds the results.
pub(super) fn receiver_with<T>(results: impl IntoIterator<Item = T>) -> mpsc::UnboundedReceiver<T> {
    let (sender, receiver) = mpsc::unbounded_channel();
    for result in results {
        let _ = sender.send(result);
    }
    receiver
}

/// Retries transient errors, because a load balancer takes seconds to notice a failed API server.
async fn observe_with_retries(
    target: &KubeTarget,
    namespace: Option<&str>,
) -> Result<ApiDiscovery, KubeError> {
    let began = Instant::now();
    let mut attempts_left = MAX_ATTEMPTS;
    loop {
        attempts_left -= 1;
        match observe(target, namespace).await {
            Err(error)
                if error.is_transient() && attempts_left > 0 && began.elapsed() < RETRY_TIMEOUT =>
            {
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
            answer => return answer,
        }
    }
}
