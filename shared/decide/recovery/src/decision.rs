// SPDX-License-Identifier: Apache-2.0

//! Which data a recovery restores, and what that may lose.
//!
//! The *source* is a database, called the *base*, and optionally a member's write-ahead log (WAL) that is
//! replayed on top of it. A *salvage* rebuilds a database from damaged files. A member's `history` says
//! whether one uninterrupted cluster wrote its files and those of the `--source` (or else the most advanced)
//! member. The members are *split* if their histories or databases differ. A *sound* file is undamaged, and a
//! *complete* WAL has every entry that its member confirmed to a leader.

use etcd_files::Comparison;
use model::quorum_size;
use model::releases::{INCONSISTENT_AFTER_CRASH, Releases, SINGLE_VOTER_ACKNOWLEDGES_EARLY};

use super::candidate::{AppliedState, Candidate, Lineage, Log, LogPosition, Role};
use super::loss::{Loss, Uncertainty};
use super::survey::SalvageFacts;

/// The conclusions that `assess` drew from the members' files. `candidates` has one item for each member.
#[derive(Clone, Debug, Default)]
pub struct Evidence {
    pub candidates: Vec<Candidate>,
    /// Whether the member list is known to be final. It is not if no sound database lists the members, or if
    /// a WAL changes the list afterwards. Majorities cannot be counted then, so every member has to be
    /// accounted for.
    pub is_membership_settled: bool,
    /// Whether members have different databases although their WALs agree.
    pub databases_disagree: bool,
    /// Whether each member has become a cluster of its own.
    pub are_restored_separately: bool,
    /// Whether every cluster that the files belong to was made for the surveyed nodes.
    pub are_clusters_related: bool,
    /// Whether any WAL shows a start with `--force-new-cluster`.
    pub was_forced: bool,
    /// A reason for which raft's guarantees may not hold for these members.
    pub uncertainty: Option<Uncertainty>,
    /// The highest revision that a member reported before it was stopped.
    pub revision_before_stop: i64,
    /// The file given with `--snapshot`.
    pub snapshot: Option<AppliedState>,
    /// The facts about a salvage. If set, the salvaged database is always the source.
    pub salvage: Option<SalvageFacts>,
    /// The position in `candidates` of the member given with `--source`.
    pub requested_source: Option<usize>,
    /// Whether the user wants the source even if the cluster works.
    pub may_overwrite: bool,
    /// Whether the user has stated that the snapshot is from another cluster, whose revisions say nothing here.
    pub is_from_other_cluster: bool,
    /// How the v2 store of each candidate compares with the empty one that a recovery leaves. A difference is a
    /// number of keys.
    pub v2_stores: Vec<Comparison<u64>>,
    /// What was compared with the source.
    pub(super) items: Vec<crate::gate::Item>,
}

/// The data to restore. Members are positions in [`Evidence::candidates`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Source {
    pub base: BaseData,
    /// The member whose WAL is replayed on top of the base.
    pub log: Option<usize>,
}

/// The database that a recovery starts from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BaseData {
    Member(usize),
    Snapshot,
    Empty,
    /// Rebuilt from damaged files. The salvage replays a WAL by itself.
    Salvaged,
}

