// SPDX-License-Identifier: Apache-2.0

//! Finds members whose databases differ, which can happen even if their write-ahead logs (WALs) agree.
//!
//! For example, a member that is restored from a snapshot with the cluster's own settings rejoins, and applies
//! the leader's whole log to a database that already has some of those writes. Each `usize` is an index in
//! `Survey::members`. The *reference* is the member given with `--source`, or else the most advanced one.
//! `Lineage::Same` means that a member's WAL overlaps the reference's and does not contradict it.

use etcd_files::Comparison;
use model::MemberId;

use super::candidate::{AppliedState, Candidate, Lineage};
use super::membership::Membership;
use super::survey::{MemberFacts, Survey};

impl Survey<'_> {
    /// Whether any members have different databases although their WALs agree.
    pub(super) fn databases_disagree(
        &self,
        candidates: &[Candidate],
        membership: &Membership<'_>,
    ) -> bool {
        // A CORRUPT alarm names member 0 if etcd cannot tell which database is wrong.
        let has_unattributed_alarm =
            (membership.database).is_some_and(|it| it.corrupt.contains(&MemberId(0)));
        if has_unattributed_alarm || candidates.iter().any(|it| it.was_restored_alone) {
            return true;
        }
        let compared = self.member_indexes_where(|at, _| {
            candidates[at].history == Lineage::Same && candidates[at].database.is_some()
        });
        let differ = |a: usize, b: usize| {
            self.members[a].differs_from.contains(&b)
                || self.have_conflicting_records(a, b)
                || have_impossible_revisions(&self.members[a], &self.members[b])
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

    pub(super) fn began_with_restore(&self, at: usize) -> Option<bool> {
        self.members[at].wal()?.began_with_restore()
    }

    fn have_conflicting_records(&self, a: usize, b: usize) -> bool {
        self.compare_records(a, b) == Comparison::Differs(())
    }

    fn compare_records(&self, a: usize, b: usize) -> Comparison {
        if self.has_corrupt_alarm(a) || self.has_corrupt_alarm(b) {
            // A conflict with such a database says nothing about the other.
            return Comparison::not_compared("a CORRUPT alarm names one of the databases");
        }
        let mut full = self.full_comparisons.iter();
        if let Some((_, result)) = full.find(|(pair, _)| *pair == [a.min(b), a.max(b)]) {
            return result.clone();
        }
        match (
            self.members[a].recent_records,
            self.members[b].recent_records,
        ) {
            (Some(ours), Some(theirs)) => ours.compare(theirs),
            _ => Comparison::not_compared("a database is damaged or in use"),
        }
    }

    fn has_corrupt_alarm(&self, at: usize) -> bool {
        let mut corrupt = self.sound_databases().flat_map(|it| &it.corrupt);
        corrupt.any(|id| Some(*id) == self.members[at].wal_member_id())
    }

    /// The members of the reference's history whose databases a start or a recovery would rely on.
    fn members_to_compare(&self, candidates: &[Candidate]) -> Vec<usize> {
        self.member_indexes_where(|at, member| {
            let is_usable = member.can_start || member.sound_database().is_some();
            is_usable && candidates[at].history == Lineage::Same && !self.has_corrupt_alarm(at)
        })
    }

    /// The pairs of members that cannot be called intact until every record of their databases was compared.
    pub fn uncompared_pairs(&self) -> Vec<[usize; 2]> {
        let members = self.members_to_compare(&self.evidence().candidates);
        let mut pairs = Vec::new();
        for &b in &members {
            for &a in members.iter().filter(|a| **a < b) {
                if let Comparison::NotCompared(_) = self.compare_records(a, b) {
                    pairs.push([a, b]);
                }
            }
        }
        pairs
    }

    /// Sets `records_agree`, and returns the members for which a comparison is missing.
    pub(super) fn judge_records(&self, candidates: &mut [Candidate]) -> Vec<usize> {
        let (members, mut uncompared) = (self.members_to_compare(candidates), Vec::new());
        for &at in &members {
            let others = members.iter().filter(|other| **other != at);
            let results = others.map(|other| self.compare_records(at, *other));
            match results.fold(Comparison::Agrees, Comparison::and) {
                // With no peer to confirm it, even the database of a member without a log counts against it.
                Comparison::Agrees if members.len() == 1 => {
                    let mut all = 0..self.members.len();
                    candidates[at].records_agree =
                        !all.any(|it| self.have_conflicting_records(at, it));
                }
                Comparison::Agrees => candidates[at].records_agree = true,
                Comparison::Differs(()) => {}
                Comparison::NotCompared(reason) => {
                    let problem = format!(
                        "its records were not compared with those of every other member, because {reason}"
                    );
                    candidates[at].problems.push(problem);
                    uncompared.push(at);
                }
            }
        }
        uncompared
    }

    /// Whether the revisions, or the hashes that the running members reported, show that two databases differ.
    fn have_different_states(&self, candidate: &Candidate, at: usize, reference: usize) -> bool {
        let (member, other) = (&self.members[at], &self.members[reference]);
        let (Some(ours), Some(theirs)) = (member.sound_database(), other.sound_database()) else {
            return false;
        };
        let is_comparable = candidate.history == Lineage::Same && candidate.database.is_some();
        member.differs_from.contains(&reference)
            || have_conflicting_revisions(ours.state, theirs.state)
            || (is_comparable && have_impossible_revisions(member, other))
    }

    /// Among members that were restored as one cluster, returns those that may have been restored from
    /// another snapshot than the most advanced one. Their logs would agree even then.
    pub(super) fn unverified_restores(&self, lineages: &[Lineage]) -> Vec<usize> {
        let mut restored = self.member_indexes_where(|at, _| {
            lineages[at] == Lineage::Same && self.began_with_restore(at) == Some(true)
        });
        restored.sort_by_key(|&at| self.members[at].applied_state().map(|it| it.applied_index));
        if let Some(newest) = restored.pop() {
            restored
                .retain(|&at| !began_at_same_revision(&self.members[at], &self.members[newest]));
        }
        restored
    }
}

impl MemberFacts<'_> {
    /// The state of the database, if it is undamaged and was built from the member's WAL.
    fn applied_state(&self) -> Option<AppliedState> {
        let state = self.sound_database()?.state;
        self.wal_reaches_database().then_some(state)
    }
}

