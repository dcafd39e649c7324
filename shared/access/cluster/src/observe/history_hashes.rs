// SPDX-License-Identifier: Apache-2.0

//! Requests further hashes from members that hold different data. They show whether one member has all
//! the writes of another. Nothing is requested if the members agree.

use std::sync::Arc;

use diagnosis::view::ClusterView;
use model::Observation;

use super::{GrpcSummary, Prober};

/// Fills the members' `history_hashes`, one call at a time, because each reads a whole database. `responses`
/// hold the connections that the probes opened.
pub(super) async fn add(
    observation: &mut Observation,
    prober: &Prober,
    responses: &[Arc<GrpcSummary>],
) {
    for (endpoint, revision) in ClusterView::new(observation).hashes_to_request() {
        let response = responses
            .iter()
            .find(|response| response.endpoint.to_string() == endpoint);
        let mut members = observation.members.iter_mut();
        let member = members.find(|member| member.endpoint.as_ref() == Some(&endpoint));
        let Some((response, member)) = response.zip(member) else {
            continue;
        };
        let hash = match member.hash_kv.value() {
            Some(known) if known.revision == revision => Some(*known),
            _ => prober.hash(response, revision).await.value().copied(),
        };
        member.history_hashes.extend(hash);
    }
}
