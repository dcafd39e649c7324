// SPDX-License-Identifier: Apache-2.0

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use cli::system::{make_private_folder, private_file};

use super::error::RehearsalError;
use engine::journal::{JournalError, runs_directory};

/// The file that a running rehearsal keeps locked, which distinguishes it from a killed one.
const LOCK: &str = "lock";
/// The file that marks a cluster that the user chose to keep.
const KEPT: &str = "kept";
/// The file that holds the engine's address.
const ENGINE: &str = "engine";

/// Returns `$XDG_STATE_HOME/kubectl-etcd/rehearsals`, which has a directory for each rehearsal.
pub fn rehearsals_directory() -> Result<PathBuf, JournalError> {
    let runs = runs_directory()?;
    Ok(runs.with_file_name("rehearsals"))
}

/// A rehearsal's locked directory, which holds the operation's journal and snapshot.
#[derive(Debug)]
pub struct Directory {
    path: PathBuf,
    /// The lock is held while this file is open.
    _lock: File,
}

/// The state of a rehearsal, according to its directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mark {
    GoesOn,
    /// The user chose to keep the cluster.
    Kept,
    /// The process ended without cleaning up.
    LeftOver,
    /// Another user or machine started the rehearsal, so it may still be running.
    Unknown,
}

impl Directory {
    /// Creates the directory with mode 0700, and locks it.
    pub fn make(root: &Path, id: &str, engine: &str) -> Result<Self, RehearsalError> {
        let path = root.join(id);
        make_private_folder(&path).map_err(unusable(&path))?;
        let folder = Self::take(root, id)?;
        fs::write(path.join(ENGINE), engine).map_err(unusable(&path))?;
        Ok(folder)
    }

    /// Locks an existing directory. Fails if its rehearsal is still running.
    pub fn take(root: &Path, id: &str) -> Result<Self, RehearsalError> {
        let path = root.join(id);
        let file = private_file()
            .write(true)
            .create(true)
            .truncate(false)
            .open(path.join(LOCK))
            .map_err(unusable(&path))?;
        if !is_free(&file).map_err(unusable(&path))? {
            return Err(RehearsalError::GoesOn { id: id.to_owned() });
        }
        Ok(Self { path, _lock: file })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Records that the user chose to keep the cluster.
    pub fn keep(&self) -> Result<(), RehearsalError> {
        fs::write(self.path.join(KEPT), "").map_err(unusable(&self.path))
    }

    pub fn remove(self) -> Result<(), RehearsalError> {
        match fs::remove_dir_all(&self.path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(unusable(&self.path)(error))
            }
            _ => Ok(()),
        }
    }
}

/// Returns the ids of the rehearsals in `root` that use this engine.
pub fn known(root: &Path, engine: &str) -> Vec<String> {
    let entries = fs::read_dir(root).into_iter().flatten().flatten();
    entries
        .filter(|entry| {
            fs::read_to_string(entry.path().join(ENGINE)).is_ok_and(|known| known == engine)
        })
        .filter_map(|entry| entry.file_name().into_string().ok())
        .collect()
}

pub fn mark(root: &Path, id: &str) -> Mark {
    let path = root.join(id);
    let Ok(file) = OpenOptions::new().write(true).open(path.join(LOCK)) else {
        return Mark::Unknown;
    };
    match is_free(&file) {
        Ok(true) if path.join(KEPT).exists() => Mark::Kept,
        Ok(true) => Mark::LeftOver,
        Ok(false) => Mark::GoesOn,
        Err(_) => Mark::Unknown,
    }
}

fn is_free(file: &File) -> io::Result<bool> {
    match file.try_lock() {
        Ok(()) => Ok(true),
        Err(TryLockError::WouldBlock) => Ok(false),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

fn unusable(path: &Path) -> impl Fn(io::Error) -> RehearsalError + '_ {
    move |error| RehearsalError::File {
        path: path.display().to_string(),
        why: error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Retries, because another test's forked child holds our locks until it calls exec.
    fn soon<T>(look: impl Fn() -> Option<T>) -> T {
        let mut looks = (0..500).map(|_| {
            std::thread::sleep(std::time::Duration::from_millis(10));
            look()
        });
        looks.find_map(|found| found).unwrap()
    }

    #[test]
    fn a_killed_rehearsal_is_told_from_one_that_goes_on_and_from_one_that_was_kept() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path();
        assert_eq!(mark(root, "a"), Mark::Unknown);
        let folder = Directory::make(root, "a", "unix:///x").unwrap();
        assert_eq!(mark(root, "a"), Mark::GoesOn);
        assert!(matches!(
            Directory::take(root, "a"),
            Err(RehearsalError::GoesOn { .. })
        ));
        drop(folder);
        let ended = || Some(mark(root, "a")).filter(|mark| *mark != Mark::GoesOn);
        let take = || Directory::take(root, "a").ok();
        assert_eq!(soon(ended), Mark::LeftOver);
        assert_eq!(known(root, "unix:///x"), ["a"]);
        assert!(known(root, "unix:///y").is_empty());
        let folder = soon(take);
        folder.keep().unwrap();
        drop(folder);
        assert_eq!(soon(ended), Mark::Kept);
        soon(take).remove().unwrap();
        assert_eq!(mark(root, "a"), Mark::Unknown);
    }
}
