// SPDX-License-Identifier: Apache-2.0

//! Whether a member has applied the same entries as the others but reached a lower revision.
//! HashKV cannot show that, because it is compared at a revision that all members have.

use etcd_files::Comparison;
use model::{Probe, ProbeErrorKind, Status};

use super::{ClusterView, MemberView, labels};

impl ClusterView<'_> {
    /// The voters whose revision `member` would not reach even after applying all of their raft entries.
    pub(crate) fn voters_ahead_of(&self, member: &MemberView<'_>) -> Vec<&MemberView<'_>> {
        self.voters()
            .filter(|other| other.answers_as_listed && member.answers_as_listed)
            .filter(|other| lacks_writes_of(member, other))
            .collect()
    }

    /// Whether a quorum that agrees on its data has writes that `member` has lost. A learner has no writes of its
    /// own, so any difference from the leader counts.
    pub(crate) fn has_lost_writes(&self, member: &MemberView<'_>) -> bool {
        matches!(member.observed.learner_data, Some(Comparison::Differs(_)))
            || self.has_agreeing_quorum(&self.voters_ahead_of(member))
    }

    /// Whether `members` contains a quorum that has the same data, as far as `data_differs` can tell.
    pub(super) fn has_agreeing_quorum(&self, members: &[&MemberView<'_>]) -> bool {
        members.iter().any(|one| {
            let agreeing = members
                .iter()
                .filter(|other| !self.data_differs(one, other));
            agreeing.count() >= self.quorum.quorum
        })
    }

    /// Whether the statuses suggest different data, so that hashes are worth their cost. This is no proof,
    /// because a status's applied index can include an entry that its revision does not reflect yet.
    pub fn revisions_disagree(&self) -> bool {
        let voters = self.responding_members().filter(|it| it.is_voter());
        let statuses = Vec::from_iter(voters.filter_map(|it| it.observed.status.value()));
        statuses.iter().any(|ours| {
            statuses
                .iter()
                .any(|theirs| cannot_catch_up(ours.header.revision, ours, theirs))
        })
    }

    /// The warning for a command that reads only `source`, if other members are known to differ from it.
    pub fn divergence_warning(&self, source: &MemberView<'_>) -> Option<String> {
        let members = self.members.iter();
        let separate = labels(members.filter(|it| self.runs_separate_cluster(it)));
        let responding = self.responding_members();
        let different = labels(responding.filter(|it| self.data_differs(source, it)));
        let problem = match (separate.as_str(), different.as_str()) {
            ("", "") => return None,
            ("", names) => format!("the data of {names} differs"),
            (names, _) => format!("a separate cluster runs on {names}"),
        };
        Some(format!(
            "{} was the only member read, and {problem}. For details, run `{}`",
            source.label(),
            self.commands().health_command()
        ))
    }

    /// Whether two members of one cluster are known to hold different data now.
    pub fn data_differs(&self, a: &MemberView<'_>, b: &MemberView<'_>) -> bool {
        hashes_differ(a, b) || lacks_writes_of(a, b) || lacks_writes_of(b, a)
    }
}

pub(super) fn hashes_differ(a: &MemberView<'_>, b: &MemberView<'_>) -> bool {
    let hashes = a.observed.hash_kv.value().zip(b.observed.hash_kv.value());
    hashes.is_some_and(|(a, b)| {
        (a.revision, a.compact_revision) == (b.revision, b.compact_revision) && a.hash != b.hash
    })
}

/// Whether `member` would still have a lower revision than `other` after applying all of `other`'s entries.
/// Returns false if an answer is missing.
fn lacks_writes_of(member: &MemberView<'_>, other: &MemberView<'_>) -> bool {
    let (ours, theirs) = (&member.observed.status, &other.observed.status);
    let (Some(ours), Some(theirs)) = (ours.value(), theirs.value()) else {
        return false;
    };
    let revision = match &member.observed.hash_kv {
        // Prefer the revision in the HashKV response. It was requested after the status, so it reflects every
        // entry that the status counts as applied.
        Probe::Answered { value, .. } => value.header.revision.max(ours.header.revision),
        // Use the status's revision if HashKV failed as compacted. That can itself result from lost writes: a
        // member that lost every write since a compaction restarts at the compact revision.
        Probe::Failed { error } if error.kind == ProbeErrorKind::Compacted => ours.header.revision,
        _ => return false,
    };
    cannot_catch_up(revision, ours, theirs)
}

/// Whether a member at `our_revision`, with the status `ours`, cannot reach the revision in `theirs`.
///
/// The members answer at different times, so each pending entry is allowed one more revision: a member at
/// revision 100 with 3 entries to apply can reach 103, but not 104. etcd reads a status's revision before
/// its raft indexes, so the raft index in `theirs` covers every write in its revision.
pub(crate) fn cannot_catch_up(our_revision: i64, ours: &Status, theirs: &Status) -> bool {
    let pending = theirs.raft_index.saturating_sub(ours.raft_applied_index);
    let reachable = i64::try_from(pending).map_or(i64::MAX, |n| our_revision.saturating_add(n));
    let has_leader = ours.leader.0 != 0;
    // Under one leader, the raft indexes of both members refer to the same log.
    let has_same_leader = has_leader && ours.leader == theirs.leader;
    has_same_leader && reachable < theirs.header.revision
}

#[cfg(test)]
mod tests {
    use super::{ClusterView, Probe};
    use crate::testing::{cluster, id, member_mut};

    #[test]
    fn a_lower_revision_is_reported_unless_lag_explains_it() {
        for (lag, differs) in [(0, true), (5, false)] {
            let mut observation = cluster(3);
            let member = member_mut(&mut observation, 2);
            if let Probe::Answered { value, .. } = &mut member.status {
                value.header.revision -= 5;
                value.raft_applied_index -= lag;
            }
            if let Probe::Answered { value, .. } = &mut member.hash_kv {
                value.header.revision -= 5;
            }
            let view = ClusterView::new(&observation);
            assert_eq!(view.revisions_disagree(), differs);
            assert_eq!(view.has_wrong_data(id(2)), differs);
            let warning = view.divergence_warning(view.member(id(3)).unwrap());
            assert_eq!(
                warning.is_some_and(|it| it.contains("etcd-n2 differs")),
                differs
            );
        }
    }
}
