// SPDX-License-Identifier: Apache-2.0

//! Records file sizes and modification times, to compare them before and after a check.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::SystemTime;

use super::layout::{Files, sorted_file_names};

/// A file's size and modification time.
type FileVersion = (u64, Option<SystemTime>);

/// Detects changes to a member's files during a check. It covers the log and the raft snapshots,
/// which a running member writes even while its database is idle.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct FileVersions(BTreeMap<String, FileVersion>);

impl FileVersions {
    pub(super) fn read(files: &Files) -> Self {
        let mut versions = Self::default();
        for dir in [&files.snap_dir, &files.wal_dir].into_iter().flatten() {
            // The check itself reports a directory that cannot be listed.
            for name in sorted_file_names(dir).unwrap_or_default() {
                // Ignore files that the check does not read, such as preallocated `.tmp` segments.
                let is_database = name == "db" || name.ends_with(".snap.db");
                if is_database || name.ends_with(".snap") || name.ends_with(".wal") {
                    versions.add(dir, name);
                }
            }
        }
        versions
    }

    fn add(&mut self, dir: &Path, name: String) {
        if let Ok(stat) = std::fs::metadata(dir.join(&name)) {
            self.0.insert(name, (stat.len(), stat.modified().ok()));
        }
    }

    /// Returns the names of the files that were added, removed or changed.
    pub(super) fn changed_files(&self, now: &Self) -> Vec<String> {
        let names: std::collections::BTreeSet<_> = self.0.keys().chain(now.0.keys()).collect();
        names
            .into_iter()
            .filter(|name| self.0.get(*name) != now.0.get(*name))
            .cloned()
            .collect()
    }
}
