// SPDX-License-Identifier: Apache-2.0

//! Computes the quorum size and the fault tolerance, and finds the leader that a majority follows.

use std::collections::BTreeMap;

use crate::model::{
    MemberHealth, MemberId, MemberObservation, Observation, ProbeErrorKind, QuorumFacts,
};

/// Voters that must agree: ⌊voters/2⌋ + 1, and 0 where there are none.
pub fn quorum_size(voters: usize) -> usize {
    if voters == 0 { 0 } else { voters / 2 + 1 }
}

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

/// Returns the leader that a majority of the voters report in the same term. That shows a quorum even if
/// reads time out: without one, followers forget their leader and the leader steps down (raft's
/// CheckQuorum) within an election timeout. The status is requested again after failed reads, by which
/// time that timeout has passed.
pub fn majority_leader(observation: &Observation) -> Option<MemberId> {
    let voters = observation.listed().filter(|(l, _)| !l.is_learner);
    let mut followers: BTreeMap<(MemberId, u64), usize> = BTreeMap::new();
    let mut voter_count = 0;
    for (_, member) in voters {
        voter_count += 1;
        let Some(status) = member.status.value() else {
            continue;
        };
        let has_listed_identity = super::health::answers_as_listed(observation, member);
        let earlier_read = member.serializable_read.value();
        let is_term_stable =
            earlier_read.is_none_or(|read| read.header.raft_term == status.raft_term);
        // A rejected read, for example without a login, is no evidence of slowness.
        let was_not_rejected = member.linearizable_read.error().is_none_or(|error| {
            matches!(
                error.kind,
                ProbeErrorKind::NoAnswer | ProbeErrorKind::NoLeader
            )
        });
        if has_listed_identity && is_term_stable && was_not_rejected && status.leader.0 != 0 {
            *followers
                .entry((status.leader, status.raft_term))
                .or_default() += 1;
        }
    }
    let mut followed = followers.into_iter();
    let quorum = quorum_size(voter_count);
    followed
        .find(|(_, followers)| *followers >= quorum)
        .map(|((leader, _), _)| leader)
}
