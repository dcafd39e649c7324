// SPDX-License-Identifier: Apache-2.0

//! Further hashes of members that hold different data. They show whether one has all of the
//! writes of another. A cluster that agrees is asked nothing.

use std::sync::Arc;

use diagnosis::model::Observation;
use diagnosis::view::ClusterView;

use super::{FirstResponse, Prober};

/// Requests the hashes one at a time, because each call reads a whole database.
pub(super) async fn add(
    observation: &mut Observation,
    prober: &Prober,
    reached: &[Arc<FirstResponse>],
) {
    for (endpoint, revision) in ClusterView::new(observation).hashes_to_request() {
        let connection = reached
            .iter()
            .find(|it| it.endpoint.to_string() == endpoint);
        let mut members = observation.members.iter_mut();
        let member = members.find(|member| member.endpoint.as_ref() == Some(&endpoint));
        let Some((connection, member)) = connection.zip(member) else {
            continue;
        };
        let hash = match member.hash_kv.value() {
            Some(known) if known.revision == revision => Some(*known),
            _ => prober.hash(connection, revision).await.value().copied(),
        };
        member.history_hashes.extend(hash);
    }
}
