// SPDX-License-Identifier: Apache-2.0
//! The local state directory of a rehearsal. Its lock shows whether the rehearsal is running.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use cli::system::{create_private_dir, private_file};

use super::error::RehearsalError;
use engine::journal::{JournalError, runs_directory};

/// The file that a running rehearsal keeps locked, which distinguishes it from a killed one.
const LOCK_FILE: &str = "lock";
/// The file that marks a cluster that the user chose to keep.
const KEPT_FILE: &str = "kept";
/// The file that holds the Docker engine's address.
const ENGINE_FILE: &str = "engine";

/// Returns `$XDG_STATE_HOME/kubectl-etcd/rehearsals`, which has a directory for each rehearsal.
pub fn rehearsals_directory() -> Result<PathBuf, JournalError> {
    let runs = runs_directory()?;
    Ok(runs.with_file_name("rehearsals"))
}

/// A rehearsal's locked directory, which holds the operation's journal and snapshot.
#[derive(Debug)]
pub struct RehearsalDirectory {
    path: PathBuf,
    /// The lock is held while this file is open.
    _lock: File,
}

/// The state of a rehearsal, according to its directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    Running,
    /// The user chose to keep the cluster.
    Kept,
    /// The process ended without cleaning up.
    LeftOver,
    /// Another user or machine started the rehearsal, so it may still be running.
    Unknown,
}

impl RehearsalDirectory {
    /// Creates the directory with mode 0700, and locks it.
    pub fn create(rehearsals_dir: &Path, id: &str, engine: &str) -> Result<Self, RehearsalError> {
        let path = rehearsals_dir.join(id);
        create_private_dir(&path).map_err(file_error(&path))?;
        let directory = Self::lock_existing(rehearsals_dir, id)?;
        fs::write(path.join(ENGINE_FILE), engine).map_err(file_error(&path))?;
        Ok(directory)
    }

    /// Locks an existing directory. Fails if its rehearsal is still running.
    pub fn lock_existing(rehearsals_dir: &Path, id: &str) -> Result<Self, RehearsalError> {
        let path = rehearsals_dir.join(id);
        let file = private_file()
            .write(true)
            .create(true)
            .truncate(false)
            .open(path.join(LOCK_FILE))
            .map_err(file_error(&path))?;
        if !try_lock(&file).map_err(file_error(&path))? {
            return Err(RehearsalError::Running { id: id.to_owned() });
        }
        Ok(Self { path, _lock: file })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn mark_kept(&self) -> Result<(), RehearsalError> {
        fs::write(self.path.join(KEPT_FILE), "").map_err(file_error(&self.path))
    }

    pub fn remove(self) -> Result<(), RehearsalError> {
        match fs::remove_dir_all(&self.path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(file_error(&self.path)(error))
            }
            _ => Ok(()),
        }
    }
}

/// Returns the ids of the rehearsals that use the Docker engine at this address. Skips unreadable entries.
pub fn ids_on_engine(rehearsals_dir: &Path, engine: &str) -> Vec<String> {
    let entries = fs::read_dir(rehearsals_dir).into_iter().flatten().flatten();
    entries
        .filter(|entry| {
            fs::read_to_string(entry.path().join(ENGINE_FILE))
                .is_ok_and(|recorded| recorded == engine)
        })
        .filter_map(|entry| entry.file_name().into_string().ok())
        .collect()
}

/// Tests the rehearsal's lock. If the lock can be taken, the process that held it has ended.
pub fn status(rehearsals_dir: &Path, id: &str) -> Status {
    let path = rehearsals_dir.join(id);
    let Ok(file) = OpenOptions::new().write(true).open(path.join(LOCK_FILE)) else {
        return Status::Unknown;
    };
    match try_lock(&file) {
        Ok(true) if path.join(KEPT_FILE).exists() => Status::Kept,
        Ok(true) => Status::LeftOver,
        Ok(false) => Status::Running,
        Err(_) => Status::Unknown,
    }
}

/// Returns false if the file is already locked.
fn try_lock(file: &File) -> io::Result<bool> {
    match file.try_lock() {
        Ok(()) => Ok(true),
        Err(TryLockError::WouldBlock) => Ok(false),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

pub(crate) fn file_error(path: &Path) -> impl Fn(io::Error) -> RehearsalError + '_ {
    move |error| RehearsalError::File {
        path: path.display().to_string(),
        why: error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Retries, because another test's forked child holds our locks until it calls exec.
    fn eventually<T>(attempt: impl Fn() -> Option<T>) -> T {
        let mut attempts = (0..500).map(|_| {
            std::thread::sleep(std::time::Duration::from_millis(10));
            attempt()
        });
        attempts.find_map(|found| found).unwrap()
    }

    #[test]
    fn status_distinguishes_running_killed_and_kept_rehearsals() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path();
        assert_eq!(status(root, "a"), Status::Unknown);
        let directory = RehearsalDirectory::create(root, "a", "unix:///x").unwrap();
        assert_eq!(status(root, "a"), Status::Running);
        assert!(matches!(
            RehearsalDirectory::lock_existing(root, "a"),
            Err(RehearsalError::Running { .. })
        ));
        drop(directory);
        let ended = || Some(status(root, "a")).filter(|status| *status != Status::Running);
        let take = || RehearsalDirectory::lock_existing(root, "a").ok();
        assert_eq!(eventually(ended), Status::LeftOver);
        assert_eq!(ids_on_engine(root, "unix:///x"), ["a"]);
        assert!(ids_on_engine(root, "unix:///y").is_empty());
        let directory = eventually(take);
        directory.mark_kept().unwrap();
        drop(directory);
        assert_eq!(eventually(ended), Status::Kept);
        eventually(take).remove().unwrap();
        assert_eq!(status(root, "a"), Status::Unknown);
    }
}
