// SPDX-License-Identifier: Apache-2.0

//! Writes and removes two files in a member's data directory. The lock file keeps other runs (repair
//! operations) out, and the run record lets another user resume an interrupted run.

use diagnosis::model::{Refusal, RefusalId};
use machine::HELPER_INPUT;
use node_helper::Outcome;

use super::names;
use super::places::Places;
use crate::transport::{HelperRunner, check};
use crate::view::LockHolder;
use crate::{NodeError, RunRecord};

/// Writes the lock file in the data directory. The lock file of another run causes a refusal.
pub async fn write_lock(
    runner: &dyn HelperRunner,
    paths: &Places,
    holder: &LockHolder,
) -> Result<(), NodeError> {
    let content = serde_json::to_vec(holder).map_err(|error| unexpected(runner, &error))?;
    if write(runner, paths, names::LOCK_FILE, &content, true).await? {
        return Ok(());
    }
    let path = paths.beside(names::LOCK_FILE);
    let lines = check(runner.place(), runner.run(&["read", &path], None).await?)?;
    let bytes = node_helper::read_content(&lines, &path).unwrap_or_default();
    let existing = read_lock(&bytes);
    if existing.run == holder.run {
        // An earlier process of this run left it. The caller has checked that that process has exited.
        let written = write(runner, paths, names::LOCK_FILE, &content, false).await;
        return written.map(drop);
    }
    Err(NodeError::Refused(Box::new(Refusal::new(
        RefusalId::AnotherReplace,
        format!(
            "{} has the lock file of a replacement started by {} at {} (run {})",
            runner.place(),
            existing.who,
            existing.since,
            existing.run
        ),
        "wait for that replacement to finish, or resume it",
    ))))
}

/// Creates the directory for the lock file if it was moved away, or if etcd has never run. It gets the
/// owner of its parent, in which etcd would have created it.
pub async fn create_data_dir(runner: &dyn HelperRunner, paths: &Places) -> Result<(), NodeError> {
    let path = paths.data_dir.as_str();
    let lines = runner.run(&["stat", path], None).await?;
    let is_absent = |line: &Outcome| matches!(line, Outcome::Stat(stat) if stat.kind == node_helper::Kind::Absent);
    if !lines.iter().any(is_absent) {
        return Ok(());
    }
    let parent = format!("{path}/..");
    let args = ["mkdir", path, "--", "like", &parent, path, "--private"];
    check(runner.place(), runner.run(&args, None).await?).map(drop)
}

/// Parses a lock file. One that cannot be parsed still counts as a lock.
pub(crate) fn read_lock(bytes: &[u8]) -> LockHolder {
    serde_json::from_slice(bytes).unwrap_or_else(|_| LockHolder {
        run: "unknown".to_owned(),
        who: "an unknown user".to_owned(),
        since: "an unknown time".to_owned(),
        ..LockHolder::default()
    })
}

pub async fn write_record(
    runner: &dyn HelperRunner,
    paths: &Places,
    record: &RunRecord,
) -> Result<(), NodeError> {
    let content = serde_json::to_vec(record).map_err(|error| unexpected(runner, &error))?;
    write(runner, paths, names::RECORD_FILE, &content, false)
        .await
        .map(drop)
}

/// Removes the lock file and the run record.
pub async fn release(runner: &dyn HelperRunner, paths: &Places) -> Result<(), NodeError> {
    let (lock, record) = (
        paths.beside(names::LOCK_FILE),
        paths.beside(names::RECORD_FILE),
    );
    let args = ["release", &lock, "--", "release", &record];
    let lines = runner.run(&args, None).await?;
    check(runner.place(), lines).map(drop)
}

/// Writes a private file beside the data. Returns false if `must_be_new` is set and the file already exists.
async fn write(
    runner: &dyn HelperRunner,
    paths: &Places,
    name: &str,
    content: &[u8],
    must_be_new: bool,
) -> Result<bool, NodeError> {
    let path = paths.beside(name);
    let mut args = vec!["write", &path, "--from", HELPER_INPUT, "--mode", "600"];
    if must_be_new {
        args.push("--new");
    }
    let lines = runner.run(&args, Some(content)).await?;
    // ENOSPC, EDQUOT
    let is_full = |line: &Outcome| {
        matches!(
            line,
            Outcome::Failed {
                errno: 28 | 122,
                ..
            }
        )
    };
    if lines.iter().any(is_full) {
        return Err(NodeError::Full {
            place: runner.place().to_owned(),
            path,
        });
    }
    // EEXIST
    let exists = lines
        .iter()
        .any(|line| matches!(line, Outcome::Failed { errno: 17, tried, .. } if tried == "rename"));
    if exists {
        return Ok(false);
    }
    check(runner.place(), lines).map(|_| true)
}

fn unexpected(runner: &dyn HelperRunner, why: &dyn std::fmt::Display) -> NodeError {
    NodeError::Unexpected {
        place: runner.place().to_owned(),
        why: why.to_string(),
    }
}