/// Whether two restored members that share a log can be shown to have begun at the same revision.
fn began_at_same_revision(older: &MemberFacts<'_>, newer: &MemberFacts<'_>) -> bool {
    let (Some(old), Some(new), Some(wal)) =
        (older.applied_state(), newer.applied_state(), newer.wal())
    else {
        return false;
    };
    if wal.max_writes(old.applied_index, new.applied_index) == 0 {
        return old.revision == new.revision;
    }
    // Otherwise, a write that followed the restore must have the same revision in both databases.
    let has_applied_write = wal.max_writes(0, old.applied_index) > 0;
    let records = newer.recent_records.zip(older.recent_records);
    has_applied_write && records.is_some_and(|(newer, older)| newer.continue_from(older))
}

/// Whether the log that two members share cannot have led to both of their revisions.
fn have_impossible_revisions(a: &MemberFacts<'_>, b: &MemberFacts<'_>) -> bool {
    let mut pair = [a, b];
    pair.sort_by_key(|member| member.applied_state().map(|it| it.applied_index));
    let [older, newer] = pair;
    let (Some(old), Some(new), Some(wal)) =
        (older.applied_state(), newer.applied_state(), newer.wal())
    else {
        return false;
    };
    // A write adds at most one revision.
    let max_increase = wal.max_writes(old.applied_index, new.applied_index);
    new.revision < old.revision || new.revision.abs_diff(old.revision) > max_increase
}

/// Whether two databases must be of different histories. In one history, the same entries lead to
/// the same revision, and later entries never lower it.
pub(super) fn have_conflicting_revisions(a: AppliedState, b: AppliedState) -> bool {
    let by_revision = a.revision.cmp(&b.revision);
    by_revision.is_ne() && by_revision != a.applied_index.cmp(&b.applied_index)
}

#[cfg(test)]
mod tests {
    use etcd_files::{BOOTSTRAP_TERM, Ending, EntryKind, EntryPosition, LogEntry, WalHistory};

    use super::*;
    use crate::{DatabaseFacts, LogFacts};
    use model::ClusterId;

    /// Entries 1 to 3 create the cluster, 4 to 8 start it, and 9 to 16 are writes.
    fn log(is_restored: bool) -> WalHistory {
        let mut log = WalHistory::from_first_segment();
        for index in 1..=16 {
            let (term, kind) = match index {
                ..=3 => (BOOTSTRAP_TERM, EntryKind::Generic),
                4..=8 => (2, EntryKind::Internal),
                _ => (2, EntryKind::Write),
            };
            let checksum = 0;
            log.add_entry(
                index,
                LogEntry {
                    term,
                    checksum,
                    kind,
                },
            );
            if is_restored && index == 3 {
                log.add_snapshot(EntryPosition { index, term });
            }
        }
        log
    }

