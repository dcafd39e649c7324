// SPDX-License-Identifier: Apache-2.0

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use cli::system::{make_private_folder, private_file};

use super::error::RehearsalError;
use engine::journal::{JournalError, runs_directory};

/// Held by the process of the rehearsal: whether it is free tells a killed run from one that goes on.
const LOCK: &str = "lock";
/// There where the cluster was kept on purpose.
const KEPT: &str = "kept";
/// The address of the engine.
const ENGINE: &str = "engine";

/// `$XDG_STATE_HOME/kubectl-etcd/rehearsals`: one folder per rehearsal while it lasts.
///
/// # Errors
/// No home folder.
pub fn rehearsals_directory() -> Result<PathBuf, JournalError> {
    let runs = runs_directory()?;
    Ok(runs.with_file_name("rehearsals"))
}

/// A rehearsal's own folder: journal and snapshot of its replacement, and the mark that it lives.
#[derive(Debug)]
pub struct Directory {
    path: PathBuf,
    /// The lock is as long as this is open.
    _lock: File,
}

/// What can be seen of a rehearsal's folder from outside.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mark {
    /// A process works on it.
    GoesOn,
    /// Kept on purpose.
    Kept,
    /// Its process ended without removing it.
    LeftOver,
    /// Not begun here: whether it goes on cannot be told.
    Unknown,
}

impl Directory {
    /// Makes the folder (0700) and takes its lock.
    ///
    /// # Errors
    /// It cannot be written, or is another process's.
    pub fn make(root: &Path, id: &str, engine: &str) -> Result<Self, RehearsalError> {
        let path = root.join(id);
        make_private_folder(&path).map_err(unusable(&path))?;
        let folder = Self::take(root, id)?;
        fs::write(path.join(ENGINE), engine).map_err(unusable(&path))?;
        Ok(folder)
    }

    /// Takes over the folder of a rehearsal whose process has ended.
    ///
    /// # Errors
    /// It cannot be opened, or is another process's.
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

    /// Its path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Marks it as kept on purpose.
    ///
    /// # Errors
    /// It cannot be written.
    pub fn keep(&self) -> Result<(), RehearsalError> {
        fs::write(self.path.join(KEPT), "").map_err(unusable(&self.path))
    }

    /// Removes it with everything in it.
    ///
    /// # Errors
    /// It cannot be removed.
    pub fn remove(self) -> Result<(), RehearsalError> {
        match fs::remove_dir_all(&self.path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(unusable(&self.path)(error))
            }
            _ => Ok(()),
        }
    }
}

/// The ids that have a folder here and were made on this engine.
pub fn known(root: &Path, engine: &str) -> Vec<String> {
    let entries = fs::read_dir(root).into_iter().flatten().flatten();
    entries
        .filter(|entry| {
            fs::read_to_string(entry.path().join(ENGINE)).is_ok_and(|known| known == engine)
        })
        .filter_map(|entry| entry.file_name().into_string().ok())
        .collect()
}

/// What the folder of a rehearsal says of it.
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

    /// A program that another test starts has all locks, too, until it runs.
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
