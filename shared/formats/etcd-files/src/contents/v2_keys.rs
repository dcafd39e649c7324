// SPDX-License-Identifier: Apache-2.0

//! Counts what clients keep in the v2 store, which no snapshot of the database contains. The files may be damaged.

use std::collections::BTreeSet;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::files::{raft_snapshot_position, sorted_file_names};
use crate::v2::paths_in_snapshot;
use crate::wal::{Event, list_segments, visit_events};
use crate::{Comparison, FileSource};

/// Where the store has the keys, the users and the roles of clients. Everything else is etcd's own.
const CLIENT_DIRECTORIES: [&str; 3] = ["/1/", "/2/users/", "/2/roles/"];

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct V2Keys {
    /// The keys in the newest raft snapshot, and those that the log writes after it. A log does not record whether a
    /// request succeeded, so a key that it deletes still counts.
    pub count: u64,
    /// Whether a readable raft snapshot and the log together cover every entry.
    pub is_whole: bool,
}

impl V2Keys {
    pub fn read(snap_dir: Option<&Path>, wal_dir: Option<&Path>) -> Self {
        let (index, mut paths) = snap_dir.and_then(newest_store).unwrap_or_default();
        let is_whole = wal_dir.is_some_and(|it| add_logged_paths(it, index, &mut paths));
        let is_of_client = |path: &&String| {
            let mut names = CLIENT_DIRECTORIES
                .iter()
                .filter_map(|it| path.strip_prefix(it));
            names.any(|name| !name.is_empty())
        };
        Self {
            count: paths.iter().filter(is_of_client).count() as u64,
            is_whole,
        }
    }

    /// Compares the store with an empty one, which is what a restored cluster has.
    pub fn compare_with_empty(&self) -> Comparison<u64> {
        match self.count {
            0 if self.is_whole => Comparison::Agrees,
            0 => Comparison::not_compared("a raft snapshot or a part of the log cannot be read"),
            count => Comparison::Differs(count),
        }
    }
}

/// The index and the paths of the newest raft snapshot that can be read.
fn newest_store(directory: &Path) -> Option<(u64, BTreeSet<String>)> {
    let names = sorted_file_names(directory).ok()?;
    names.iter().rev().find_map(|name| {
        let (_, index) = raft_snapshot_position(name)?;
        let file = FileSource::open(&directory.join(name)).ok()?;
        Some((index, paths_in_snapshot(&file)?))
    })
}

/// Adds the paths that the entries after `index` write. Returns whether all of those entries were read.
fn add_logged_paths(directory: &Path, index: u64, paths: &mut BTreeSet<String>) -> bool {
    let segments = list_segments(directory).unwrap_or_default();
    let first = segments.iter().rposition(|it| it.first_index <= index);
    let needed = segments.iter().skip(first.unwrap_or(0));
    let needed = Vec::from_iter(needed.map(|it| directory.join(&it.name)));
    let (mut last_index, mut has_gap, mut ends_in_damage) = (index, false, needed.is_empty());
    let read = visit_events(&needed, |event| {
        ends_in_damage = matches!(event, Event::Gap);
        if let Event::Append(entry, _) = event
            && entry.index > index
        {
            has_gap |= entry.index - 1 > last_index;
            last_index = entry.index;
            paths.extend(entry.written_v2_path());
        }
    });
    read.is_ok() && !has_gap && !ends_in_damage
}
