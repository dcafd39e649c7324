// SPDX-License-Identifier: Apache-2.0

//! Diagnoses each member in a set of saved logs.

use std::cmp::Reverse;
use std::io::Read;

use base::plugin::Plugin;
use jiff::Timestamp;
use serde::Serialize;

use super::Section;
use super::file::{Members, read_file};
use super::input::BlockFilter;
use super::segment::join_by_member;
use crate::catalogue::{Catalogue, Platform};
use crate::diagnosis::{LogDiagnosis, Note, Verdict};
use crate::error::LogError;
use crate::line::sanitize;
use crate::scan::{Scan, Scanner};

/// The diagnosis of one member in a set of saved logs.
#[derive(Clone, Debug, Serialize)]
pub struct MemberLog {
    /// The pod or host in the prefix of the member's lines, or else its name or ID.
    pub member: Option<String>,
    /// The files that contain its lines, oldest first.
    pub files: Vec<String>,
    /// The member ID in any of the lines.
    #[serde(skip)]
    pub id: Option<u64>,
    /// Whether the member serves clients and has a leader at the end of the log.
    #[serde(skip)]
    pub is_working: bool,
    /// The time of the latest line that shows a leader.
    #[serde(skip)]
    pub leader_seen_at: Option<Timestamp>,
    /// The IDs of the voting members, if the log lists them.
    #[serde(skip)]
    pub voters: Vec<u64>,
    #[serde(flatten)]
    pub diagnosis: LogDiagnosis,
}

impl MemberLog {
    /// Whether the log only has the messages of other programs about etcd.
    pub fn is_from_other_programs(&self) -> bool {
        let stats = &self.diagnosis.window.stats;
        stats.second_hand_lines == stats.recognized_lines
    }
}

/// What is known about a log file apart from its contents.
#[derive(Clone, Debug, Default)]
pub struct LogFile<'a> {
    pub name: &'a str,
    /// Whether other files are read too. If so, each line that is quoted as evidence names its file.
    pub is_one_of_several: bool,
    /// The pod or node, if the file's place in a bundle shows it. Ignored if the file has several members.
    pub member: Option<&'a str>,
    pub platform: Option<Platform>,
    pub section: Section,
}

/// Saved logs of any number of members, in any order.
pub struct SavedLogs<'c> {
    catalogue: &'c Catalogue,
    /// Each segment holds the scanned lines of one member from one file.
    segments: Members<'c>,
}

impl<'c> SavedLogs<'c> {
    pub fn new(catalogue: &'c Catalogue) -> Self {
        Self {
            catalogue,
            segments: Members::default(),
        }
    }

    /// Whether any file had lines that etcd itself wrote.
    pub fn has_member_log(&self) -> bool {
        self.segments.has_member_log()
    }

    pub fn extend(&mut self, mut other: Self) {
        self.segments
            .node_events
            .append(&mut other.segments.node_events);
        self.segments.clues.append(&mut other.segments.clues);
        self.segments.main.extend(other.segments.into_segments());
    }

    /// Reads one file to its end. `filter` can remove pasted command output from its first and last block.
    ///
    /// # Errors
    /// If the file is unreadable, is not an etcd log, or exceeds a limit.
    pub fn read(
        &mut self,
        file: LogFile<'_>,
        input: &mut dyn Read,
        filter: BlockFilter<'_>,
    ) -> Result<(), LogError> {
        let name = sanitize(file.name);
        let template = Scanner::new(self.catalogue, file.is_one_of_several.then(|| name.clone()));
        let mut clues = Vec::new();
        let result = read_file(
            self.catalogue,
            template,
            file.section,
            input,
            filter,
            &mut clues,
        );
        for clue in &mut clues {
            clue.set_file(&name, file.is_one_of_several);
            if let Some(member) = file.member.filter(|_| clue.host.is_empty()) {
                member.clone_into(&mut clue.host);
            }
        }
        self.segments.clues.extend(clues);
        let mut segments = result?;
        if let ([only], Some(member)) = (&mut segments.main[..], file.member) {
            only.label = member.to_owned();
        }
        for segment in segments.main.iter_mut().chain(&mut segments.fallback) {
            let stats = &mut segment.scanner.stats;
            stats.platform = stats.platform.or(file.platform);
            segment.files.push(name.clone());
        }
        self.segments.main.extend(segments.main);
        self.segments.fallback.extend(segments.fallback);
        self.segments.node_events.extend(segments.node_events);
        Ok(())
    }

