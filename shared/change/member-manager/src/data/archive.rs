// SPDX-License-Identifier: Apache-2.0

//! Moves data that was set aside to `--aside-dir`, on another file system. [`copy_to_aside_dir`]
//! copies and verifies it, and [`remove_copied`] then removes the original.
//!
//! The work is split into small, repeatable requests, so that a large database does not exceed the
//! request timeout and the user can interrupt it.
//!
//! Data that was set aside is named `PATH.before-STAMP`. A `since` parameter is the earliest stamp
//! (a timestamp that sorts as text) to include.

use std::collections::BTreeMap;

use node_helper::{Command, Kind, Outcome, Reply as _, Stat};

use super::aside_dir::uncopyable_reason;
use super::db_lock::acquire_lock;
use super::layout::DataPaths;
use super::names;
use crate::paths::file_name;
use crate::transport::{HelperRunner, ensure_success};
use crate::{Leftover, LeftoverKind, NodeError, ProgressCallback};

/// The bytes that one request copies or compares. A slow disk must finish them within the timeout.
const PART_BYTES: u64 = 64 << 20;
/// The total length of the arguments of one request.
const MAX_ARGUMENT_BYTES: usize = 4000;
/// The file in a copy that names the data directory that it came from.
const ORIGIN_FILE: &str = "origin";

/// A directory that was set aside.
struct SourceDirectory {
    path: String,
    /// The directory's name in the copy: `member` or `wal`.
    name: &'static str,
}

/// One command for the helper.
struct Task {
    command: Command,
    /// The bytes that the command copies or compares.
    bytes: u64,
}

impl Task {
    fn new(command: Command) -> Self {
        Self { command, bytes: 0 }
    }
}

#[derive(Default)]
struct CopyPlan {
    copy: Vec<Task>,
    verify: Vec<Task>,
}

/// Copies the data with the stamp `since` or a later one, and verifies the copies by reading them
/// back from disk. The originals are kept, and an unfinished copy is started again. Returns the
/// path of each original and the node's path of its copy.
///
/// # Errors
/// A copy fails or differs, another process has locked the database, or `progress` returns false.
pub async fn copy_to_aside_dir(
    runner: &dyn HelperRunner,
    paths: &DataPaths,
    since: &str,
    progress: ProgressCallback<'_>,
) -> Result<Vec<(String, String)>, NodeError> {
    let Some(aside) = &paths.aside_dir else {
        return Ok(Vec::new());
    };
    let mut copied = Vec::new();
    for (stamp, sources) in find_sources(runner, paths, since).await? {
        let [member_name, _wal_name] = names::COPY_SUBDIRECTORIES;
        if let Some(member) = sources.iter().find(|source| source.name == member_name) {
            // End the current holder first, because it may have locked a different file.
            runner.stop_lock_holder().await?;
            acquire_lock(runner, &paths.database_in(&member.path)).await?;
        }
        let final_path = aside.copy_path(&stamp);
        let needs_copy = runner
            .query(Command::stat(&final_path))
            .await?
            .kind(&final_path)
            == Some(Kind::Absent);
        let target = if needs_copy {
            format!("{final_path}{}", names::PARTIAL_SUFFIX)
        } else {
            final_path.clone()
        };
        let mut plan = CopyPlan::default();
        for source in &sources {
            let to = format!("{target}/{}", source.name);
            let entries = list_entries(runner, source).await?;
            plan_copy(&source.path, &to, &entries, &mut plan);
            let on_node = aside.to_node_path(&format!("{final_path}/{}", source.name));
            copied.push((source.path.clone(), on_node));
        }
        // A copy gets its final name only after it was verified. If it already has that name, verify it
        // again, because either side may have changed.
        if !needs_copy {
            run_tasks(runner, &plan.verify, progress).await?;
            continue;
        }
        // A partial copy from an interrupted run is not trusted.
        runner
            .execute(Command::remove_aside(&target).then(Command::mkdir(&target)))
            .await?;
        let origin_file = format!("{target}/{ORIGIN_FILE}");
        let text = format!("{}\n", aside.source_data_dir);
        runner
            .execute(Command::write(&origin_file, text.as_bytes()))
            .await?;
        let tasks = Vec::from_iter(plan.copy.into_iter().chain(plan.verify));
        run_tasks(runner, &tasks, progress).await?;
        runner
            .execute(Command::rename(&target, &final_path))
            .await?;
    }
    Ok(copied)
}

