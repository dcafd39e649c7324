// SPDX-License-Identifier: Apache-2.0

//! Decides whether the files of a member that does not serve are damaged. Such a member may be in a crash loop,
//! and then writes to them at each start.

use std::path::Path;

use serde::{Deserialize, Serialize};

use super::inspect::{InspectOptions, inspect, verdict};
use crate::sentences::{describe_database, describe_file_faults};
use crate::{DbReport, FileFault, FileFaultKind, FilesReport, Verdict};

const MAX_READS: usize = 3;
const IN_USE: &str = "etcd wrote to them during the check";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", content = "detail", rename_all = "kebab-case")]
pub enum FileCheck {
    Sound,
    /// The first faults and the lost objects, as sentences. They can contain any character from the files.
    Damaged(Vec<String>),
    NotChecked(String),
}

impl FileCheck {
    /// Runs the checks of the `db` command on a data directory. A file that is missing is no damage, because it
    /// may only have been moved.
    pub fn read(data_dir: &Path, options: &InspectOptions) -> Self {
        let mut earlier = Self::Sound;
        for _ in 0..MAX_READS {
            let report = match inspect(data_dir, options, &|_| ()) {
                Ok(report) => report,
                Err(error) => return Self::NotChecked(error.to_string()),
            };
            let is_settled = report.verdict != Verdict::Unknown;
            let found = Self::of_settled_files(report);
            // A write in progress can look like damage, but not twice in the same place.
            if is_settled || (found != Self::Sound && found == earlier) {
                return found;
            }
            if found == Self::Sound {
                break;
            }
            earlier = found;
        }
        Self::NotChecked(IN_USE.to_owned())
    }

    fn of_settled_files(mut report: FilesReport) -> Self {
        use FileFaultKind::{DatabaseMissing, WalMissing};
        let is_present = |it: &FileFault| !matches!(it.kind, DatabaseMissing | WalMissing);
        report.changed.clear();
        report.database.take_if(|it| it.verdict == Verdict::Unknown);
        report.faults.retain(is_present);
        report.wal.take_if(|it| !it.faults.iter().all(is_present));
        if verdict(&report) != Verdict::Damaged {
            return Self::Sound;
        }
        let wal = report.wal.iter().flat_map(|wal| &wal.faults);
        let snapshots = report.raft_snapshots.iter().flat_map(|file| &file.fault);
        let faults = wal.chain(snapshots).chain(&report.faults);
        Self::of_parts(report.database.as_ref(), faults)
    }

    /// Judges a database together with the faults of the other files.
    pub fn of_parts<'a>(
        database: Option<&DbReport>,
        faults: impl Iterator<Item = &'a FileFault>,
    ) -> Self {
        let mut sentences = database.map(describe_database).unwrap_or_default();
        sentences.extend(describe_file_faults(faults));
        match sentences.is_empty() {
            true => Self::Sound,
            false => Self::Damaged(sentences),
        }
    }
}
