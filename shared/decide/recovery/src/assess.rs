// SPDX-License-Identifier: Apache-2.0

//! Turns what was read from the members' files (`Survey`) into conclusions about them (`Evidence`).
//!
//! A *history* is the raft log of one uninterrupted cluster. Each member's write-ahead log (WAL) is compared
//! with that of one member, the *reference*, and the resulting `Lineage` says whether they share a history.
//! *Forced* means started with `--force-new-cluster`. `at` indexes `Survey::members`. A `Candidate` holds the
//! conclusions about one member, and the *source* is the member whose data a recovery restores.

use etcd_files::{ChangeKind, Ending, EntryKind, MemberChange, WalHistory};
use model::{MemberId, quorum_size};

use super::candidate::{Candidate, Lineage, Log, LogPosition, Role};
use super::decision::Evidence;
use super::lineage::Lineages;
use super::loss::Uncertainty;
use super::membership::Membership;
use super::survey::{MemberFacts, Survey};

/// The members for which raft's guarantees may not hold, as indexes into `Survey::members`.
struct Suspects {
    /// The members that may have voted after their data was wiped.
    wiped_voters: Vec<usize>,
    /// The members whose WALs share the reference's history and record a forced start.
    forced: Vec<usize>,
    /// The members that were each restored as a separate cluster.
    restored: Vec<usize>,
    /// The members that may have been left out when the reference's cluster was created or forced.
    left_behind: Vec<usize>,
    /// The members whose WALs are not blank, but have no entry in common with the reference's history.
    unverified: Vec<usize>,
    /// The members that may have been restored from another snapshot than their peers.
    unverified_restores: Vec<usize>,
}

