// SPDX-License-Identifier: Apache-2.0

//! Diagnoses each member in a set of saved logs.

use std::cmp::Reverse;
use std::io::Read;

use serde::Serialize;

use super::file::read_file;
use super::segment::{Segment, join_by_member};
use crate::catalogue::Catalogue;
use crate::diagnosis::LogDiagnosis;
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
    #[serde(flatten)]
    pub diagnosis: LogDiagnosis,
}

/// Saved logs of any number of members, in any order.
pub struct SavedLogs<'c> {
    catalogue: &'c Catalogue,
    several_files: bool,
    segments: Vec<Segment<'c>>,
}

impl<'c> SavedLogs<'c> {
    /// Prepares to read this many files. With more than one, evidence names its file.
    pub fn new(catalogue: &'c Catalogue, files: usize) -> Self {
        Self {
            catalogue,
            several_files: files > 1,
            segments: Vec::new(),
        }
    }

    /// Reads one file to its end.
    ///
    /// # Errors
    /// If it is unreadable, is not an etcd log, or exceeds a limit.
    pub fn read(&mut self, name: &str, input: &mut dyn Read) -> Result<(), LogError> {
        let name = sanitize(name);
        let blank = Scanner::new(self.catalogue, self.several_files.then(|| name.clone()));
        for mut segment in read_file(self.catalogue, blank, input)? {
            segment.files.push(name.clone());
            self.segments.push(segment);
        }
        Ok(())
    }

    /// Diagnoses each member by its own lines, and returns the worst first.
    ///
    /// # Errors
    /// If there are too many members.
    pub fn diagnose(self) -> Result<Vec<MemberLog>, LogError> {
        let mut members = Vec::new();
        for segment in join_by_member(self.segments)? {
            let label = Some(segment.label.as_str()).filter(|label| !label.is_empty());
            members.push(MemberLog {
                member: label
                    .or(segment.name())
                    .or(segment.scanner.member_id())
                    .map(sanitize),
                files: segment.files,
                diagnosis: self.catalogue.diagnose(&segment.scanner.finish()),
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
    ///
    /// # Errors
    /// See [`SavedLogs::read`].
    pub fn scan_reader(&self, mut input: impl Read) -> Result<Scan, LogError> {
        let members = read_file(self, Scanner::new(self, None), &mut input)?;
        let scans = members.into_iter().map(|member| member.scanner.finish());
        scans
            .max_by_key(|scan| self.diagnose(scan).verdict)
            .ok_or(LogError::Empty)
    }
}
