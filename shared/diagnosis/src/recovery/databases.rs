// SPDX-License-Identifier: Apache-2.0

//! Finds members whose databases differ, which can happen even if their write-ahead logs (WALs) agree.
//!
//! For example, a member that is restored from a snapshot with the cluster's own settings rejoins, and applies
//! the leader's whole log to a database that already has some of those writes. Each `usize` is an index in
//! `Survey::members`.

use etcd_files::RecentRecords;

use super::candidate::{AppliedState, Candidate, Lineage};
use super::membership::Membership;
use super::survey::Survey;
use crate::model::MemberId;

impl Survey<'_> {
    /// Whether any members have different databases although their WALs agree.
    pub(super) fn databases_disagree(
        &self,
        candidates: &[Candidate],
        membership: &Membership<'_>,
    ) -> bool {
        // A CORRUPT alarm names member 0 if etcd cannot tell which database is wrong.
        let has_alarm = (membership.database).is_some_and(|it| it.corrupt.contains(&MemberId(0)));
        if has_alarm || candidates.iter().any(|it| it.was_restored_alone) {
            return true;
        }
        let compared = self.member_indexes_where(|at, _| {
            candidates[at].history == Lineage::Same && candidates[at].database.is_some()
        });
        let differ = |a: usize, b: usize| {
            self.members[a].differs_from.contains(&b)
                || self.have_conflicting_records(a, b)
                || have_impossible_revisions(&candidates[a], &candidates[b])
        };
        compared
            .iter()
            .any(|&a| compared.iter().any(|&b| differ(a, b)))
    }

    /// Records in `candidate` whether the database of member `at` differs from that of `reference`, and
    /// whether it may therefore have writes that the reference lacks.
    pub(super) fn compare_databases(&self, candidate: &mut Candidate, at: usize, reference: usize) {
        let shares_log = candidate.history == Lineage::Same;
        let began_differently = shares_log && self.is_only_one_restored(at, reference);
        if began_differently || self.have_conflicting_records(at, reference) {
            // A conditional write can succeed on one database and fail on the other, so even the database
            // with the lower revision may have writes of its own.
            candidate.has_own_writes = true;
        } else if self.have_different_states(candidate, at, reference) {
            let reference_revision = self.members[reference].estimated_revision();
            candidate.has_own_writes |= candidate.estimated_revision > reference_revision;
        } else {
            return;
        }
        candidate.has_other_database = candidate.history != Lineage::Different;
    }

    /// Whether member `at` was restored, and shares its log with a member that was not.
    pub(super) fn was_restored_alone(&self, at: usize, lineages: &[Lineage]) -> bool {
        let sharing = self.member_indexes_where(|other, _| lineages[other] == Lineage::Same);
        sharing.contains(&at)
            && self.began_with_restore(at) == Some(true)
            && sharing
                .iter()
                .any(|&other| self.is_only_one_restored(at, other))
    }

    fn is_only_one_restored(&self, a: usize, b: usize) -> bool {
        let known = self.began_with_restore(a).zip(self.began_with_restore(b));
        known.is_some_and(|(a, b)| a != b)
    }

    fn began_with_restore(&self, at: usize) -> Option<bool> {
        self.members[at].wal()?.began_with_restore()
    }

    fn have_conflicting_records(&self, a: usize, b: usize) -> bool {
        let records = self.trusted_records(a).zip(self.trusted_records(b));
        records.is_some_and(|(a, b)| a.conflict_with(b))
    }

    /// Omits a database that a CORRUPT alarm names, because a conflict with it says nothing about the other.
    fn trusted_records(&self, at: usize) -> Option<&RecentRecords> {
        let member = &self.members[at];
        let mut corrupt = self.sound_databases().flat_map(|it| &it.corrupt);
        let is_corrupt = corrupt.any(|id| Some(*id) == member.wal_member_id());
        member.recent_records.filter(|_| !is_corrupt)
    }

    /// Whether the revisions, or the hashes that the running members reported, show that two databases differ.
    fn have_different_states(&self, candidate: &Candidate, at: usize, reference: usize) -> bool {
        let (member, other) = (&self.members[at], &self.members[reference]);
        let (Some(ours), Some(theirs)) = (member.sound_database(), other.sound_database()) else {
            return false;
        };
        // Applied indexes can be subtracted only if both databases were built from the shared log.
        let are_indexes_comparable =
            candidate.verified_database().is_some() && other.wal_reaches_database();
        member.differs_from.contains(&reference)
            || have_conflicting_revisions(ours.state, theirs.state)
            || (are_indexes_comparable && has_more_revisions_than_entries(ours.state, theirs.state))
    }
}

impl Candidate {
    fn verified_database(&self) -> Option<AppliedState> {
        self.database.filter(|_| self.is_database_verified)
    }
}

/// Whether one log cannot have led to the revisions of both members.
fn have_impossible_revisions(a: &Candidate, b: &Candidate) -> bool {
    let (Some(a), Some(b)) = (a.verified_database(), b.verified_database()) else {
        return false;
    };
    have_conflicting_revisions(a, b) || has_more_revisions_than_entries(a, b)
}

/// Whether two databases must be of different histories. In one history, the same entries lead to
/// the same revision, and later entries never lower it.
pub(super) fn have_conflicting_revisions(a: AppliedState, b: AppliedState) -> bool {
    let by_revision = a.revision.cmp(&b.revision);
    by_revision.is_ne() && by_revision != a.applied_index.cmp(&b.applied_index)
}

/// Whether the revisions of two databases differ by more than their applied indexes do. That is normally
/// impossible in one history, because an entry adds at most one revision.
fn has_more_revisions_than_entries(a: AppliedState, b: AppliedState) -> bool {
    a.revision.abs_diff(b.revision) > a.applied_index.abs_diff(b.applied_index)
}
