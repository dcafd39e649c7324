// SPDX-License-Identifier: Apache-2.0

//! Computes the quorum size and the fault tolerance, and finds the leader that a majority follows.

use model::{MemberId, MemberObservation, Observation, ProbeErrorKind, Status, quorum_size};

use crate::report::{MemberHealth, QuorumFacts};

/// How many more voters may fail: healthy − quorum, negative when there are too few.
pub fn tolerance(healthy_voters: usize, voters: usize) -> i64 {
    let count = |n: usize| i64::try_from(n).unwrap_or(i64::MAX);
    count(healthy_voters) - count(quorum_size(voters))
}

/// Counts the voters by their health. Learners and unlisted processes do not count.
///
/// A voter is healthy only when a linearizable read succeeded, and such a read needs a quorum at
/// that moment: one healthy voter therefore proves that quorum holds, even where too few voters
/// can be reached from here to count it. Then the tolerance is 0, not negative.
pub(crate) fn quorum_facts<'a>(
    members: impl Iterator<Item = (&'a MemberObservation, &'a MemberHealth)>,
) -> QuorumFacts {
    let mut facts = QuorumFacts::default();
    for (member, health) in members {
        if member.listed.is_none() || member.is_learner() {
            continue;
        }
        facts.voters += 1;
        match health {
            MemberHealth::Healthy => facts.healthy_voters += 1,
            MemberHealth::Unknown { .. } => facts.unknown_voters += 1,
            MemberHealth::Unhealthy { .. } => {}
        }
    }
    facts.quorum = quorum_size(facts.voters);
    facts.tolerance = tolerance(facts.healthy_voters, facts.voters);
    if facts.healthy_voters > 0 {
        facts.tolerance = facts.tolerance.max(0);
    }
    facts
}

/// Returns the leader that a majority of the voters report in the same term. Such a leader shows a quorum
/// even if reads time out. Within an election timeout of losing the quorum, followers forget their leader and
/// the leader steps down (raft's CheckQuorum). The statuses are recent enough to show that, because they are
/// requested again after failed reads, when the election timeout has passed.
pub fn majority_leader(observation: &Observation) -> Option<MemberId> {
    let voters = Vec::from_iter(observation.listed().filter(|(entry, _)| !entry.is_learner));
    let statuses = voters
        .iter()
        .map(|(_, it)| credible_status(observation, it));
    let statuses = Vec::from_iter(statuses.flatten());
    let has_majority = |status: &&Status| {
        let agrees = |it: &Status| it.leader == status.leader && it.raft_term == status.raft_term;
        statuses.iter().filter(|it| agrees(it)).count() >= quorum_size(voters.len())
    };
    Some(statuses.iter().copied().find(has_majority)?.leader)
}

/// Returns the member's status if it names a leader, and the member's other answers cast no doubt on it.
fn credible_status<'a>(
    observation: &Observation,
    member: &'a MemberObservation,
) -> Option<&'a Status> {
    use ProbeErrorKind::{NoAnswer, NoLeader};
    let status = member.status.value()?;
    let has_leader = status.leader != MemberId(0);
    let has_listed_identity = super::health::answers_as_listed(observation, member);
    let earlier_read = member.serializable_read.value();
    let is_term_stable = earlier_read.is_none_or(|read| read.header.raft_term == status.raft_term);
    // The read may have timed out, but must not have been rejected. A rejection, for example for a missing
    // login, does not show that the cluster is merely slow.
    let read_error = member.linearizable_read.error();
    let was_rejected = read_error.is_some_and(|it| !matches!(it.kind, NoAnswer | NoLeader));
    (has_leader && has_listed_identity && is_term_stable && !was_rejected).then_some(status)
}

/// Whether a quorum is known to exist, even one that is too slow to confirm a read.
pub fn has_quorum(observation: &Observation) -> bool {
    observation.has_current_list() || majority_leader(observation).is_some()
}