    fn member(history: &WalHistory, applied_index: u64, revision: i64) -> MemberFacts<'_> {
        MemberFacts {
            log: Some(LogFacts {
                owner: MemberId(1),
                cluster_id: ClusterId(1),
                history,
                ending: Ending::Clean,
                replayable_from: Some(0),
                has_full_history: false,
            }),
            database: Some(DatabaseFacts {
                state: AppliedState {
                    applied_index,
                    revision,
                },
                is_sound: true,
                ..DatabaseFacts::default()
            }),
            ..MemberFacts::default()
        }
    }

    fn survey<'a>(a: MemberFacts<'a>, b: MemberFacts<'a>) -> Survey<'a> {
        Survey {
            members: vec![a, b],
            ..Survey::default()
        }
    }

    #[test]
    fn only_members_whose_records_were_compared_are_intact() {
        let log = log(false);
        let [ours, theirs] = [0, 5].map(|compact_revision| -> etcd_files::RecentRecords {
            let newest = serde_json::json!([{"revision": [9, 0], "checksum": 1}]);
            let fields = serde_json::json!({"newest": newest, "sum": 1, "compact_revision": compact_revision});
            serde_json::from_value(fields).unwrap()
        });
        let with_records = |records| MemberFacts {
            recent_records: Some(records),
            can_start: true,
            ..member(&log, 16, 9)
        };
        let mut survey = survey(with_records(&ours), with_records(&theirs));
        assert_eq!(survey.uncompared_pairs(), [[0, 1]]);
        let evidence = survey.evidence();
        assert!(
            evidence
                .candidates
                .iter()
                .all(|it| it.has_sound_files && !it.is_intact)
        );
        assert!(evidence.candidates[1].problems[0].contains("not compared"));
        assert!(evidence.uncertainty.is_some() && !evidence.databases_disagree);

        for (result, agrees) in [(Comparison::Agrees, true), (Comparison::Differs(()), false)] {
            survey.full_comparisons = vec![([0, 1], result)];
            assert!(survey.uncompared_pairs().is_empty());
            let evidence = survey.evidence();
            assert!(evidence.candidates.iter().all(|it| it.is_intact == agrees));
            assert_eq!(evidence.databases_disagree, !agrees);
        }
    }

    #[test]
    fn only_writes_explain_a_higher_revision() {
        let log = log(true);
        for (revision, differ) in [(15, false), (16, true), (6, true)] {
            let survey = survey(member(&log, 16, revision), member(&log, 3, 7));
            assert_eq!(survey.evidence().databases_disagree, differ, "{revision}");
        }
    }

    #[test]
    fn a_member_that_was_restored_alone_differs_at_any_revision() {
        let (original, restored) = (log(false), log(true));
        let evidence = survey(member(&original, 16, 9), member(&restored, 12, 7)).evidence();
        assert!(evidence.databases_disagree && evidence.candidates[1].was_restored_alone);
    }

    #[test]
    fn an_election_during_the_stop_is_not_newer_data() {
        for (kind, is_ahead) in [(EntryKind::Generic, false), (EntryKind::Write, true)] {
            let (source_log, mut longer_log) = (log(true), log(true));
            longer_log.add_entry(
                17,
                LogEntry {
                    term: 3,
                    checksum: 0,
                    kind,
                },
            );
            let mut survey = survey(member(&longer_log, 16, 13), member(&source_log, 16, 15));
            survey.requested_source = Some(1);
            let evidence = survey.evidence();
            let log = evidence.candidates[0].log.unwrap();
            assert!(log.is_complete && !evidence.candidates[0].has_sound_files);
            assert_eq!(evidence.candidates[0].is_log_in_source, !is_ahead);
        }
    }

    #[test]
    fn equal_writes_in_two_histories_prove_nothing_after_a_restore_or_damage() {
        for (is_restored, is_damaged) in [(false, false), (true, false), (false, true)] {
            let [forced, source] = [1, 2].map(|checksum| {
                let (mut log, term, kind) = (log(is_restored), 2, EntryKind::Internal);
                log.add_entry(
                    17,
                    LogEntry {
                        term,
                        checksum,
                        kind,
                    },
                );
                log
            });
            let mut survey = survey(member(&forced, 17, 9), member(&source, 17, 9));
            survey.requested_source = Some(1);
            survey.members[0].has_files = true;
            survey.members[0].database.take_if(|_| is_damaged);
            let member = &survey.evidence().candidates[0];
            assert_eq!(member.history, Lineage::Different);
            assert_eq!(member.has_own_writes, is_restored || is_damaged);
        }
    }

    #[test]
    fn a_common_snapshot_needs_evidence() {
        let log = log(true);
        let unverified =
            |other| survey(member(&log, 16, 15), other).unverified_restores(&[Lineage::Same; 2]);
        assert!(unverified(member(&log, 16, 15)).is_empty());
        assert_eq!(unverified(member(&log, 8, 7)), [1]);
        let damaged = MemberFacts {
            database: None,
            ..member(&log, 16, 15)
        };
        assert_eq!(unverified(damaged), [1]);
    }
}
