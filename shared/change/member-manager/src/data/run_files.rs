// SPDX-License-Identifier: Apache-2.0

//! Writes and removes two files in a member's data directory. The lock file keeps other runs (repair
//! operations) out, and the run record lets another user resume an interrupted run.

use node_helper::{Command, Outcome, Reply as _};
use planner::{Refusal, RefusalId};

use super::layout::DataPaths;
use super::names;
use crate::transport::{HelperRunner, ensure_success};
use crate::view::LockHolder;
use crate::{NodeError, RunRecord};

// Linux's error numbers.
const EEXIST: i32 = 17;
const ENOSPC: i32 = 28;
const EDQUOT: i32 = 122;

enum IfExists {
    Keep,
    Replace,
}

/// Writes the lock file in the data directory. The lock file of another run causes a refusal.
pub async fn write_lock(
    runner: &dyn HelperRunner,
    paths: &DataPaths,
    holder: &LockHolder,
) -> Result<(), NodeError> {
    // Creating the file takes the lock. If the file exists, check below whose lock it is.
    if write(runner, paths, names::LOCK_FILE, holder, IfExists::Keep).await? {
        return Ok(());
    }
    let path = paths.in_data_dir(names::LOCK_FILE);
    let lines = runner.query(Command::read(&path)).await?;
    let bytes = lines.content(&path).unwrap_or_default();
    let existing = LockHolder::parse(&bytes);
    if existing.run == holder.run {
        // An earlier process of this run left the lock. The caller has checked that the process has exited.
        let written = write(runner, paths, names::LOCK_FILE, holder, IfExists::Replace).await;
        return written.map(drop);
    }
    let (who, since, run) = (existing.who, existing.since, existing.run);
    let sentence = format!(
        "{} has the lock file of a replacement started by {who} at {since} (run {run})",
        runner.description()
    );
    let remedy = "wait for that replacement to finish, or resume it";
    Err(Refusal::new(RefusalId::AnotherReplace, sentence, remedy).into())
}

/// Creates the data directory for the lock file, if the directory was moved away or etcd has never run. It
/// gets the owner of its parent, where etcd would have created it.
pub async fn create_data_dir(
    runner: &dyn HelperRunner,
    paths: &DataPaths,
) -> Result<(), NodeError> {
    let path = paths.data_dir.as_str();
    if !runner.is_missing(path).await? {
        return Ok(());
    }
    let parent = format!("{path}/..");
    runner
        .execute(Command::mkdir(path).then(Command::copy_owner(&parent, path)))
        .await
}

pub async fn write_record(
    runner: &dyn HelperRunner,
    paths: &DataPaths,
    record: &RunRecord,
) -> Result<(), NodeError> {
    write(runner, paths, names::RECORD_FILE, record, IfExists::Replace).await?;
    Ok(())
}

pub async fn remove_run_files(
    runner: &dyn HelperRunner,
    paths: &DataPaths,
) -> Result<(), NodeError> {
    let lock = paths.in_data_dir(names::LOCK_FILE);
    let record = paths.in_data_dir(names::RECORD_FILE);
    runner
        .execute(Command::release(&lock).then(Command::release(&record)))
        .await
}

/// Writes `content` as JSON in the data directory, with mode 0600. Returns false if an existing file was
/// kept. A full disk gives [`NodeError::Full`], which a run that holds the lock in etcd can tolerate.
async fn write(
    runner: &dyn HelperRunner,
    paths: &DataPaths,
    name: &str,
    content: &impl serde::Serialize,
    if_exists: IfExists,
) -> Result<bool, NodeError> {
    let path = paths.in_data_dir(name);
    let json = serde_json::to_vec(content)
        .map_err(|error| NodeError::unexpected(runner.description(), error))?;
    let write = Command::write(&path, json).with_mode(0o600);
    let lines = match if_exists {
        IfExists::Keep => runner.send(write.if_new()).await?,
        IfExists::Replace => runner.send(write).await?,
    };
    let is_full = |line: &Outcome| match line {
        Outcome::Failed { errno, .. } => [ENOSPC, EDQUOT].contains(errno),
        _ => false,
    };
    if lines.iter().any(is_full) {
        return Err(NodeError::Full {
            place: runner.description().to_owned(),
            path,
        });
    }
    // The helper renames a temporary file into place. With `--new`, that fails if the file exists.
    let exists = lines.iter().any(
        |line| matches!(line, Outcome::Failed { errno: EEXIST, tried, .. } if tried == "rename"),
    );
    if exists {
        return Ok(false);
    }
    ensure_success(runner.description(), lines).map(|_| true)
}
