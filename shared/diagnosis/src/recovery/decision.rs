// SPDX-License-Identifier: Apache-2.0

use std::collections::BTreeSet;
use std::fmt;

use base::human::counted;
use serde::{Deserialize, Serialize};

use super::candidate::{Candidate, Database, Log, Presence, Role};
use crate::model::{Refusal, RefusalId};
use crate::view::quorum_size;

/// Everything that the decisions are based on.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Evidence {
    pub candidates: Vec<Candidate>,
    /// False if no sound database lists the members, or a log changes the list afterwards.
    /// Majorities cannot be counted then, so every member has to be accounted for.
    pub is_membership_settled: bool,
    /// Whether a CORRUPT alarm says that the databases differ without naming the wrong one.
    pub databases_disagree: bool,
    /// The highest revision that a member reported before it was stopped.
    pub earlier_revision: i64,
    /// The file given with `--snapshot`.
    pub snapshot: Option<Database>,
    /// The position in `candidates` of the member given with `--source`.
    #[serde(skip)]
    pub requested: Option<usize>,
}

/// The data to restore. Members are positions in [`Evidence::candidates`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Source {
    pub base: BaseData,
    /// The member whose log is replayed on top of the base.
    pub log: Option<usize>,
}

/// The database that a recovery starts from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BaseData {
    Member(usize),
    Snapshot,
    Empty,
}

/// What can be said about acknowledged writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Loss {
    /// It is proved that none is missing.
    None,
    AtLeast {
        revisions: u64,
    },
    Unknown {
        reason: Uncertainty,
    },
}

/// Why there is no proof.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Uncertainty {
    LogsNotRead(Vec<String>),
    LogsNotReplayed(Vec<String>),
    LogsChanged(Vec<String>),
    DatabasesDisagree,
    SnapshotOrigin,
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let logs = |what, names: &[String]| format!("these logs {what}: {}", names.join(", "));
        let reason = match self {
            Self::None => return f.write_str("No acknowledged write is missing."),
            Self::AtLeast { revisions: 1 } => {
                return f.write_str("At least 1 revision is missing.");
            }
            Self::AtLeast { revisions } => {
                return write!(f, "At least {revisions} revisions are missing.");
            }
            Self::Unknown { reason } => match reason {
                Uncertainty::LogsNotRead(names) => logs("were not read in full", names),
                Uncertainty::LogsNotReplayed(names) => logs("were not replayed", names),
                Uncertainty::LogsChanged(names) => logs("changed after they were read", names),
                Uncertainty::DatabasesDisagree => "etcd had raised a CORRUPT alarm".to_owned(),
                Uncertainty::SnapshotOrigin => {
                    "a snapshot does not record which log it belongs to".to_owned()
                }
            },
        };
        write!(
            f,
            "It cannot be known whether acknowledged writes are missing, because {reason}."
        )
    }
}

impl Evidence {
    /// The data to restore: the log with the highest term and then index that can be replayed,
    /// unless a database is further ahead.
    pub fn source(&self) -> Option<Source> {
        let alone = |base| Source { base, log: None };
        if self.snapshot.is_some() {
            return match self.requested {
                Some(member) => self.replay_of(member),
                None => Some(alone(BaseData::Snapshot)),
            };
        }
        let members = (0..self.candidates.len())
            .rev()
            .filter(|member| self.requested.is_none_or(|wanted| wanted == *member));
        let replay = members
            .clone()
            .filter_map(|member| Some((member, self.log(member)?.end, self.replay_of(member)?)))
            .max_by_key(|(member, end, source)| (*end, source.base == BaseData::Member(*member)));
        let database = members
            .filter_map(|member| Some((member, self.candidates[member].database?.applied_index)))
            .max_by_key(|(_, applied)| *applied);
        match (replay, database) {
            (Some((_, end, _)), Some((member, applied))) if applied > end.index => {
                Some(alone(BaseData::Member(member)))
            }
            (Some((.., source)), _) => Some(source),
            (None, database) => database.map(|(member, _)| alone(BaseData::Member(member))),
        }
    }

    /// A learner's log is never replayed: etcd cannot make a learner the only member.
    fn replay_of(&self, member: usize) -> Option<Source> {
        let log = self
            .log(member)
            .filter(|_| self.candidates[member].role == Role::Voter)?;
        let reach = log.replayable_from?..=log.end.index;
        let source = |base| Source {
            base,
            log: Some(member),
        };
        if let Some(snapshot) = self.snapshot {
            return reach
                .contains(&snapshot.applied_index)
                .then(|| source(BaseData::Snapshot));
        }
        let fitting = self
            .candidates
            .iter()
            .enumerate()
            .filter_map(|(other, owner)| {
                let applied = owner.database?.applied_index;
                // Above its commit index, a stale log can hold other entries than the database applied.
                let is_same_history = applied <= log.commit
                    || owner.log.is_some_and(|own| {
                        own.end.term == log.end.term && applied <= own.end.index
                    })
                    || self.holds_every_write(log);
                (reach.contains(&applied) && is_same_history).then_some((
                    other == member,
                    applied,
                    other,
                ))
            });
        let database = fitting.max().map(|(.., other)| BaseData::Member(other));
        database
            .or(log.has_full_history.then_some(BaseData::Empty))
            .map(source)
    }