impl Evidence {
    /// Chooses the data to restore, if any. A salvage comes first, then `--snapshot`. Without either,
    /// it is the replayable WAL with the highest (term, index), or a database that is ahead of that WAL.
    pub fn source(&self) -> Option<Source> {
        let without_log = |base| Source { base, log: None };
        if self.salvage.is_some() {
            return Some(without_log(BaseData::Salvaged));
        }
        if self.snapshot.is_some() {
            return match self.requested_source {
                Some(member) => self.replay_source(member),
                None => Some(without_log(BaseData::Snapshot)),
            };
        }
        let is_eligible = |member: &usize| match self.requested_source {
            Some(wanted) => wanted == *member,
            None => self.candidates[*member].history != Lineage::Different,
        };
        // The order is reversed so that the first member wins a tie in `max_by_key`.
        let members = (0..self.candidates.len()).rev().filter(is_eligible);
        // Among equally advanced WALs, prefer that of a member with sound files, and then one on its own database.
        let is_sound = |it: Source| it.log.is_some_and(|at| self.candidates[at].has_sound_files);
        let is_on_own_database = |it: Source| it.log.map(BaseData::Member) == Some(it.base);
        let replays = members.clone().filter_map(|it| self.replay_source(it));
        let best_replay =
            replays.max_by_key(|&it| (self.replay_end(it), is_sound(it), is_on_own_database(it)));
        let best_database = members
            .filter(|&member| self.candidates[member].database.is_some())
            .map(|member| without_log(BaseData::Member(member)))
            .max_by_key(|&it| self.base(it).applied_index);
        let end = best_replay.and_then(|it| self.replay_end(it));
        let is_ahead = |it: &Source| end.is_none_or(|end| self.base(*it).applied_index > end.index);
        best_database.filter(is_ahead).or(best_replay)
    }

    /// The last entry that is replayed, or `None` if the base is restored without a replay.
    fn replay_end(&self, source: Source) -> Option<LogPosition> {
        Some(self.candidates[source.log?].log?.end)
    }

    /// Whether a salvage may recover more data than the sound files alone. A salvage cannot choose between
    /// histories, and is never better than the replay of the best WAL on a sound database.
    pub fn may_gain_from_salvage(&self) -> bool {
        let needs_no_salvage = |source: Source| match self.is_split() {
            // After a split, the `--source` member's sound database needs no salvage even if its WAL cannot
            // be replayed, because that WAL may have been written by a later start of etcd.
            true => source.log.is_some() || matches!(source.base, BaseData::Member(_)),
            // A salvage cannot add the writes of another history.
            false => {
                source.log.is_some()
                    && !self
                        .candidates
                        .iter()
                        .any(|it| self.is_ahead_by_position(it, source))
            }
        };
        let is_history_chosen = self.requested_source.is_some() || !self.is_split();
        is_history_chosen && !self.source().is_some_and(needs_no_salvage)
    }

    /// Chooses the database on which to replay a member's WAL. A learner's WAL is never replayed:
    /// etcd cannot make a learner the only member.
    pub(super) fn replay_source(&self, member: usize) -> Option<Source> {
        if self.candidates[member].role != Role::Voter {
            return None;
        }
        let log = self.candidates[member].log?;
        let replayable_indexes = log.replayable_from?..=log.end.index;
        let source = |base| Source {
            base,
            log: Some(member),
        };
        if let Some(snapshot) = self.snapshot {
            return replayable_indexes
                .contains(&snapshot.applied_index)
                .then(|| source(BaseData::Snapshot));
        }
        let is_verified = |owner: usize| self.candidates[owner].is_database_verified;
        let applied_index =
            |owner: usize| self.candidates[owner].database.map(|it| it.applied_index);
        let is_usable = |&owner: &usize| {
            let candidate = &self.candidates[owner];
            let is_related =
                candidate.history != Lineage::Different && !candidate.has_other_database;
            let log_continues = |applied| {
                replayable_indexes.contains(&applied)
                    && self.log_agrees_with(log, candidate, applied)
            };
            // A restored WAL begins at index 1, so it would also continue a newly created database. That
            // would drop every key of the restored snapshot.
            let may_be_new = candidate.database.is_some_and(|it| {
                it.revision <= model::EMPTY_REVISION
                    && (it.applied_index == 0 || !is_verified(owner))
            });
            (owner == member || is_related)
                && (log.has_full_history || !may_be_new)
                && applied_index(owner).is_some_and(log_continues)
        };
        let best_owner = (0..self.candidates.len())
            .filter(is_usable)
            .max_by_key(|&owner| (is_verified(owner), owner == member, applied_index(owner)));
        // Prefer a database that its owner's WAL confirms, then an empty base, then an unconfirmed database.
        match best_owner {
            Some(owner) if is_verified(owner) => Some(source(BaseData::Member(owner))),
            _ if log.has_full_history => Some(source(BaseData::Empty)),
            unverified => unverified.map(|owner| source(BaseData::Member(owner))),
        }
    }