    /// Diagnoses each member by its own lines, worst first. Fails if there are too many members.
    pub fn diagnose(mut self) -> Result<Vec<MemberLog>, LogError> {
        let (mut members, events) = (Vec::new(), std::mem::take(&mut self.segments.node_events));
        let clues = std::mem::take(&mut self.segments.clues);
        let has_member_log = self.has_member_log();
        for segment in join_by_member(self.segments.into_segments())? {
            let label = Some(segment.label.as_str()).filter(|label| !label.is_empty());
            let id = segment.scanner.member_id();
            let member = label.or(segment.name()).or(id).map(sanitize);
            let id = id.and_then(|id| u64::from_str_radix(id, 16).ok());
            let scan = segment.scanner.finish();
            let mut diagnosis = self.catalogue.diagnose_saved(&scan);
            super::clues::explain(
                self.catalogue,
                &clues,
                (&segment.label, &segment.files),
                &scan,
                &mut diagnosis,
            );
            let event = events
                .iter()
                .find(|it| !scan.stats.last_time.is_some_and(|end| it.is_before(end)));
            let doubt = match event {
                _ if scan.stats.is_of_application => Some(format!(
                    "{} is an application's etcd. The input has no log of the one behind Kubernetes",
                    member.as_deref().unwrap_or_default()
                )),
                Some(event) if diagnosis.verdict < Verdict::Damaged => Some(format!(
                    "A node reports a failure of etcd that may be later than this log: {}",
                    event.text
                )),
                _ => None,
            };
            let has_problem =
                diagnosis.cause.is_some() || scan.run.unmatched_error.is_some() || doubt.is_some();
            let is_client = scan.stats.second_hand_lines == scan.stats.recognized_lines;
            // A client that reports no problem is not a member whose state is unknown.
            if has_member_log && is_client && !has_problem && diagnosis.verdict == Verdict::Unknown
            {
                continue;
            }
            if let Some(text) = doubt {
                diagnosis.verdict = diagnosis.verdict.max(Verdict::Unknown);
                let command = if scan.stats.platform == Some(Platform::Talos) {
                    "talosctl etcd status"
                } else {
                    Plugin::Health.name()
                };
                diagnosis.notes.push(Note {
                    text: format!("{text}. Check the cluster:"),
                    command: command.to_owned(),
                    is_recovery: false,
                });
            }
            members.push(MemberLog {
                member,
                files: segment.files,
                id,
                is_working: diagnosis.is_working(&scan),
                leader_seen_at: scan.leader_seen_at,
                voters: scan.voters,
                diagnosis,
            });
        }
        members.sort_by_cached_key(|log| {
            let severity = log.diagnosis.cause.as_ref().map(|cause| cause.severity);
            let worst_first = Reverse((log.diagnosis.verdict, severity));
            (worst_first, log.member.clone())
        });
        Ok(members)
    }
}

impl Catalogue {
    /// Scans one saved log. If it has several members, the one in the worst state is returned.
    ///
    /// # Errors
    /// See [`SavedLogs::read`].
    pub fn scan_reader(&self, mut input: impl Read) -> Result<Scan, LogError> {
        let members = read_file(
            self,
            Scanner::new(self, None),
            Section::Unknown,
            &mut input,
            &mut |_| None,
            &mut Vec::new(),
        )?
        .into_segments();
        let scans = members.into_iter().map(|member| member.scanner.finish());
        scans
            .max_by_key(|scan| self.diagnose(scan).verdict)
            .ok_or(LogError::Empty)
    }
}