    /// The best member for a procedure that starts from one member's own files.
    pub fn best_intact_member(&self) -> Option<&Candidate> {
        let intact = self
            .candidates
            .iter()
            .filter(|member| member.is_intact && member.role == Role::Voter);
        intact.max_by_key(|member| member.log.map(|log| log.end))
    }

    /// The base of a source. An empty one has applied nothing.
    pub fn base(&self, source: Source) -> Database {
        let database = match source.base {
            BaseData::Member(member) => self.candidates[member].database,
            BaseData::Snapshot => self.snapshot,
            BaseData::Empty => None,
        };
        database.unwrap_or_default()
    }

    /// The highest revision in any sound database or running member.
    pub fn highest_revision(&self) -> i64 {
        let databases = self.candidates.iter().flat_map(databases_of);
        databases
            .map(|database| database.revision)
            .fold(self.earlier_revision, i64::max)
    }

    /// What is lost by restoring `source`. `replayed` is the revision that its replay reached,
    /// once that is known.
    pub fn loss(&self, source: Source, replayed: Option<i64>) -> Loss {
        let revision = replayed.or(source.log.is_none().then(|| self.base(source).revision));
        if let Some(revision) = revision.filter(|revision| *revision < self.highest_revision()) {
            let revisions = self.highest_revision().abs_diff(revision);
            return Loss::AtLeast { revisions };
        }
        let ahead = self.ahead_of(source);
        let reason = if !self.covers_every_quorum(has_complete_log) {
            Uncertainty::LogsNotRead(
                self.names(|member| self.may_vote(member) && !has_complete_log(member)),
            )
        } else if !ahead.is_empty() {
            Uncertainty::LogsNotReplayed(ahead)
        } else if source.log.is_none() {
            Uncertainty::LogsNotReplayed(self.names(has_complete_log))
        } else if source.base == BaseData::Snapshot {
            Uncertainty::SnapshotOrigin
        } else if self.databases_disagree {
            Uncertainty::DatabasesDisagree
        } else {
            return Loss::None;
        };
        Loss::Unknown { reason }
    }

    /// A quorum stored each acknowledged write, so one of the logs that were read has it. By
    /// raft's election rule, so does every log that is at least as advanced.
    fn holds_every_write(&self, log: Log) -> bool {
        let voters = self
            .candidates
            .iter()
            .filter(|member| self.may_vote(member));
        let mut logs = voters.filter_map(|member| member.log);
        self.covers_every_quorum(has_complete_log) && logs.all(|other| other.end <= log.end)
    }

    /// Whether every possible quorum includes a member that satisfies `is_covered`.
    fn covers_every_quorum(&self, is_covered: impl Fn(&Candidate) -> bool) -> bool {
        let others = self.names(|member| self.may_vote(member) && !is_covered(member));
        match self.is_membership_settled {
            true => others.len() < self.quorum(),
            false => others.is_empty(),
        }
    }

    /// The members that are known to hold entries which the source lacks.
    fn ahead_of(&self, source: Source) -> Vec<String> {
        let base = self.base(source);
        let end = source
            .log
            .and_then(|member| self.log(member))
            .map(|log| log.end);
        self.names(|member| match end {
            Some(end) => {
                // Entries that only a learner has were never acknowledged.
                let counts = self.may_vote(member) || !self.covers_every_quorum(has_complete_log);
                member
                    .log
                    .is_some_and(|log| (counts && log.end > end) || log.commit > end.index)
                    || databases_of(member).any(|database| database.applied_index > end.index)
            }
            None => {
                member
                    .log
                    .is_some_and(|log| log.end.index > base.applied_index)
                    || databases_of(member).any(|database| database.revision > base.revision)
            }
        })
    }

    /// The first reason in the members' files not to recover.
    pub fn blocker(&self, accepts_data_loss: bool) -> Option<Refusal> {
        self.different_clusters()
            .or_else(|| self.intact_majority())
            .or_else(|| self.unfenced_majority())
            .or_else(|| self.unfit_source(accepts_data_loss))
    }

    fn different_clusters(&self) -> Option<Refusal> {
        let ids: BTreeSet<_> = self
            .candidates
            .iter()
            .filter_map(|m| m.cluster_id)
            .collect();
        let groups = ids.iter().map(|id| {
            let names = self.names(|member| member.cluster_id == Some(*id));
            format!("{id} ({})", names.join(", "))
        });
        let groups: Vec<_> = groups.collect();
        (groups.len() > 1).then(|| Refusal::new(
            RefusalId::ClustersDiffer,
            format!("the members' files belong to different clusters: {}", groups.join(", ")),
            "decide which cluster has the data that you need. On the other nodes, stop etcd and rename the directory `member` in its data directory",
        ))
    }