    /// Whether `log` has the entries that `owner`'s database applied, up to index `applied`. A later leader
    /// may have replaced the entries after `log.commit`. They are trusted if `owner`'s WAL covers them and
    /// ends in the same term, or if `log` has every acknowledged write.
    fn log_agrees_with(&self, log: Log, owner: &Candidate, applied: u64) -> bool {
        let confirms = |it: Log| it.end.term == log.end.term && applied <= it.end.index;
        applied <= log.commit || owner.log.is_some_and(confirms) || self.holds_every_write(log)
    }

    /// Returns the most advanced voter with sound files, for a procedure that starts from one member's files.
    pub fn most_advanced_sound_voter(&self) -> Option<&Candidate> {
        let sound = self
            .voters()
            .filter(|member| member.has_sound_files)
            .filter(|member| self.requested_source.is_none() || !member.has_other_database);
        sound.max_by_key(|member| member.log.map(|log| log.end))
    }

    /// Returns the applied index and revision of the base. Both are 0 for an empty or a salvaged one.
    pub fn base(&self, source: Source) -> AppliedState {
        let database = match source.base {
            BaseData::Member(member) => self.candidates[member].database,
            BaseData::Snapshot => self.snapshot,
            BaseData::Empty | BaseData::Salvaged => None,
        };
        database.unwrap_or_default()
    }

    /// The highest revision in any undamaged database, or that a member reports or reported before its stop.
    pub fn highest_revision(&self) -> i64 {
        let databases = self.candidates.iter().flat_map(applied_states_of);
        databases
            .map(|database| database.revision)
            .fold(self.revision_before_stop, i64::max)
    }

    /// What restoring `source` loses. `replayed` is the revision that the replay reached, if it has run.
    pub fn loss(&self, source: Source, replayed: Option<i64>) -> Loss {
        if self.is_from_other_cluster {
            return Loss::Unknown {
                reason: Uncertainty::OtherCluster,
            };
        }
        if let Some(salvage) = &self.salvage {
            let behind = replayed.map_or(0, |revision| self.highest_revision() - revision);
            return match salvage.missing_revisions.max(behind.max(0).unsigned_abs()) {
                // A disk that has lost pages can have lost the end of the WAL as well.
                0 => Loss::Unknown {
                    reason: Uncertainty::Salvaged,
                },
                revisions => Loss::AtLeast { revisions },
            };
        }
        let restored_revision = match replayed {
            None if source.log.is_none() => Some(self.base(source).revision),
            _ => replayed,
        };
        if let Some(revision) = restored_revision
            && revision < self.highest_revision()
        {
            // A database that conflicts with the source may have applied entries twice, so its higher
            // revision does not prove a loss. The plan has already asked the user to accept a loss, because
            // `members_ahead_of` includes the member with that database.
            if self.requested_source.is_some()
                && source.log.is_some()
                && self.candidates.iter().any(has_conflicting_database)
            {
                let reason = Uncertainty::DatabasesDisagree;
                return Loss::Unknown { reason };
            }
            let revisions = self.highest_revision().abs_diff(revision);
            return Loss::AtLeast { revisions };
        }
        let ahead = self.members_ahead_of(source);
        // The replayed log has every write, so the store of its member stands for those that were not read.
        let newest = source.log.and_then(|at| self.v2_stores.get(at));
        let may_lose_v2_keys =
            self.v2_keys().is_some() || matches!(newest, Some(Comparison::NotCompared(_)));
        let reason = if let Some(uncertainty) = &self.uncertainty {
            uncertainty.clone()
        } else if !self.covers_every_quorum(has_complete_log) {
            Uncertainty::LogsNotRead(
                self.names_where(|member| self.may_vote(member) && !has_complete_log(member)),
            )
        } else if !ahead.is_empty() {
            Uncertainty::LogsNotReplayed(ahead)
        } else if source.log.is_none() {
            Uncertainty::LogsNotReplayed(self.names_where(has_complete_log))
        } else if source.base == BaseData::Snapshot {
            Uncertainty::SnapshotOrigin
        } else if self.databases_disagree {
            Uncertainty::DatabasesDisagree
        } else if let Some(uncertainty) = self.uncertainty_of_replay(source) {
            uncertainty
        } else if may_lose_v2_keys {
            Uncertainty::V2Store
        } else {
            return Loss::None;
        };
        Loss::Unknown { reason }
    }