impl Survey<'_> {
    pub fn evidence(&self) -> Evidence {
        let mut lineages = self.lineages();
        let wiped_voters = self.wiped_voters(&lineages.by_member);
        let forced = self.member_indexes_where(|at, member| {
            lineages.by_member[at] == Lineage::Same && changes(member).any(is_forced)
        });
        // A member whose node was reached, but whose files could not be compared with the reference's, may have
        // voted after being wiped.
        let mut members = self.members.iter().zip(&lineages.by_member);
        let has_reached_unverified_member =
            members.any(|(m, lineage)| m.presence.is_reached() && *lineage == Lineage::Unverified);
        let may_have_discarded_writes =
            !wiped_voters.is_empty() || !forced.is_empty() || has_reached_unverified_member;
        // A new leader may discard entries of an older term. Normally no client was told that those writes
        // succeeded, but after a wipe or a forced start they may have been acknowledged. A WAL that differs
        // from the reference's in this way then counts as a different history.
        if may_have_discarded_writes {
            // The WAL of a `Same` member has forked from the reference's if the two end in different terms, and
            // the one with the older term may hold writes that the newer one lacks.
            let is_superseded = |member: &MemberFacts<'_>, by: &MemberFacts<'_>| {
                let term = |member: &MemberFacts<'_>| member.wal().map(|log| log.end().term);
                term(member) < term(by) && member.has_writes_outside(by.wal())
            };
            let diverged = self.member_indexes_where(|at, member| {
                let reference = lineages.reference.map(|at| &self.members[at]);
                lineages.by_member[at] == Lineage::Same
                    && reference
                        .is_some_and(|r| is_superseded(member, r) || is_superseded(r, member))
            });
            for member in diverged {
                lineages.by_member[member] = Lineage::Different;
            }
        }
        let restored = self.separately_restored();
        for &at in &restored {
            if Some(at) != lineages.reference {
                lineages.by_member[at] = Lineage::Different;
            }
        }

        let membership = Membership::new(self, &lineages);
        let left_behind = membership.members_left_behind(&lineages.by_member);
        let unverified = self.member_indexes_where(|at, member| {
            lineages.by_member[at] == Lineage::Unverified && !member.wal().is_none_or(is_blank)
        });
        let suspects = Suspects {
            wiped_voters,
            forced,
            restored,
            left_behind,
            unverified,
            unverified_restores: self.unverified_restores(&lineages.by_member),
        };

        let candidates = self.judge_members(&lineages, &membership, &suspects);
        self.judge_cluster(candidates, &membership, &suspects)
    }

    /// Decides for each member whether its WAL can be trusted, and whether it has data of its own.
    fn judge_members(
        &self,
        lineages: &Lineages,
        membership: &Membership<'_>,
        suspects: &Suspects,
    ) -> Vec<Candidate> {
        let members = self.members.iter().zip(&lineages.by_member);
        let mut candidates: Vec<_> = members
            .map(|(member, lineage)| candidate(member, *lineage, membership))
            .collect();
        // Quorums can only be counted if the member list is known to be final (`is_settled`).
        let voters_missing_commits = match membership.is_settled {
            true => self.quorum_missing_commits(&candidates),
            false => Vec::new(),
        };
        for (at, candidate) in candidates.iter_mut().enumerate() {
            let is_unverified = suspects.unverified.contains(&at);
            let may_have_diverged =
                voters_missing_commits.contains(&at) || suspects.left_behind.contains(&at);
            if is_unverified && may_have_diverged && membership.is_settled {
                candidate.history = Lineage::Different;
            }
            let is_restored_separately = suspects.restored.contains(&at);
            // Each separately restored member lists only itself, so the others would seem to be removed.
            if is_restored_separately {
                candidate.role = Role::Voter;
            }
            self.compare_data(candidate, at, lineages.reference, is_restored_separately);
            if self.was_restored_alone(at, &lineages.by_member) {
                candidate.was_restored_alone = true;
                let problem =
                    "its data began with a restored snapshot, and another member's did not";
                candidate.problems.push(problem.to_owned());
            }
            if candidate.history == Lineage::Different {
                candidate.distrust("its files record a different history");
            } else if voters_missing_commits.contains(&at) {
                candidate.distrust("its log lacks entries that a quorum once stored");
            } else if is_unverified {
                candidate.distrust("its log has no entry in common with the source");
            } else if suspects.unverified_restores.contains(&at) {
                // Only the database is in doubt. The WAL still shows which writes followed the restore.
                candidate.has_sound_files = false;
                let problem =
                    "nothing shows that it was restored from the same snapshot as the others";
                candidate.problems.push(problem.to_owned());
            }
        }
        candidates
    }

    /// Compares with the reference to set `has_own_writes`, `is_log_in_source` and `has_other_database`.
    fn compare_data(
        &self,
        candidate: &mut Candidate,
        at: usize,
        reference: Option<usize>,
        is_restored_separately: bool,
    ) {
        let member = &self.members[at];
        let reference_log = reference.and_then(|at| self.members[at].wal());
        let is_different = candidate.history == Lineage::Different;
        // Compare writes only between whole WALs, because an unreadable part can add or replace some. After a
        // restore, equal WALs can follow different snapshots. Without a WAL to compare with, every write counts
        // as the member's own.
        let are_logs_whole = reference.into_iter().chain([at]).all(|at| {
            let log = self.members[at].log;
            log.is_some_and(|log| log.ending.has_all_entries())
                && self.began_with_restore(at) != Some(true)
        });
        let comparable_log = reference_log
            .filter(|log| is_different && are_logs_whole && !self.is_past_disputed(member, log));
        candidate.has_own_writes =
            member.has_writes_outside(comparable_log) || member.may_have_unread_writes();
        candidate.is_log_in_source =
            self.requested_source == reference && !member.has_writes_outside(reference_log);

        if let Some(reference) = reference {
            if is_restored_separately && is_different && self.is_unchanged_copy(at, reference) {
                candidate.has_own_writes = false;
            }
            self.compare_databases(candidate, at, reference);
        }
        // HashKV overrules the WALs if it showed that the source has all of this member's writes.
        candidate.has_own_writes &= !member.has_only_shared_writes();
    }

    /// Decides who joins the recovered cluster, and whether it is safe to start any member.
    fn judge_cluster(
        &self,
        mut candidates: Vec<Candidate>,
        membership: &Membership<'_>,
        suspects: &Suspects,
    ) -> Evidence {
        let different =
            self.member_indexes_where(|at, _| candidates[at].history == Lineage::Different);
        // The recovery discards the data of every other history. The voters of those histories still join the
        // recovered cluster, even if the reference's member list omits them.
        let rejoining = self.member_indexes_where(|at, member| {
            let was_voter = || {
                membership.is_voter_in_any_database(member)
                    || (different.contains(&at) && membership.is_voter_in_own_log(member))
            };
            !different.is_empty() && candidates[at].role == Role::Removed && was_voter()
        });
        for at in &rejoining {
            candidates[*at].role = Role::Voter;
        }
        // Members that a quorum removed are retired, so that they do not rejoin. `--source` is exempt.
        for (at, candidate) in candidates.iter_mut().enumerate() {
            candidate.is_retired =
                self.requested_source != Some(at) && self.is_retired(&self.members[at]);
            if candidate.is_retired && candidate.role == Role::Voter {
                let problem = "it was removed from the cluster, so it is not joined again";
                candidate.problems.push(problem.to_owned());
            }
        }

        let may_have_files = |it: &MemberFacts<'_>| it.has_files || !it.presence.is_reached();
        let mut left_behind = suspects.left_behind.iter().map(|at| &self.members[*at]);
        let may_have_second_cluster = !rejoining.is_empty() || left_behind.any(may_have_files);
        // If a WAL's last membership change is forced, the removed members may be the real cluster.
        let ends_forced = |at: &usize| changes(&self.members[*at]).last().is_some_and(is_forced);
        let has_forced_ending = suspects.forced.iter().any(ends_forced);
        let databases_disagree = self.databases_disagree(&candidates, membership);
        let uncompared = self.judge_records(&mut candidates);
        let may_be_split = !different.is_empty() || !suspects.unverified.is_empty();
        // If the history or the data is in doubt, a start could overwrite good data, or serve wrong data.
        let is_history_in_doubt = may_be_split || may_have_second_cluster || has_forced_ending;
        for candidate in &mut candidates {
            candidate.is_intact = candidate.has_sound_files
                && candidate.records_agree
                && !is_history_in_doubt
                && !databases_disagree;
        }

        Evidence {
            databases_disagree,
            are_restored_separately: !suspects.restored.is_empty(),
            are_clusters_related: self.are_clusters_related(),
            candidates,
            is_membership_settled: membership.is_settled
                && !may_have_second_cluster
                && !membership.half_of_voters_may_lack_a_write(),
            was_forced: self.members.iter().any(|it| changes(it).any(is_forced)),
            uncertainty: self.uncertainty(&different, &uncompared, suspects),
            revision_before_stop: self.revision_before_stop,
            snapshot: self.snapshot.as_ref().map(|snapshot| snapshot.state),
            salvage: self.salvage.clone(),
            requested_source: self.requested_source,
            ..Evidence::default()
        }
    }

    /// Returns the first reason why a loss of writes cannot be ruled out.
    fn uncertainty(
        &self,
        different: &[usize],
        uncompared: &[usize],
        suspects: &Suspects,
    ) -> Option<Uncertainty> {
        let if_any = |kind: fn(Vec<String>) -> Uncertainty, members: &[usize]| {
            let names = members.iter().map(|at| self.members[*at].name.clone());
            (!members.is_empty()).then(|| kind(names.collect()))
        };
        let unverified = |members: &[usize]| if_any(Uncertainty::HistoriesUnverified, members);
        let without_fsync = self.member_indexes_where(|_, member| member.skips_fsync);
        if_any(Uncertainty::HistoriesDiffer, different)
            .or_else(|| (!suspects.forced.is_empty()).then_some(Uncertainty::Forced))
            .or_else(|| if_any(Uncertainty::MembersLeftBehind, &suspects.left_behind))
            .or_else(|| unverified(&suspects.unverified))
            .or_else(|| unverified(&suspects.unverified_restores))
            .or_else(|| if_any(Uncertainty::VotedWithoutData, &suspects.wiped_voters))
            .or_else(|| if_any(Uncertainty::NoFsync, &without_fsync))
            .or_else(|| unverified(uncompared))
    }

    /// The members that may have helped to elect a leader after their data was wiped.
    fn wiped_voters(&self, lineages: &[Lineage]) -> Vec<usize> {
        let not_different = self.member_indexes_where(|at, _| lineages[at] != Lineage::Different);
        let logs = not_different
            .iter()
            .filter_map(|at| self.members[*at].wal());
        self.member_indexes_where(|at, member| {
            let vote = member.wal().and_then(|log| log.first_vote_without_data());
            let Some((term, MemberId(id))) = vote.zip(member.wal_member_id()) else {
                return false;
            };
            let logs_since_vote = logs.clone().filter(|log| log.end().term >= term);
            // A newly added member also votes without data, but it has lost no acknowledged entry. It counts
            // as new if a membership change names it, and no WAL shows it starting before the vote's term.
            let mut changes = logs_since_vote.clone().flat_map(|log| log.member_changes());
            let mut starts = logs.clone().filter_map(|log| log.first_start_term(id));
            let is_newly_added =
                changes.any(|change| change.member_id == id) && starts.all(|start| start >= term);
            let may_have_elected_leader = logs_since_vote.count() > 0;
            not_different.contains(&at) && may_have_elected_leader && !is_newly_added
        })
    }

    /// The voters whose WALs lack a committed entry. Empty unless they form a quorum: a minority may just
    /// lag, but a quorum can lack such an entry only if some of its members have lost data.
    fn quorum_missing_commits(&self, candidates: &[Candidate]) -> Vec<usize> {
        let may_share_history = |at: usize| candidates[at].history != Lineage::Different;
        let not_different = self.member_indexes_where(|at, _| may_share_history(at));
        let committed = not_different
            .iter()
            .map(|at| self.members[*at].committed_index())
            .max();
        let voters = self.member_indexes_where(|at, _| candidates[at].role == Role::Voter);
        let behind = self.member_indexes_where(|at, member| {
            let log = member.log.filter(|log| log.ending.has_all_entries());
            let end = log.map(|log| log.history.end().index);
            voters.contains(&at) && may_share_history(at) && end.is_some() && end < committed
        });
        match behind.len() >= quorum_size(voters.len()) {
            true => behind,
            false => Vec::new(),
        }
    }

    pub(super) fn member_indexes_where(
        &self,
        is_wanted: impl Fn(usize, &MemberFacts<'_>) -> bool,
    ) -> Vec<usize> {
        (0..self.members.len())
            .filter(|&at| is_wanted(at, &self.members[at]))
            .collect()
    }
}

