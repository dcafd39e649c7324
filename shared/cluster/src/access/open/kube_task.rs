// SPDX-License-Identifier: Apache-2.0

use std::sync::Arc;
use std::time::Duration;

use diagnosis::model::KubernetesObservation;
use kubernetes::{KubeError, KubeLogin, KubeTarget, KubernetesFound, lives_without_etcd, observe};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};

use crate::access::nodes::Arrival;

/// How often the API server is tried before it counts as down.
const API_TRIES: u32 = 4;
/// After so long there is no other try.
const API_PATIENCE: Duration = Duration::from_secs(5);
/// Between two tries.
const API_PAUSE: Duration = Duration::from_millis(350);

/// What Kubernetes says, when it comes.
pub(super) type Kubernetes = mpsc::UnboundedReceiver<Arrival<KubernetesObservation>>;

/// The API server, and what it told.
pub(super) type DiscoveredNodes = (Arc<KubeTarget>, KubernetesFound);

/// The Kubernetes API being asked while everything else goes on.
pub(super) struct KubeTask {
    /// The server's address.
    pub server: String,
    told: JoinHandle<Result<DiscoveredNodes, KubeError>>,
    /// Since when time counts.
    asked: watch::Receiver<Option<Instant>>,
}

impl KubeTask {
    /// Logs in and asks for the nodes and the etcd pods (of one namespace, where it is given).
    ///
    /// A person may have to type or to confirm something for the login: where Kubernetes is `wanted` time
    /// counts from when that is done. Where it only adds to the report, nobody waits for a login.
    pub fn spawn(login: KubeLogin, namespace: Option<String>, wanted: bool) -> Self {
        let server = login.server.clone();
        let (begin, asked) = watch::channel((!wanted).then(Instant::now));
        let told = tokio::spawn(async move {
            let target = Arc::new(login.log_in().await?);
            begin.send_replace(Some(Instant::now()));
            let found = match ask(&target, namespace.as_deref()).await {
                Err(error) if error.is_passing() && lives_without_etcd(&target).await => {
                    let server = target.server.clone();
                    return Err(KubeError::NoEtcd { server });
                }
                found => found?,
            };
            Ok((target, found))
        });
        Self {
            server,
            told,
            asked,
        }
    }

    /// What it tells, however long that takes.
    pub async fn told(&mut self) -> Result<DiscoveredNodes, KubeError> {
        (&mut self.told).await.unwrap_or_else(|error| {
            Err(KubeError::Other {
                server: self.server.clone(),
                what: "the nodes".to_owned(),
                why: format!("the request was interrupted: {error}"),
            })
        })
    }

    /// The same, unless it needs longer than the limit; it goes on then.
    pub async fn within(&mut self, limit: Duration) -> Option<Result<DiscoveredNodes, KubeError>> {
        match self.began().await {
            Some(began) => timeout_at(began + limit, self.told()).await.ok(),
            // There are no credentials, hence it has ended.
            None => Some(self.told().await),
        }
    }

    async fn began(&mut self) -> Option<Instant> {
        let began = self.asked.wait_for(Option::is_some).await;
        began.ok().and_then(|at| *at)
    }

    /// What it tells, when it comes. A server that needs longer than the limit counts as one that does
    /// not answer: nothing waits for it.
    pub fn forward(mut self, limit: Duration) -> Kubernetes {
        let (sender, receiver) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            let told = self.within(limit).await.unwrap_or_else(|| {
                self.told.abort();
                Err(KubeError::TimedOut {
                    server: self.server.clone(),
                    what: "listing the nodes".to_owned(),
                    seconds: limit.as_secs(),
                })
            });
            let _ = sender.send(match told {
                Ok((_, found)) => Arrival::Found(found.observation),
                Err(error) => {
                    let why = error.to_string();
                    match missing(self.server, error) {
                        Arrival::Found(mut found) => {
                            found.notes.push(why);
                            Arrival::Found(found)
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
pub(super) fn missing(server: String, error: KubeError) -> Arrival<KubernetesObservation> {
    if error.says_no() {
        // It answers, and says no to this account.
        return Arrival::Found(KubernetesObservation {
            server,
            reachable: Some(Ok(())),
            ..KubernetesObservation::default()
        });
    }
    Arrival::Missing {
        place: server,
        error: error.into(),
    }
}

/// What has come already.
pub(super) fn ready(arrival: Arrival<KubernetesObservation>) -> Kubernetes {
    let (sender, receiver) = mpsc::unbounded_channel();
    let _ = sender.send(arrival);
    receiver
}

/// Asks, and again while the server is only out of reach for a moment: a load balancer notices a dead
/// API server some seconds late.
async fn ask(target: &KubeTarget, namespace: Option<&str>) -> Result<KubernetesFound, KubeError> {
    let began = Instant::now();
    let mut left = API_TRIES;
    loop {
        left -= 1;
        match observe(target, namespace).await {
            Err(error) if error.is_passing() && left > 0 && began.elapsed() < API_PATIENCE => {
                tokio::time::sleep(API_PAUSE).await;
            }
            answer => return answer,
        }
    }
}