/// Removes the files that [`copy_to_aside_dir`] has just verified, while holding etcd's database lock. It fails
/// at a file that has no copy of the same size, and leaves the rest.
pub async fn remove_copied(
    runner: &dyn HelperRunner,
    paths: &DataPaths,
    since: &str,
) -> Result<(), NodeError> {
    let Some(aside) = &paths.aside_dir else {
        return Ok(());
    };
    for (stamp, sources) in find_sources(runner, paths, since).await? {
        let (mut files, mut databases, mut folders) = (Vec::new(), Vec::new(), Vec::new());
        for source in &sources {
            let copy = format!("{}/{}", aside.copy_path(&stamp), source.name);
            folders.push(Task::new(Command::remove_copied(&source.path, &copy)));
            for stat in list_entries(runner, source).await? {
                let suffix = stat.path.strip_prefix(&source.path).unwrap_or_default();
                let task = Task::new(Command::remove_copied(
                    &stat.path,
                    &format!("{copy}{suffix}"),
                ));
                if stat.kind == Kind::Folder {
                    folders.push(task);
                } else if stat.path == paths.database_in(&source.path) {
                    databases.push(task);
                } else {
                    files.push(task);
                }
            }
        }
        // Remove the database last, so that it stays locked, and each directory after its contents.
        folders.reverse();
        let tasks: Vec<Task> = files.into_iter().chain(databases).chain(folders).collect();
        let always_continue = |_done, _total| true;
        run_tasks(runner, &tasks, &always_continue).await?;
    }
    // The removed database uses space until the helper process that locks it has closed it.
    runner.stop_lock_holder().await
}

/// This member's copies in `--aside-dir`, including unfinished ones.
pub async fn list_copies(
    runner: &dyn HelperRunner,
    paths: &DataPaths,
) -> Result<Vec<Leftover>, NodeError> {
    let Some(aside) = &paths.aside_dir else {
        return Ok(Vec::new());
    };
    let lines = runner.query(Command::list(&aside.helper_path)).await?;
    let mut copies = Vec::new();
    for line in &lines {
        let Outcome::Entry(stat) = line else {
            continue;
        };
        if !names::is_copy_dir_name(file_name(&stat.path)) {
            continue;
        }
        // The directory may also hold copies of another member on the same node.
        let origin_file = format!("{}/{ORIGIN_FILE}", stat.path);
        let output = runner.query(Command::read(&origin_file).if_there()).await?;
        let text = output.content(&origin_file).unwrap_or_default();
        if text.trim_ascii_end() == aside.source_data_dir.as_bytes() {
            copies.push(Leftover {
                kind: LeftoverKind::Data,
                what: "the copy in".to_owned(),
                name: aside.to_node_path(&stat.path),
                inner_path: stat.path.clone(),
            });
        }
    }
    Ok(copies)
}

/// The directories that were set aside at `since` or later, grouped by stamp.
async fn find_sources(
    runner: &dyn HelperRunner,
    paths: &DataPaths,
    since: &str,
) -> Result<BTreeMap<String, Vec<SourceDirectory>>, NodeError> {
    let parent = paths.wal_parent();
    let directories =
        std::iter::once(paths.data_dir.clone()).chain(parent.filter(|it| *it != paths.data_dir));
    let lines = runner
        .query(directories.map(|it| Command::list(&it)).collect())
        .await?;
    let mut by_stamp: BTreeMap<String, Vec<SourceDirectory>> = BTreeMap::new();
    let directories = paths.dirs_to_set_aside();
    for (original, name) in directories.iter().zip(names::COPY_SUBDIRECTORIES) {
        for line in &lines {
            if let Outcome::Entry(stat) = line
                && let Some(stamp) = names::set_aside_stamp(&stat.path, original)
                && stamp >= since
            {
                let path = stat.path.clone();
                let sources = by_stamp.entry(stamp.to_owned()).or_default();
                sources.push(SourceDirectory { path, name });
            }
        }
    }
    Ok(by_stamp)
}

/// Everything in the directory, with each subdirectory before its contents.
async fn list_entries(
    runner: &dyn HelperRunner,
    source: &SourceDirectory,
) -> Result<Vec<Stat>, NodeError> {
    let mut entries = Vec::new();
    for line in runner.query(Command::tree(&source.path)).await? {
        match line {
            Outcome::Entry(stat) => {
                if let Some(why) = uncopyable_reason(&stat) {
                    let why = format!("{why}: it is not copied");
                    return Err(NodeError::unexpected(runner.description(), why));
                }
                entries.push(stat);
            }
            Outcome::Tree {
                other_file_systems: 1..,
                ..
            } => {
                let why = format!("another file system is mounted in \"{}\"", source.path);
                return Err(NodeError::unexpected(runner.description(), why));
            }
            _ => {}
        }
    }
    Ok(entries)
}