/// Builds a candidate from the member's own files and its entry in the member list.
fn candidate(member: &MemberFacts<'_>, lineage: Lineage, membership: &Membership<'_>) -> Candidate {
    let entry = membership.entry_of(member);
    let mut candidate = Candidate {
        name: member.name.clone(),
        id: entry.map(|entry| entry.id).or(member.wal_member_id()),
        role: match entry {
            Some(entry) if entry.is_learner => Role::Learner,
            // Without a sound database to supply the member list, a missing entry does not show a removal.
            None if membership.database.is_some() => Role::Removed,
            _ => Role::Voter,
        },
        presence: member.presence,
        has_moved: entry.is_some_and(|entry| member.has_moved_from(entry)),
        version: member.version,
        history: lineage,
        database: member.sound_database().map(|database| database.state),
        is_database_verified: lineage == Lineage::Same && member.wal_reaches_database(),
        has_unknown_end: member.may_have_unread_writes()
            && !member.log.is_some_and(|log| log.ending.has_all_entries()),
        live: member.live,
        estimated_revision: member.estimated_revision(),
        problems: member.problems.clone(),
        ..Candidate::default()
    };
    candidate.add_log_of(member);
    if membership.has_copy_of_peer(member) {
        candidate.distrust("its files have another member's id, as after a copy or a restore");
    }
    let mut corrupt = membership.database.iter().flat_map(|db| &db.corrupt);
    if corrupt.any(|id| Some(*id) == candidate.id) {
        (candidate.database, candidate.live) = (None, None);
        let problem = "a CORRUPT alarm names its database";
        candidate.problems.push(problem.to_owned());
    }
    candidate
}

