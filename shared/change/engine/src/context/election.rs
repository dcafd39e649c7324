// SPDX-License-Identifier: Apache-2.0

//! Waits for an election. Every operation observes the members through here, so all wait equally long.

use std::time::{Duration, Instant};

use base::error::ShownError;
use base::retry::RETRY_PAUSE;
use diagnosis::view::ClusterView;
use model::Observation;

use crate::Context;

/// An election that needs every remaining vote can take several rounds, each of up to 10 s on RKE and
/// kubespray clusters.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(60);

impl Context {
    /// Observes the members until they have a quorum, unless too few are running to elect a leader.
    /// The time limit counts from the loss of the quorum, however many steps wait for it.
    pub(crate) async fn observe_after_election(
        &self,
        with_hashes: bool,
    ) -> Result<Observation, ShownError> {
        let mut progress = None;
        loop {
            let observation = self.cluster.observe_members(with_hashes).await?;
            let view = ClusterView::new(&observation);
            // A healthy voter has answered a linearizable read, so there is a quorum. In that case
            // `no_quorum_since` stays cleared by `take`.
            let since = self.no_quorum_since.take().unwrap_or_else(Instant::now);
            if view.quorum.healthy_voters > 0 {
                return Ok(observation);
            }
            self.no_quorum_since.set(Some(since));
            // `answers_as_listed` means that a member responds with the ids in the member list. A member
            // that cannot serve a login is running too: the login fails only for lack of a quorum.
            let members = view.members.iter();
            let running = members.filter(|m| {
                (m.is_voter() && m.answers_as_listed) || m.observed.cannot_serve_login()
            });
            let may_elect =
                running.count() >= view.quorum.quorum.max(1) && view.access_refusal().is_none();
            if !may_elect || since.elapsed() > ELECTION_TIMEOUT || self.stop.is_set() {
                return Ok(observation);
            }
            progress.get_or_insert_with(|| self.progress("waiting for an election", None));
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Waits for an election that may have made a request fail, unless an earlier wait was in vain.
    pub(crate) async fn wait_for_election(&self) {
        if self.no_quorum_since.get().is_none() {
            let _ = Box::pin(self.observe_after_election(/* with_hashes */ false)).await;
        }
    }
}
