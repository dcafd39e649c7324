// SPDX-License-Identifier: Apache-2.0

//! Decides whether to observe the cluster again. The members' states are read before a measurement
//! (a few seconds of timed reads and metric samples), and can be out of date at its end.

use super::ClusterView;
use super::histogram::{Window, window};
use super::latency::{ELECTIONS_METRIC, Latency};
use super::signs::has_known_fault;
use crate::model::{Metrics, Observation, Probe, ProbeErrorKind};

/// Whether a member may have stopped, started or lost its leader during the measurement.
pub fn is_needed(observation: &Observation) -> bool {
    let view = ClusterView::new(observation);
    let measured = Vec::from_iter(view.responding_members().filter_map(Latency::from_member));
    let has_stalled = view.quorum_holds() && measured.iter().all(Latency::is_still_waiting);
    measured
        .iter()
        .any(|it| has_stalled || it.metrics.is_none_or(|metrics| has_changed(&view, metrics)))
}

fn has_changed(view: &ClusterView<'_>, metrics: &Metrics) -> bool {
    let differs = |name: &str| {
        metrics.before.as_ref().and_then(|it| it.values.get(name)) != metrics.now.values.get(name)
    };
    let mut peers = metrics
        .now
        .values
        .keys()
        .filter(|it| it.starts_with("etcd_network_active_peers"));
    // Only its peers can show that a silent member has returned.
    let has_silent_member = view.listed().any(|(_, it)| !it.observed.answered());
    differs(ELECTIONS_METRIC)
        || differs("etcd_server_has_leader")
        || (has_silent_member && peers.any(|it| differs(it)))
}

/// Adds the measurement to a later observation, unless a stop or a restart has distorted it.
pub fn combine(measured: &Observation, mut later: Observation) -> Observation {
    let mut combined = later.clone();
    let mut is_valid = !has_known_fault(&ClusterView::new(&later));
    for member in &mut combined.members {
        let Some(old) = measured.members.iter().find(|it| it.id() == member.id()) else {
            continue;
        };
        member.measurement.clone_from(&old.measurement);
        let has_both_samples = old.measurement.as_ref().is_some_and(|it| it.has_metrics);
        if let (Probe::Answered { value, .. }, Some(old_metrics)) =
            (&mut member.metrics, old.metrics.value())
        {
            // `before` must be the sample from the start of the measurement, and `earlier` the one from a
            // previous check. If no sample was taken at the end, they are still in `now` and `before`.
            (value.before, value.earlier) = match has_both_samples {
                true => (old_metrics.before.clone(), old_metrics.earlier.clone()),
                false => (Some(old_metrics.now.clone()), old_metrics.before.clone()),
            };
            let is_same_process = window(value) != Window::Lifetime;
            is_valid &= is_same_process;
            member
                .measurement
                .iter_mut()
                .for_each(|it| it.has_metrics = true);
        }
        let error = old.status.error();
        let was_listening = error.is_none_or(|it| it.kind != ProbeErrorKind::Refused);
        is_valid &= was_listening;
    }
    if is_valid {
        return combined;
    }
    let note = "the measurement was discarded, because a member failed or restarted; this is the state after it";
    later.access.notes.push(note.to_owned());
    later
}