pub(super) fn changes<'a>(member: &'a MemberFacts<'_>) -> impl Iterator<Item = &'a MemberChange> {
    member
        .wal()
        .into_iter()
        .flat_map(WalHistory::member_changes)
}

fn is_forced(change: &MemberChange) -> bool {
    change.kind == ChangeKind::ForcedRemove
}

/// Whether a WAL begins at index 1 and holds only `Generic` entries: those of a bootstrap, and the empty ones
/// of new leaders. A member writes these when it starts without data.
fn is_blank(log: &WalHistory) -> bool {
    let mut entries = log.entries();
    log.offset() == 0 && entries.all(|(_, entry)| entry.kind == EntryKind::Generic)
}

impl Candidate {
    /// Records what the member's write-ahead log holds, and whether etcd can safely start from it.
    fn add_log_of(&mut self, member: &MemberFacts<'_>) {
        let Some(log) = member.log else { return };
        let (end, commit) = (log.history.end(), log.history.commit().index);
        let writes = log.history.entries().take_while(|(i, _)| *i <= commit);
        let writes = writes.filter(|(_, entry)| entry.kind == EntryKind::Write);
        self.last_committed_write = writes.last().map_or(0, |(index, _)| index);
        self.cluster_id = Some(log.cluster_id);
        self.log = (log.ending != Ending::Damaged).then_some(Log {
            end: LogPosition {
                term: end.term,
                index: end.index,
            },
            commit,
            replayable_from: log.replayable_from,
            has_full_history: log.has_full_history && log.history.has_caught_up(),
            is_complete: log.ending == Ending::Clean && self.history == Lineage::Same,
        });
        self.has_sound_files =
            member.can_start && log.ending.has_all_entries() && self.history == Lineage::Same;
        // Until it has caught up with a leader, a wiped member may lack entries that it once acknowledged.
        if self.id != Some(log.owner) || !log.history.has_caught_up() {
            self.distrust("its log may lack entries that this member acknowledged");
        }
    }

    fn distrust(&mut self, problem: &str) {
        self.has_sound_files = false;
        if let Some(log) = &mut self.log {
            log.is_complete = false;
        }
        self.problems.push(problem.to_owned());
    }
}
