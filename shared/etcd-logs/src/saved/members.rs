// SPDX-License-Identifier: Apache-2.0

//! Decides which stretches of which files belong to the same member.

use std::cmp::Reverse;
use std::io::Read;

use jiff::Timestamp;
use serde::Serialize;

use super::file::read_file;
use crate::catalogue::Catalogue;
use crate::diagnosis::LogDiagnosis;
use crate::error::{LogError, MAX_MEMBERS};
use crate::line::shown;
use crate::scan::{Scan, Scanner};
use crate::wrapper::log_stem;

/// Concurrent goroutines can write their lines this far out of order.
pub(super) const JITTER_SECONDS: i64 = 2;

/// Scanned lines of one member, in time order.
pub(super) struct Stretch<'c> {
    pub(super) label: String,
    /// Empty while its file is being read.
    pub(super) files: Vec<String>,
    pub(super) scanner: Scanner<'c>,
}

impl Stretch<'_> {
    /// Whether `later` starts before this stretch ends.
    pub(super) fn overlaps(&self, later: &Self) -> bool {
        let times = self
            .scanner
            .stats
            .last_time
            .zip(later.scanner.stats.first_time);
        times.is_some_and(|(end, start)| start.as_second() + JITTER_SECONDS < end.as_second())
    }

    /// When in doubt the answer is no, because joining would let one member's recovery hide another
    /// member's crash.
    pub(super) fn is_same_member(&self, later: &Self) -> bool {
        let equal = |a: Option<&str>, b: Option<&str>| a.zip(b).map(|(a, b)| a == b);
        let name = equal(self.name(), later.name());
        let id = equal(self.scanner.member_id(), later.scanner.member_id());
        let same_log = self.files.last().map(|file| log_stem(file))
            == later.files.last().map(|file| log_stem(file));
        let ran_together = id == Some(false) && self.overlaps(later);
        if !self.label.is_empty() && !later.label.is_empty() {
            let is_generic = matches!(self.label.as_str(), "etcd" | "localhost");
            return self.label == later.label
                && (same_log || !ran_together && name.unwrap_or(!is_generic));
        }
        !ran_together
            && name
                .or(id)
                .unwrap_or(same_log && self.label == later.label && !self.overlaps(later))
    }

    fn name(&self) -> Option<&str> {
        self.scanner
            .identity
            .name
            .as_deref()
            .filter(|name| *name != "default")
    }
}

/// Joins the stretches of each member in time order.
pub(super) fn join_by_member(
    mut stretches: Vec<Stretch<'_>>,
) -> Result<Vec<Stretch<'_>>, LogError> {
    // A crash without any time is assumed to be current.
    stretches
        .sort_by_cached_key(|stretch| stretch.scanner.stats.last_time.unwrap_or(Timestamp::MAX));
    let mut members: Vec<Stretch<'_>> = Vec::new();
    for stretch in stretches {
        if let Some(member) = members
            .iter_mut()
            .rfind(|member| member.is_same_member(&stretch))
        {
            member.scanner.append(stretch.scanner);
            member.files.extend(stretch.files);
            member.files.dedup();
        } else if members.len() == MAX_MEMBERS {
            return Err(LogError::TooManyMembers);
        } else {
            members.push(stretch);
        }
    }
    Ok(members)
}

/// The diagnosis of one member in a set of saved logs.
#[derive(Clone, Debug, Serialize)]
pub struct MemberLog {
    /// The pod or host in front of its lines, or else its name or ID.
    pub member: Option<String>,
    /// The files that contain its lines, oldest first.
    pub files: Vec<String>,
    /// What its lines show.
    #[serde(flatten)]
    pub diagnosis: LogDiagnosis,
}

/// Saved logs of any number of members, in any order.
pub struct SavedLogs<'c> {
    catalogue: &'c Catalogue,
    several_files: bool,
    stretches: Vec<Stretch<'c>>,
}

impl<'c> SavedLogs<'c> {
    /// Prepares to read this many files. With more than one, evidence names its file.
    pub fn new(catalogue: &'c Catalogue, files: usize) -> Self {
        Self {
            catalogue,
            several_files: files > 1,
            stretches: Vec::new(),
        }
    }

    /// Reads one file to its end.
    ///
    /// # Errors
    /// If it is unreadable, is not an etcd log, or exceeds a limit.
    pub fn read(&mut self, name: &str, input: &mut dyn Read) -> Result<(), LogError> {
        let name = shown(name);
        let blank = Scanner::new(
            self.catalogue,
            None,
            self.several_files.then(|| name.clone()),
        );
        for mut stretch in read_file(self.catalogue, blank, input)? {
            stretch.files.push(name.clone());
            self.stretches.push(stretch);
        }
        Ok(())
    }

    /// Diagnoses each member by its own lines, and returns the worst first.
    ///
    /// # Errors
    /// If there are too many members.
    pub fn diagnose(self) -> Result<Vec<MemberLog>, LogError> {
        let mut members = Vec::new();
        for stretch in join_by_member(self.stretches)? {
            let label = Some(stretch.label.as_str()).filter(|label| !label.is_empty());
            members.push(MemberLog {
                member: label
                    .or(stretch.name())
                    .or(stretch.scanner.member_id())
                    .map(shown),
                files: stretch.files,
                diagnosis: self.catalogue.diagnose(&stretch.scanner.finish()),
            });
        }
        members.sort_by_cached_key(|log| {
            (
                Reverse((
                    log.diagnosis.verdict,
                    log.diagnosis.cause.as_ref().map(|cause| cause.severity),
                )),
                log.member.clone(),
            )
        });
        Ok(members)
    }
}

impl Catalogue {
    /// Scans one saved log. If it has several members, the one in the worst state is returned.
    /// `version` is used until the log states etcd's version.
    ///
    /// # Errors
    /// See [`SavedLogs::read`].
    pub fn scan_reader(
        &self,
        mut input: impl Read,
        version: Option<[u16; 3]>,
    ) -> Result<Scan, LogError> {
        let members = read_file(self, Scanner::new(self, version, None), &mut input)?;
        let scans = members.into_iter().map(|member| member.scanner.finish());
        scans
            .max_by_key(|scan| self.diagnose(scan).verdict)
            .ok_or(LogError::Empty)
    }
}