    /// The most keys that any member's v2 store was found to have.
    pub fn v2_keys(&self) -> Option<u64> {
        let counts = self.v2_stores.iter().filter_map(|store| match store {
            Comparison::Differs(keys) => Some(*keys),
            Comparison::Agrees | Comparison::NotCompared(_) => None,
        });
        counts.max()
    }

    /// Why the replay of a complete WAL may still miss a write.
    fn uncertainty_of_replay(&self, source: Source) -> Option<Uncertainty> {
        let may_run = |member: &Candidate, releases: Releases| {
            member.version.is_none_or(|it| releases.contains(it))
        };
        if let Some(voter) = source.log.map(|member| &self.candidates[member])
            && self.quorum() == 1
            && may_run(voter, SINGLE_VOTER_ACKNOWLEDGES_EARLY)
        {
            return Some(Uncertainty::UnsafeRelease(vec![voter.name.clone()]));
        }
        let owner = match source.base {
            BaseData::Member(member) => &self.candidates[member],
            BaseData::Snapshot | BaseData::Empty | BaseData::Salvaged => return None,
        };
        let names = vec![owner.name.clone()];
        if !owner.is_database_verified {
            return Some(Uncertainty::HistoriesUnverified(names));
        }
        may_run(owner, INCONSISTENT_AFTER_CRASH).then_some(Uncertainty::UnsafeRelease(names))
    }

    /// Whether `log` has every acknowledged write. A quorum stored each such write, so if every quorum
    /// includes a member with a complete WAL, one of those WALs has the write. Raft's election rule then
    /// guarantees that `log` has it too, provided that no voter's WAL is more advanced than `log`.
    pub(super) fn holds_every_write(&self, log: Log) -> bool {
        let voters = self.candidates.iter().filter(|it| self.may_vote(it));
        let mut logs = voters.filter_map(|member| member.log);
        self.uncertainty.is_none()
            && self.covers_every_quorum(has_complete_log)
            && logs.all(|other| other.end <= log.end)
    }

    /// Whether every possible quorum includes a member for which `predicate` is true.
    pub(super) fn covers_every_quorum(&self, predicate: impl Fn(&Candidate) -> bool) -> bool {
        let uncovered = self.names_where(|member| self.may_vote(member) && !predicate(member));
        match self.is_membership_settled {
            true => uncovered.len() < self.quorum(),
            false => uncovered.is_empty(),
        }
    }

    /// Returns the names of the members that hold, or may hold, writes which the source lacks.
    pub(super) fn members_ahead_of(&self, source: Source) -> Vec<String> {
        self.names_where(|it| self.is_ahead_by_position(it, source))
    }

