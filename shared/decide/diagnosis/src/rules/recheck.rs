// SPDX-License-Identifier: Apache-2.0

//! Tells the health check whether to observe the cluster a second time before it is assessed. An election may
//! be in progress, or the members' states may be out of date, because they were read before a measurement (a
//! few seconds of timed reads and metric samples).

use std::time::Duration;

use model::{Metrics, Observation, Probe, ProbeErrorKind, ProcessState};

use super::ClusterView;
use super::histogram::{Window, window};
use super::latency::{ELECTIONS_METRIC, Latency};
use super::measurement_triggers::has_known_fault;

/// etcd's default and highest `--election-timeout`.
const DEFAULT_ELECTION_MS: u64 = 1000;
const MAX_ELECTION_MS: u64 = 50_000;
/// A member counts as just started for this long beyond the time that an election takes. The margin covers
/// etcd's startup, and the timeouts that pass between a probe and the end of the check.
const START_MARGIN: Duration = Duration::from_secs(15);

/// Returns how long to wait before observing again, if a majority runs but may not have had time to elect a
/// leader. A restarted member does not answer until it has a leader, so the wait is computed from the start
/// times of the processes.
pub fn election_wait(observation: &Observation) -> Option<Duration> {
    let view = ClusterView::new(observation);
    let running_voters = view.voters().filter(|it| {
        it.answers_as_listed
            || (it.process_state() == ProcessState::Running && !it.has_lost_its_data())
    });
    // A slow cluster has a quorum too: its reads time out, but a majority follows one leader.
    let has_quorum = view.quorum_holds() || view.is_slow();
    if has_quorum || running_voters.clone().count() < view.quorum.quorum {
        return None;
    }
    let waits = running_voters.filter_map(|member| {
        let process = member.observed.process.as_ref()?;
        let flag = process.config.get("election-timeout");
        let configured_ms = flag.and_then(|it| it.parse::<u64>().ok());
        let timeout_ms = configured_ms.unwrap_or(DEFAULT_ELECTION_MS);
        // raft waits for a random time of up to twice the timeout.
        let election = Duration::from_millis(2 * timeout_ms.min(MAX_ELECTION_MS));
        let started_at = process.started_at?;
        let age = view.now().duration_since(started_at).unsigned_abs();
        (age < election + START_MARGIN).then_some(election.saturating_sub(age))
    });
    waits.max()
}

/// Whether a compaction or a lagging member has kept the hashes from being compared, or a member may have
/// stopped, started or lost its leader during the measurement.
pub fn is_needed(observation: &Observation) -> bool {
    let view = ClusterView::new(observation);
    for (member, _) in view.compare_hashes(|_| true).missing {
        let hash = &member.observed.hash_kv;
        let is_compacted = hash
            .error()
            .is_some_and(|it| it.kind == ProbeErrorKind::Compacted);
        if view.quorum_holds() && (is_compacted || hash.value().is_some()) {
            return true;
        }
    }
    let latencies = Vec::from_iter(view.responding_members().filter_map(Latency::from_member));
    // If every member's last read hangs, the quorum that was seen at first may be gone.
    let has_stalled = view.quorum_holds() && latencies.iter().all(Latency::is_still_waiting);
    latencies.iter().any(|latency| match latency.metrics {
        Some(metrics) => has_stalled || has_leader_or_peer_change(&view, metrics),
        // The member's second sample is missing, or comes from a new process.
        None => true,
    })
}

fn has_leader_or_peer_change(view: &ClusterView<'_>, metrics: &Metrics) -> bool {
    let differs = |name: &str| {
        metrics.before.as_ref().and_then(|it| it.values.get(name)) != metrics.now.values.get(name)
    };
    let series = metrics.now.values.keys();
    let mut peers = series.filter(|it| it.starts_with("etcd_network_active_peers"));
    // If a member did not answer, only its peers' connection metrics can show that it has returned.
    let has_silent_member = view.listed().any(|(_, it)| !it.observed.answered());
    differs(ELECTIONS_METRIC)
        || differs("etcd_server_has_leader")
        || (has_silent_member && peers.any(|it| differs(it)))
}

/// Returns the second observation (`later`) with the measurement of the first (`measured`). If a fault or a
/// restart distorted the measurement, returns `later` with a note instead.
pub fn combine(measured: &Observation, mut later: Observation) -> Observation {
    let mut combined = later.clone();
    let mut is_distorted = has_known_fault(&ClusterView::new(&later));
    for member in &mut combined.members {
        if let Some(old) = measured.members.iter().find(|it| it.id() == member.id()) {
            member.measurement.clone_from(&old.measurement);
            let has_final_sample = old.measurement.as_ref().is_some_and(|it| it.has_metrics);
            if let Probe::Answered { value: metrics, .. } = &mut member.metrics
                && let Some(old_metrics) = old.metrics.value()
            {
                // Keep the new sample `now`. Set `before` to the sample from the start of the measurement, and
                // `earlier` to the previous check's. If the measurement took no final sample, those two samples are
                // still in `old_metrics.now` and `old_metrics.before`.
                (metrics.before, metrics.earlier) = match has_final_sample {
                    true => (old_metrics.before.clone(), old_metrics.earlier.clone()),
                    false => (Some(old_metrics.now.clone()), old_metrics.before.clone()),
                };
                if let Some(measurement) = &mut member.measurement {
                    measurement.has_metrics = true;
                }
            }
            // The member may have been down at first, or have restarted since.
            let was_down = old.status.error().map(|it| it.kind) == Some(ProbeErrorKind::Refused);
            // `Lifetime` means that the two samples cannot be compared, as after a restart.
            let has_restarted = old.metrics.value().is_some()
                && member.metrics.value().map(window) == Some(Window::Lifetime);
            is_distorted |= was_down || has_restarted;
        }
    }
    if !is_distorted {
        return combined;
    }
    let note = "the measurement was discarded, because a member failed or restarted; this is the state after it";
    later.access.notes.push(note.to_owned());
    later
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{cluster, crash_loop, fail_all_probes, member_mut};
    use model::EtcdConfig;

    #[test]
    fn only_a_majority_that_has_just_started_gets_time_for_an_election() {
        for (down, age, wait) in [
            (1, 4, Some(6)),
            (1, 12, Some(0)),
            (1, 60, None),
            (2, 4, None),
        ] {
            let mut observation = cluster(3);
            let started = observation.taken_at - Duration::from_secs(age);
            for member in &mut observation.members {
                fail_all_probes(member, ProbeErrorKind::HandshakeTimeout);
                let process = member.process.as_mut().unwrap();
                process.started_at = Some(started);
                process.config = EtcdConfig::from_command(["etcd", "--election-timeout=5000"], []);
            }
            for index in 1..=down {
                crash_loop(member_mut(&mut observation, index), &[]);
            }
            assert_eq!(election_wait(&observation), wait.map(Duration::from_secs));
        }
    }
}
