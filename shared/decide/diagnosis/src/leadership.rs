// SPDX-License-Identifier: Apache-2.0

//! Chooses the *successor*, the follower that should lead next, and finds the reasons to refuse a transfer.

use std::time::Duration;

use base::plugin::Plugin;
use base::shell::quote;
use model::{AlarmKind, MetricSample};
use planner::{Refusal, RefusalId};

use crate::blockers::{Candidate, quorum};
use crate::view::{ClusterView, MemberView, Target};

const FSYNC: &str = "etcd_disk_wal_fsync_duration_seconds";
/// The WAL fsync time that etcd's FAQ still accepts. Differences below it do not matter.
const FAST_FSYNC: Duration = Duration::from_millis(10);

/// The number of WAL fsyncs in a period, and the time that they took in total.
struct Fsyncs {
    seconds: f64,
    count: f64,
}

fn fsyncs_since_start(sample: &MetricSample) -> Option<Fsyncs> {
    let seconds = *sample.values.get(&format!("{FSYNC}_sum"))?;
    let count = *sample.values.get(&format!("{FSYNC}_count"))?;
    Some(Fsyncs { seconds, count })
}

/// The fsyncs between two scrapes. `None` after a restart, or without a sync.
fn recent_fsyncs(member: &MemberView<'_>) -> Option<Fsyncs> {
    let metrics = member.observed.metrics.value()?;
    let (before, now) = (metrics.before.as_ref()?, &metrics.now);
    let is_same_process = (now.process_start_seconds - before.process_start_seconds).abs() < 1.0;
    let (old, new) = (fsyncs_since_start(before)?, fsyncs_since_start(now)?);
    let (seconds, count) = (new.seconds - old.seconds, new.count - old.count);
    (is_same_process && count > 0.0).then_some(Fsyncs { seconds, count })
}

impl<'a> ClusterView<'a> {
    /// Returns the member's mean WAL fsync time between its two metric samples. If no voter synced in that
    /// period, returns the mean since the member started. Returns `None` if another voter finished a sync and
    /// this member did not, because its disk may be stalled.
    pub fn fsync_time(&self, member: &MemberView<'_>) -> Option<Duration> {
        let fsyncs = match self.voters().any(|it| recent_fsyncs(it).is_some()) {
            true => recent_fsyncs(member)?,
            false => fsyncs_since_start(&member.observed.metrics.value()?.now)?,
        };
        Duration::try_from_secs_f64(fsyncs.seconds / fsyncs.count).ok()
    }

