// SPDX-License-Identifier: Apache-2.0

use std::sync::Arc;
use std::time::Duration;

use diagnosis::model::KubernetesObservation;
use kubernetes::{ApiDiscovery, KubeError, KubeLogin, KubeTarget, is_up_without_etcd, observe};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};

use crate::access::nodes::SourceResult;

/// How often the API server is tried before it counts as down.
const MAX_ATTEMPTS: u32 = 4;
/// After so long there is no other try.
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);
/// Between two tries.
const RETRY_INTERVAL: Duration = Duration::from_millis(350);

/// What Kubernetes says, when it comes.
pub(super) type KubeReceiver = mpsc::UnboundedReceiver<SourceResult<KubernetesObservation>>;

/// The API server, and what it told.
pub(super) type ApiResponse = (Arc<KubeTarget>, ApiDiscovery);

/// The Kubernetes API being asked while everything else goes on.
pub(super) struct KubeTask {
    /// The server's address.
    pub server: String,
    result: JoinHandle<Result<ApiResponse, KubeError>>,
    /// Since when time counts.
    started_at: watch::Receiver<Option<Instant>>,
}

impl KubeTask {
    /// Logs in and asks for the nodes and the etcd pods (of one namespace, where it is given).
    ///
    /// A person may have to type or to confirm something for the login: where Kubernetes is `wanted` time
    /// counts from when that is done. Where it only adds to the report, nobody waits for a login.
    pub fn spawn(login: KubeLogin, namespace: Option<String>, is_required: bool) -> Self {
        let server = login.server.clone();
        let (begin, started_at) = watch::channel((!is_required).then(Instant::now));
        let result = tokio::spawn(async move {
            let target = Arc::new(login.log_in().await?);
            begin.send_replace(Some(Instant::now()));
            let found = match observe_with_retries(&target, namespace.as_deref()).await {
                Err(error) if error.is_transient() && is_up_without_etcd(&target).await => {
                    let server = target.server.clone();
                    return Err(KubeError::NoEtcd { server });
                }
                found => found?,
            };
            Ok((target, found))
        });
        Self {
            server,
            result,
            started_at,
        }
    }

    /// What it tells, however long that takes.
    pub async fn result(&mut self) -> Result<ApiResponse, KubeError> {
        (&mut self.result).await.unwrap_or_else(|error| {
            Err(KubeError::Other {
                server: self.server.clone(),
                what: "the nodes".to_owned(),
                why: format!("the request was interrupted: {error}"),
            })
        })
    }

    /// The same, unless it needs longer than the limit; it goes on then.
    pub async fn result_within(
        &mut self,
        limit: Duration,
    ) -> Option<Result<ApiResponse, KubeError>> {
        match self.began().await {
            Some(began) => timeout_at(began + limit, self.result()).await.ok(),
            // There are no credentials, hence it has ended.
            None => Some(self.result().await),
        }
    }

    async fn began(&mut self) -> Option<Instant> {
        let began = self.started_at.wait_for(Option::is_some).await;
        began.ok().and_then(|at| *at)
    }

    /// What it tells, when it comes. A server that needs longer than the limit counts as one that does
    /// not answer: nothing waits for it.
    pub fn forward(mut self, limit: Duration) -> KubeReceiver {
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
                Ok((_, found)) => SourceResult::Found(found.observation),
                Err(error) => {
                    let why = error.to_string();
                    match missing(self.server, error) {
                        SourceResult::Found(mut found) => {
                            found.notes.push(why);
                            SourceResult::Found(found)
                        }
                        missing => missing,
                    }
                }
            });
        });
        receiver
    }
}

/// Why there is nothing to come.
pub(super) fn missing(server: String, error: KubeError) -> SourceResult<KubernetesObservation> {
    if error.is_rejection() {
        // It answers, and says no to this account.
        return SourceResult::Found(KubernetesObservation {
            server,
            reachable: Some(Ok(())),
            ..KubernetesObservation::default()
        });
    }
    SourceResult::Missing {
        place: server,
        error: error.into(),
    }
}

/// What has come already.
pub(super) fn ready(arrival: SourceResult<KubernetesObservation>) -> KubeReceiver {
    let (sender, receiver) = mpsc::unbounded_channel();
    let _ = sender.send(arrival);
    receiver
}

/// Asks, and again while the server is only out of reach for a moment: a load balancer notices a dead
/// API server some seconds late.
async fn observe_with_retries(
    target: &KubeTarget,
    namespace: Option<&str>,
) -> Result<ApiDiscovery, KubeError> {
    let began = Instant::now();
    let mut left = MAX_ATTEMPTS;
    loop {
        left -= 1;
        match observe(target, namespace).await {
            Err(error) if error.is_transient() && left > 0 && began.elapsed() < RETRY_TIMEOUT => {
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
            answer => return answer,
        }
    }
}
