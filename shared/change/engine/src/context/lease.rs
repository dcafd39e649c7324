// SPDX-License-Identifier: Apache-2.0

//! Renews the lease of the lock in etcd while a step runs.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;

use crate::Cluster;
use crate::lock::TIME_TO_LIVE;

/// The time that a renewal may take, regardless of `--command-timeout`.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub struct Lease {
    /// `None` before the lock is taken, and if an alarm forbids writes.
    pub id: Cell<Option<i64>>,
    /// The members through which the lease is renewed.
    pub endpoints: RefCell<Vec<String>>,
}

impl Lease {
    /// Renews the lease forever. A failure is left to the next check of the lock, which detects an expiry.
    pub async fn keep_alive(&self, cluster: &Cluster) -> ! {
        let mut was_renewed = true;
        loop {
            tokio::time::sleep(renewal_delay(was_renewed)).await;
            was_renewed = match self.id.get() {
                Some(lease) => self.renew(cluster, lease).await,
                None => true,
            };
        }
    }

    /// Returns whether any member renewed the lease. All are asked at once, so that a silent one
    /// cannot use up the lease's remaining time.
    async fn renew(&self, cluster: &Cluster, lease: i64) -> bool {
        let endpoints = self.endpoints.borrow().clone();
        let renewals = endpoints.iter().map(|endpoint| async move {
            let client = cluster.client(endpoint).await?;
            client.lease_keep_alive(lease).await
        });
        let mut answers: FuturesUnordered<_> = renewals.collect();
        let any_succeeded = async {
            while let Some(answer) = answers.next().await {
                if answer.is_ok() {
                    return true;
                }
            }
            false
        };
        tokio::time::timeout(RENEWAL_TIMEOUT, any_succeeded)
            .await
            .unwrap_or(false)
    }
}

/// The time until the next renewal. It is short after a failure, such as during an election.
fn renewal_delay(was_renewed: bool) -> Duration {
    match was_renewed {
        // This leaves time for a failed renewal, an election and another attempt.
        true => TIME_TO_LIVE / 4,
        false => Duration::from_secs(1),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An election takes up to twice the election timeout, which is 5 s on RKE's and kubespray's clusters.
    #[test]
    fn the_lease_outlives_an_election() {
        let election = Duration::from_secs(10);
        let longest_since_renewal = renewal_delay(true) + RENEWAL_TIMEOUT;
        assert!(
            longest_since_renewal + election + renewal_delay(false) + RENEWAL_TIMEOUT
                < TIME_TO_LIVE
        );
    }
}