    /// Where raft indexes prove nothing, this relies on `has_own_writes`: the member may hold writes that the
    /// `--source` (or else the most advanced) member lacks. Those cases come first.
    pub(super) fn is_ahead_by_position(&self, member: &Candidate, source: Source) -> bool {
        let (base, replay_end) = (self.base(source), self.replay_end(source));
        let is_past_base = member
            .log
            .is_some_and(|it| it.end.index > base.applied_index)
            || applied_states_of(member).any(|database| database.revision > base.revision);
        // Even writes that the member shares with the source's WAL are lost without a replay.
        let may_lose_writes = member.has_own_writes || (replay_end.is_none() && is_past_base);
        if may_lose_writes && self.is_incomparable(member, source) {
            return true;
        }
        if has_conflicting_database(member) && self.requested_source.is_some() {
            return true;
        }
        let source_history = match (source.log, source.base) {
            (Some(at), _) | (None, BaseData::Member(at)) => self.candidates[at].history,
            (None, _) => Lineage::Unverified,
        };
        // Indexes cannot be compared across histories, so only writes that are unique to the member count.
        let is_of_other_history =
            (member.history == Lineage::Different) != (source_history == Lineage::Different);
        if is_of_other_history {
            return member.has_own_writes;
        }
        // The remaining cases compare positions in one history.
        if source.base == BaseData::Salvaged {
            let salvage = self.salvage.as_ref();
            return salvage.is_some_and(|it| has_committed_past(member, it.applied_index));
        }
        match replay_end {
            Some(end) => self.is_past_replay(member, end),
            None => is_past_base || member.last_committed_write > base.applied_index,
        }
    }

    /// Whether the indexes of `member` cannot be compared with those of the `--source` member. Once
    /// there are several histories, only a shared WAL entry makes them comparable.
    fn is_incomparable(&self, member: &Candidate, source: Source) -> bool {
        let requested = match self.requested_source {
            Some(at) if self.salvage.is_none() => &self.candidates[at],
            _ => return false,
        };
        // The remains of a damaged WAL can be too short to reveal that the histories differ.
        let has_unverified_log = member.log.is_some() && member.history == Lineage::Unverified;
        let may_hide_split = self.replay_end(source).is_none() && has_unverified_log;
        let share_an_entry = requested.history == Lineage::Same && member.history == Lineage::Same;
        (self.is_split() || may_hide_split) && requested.name != member.name && !share_an_entry
    }

    /// Whether `member` holds entries after `end` that may have been acknowledged.
    fn is_past_replay(&self, member: &Candidate, end: LogPosition) -> bool {
        // `is_log_in_source` means that the `--source` member's WAL has every write of this WAL. If members
        // are stopped together, one WAL can still end with an extra election, which adds no write.
        if self.is_split() && member.is_log_in_source && has_complete_log(member) {
            return false;
        }
        // Entries that only a learner has were never acknowledged.
        let may_be_acknowledged = member.role != Role::Learner
            || !self.is_membership_settled
            || !self.covers_every_quorum(has_complete_log);
        let is_ahead = |log: Log| (may_be_acknowledged && log.end > end) || log.commit > end.index;
        member.log.is_some_and(is_ahead) || has_committed_past(member, end.index)
    }

    /// Whether `member` may be a voter. Any member may be one unless `is_membership_settled` is set.
    pub(super) fn may_vote(&self, member: &Candidate) -> bool {
        // A replacement removes one member, so each earlier quorum also includes one that remains.
        member.role == Role::Voter || !self.is_membership_settled && !member.is_being_replaced
    }

    pub fn quorum(&self) -> usize {
        quorum_size(self.voters().count())
    }

    pub(super) fn voters(&self) -> impl Iterator<Item = &Candidate> + Clone {
        self.candidates.iter().filter(|it| it.role == Role::Voter)
    }

    pub(super) fn names_where(&self, is_wanted: impl Fn(&Candidate) -> bool) -> Vec<String> {
        let wanted = self.candidates.iter().filter(|member| is_wanted(member));
        wanted.map(|member| member.name.clone()).collect()
    }
}

/// Whether the database differs from the `--source` member's and may hold writes which that one lacks.
fn has_conflicting_database(member: &Candidate) -> bool {
    member.has_other_database && member.has_own_writes
}

fn has_complete_log(member: &Candidate) -> bool {
    member.log.is_some_and(|log| log.is_complete)
}

fn has_committed_past(member: &Candidate, index: u64) -> bool {
    member.last_committed_write > index
        || applied_states_of(member).any(|db| db.applied_index > index)
}

/// Returns the state of the sound database and the state that the running process reports, where known.
fn applied_states_of(member: &Candidate) -> impl Iterator<Item = AppliedState> {
    member.database.into_iter().chain(member.live)
}
