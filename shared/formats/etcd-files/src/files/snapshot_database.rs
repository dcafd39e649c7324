// SPDX-License-Identifier: Apache-2.0

//! Checks the database that a leader sent with a raft snapshot.

use std::path::Path;

use crate::Progress;
use crate::database::CheckOptions;
use crate::fault::{FileFault, FileFaultKind, Verdict};
use crate::file::check_file;

/// The number of etcd's predicted messages to keep.
const MAX_MESSAGES: usize = 6;

/// Checks the `.snap.db` of the raft snapshot at `index`. etcd replaces an older database with it
/// (`etcdserver.recoverSnapshotBackend`).
pub(super) fn check_snapshot_database(
    dir: &Path,
    index: u64,
    options: CheckOptions,
    progress: &(dyn Fn(Progress) + Sync),
) -> Option<FileFault> {
    let name = format!("{index:016x}.snap.db");
    let report = match check_file(&dir.join(&name), options, progress) {
        Ok(report) => report,
        Err(error) => return Some(FileFault::unreadable(&name, error)),
    };
    if report.verdict != Verdict::Damaged {
        return None;
    }
    let why = report.faults.first().map(|fault| fault.words.clone());
    let why = why.unwrap_or_default();
    let messages = report.faults.iter().flat_map(|fault| &fault.etcd_says);
    // A message that is only possible must not displace one that is certain.
    let (possible, certain): (Vec<_>, Vec<_>) = messages.partition(|message| message.is_uncertain);
    let messages: Vec<&str> = certain
        .into_iter()
        .chain(possible)
        .map(|message| message.text.as_str())
        .take(MAX_MESSAGES)
        .collect();
    let fault = FileFault::new(FileFaultKind::SnapshotDatabaseDamaged { index, why });
    Some(fault.in_file(&name).with_messages(&messages))
}