    fn intact_majority(&self) -> Option<Refusal> {
        let is_intact = |member: &Candidate| member.role == Role::Voter && member.is_intact;
        let running = self.names(|m| is_intact(m) && m.presence == Presence::Running);
        let down = self.names(|m| is_intact(m) && m.presence == Presence::Down);
        let is_deliberate = self.snapshot.is_some() || self.requested.is_some();
        let (sentence, remedy) = if running.len() >= self.quorum().max(1) {
            (
                format!("enough members for a quorum are running with intact data: {}", running.join(", ")),
                "check the network and the certificates, both between the members and from this machine".to_owned(),
            )
        } else if running.len() + down.len() >= self.quorum().max(1) && !is_deliberate {
            (
                "no recovery is needed, because enough members for a quorum have intact data"
                    .to_owned(),
                format!(
                    "start {}. The quorum then returns without losing data. If etcd cannot start from that data, run this command with `--source NAME`",
                    down.join(", ")
                ),
            )
        } else {
            return None;
        };
        Some(Refusal::new(RefusalId::MembersIntact, sentence, remedy))
    }

    fn unfenced_majority(&self) -> Option<Refusal> {
        let is_loose = |member: &Candidate| member.presence == Presence::Unreachable;
        let names = self.names(|member| self.may_vote(member) && is_loose(member));
        // A statement about some of the missing machines is not enough: each one must be named.
        if names.is_empty() || self.covers_every_quorum(|member| member.presence.is_reached()) {
            return None;
        }
        let flags = names
            .iter()
            .map(|name| format!("--destroyed {}", base::shell::quote(name)));
        Some(Refusal::new(
            RefusalId::OldMajorityMayLive,
            format!(
                "the old cluster could still be running, or come back, on {} that cannot be reached: {}",
                counted(names.len() as u64, "member"),
                names.join(", ")
            ),
            format!(
                "make the nodes reachable with `--ssh` or `--docker-host`. Only if they will never start with their old data again, add `{}`",
                flags.collect::<Vec<_>>().join(" ")
            ),
        ))
    }

    fn unfit_source(&self, accepts_data_loss: bool) -> Option<Refusal> {
        let Some(source) = self.source() else {
            let name = self.requested.map(|member| &self.candidates[member].name);
            let (sentence, remedy) = match name {
                Some(name) if self.snapshot.is_some() => (
                    format!("the log of {name} does not continue the snapshot"),
                    "omit `--source` to restore the snapshot alone",
                ),
                Some(name) => (
                    format!("{name} has neither a sound database nor a log that can be replayed"),
                    "omit `--source` to use the most advanced member",
                ),
                None => (
                    "no member has a sound database or a log that can be replayed".to_owned(),
                    "restore a backup with `--snapshot FILE`. If a member is still running, do not stop it before you have taken a snapshot of it. `kubectl etcd-health db DIRECTORY` shows what a damaged database still contains",
                ),
            };
            return Some(Refusal::new(RefusalId::NoSource, sentence, remedy));
        };
        if self.databases_disagree && self.requested.is_none() && self.snapshot.is_none() {
            return Some(Refusal::new(
                RefusalId::NoSource,
                "a CORRUPT alarm shows that the databases differ, but not which one is wrong",
                "compare them with `kubectl etcd-health db DIRECTORY`, then choose one with `--source NAME`",
            ));
        }
        let ahead = self.ahead_of(source);
        if ahead.is_empty() || accepts_data_loss {
            return None;
        }
        let unforced = Self {
            snapshot: None,
            requested: None,
            ..self.clone()
        };
        let continuing = (0..self.candidates.len()).find(|member| {
            self.replay_of(*member)
                .is_some_and(|other| self.ahead_of(other).is_empty())
        });
        let keep = if unforced
            .source()
            .is_some_and(|best| unforced.ahead_of(best).is_empty())
        {
            "to keep it, omit `--source` and `--snapshot`".to_owned()
        } else if let Some(member) = continuing {
            let name = base::shell::quote(&self.candidates[member].name);
            format!("to replay it on top of the snapshot, add `--source {name}`")
        } else {
            "if that member still responds, take a snapshot of it and use `--snapshot FILE`"
                .to_owned()
        };
        Some(Refusal::new(
            RefusalId::NewerDataExists,
            format!(
                "there is newer data than the source contains on {}",
                ahead.join(", ")
            ),
            format!("{keep}. To recover without the newer data, add `--accept-data-loss`"),
        ))
    }

    fn may_vote(&self, member: &Candidate) -> bool {
        member.role == Role::Voter || !self.is_membership_settled
    }

    fn quorum(&self) -> usize {
        quorum_size(self.names(|member| member.role == Role::Voter).len())
    }

    fn log(&self, member: usize) -> Option<Log> {
        self.candidates[member].log
    }

    fn names(&self, is_wanted: impl Fn(&Candidate) -> bool) -> Vec<String> {
        let wanted = self.candidates.iter().filter(|member| is_wanted(member));
        wanted.map(|member| member.name.clone()).collect()
    }
}

fn has_complete_log(member: &Candidate) -> bool {
    member.log.is_some_and(|log| log.is_complete)
}

fn databases_of(member: &Candidate) -> impl Iterator<Item = Database> {
    member.database.into_iter().chain(member.live)
}