    /// The leader that the healthy voters follow. It need not be healthy itself.
    pub fn current_leader(&self) -> Option<&MemberView<'a>> {
        let mut healthy = self.voters().filter(|it| it.health.is_healthy());
        self.member(healthy.find_map(MemberView::leader)?)
    }

    /// Whether the member's disk is slow, and at least twice as slow as the leader's.
    pub fn is_slower_than_leader(&self, member: &MemberView<'_>) -> bool {
        let leader = self.current_leader().and_then(|it| self.fsync_time(it));
        match (self.fsync_time(member), leader) {
            (Some(time), Some(leader_time)) => time > FAST_FSYNC && time / 2 > leader_time,
            _ => false,
        }
    }

    /// Whether the member could overwrite good data, because a leader sends its database to any follower
    /// that falls behind.
    fn could_spread_wrong_data(&self, member: &MemberView<'_>) -> bool {
        if self.has_wrong_data(member.id()) {
            return true;
        }
        let Some(leader) = self.current_leader() else {
            return false;
        };
        // A leader that differs from the majority can still be right if that majority was wiped.
        let leader_may_be_right =
            !self.has_wrong_data(leader.id()) || self.majority_data_loss_evidence(leader).is_some();
        leader_may_be_right && self.data_differs(leader, member)
    }

    /// Whether the member is known to harm the cluster as its leader. No operation makes such a member lead.
    pub fn is_unsafe_leader(&self, member: &MemberView<'_>) -> bool {
        self.could_spread_wrong_data(member) || self.lacks_peer_link(member)
    }

    /// Why the member must not lead. Lag counts, because etcd drops writes until the successor has caught up.
    fn reason_not_to_lead(&self, member: &MemberView<'_>) -> Option<String> {
        let mut alarms = self.alarms().into_iter();
        let reason = if !member.is_voter() {
            "has no vote"
        } else if !member.health.is_healthy() {
            "is not healthy"
        } else if alarms.any(|it| it.kind == AlarmKind::Corrupt && it.member_id == member.id()) {
            "has a CORRUPT alarm"
        } else if self.could_spread_wrong_data(member) {
            "holds different data"
        } else if self.lacks_peer_link(member) {
            "has no connection to another follower"
        } else if self.is_behind(member) {
            "has not caught up with the leader"
        } else {
            return None;
        };
        Some(format!("{} {reason}", member.label()))
    }

    fn voters_except_leader(&self) -> impl Iterator<Item = &MemberView<'a>> {
        let leader = self.current_leader().map(MemberView::id);
        self.voters().filter(move |it| Some(it.id()) != leader)
    }

    /// Returns the follower with the shortest fsync time, among those that may lead and pass `is_suitable`.
    /// The time of a linearizable read decides a tie.
    pub fn fastest_successor(
        &self,
        is_suitable: impl Fn(&MemberView<'_>) -> bool,
    ) -> Option<&MemberView<'a>> {
        self.voters_except_leader()
            .filter(|it| self.reason_not_to_lead(it).is_none() && is_suitable(it))
            .min_by_key(|it| {
                let read_ms = it.observed.linearizable_read.took_ms().unwrap_or(f64::MAX);
                (self.fsync_time(it).unwrap_or(Duration::MAX), read_ms as u64)
            })
    }

    /// The reason to refuse a transfer, if any. `successor` is `None` if no member could be chosen.
    pub fn leadership_blocker(&self, successor: Option<&MemberView<'_>>) -> Option<Refusal> {
        // Reuse a replacement's checks of quorum and data. The empty target excludes no member.
        let candidate = Candidate::new(self.clone(), Target::default());
        if let Some(blocker) =
            quorum::no_quorum_refusal(&candidate).or_else(|| candidate.data_mismatch_refusal())
        {
            return Some(blocker);
        }
        let health = self.commands().health_command();
        let leader = self.current_leader();
        if !leader.is_some_and(|leader| leader.answers_as_listed) {
            let sentence = "only the leader can hand over its role, and it does not respond";
            let remedy = "Check that this machine can reach it. If it is down, the other members \
                          elect a leader themselves.";
            return Some(
                Refusal::new(RefusalId::MemberUnhealthy, sentence, remedy).with_commands([health]),
            );
        }
        let reason = match successor {
            Some(member) => self.reason_not_to_lead(member)?,
            None if self.quorum.voters == 1 => "the leader is the only voting member".to_owned(),
            None if self.fastest_successor(|_| true).is_some() => {
                "the chosen member has left the cluster".to_owned()
            }
            None => {
                let reasons = self
                    .voters_except_leader()
                    .filter_map(|it| self.reason_not_to_lead(it));
                Vec::from_iter(reasons).join(", and ")
            }
        };
        let (remedy, command) = match self.fastest_successor(|_| true) {
            Some(other) => ("Choose another member.", self.move_leader_to(other)),
            None if !self.disconnected_followers().is_empty() => (
                "Repair the connection between the followers first.",
                health.into(),
            ),
            None => (
                "A transfer needs a second healthy voting member.",
                health.into(),
            ),
        };
        let sentence = format!("the leadership cannot be moved, because {reason}");
        Some(Refusal::new(RefusalId::NoSuccessor, sentence, remedy).with_commands([command]))
    }

    /// Refuses a rolling restart while two followers are disconnected: if either leads, the other is cut off.
    pub(crate) fn peer_link_refusal(&self) -> Option<Refusal> {
        let pairs = self.disconnected_followers();
        let [a, b] = pairs.first()?.map(MemberView::label);
        let sentence = format!(
            "{a} and {b} have no connection to each other, so restarting the leader could isolate one of them"
        );
        let remedy = "Repair that first. Check their peer URLs and any firewall between them.";
        let refusal = Refusal::new(RefusalId::MemberUnhealthy, sentence, remedy);
        Some(refusal.with_commands([self.commands().health_command()]))
    }

    /// The fastest suitable follower and the command that makes it lead, unless that would be refused.
    pub fn move_leader_command(
        &self,
        is_suitable: impl Fn(&MemberView<'_>) -> bool,
    ) -> Option<(&MemberView<'a>, String)> {
        let successor = self.fastest_successor(is_suitable)?;
        let is_allowed = self.leadership_blocker(Some(successor)).is_none();
        is_allowed.then(|| (successor, self.move_leader_to(successor)))
    }

    fn move_leader_to(&self, member: &MemberView<'_>) -> String {
        let name = quote(&member.cli_name());
        Plugin::Replace.line_with(
            &format!("move-leader {name}"),
            &self.observation.access.flags,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::*;
    use model::{Alarm, Observation, Probe, ProbeErrorKind};

    /// Each pair is `(seconds, recent)`: the member took `seconds` for its first 1,000 syncs, and then
    /// one second for `recent` more. The first member leads.
    fn with_syncs(members: [(f64, f64); 3]) -> Observation {
        let mut observation = cluster(3);
        let scrape = |sum, count| MetricSample {
            values: [
                (format!("{FSYNC}_sum"), sum),
                (format!("{FSYNC}_count"), count),
            ]
            .into(),
            ..MetricSample::default()
        };
        for (member, (seconds, recent)) in observation.members.iter_mut().zip(members) {
            if let Probe::Answered { value, .. } = &mut member.metrics {
                value.before = Some(scrape(seconds, 1000.0));
                value.now = scrape(seconds + recent.min(1.0), 1000.0 + recent);
            }
        }
        observation
    }

    #[test]
    fn recent_syncs_decide_unless_the_cluster_is_idle() {
        for (members, expected) in [
            ([(1.0, 3.0), (1.0, 5.0), (90.0, 500.0)], 3),
            ([(1.0, 3.0), (1.0, 0.0), (90.0, 500.0)], 3),
            ([(0.5, 0.0), (1.0, 0.0), (90.0, 0.0)], 2),
        ] {
            let observation = with_syncs(members);
            let view = ClusterView::new(&observation);
            let (member, command) = view.move_leader_command(|_| true).unwrap();
            assert_eq!(member.id(), id(expected), "{members:?}");
            assert!(command.contains(&format!("move-leader {}", member.label())));
        }
    }

    #[test]
    fn only_a_slow_disk_counts_as_slower() {
        let observation = with_syncs([(1.0, 900.0), (1.0, 200.0), (1.0, 5.0)]);
        let view = ClusterView::new(&observation);
        let slower = view.voters().map(|it| view.is_slower_than_leader(it));
        assert_eq!(Vec::from_iter(slower), [false, false, true]);
    }

    #[test]
    fn an_unfit_member_is_refused_and_another_is_offered() {
        let faults: [fn(&mut Observation); 4] = [
            |it| fail_all_probes(member_mut(it, 2), ProbeErrorKind::DialTimeout),
            |it| member_mut(it, 2).listed.as_mut().unwrap().is_learner = true,
            |it| {
                member_mut(it, 1).alarms = answered(vec![Alarm {
                    member_id: id(2),
                    kind: AlarmKind::Corrupt,
                }])
            },
            |it| {
                if let Probe::Answered { value, .. } = &mut member_mut(it, 2).status {
                    value.raft_applied_index -= 2000;
                }
            },
        ];
        for fault in faults {
            let mut observation = cluster(3);
            fault(&mut observation);
            let view = ClusterView::new(&observation);
            let refusal = view.leadership_blocker(view.member(id(2))).unwrap();
            let (other, command) = view.move_leader_command(|_| true).unwrap();
            assert_eq!((refusal.id, other.id()), (RefusalId::NoSuccessor, id(3)));
            assert_eq!(refusal.commands, [command]);
        }
    }

    #[test]
    fn different_data_prevents_a_transfer_but_a_missing_hash_does_not() {
        for odd in [1, 2] {
            let mut observation = cluster(3);
            if let Probe::Answered { value, .. } = &mut member_mut(&mut observation, odd).hash_kv {
                value.hash += 1;
            }
            let view = ClusterView::new(&observation);
            for member in view.voters() {
                assert_eq!(view.is_unsafe_leader(member), member.id() == id(odd));
            }
            let refusal = view.leadership_blocker(view.member(id(2))).unwrap();
            assert_eq!(refusal.id, RefusalId::HashUnequal);

            member_mut(&mut observation, odd).hash_kv =
                Probe::failed(ProbeErrorKind::NoAnswer, "no answer within 5 s");
            let view = ClusterView::new(&observation);
            assert_eq!(view.leadership_blocker(view.member(id(2))), None);
        }
    }

    #[test]
    fn a_transfer_needs_a_second_voter_and_a_leader_that_responds() {
        let refusal = |it: &Observation| ClusterView::new(it).leadership_blocker(None).unwrap().id;
        assert_eq!(refusal(&cluster(1)), RefusalId::NoSuccessor);
        let mut observation = cluster(3);
        fail_all_probes(member_mut(&mut observation, 1), ProbeErrorKind::DialTimeout);
        assert_eq!(refusal(&observation), RefusalId::MemberUnhealthy);
    }
}
