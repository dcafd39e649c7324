// SPDX-License-Identifier: Apache-2.0

//! The lease of the lock in etcd: kept alive beside whatever a step does.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;

use super::cluster::Cluster;
use super::etcd_lock::TIME_TO_LIVE;

/// A member that has not answered by then is given up, whatever `--command-timeout` says.
const ANSWER: Duration = Duration::from_secs(5);

/// The lease, and whom to ask to keep it alive.
#[derive(Debug, Default)]
pub struct Lease {
    /// Its id; none where an alarm forbids writes, and before the lock.
    pub id: Cell<Option<i64>>,
    /// Members to ask.
    pub endpoints: RefCell<Vec<String>>,
}

impl Lease {
    /// Keeps it alive for ever; whether that works shows at the next reading of the lock.
    pub async fn keep_alive(&self, cluster: &Cluster) -> std::convert::Infallible {
        let mut is_kept = true;
        loop {
            tokio::time::sleep(pause(is_kept)).await;
            is_kept = match self.id.get() {
                Some(lease) => self.ask(cluster, lease).await,
                None => true,
            };
        }
    }

    /// Asks all at once: one that is silent must not use up the time that the lease has left.
    async fn ask(&self, cluster: &Cluster, lease: i64) -> bool {
        let endpoints = self.endpoints.borrow().clone();
        let asked = endpoints.iter().map(|endpoint| async move {
            let client = cluster.client(endpoint).await?;
            client.lease_keep_alive(lease).await
        });
        let mut answers: FuturesUnordered<_> = asked.collect();
        let first = async {
            while let Some(answer) = answers.next().await {
                // One that has run out has no seconds left.
                if answer.is_ok_and(|seconds| seconds > 0) {
                    return true;
                }
            }
            false
        };
        tokio::time::timeout(ANSWER, first).await.unwrap_or(false)
    }
}

/// How long until it is asked again: where nobody answered, as during an election, soon.
fn pause(is_kept: bool) -> Duration {
    if is_kept {
        TIME_TO_LIVE / 4
    } else {
        Duration::from_secs(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An election takes up to twice the election timeout, which is 5 s on RKE's and kubespray's clusters.
    #[test]
    fn it_outlives_an_election() {
        let election = Duration::from_secs(10);
        let last_kept_before = pause(true) + ANSWER;
        assert!(last_kept_before + election + pause(false) + ANSWER < TIME_TO_LIVE);
    }
}
