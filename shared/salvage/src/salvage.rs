// SPDX-License-Identifier: Apache-2.0

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use crate::Watch;
use crate::error::SalvageError;
use crate::history::highest_revision;
use crate::input::Inputs;
use crate::log::{Entry, Log};
use crate::plan::{Plan, Planner};
use crate::settle::Doubt;
use crate::snapshot::create;
use crate::summary::{Case, Summary, Tally};

/// Whether an etcd is at hand that can replay the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replay {
    Possible,
    Impossible,
}

/// What was found in a set of files, and the plan for a new database.
///
/// If [`needs_replay`](Self::needs_replay), call [`stage`](Self::stage), and run etcd on that
/// directory until [`is_replayed`](crate::is_replayed). Then call [`finish`](Self::finish).
pub struct Salvage {
    pub(crate) inputs: Inputs,
    pub(crate) plan: Plan,
    pub(crate) highest_revision: i64,
    replay: Replay,
}

impl Salvage {
    /// Reads data directories, log directories, databases and snapshots of one cluster.
    ///
    /// # Errors
    /// A file cannot be read, the files do not belong together, or no safe base exists.
    pub fn read(paths: &[PathBuf], replay: Replay, watch: Watch<'_>) -> Result<Self, SalvageError> {
        let inputs = Inputs::read(paths, watch)?;
        let mut salvage = Self {
            highest_revision: highest_revision(&inputs),
            inputs,
            plan: Plan::default(),
            replay,
        };
        salvage.plan = salvage.planner().best()?;
        Ok(salvage)
    }

    fn planner(&self) -> Planner<'_> {
        Planner {
            inputs: &self.inputs,
            highest_revision: self.highest_revision,
            replay: self.replay,
        }
    }

    /// After a replay that failed its verification, moves the base to the newest record that matches
    /// a log entry. Returns whether that is a different base.
    pub fn retry(&mut self) -> bool {
        let plan = self.planner().on_pages(true).ok();
        let plan = plan.filter(|plan| plan.revision > self.plan.revision || self.plan.is_complete);
        plan.map(|plan| self.plan = plan).is_some()
    }

    fn continuing_log(&self) -> Option<&Log> {
        let log = self.plan.log.filter(|_| self.replay == Replay::Possible);
        log.map(|log| &self.inputs.logs[log])
    }

    /// The log that is replayed, and its entries after the base.
    pub(crate) fn replayed(&self) -> Option<(&Log, &[Entry])> {
        let log = self.continuing_log()?;
        let entries = &log.entries[log.count_until(self.plan.applied_index)?..];
        let has_effect = entries.iter().any(|entry| entry.request.is_replayed());
        has_effect.then_some((log, entries))
    }

    pub fn needs_replay(&self) -> bool {
        self.replayed().is_some()
    }

    /// The last log entry that the result contains.
    pub fn last_index(&self) -> u64 {
        self.continuing_log()
            .map_or(self.plan.applied_index, Log::end)
    }

    /// The member list that goes into the result.
    pub fn members(&self) -> Vec<etcd_files::Member> {
        let members = self.plan.buckets.get("members").into_values();
        (members.filter_map(|json| etcd_files::Member::parse(&json))).collect()
    }

    pub fn is_auth_enabled(&self) -> bool {
        self.plan.buckets.is_auth_enabled()
    }

    /// The expected result. Its revision and its keys are those of the base.
    pub fn summary(&self) -> Summary {
        let entries = self.replayed().map_or(&[][..], |(_, entries)| entries);
        let replayed_writes = entries.iter().filter(|e| e.request.changes_keys()).count() as u64;
        let last_index = self.last_index();
        // A later leader has discarded the entries of an earlier term that its own log lacks.
        let term = self.continuing_log().map_or(0, |log| log.rank().0);
        let later = self.inputs.logs.iter().flat_map(Log::indexed);
        let later = later.filter(|(index, entry)| {
            *index > last_index && entry.term >= term && entry.request.changes_keys()
        });
        let left_out: BTreeSet<_> = later.map(|(index, _)| index).collect();
        let reachable = self.plan.revision + replayed_writes as i64;
        Summary {
            case: match self.plan.is_complete {
                true => Case::Complete,
                false => Case::Incomplete,
            },
            is_final: !self.needs_replay(),
            revision: self.plan.revision,
            highest_revision: self.highest_revision,
            missing_revisions: (self.highest_revision - reachable).max(0).unsigned_abs(),
            replayed_writes,
            writes_left_out: left_out.len() as u64,
            verified_records: 0,
            differing_records: 0,
            keys_to_review: self.plan.keys.doubts.len() as u64,
            resources: self.tally().into_resources(),
        }
    }

    pub(crate) fn tally(&self) -> Tally {
        let mut tally = Tally::default();
        for kept in &self.plan.keys.records {
            tally.add(self.inputs.keys.name(kept.key), 1);
        }
        tally
    }

    /// Writes the keys to review, one on each line and followed by a tab and the reason.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write_review(&self, path: &Path) -> Result<(), SalvageError> {
        let doubts = self.plan.keys.doubts.iter();
        let mut doubts: Vec<_> =
            (doubts.map(|(key, why)| (self.inputs.keys.name(*key), why))).collect();
        doubts.sort_by_key(|(key, _)| *key);
        let mut text = String::new();
        for (key, doubt) in doubts {
            let reason = match doubt {
                Doubt::Unlinked => "comes from an unlinked page, and may be outdated or deleted",
                Doubt::Disputed => "has copies that differ, and may be garbled",
                Doubt::Torn => "has a damaged newest record, and may be outdated or missing",
                Doubt::FromLog => "was taken from a request in the log",
                Doubt::DeletedInLog => "has a request in the log that deletes it",
                Doubt::DiffersFromReplay => "has a record that the replay did not reproduce",
            };
            let _ = writeln!(text, "{}\t{reason}", key.escape_ascii());
        }
        let written = create(path).and_then(|mut file| file.write_all(text.as_bytes()));
        written.map_err(SalvageError::writing(path))
    }
}
