// SPDX-License-Identifier: Apache-2.0

//! Queries the Kubernetes API in the background, so that a slow API server delays nothing else.

use std::sync::Arc;
use std::time::Duration;

use kubernetes::{
    ApiDiscovery, KubeError, KubeLogin, KubeTarget, Selection, is_up_without_etcd, observe,
};
use model::KubernetesObservation;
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

pub(super) type ApiResponse = (Arc<KubeTarget>, ApiDiscovery);

pub(super) struct KubeTask {
    pub server: String,
    task: JoinHandle<Result<ApiResponse, KubeError>>,
    /// Caps the timeouts of `into_receiver` and `Opener::list_nodes`. `Opener::visit_cached_nodes` lowers it
    /// if too few members are running for a quorum.
    pub max_wait: Duration,
    /// The time from which timeouts count. It is `None` until a required query has logged in.
    /// The task owns the sender, so the channel closes when the task ends.
    clock_start: watch::Receiver<Option<Instant>>,
}

impl KubeTask {
    /// Logs in, and lists the nodes and the etcd pods, optionally in one namespace.
    pub fn spawn(login: KubeLogin, selection: Selection, is_required: bool) -> Self {
        let server = login.server.clone();
        // An optional query only adds to the report, so its timeouts apply even during the login.
        let (clock, clock_start) = watch::channel((!is_required).then(Instant::now));
        let task = tokio::spawn(async move {
            let target = Arc::new(login.log_in().await?);
            // The login may be interactive, so later waits count from its end.
            clock.send_replace(Some(Instant::now()));
            let discovery = discover(&target, &selection).await?;
            Ok((target, discovery))
        });
        Self {
            server,
            task,
            max_wait: Duration::MAX,
            clock_start,
        }
    }

    pub async fn result(&mut self) -> Result<ApiResponse, KubeError> {
        (&mut self.task).await.unwrap_or_else(|error| {
            Err(KubeError::Other {
                server: self.server.clone(),
                what: "the nodes".to_owned(),
                why: format!("the request was interrupted: {error}"),
            })
        })
    }

    /// Waits until `limit` after `clock_start`. On a timeout, returns `None` and lets the query run.
    pub async fn result_within(
        &mut self,
        limit: Duration,
    ) -> Option<Result<ApiResponse, KubeError>> {
        match self.deadline(limit).await {
            Some(deadline) => timeout_at(deadline, self.result()).await.ok(),
            // The login failed, so the task has finished.
            None => Some(self.result().await),
        }
    }

    /// Whether the query is still running `limit` after `clock_start`.
    pub async fn takes_longer_than(&mut self, limit: Duration) -> bool {
        let Some(deadline) = self.deadline(limit).await else {
            return false;
        };
        // Wait for the channel to close, because awaiting the task would consume its result.
        let task_end = self.clock_start.wait_for(|_| false);
        timeout_at(deadline, task_end).await.is_err()
    }

    /// Waits for the clock to start, and adds `limit`. Returns `None` if a required login fails.
    async fn deadline(&mut self, limit: Duration) -> Option<Instant> {
        let start = *self.clock_start.wait_for(Option::is_some).await.ok()?;
        Some(start? + limit)
    }

    /// Sends the result through a channel. After `limit`, it cancels the query and sends a timeout.
    pub fn into_receiver(mut self, limit: Duration) -> KubeReceiver {
        let limit = limit.min(self.max_wait);
        let (sender, receiver) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            let result = self.result_within(limit).await.unwrap_or_else(|| {
                self.task.abort();
                Err(KubeError::TimedOut {
                    server: self.server.clone(),
                    what: "listing the nodes".to_owned(),
                    seconds: limit.as_secs(),
                })
            });
            let _ = sender.send(match result {
                Ok((_, discovered)) => SourceResult::Found(discovered.observation),
                Err(error) => {
                    let notes = vec![error.to_string()];
                    result_from_error(self.server, error, notes)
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
    notes_if_reachable: Vec<String>,
) -> SourceResult<KubernetesObservation> {
    if error.is_rejection() {
        return SourceResult::Found(KubernetesObservation {
            server,
            reachable: Some(Ok(())),
            notes: notes_if_reachable,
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
async fn discover(target: &KubeTarget, selection: &Selection) -> Result<ApiDiscovery, KubeError> {
    let began = Instant::now();
    let mut failures = 0;
    let last_error = loop {
        let error = match observe(target, selection).await {
            Err(error) if error.is_transient() => error,
            result => return result,
        };
        failures += 1;
        if failures == MAX_ATTEMPTS || began.elapsed() >= RETRY_TIMEOUT {
            break error;
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    };
    if is_up_without_etcd(target).await {
        let server = target.server.clone();
        return Err(KubeError::NoEtcd { server });
    }
    Err(last_error)
}