/// Appends the tasks that copy and verify a directory.
fn plan_copy(from: &str, to: &str, entries: &[Stat], plan: &mut CopyPlan) {
    plan.copy.push(Task::new(Command::mkdir(to)));
    let mut attribute_tasks = vec![Task::new(Command::copy_attributes(from, to))];
    for stat in entries {
        let path = stat.path.as_str();
        let copy = format!("{to}{}", path.strip_prefix(from).unwrap_or_default());
        attribute_tasks.push(Task::new(Command::copy_attributes(path, &copy)));
        if stat.kind == Kind::Folder {
            plan.copy.push(Task::new(Command::mkdir(&copy)));
            continue;
        }
        // An empty file has one part, too.
        for offset in (0..stat.size_bytes.max(1)).step_by(PART_BYTES as usize) {
            let length = PART_BYTES.min(stat.size_bytes - offset);
            let task = |command| Task {
                command,
                bytes: length,
            };
            plan.copy
                .push(task(Command::copy_part(path, &copy, offset, length)));
            plan.verify
                .push(task(Command::compare_part(path, &copy, offset, length)));
        }
    }
    // Set attributes last, because creating a file changes its directory's times.
    plan.copy.extend(attribute_tasks.into_iter().rev());
}

/// Splits the tasks into requests within both size limits. A larger task is sent alone.
fn batches(tasks: &[Task]) -> Vec<&[Task]> {
    // Three extra bytes for each word allow for its terminator and for the `--` between commands.
    let length =
        |task: &Task| -> usize { task.command.words().iter().map(|word| word.len() + 3).sum() };
    let mut batches = Vec::new();
    let mut rest = tasks;
    while !rest.is_empty() {
        let (mut data_bytes, mut argument_bytes) = (0, 0);
        let fits = |task: &&Task| {
            data_bytes += task.bytes;
            argument_bytes += length(task);
            data_bytes <= PART_BYTES && argument_bytes <= MAX_ARGUMENT_BYTES
        };
        let count = rest.iter().take_while(fits).count().max(1);
        let (batch, more) = rest.split_at(count);
        batches.push(batch);
        rest = more;
    }
    batches
}

/// Runs the tasks in batches. Fails at the first error, or when `progress` returns false.
async fn run_tasks(
    runner: &dyn HelperRunner,
    tasks: &[Task],
    progress: ProgressCallback<'_>,
) -> Result<(), NodeError> {
    let total_bytes = tasks.iter().map(|task| task.bytes).sum();
    let mut done_bytes = 0;
    for batch in batches(tasks) {
        if !progress(done_bytes, total_bytes) {
            return Err(NodeError::Stopped);
        }
        let lines = runner
            .send(batch.iter().map(|it| it.command.clone()).collect())
            .await?;
        for line in &lines {
            if let Outcome::Failed { tried, path, .. } = line
                && tried == "compare"
            {
                let why = format!(
                    "the copy \"{path}\" differs from its original, which is kept: the destination disk may be faulty, or someone has changed one of them"
                );
                return Err(NodeError::unexpected(runner.description(), why));
            }
        }
        ensure_success(runner.description(), lines)?;
        done_bytes += batch.iter().map(|task| task.bytes).sum::<u64>();
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_file_is_split_into_requests_of_limited_size() {
        let entry = |path: &str, size: u64| {
            let line = format!(
                r#"{{"did":"entry","path":"/d/a/{path}","kind":"file","links":1,"size_bytes":{size}}}"#
            );
            match node_helper::parse(&line).unwrap().remove(0) {
                Outcome::Entry(stat) => stat,
                other => panic!("{other:?}"),
            }
        };
        let mut entries = vec![entry("db", 2 * PART_BYTES + 5)];
        entries.extend((0..200).map(|number| entry(&format!("{number}.snap"), 1000)));
        let mut plan = CopyPlan::default();
        plan_copy("/d/a", "/c/a", &entries, &mut plan);
        let parts: Vec<String> = plan.verify[..3]
            .iter()
            .map(|t| t.command.words().join(" "))
            .collect();
        assert_eq!(
            parts[1],
            format!("same /d/a/db /c/a/db {PART_BYTES} {PART_BYTES}")
        );
        assert_eq!(
            parts[2],
            format!("same /d/a/db /c/a/db {} 5", 2 * PART_BYTES)
        );
        for tasks in [&plan.copy, &plan.verify] {
            let batches = batches(tasks);
            let count: usize = batches.iter().map(|batch| batch.len()).sum();
            assert_eq!(count, tasks.len());
            for batch in batches {
                assert!(batch.iter().map(|task| task.bytes).sum::<u64>() <= PART_BYTES);
                let args = batch.iter().flat_map(|task| task.command.words());
                assert!(args.map(|word| word.len()).sum::<usize>() <= MAX_ARGUMENT_BYTES);
            }
        }
    }
}
