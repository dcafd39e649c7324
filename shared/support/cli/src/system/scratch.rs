// SPDX-License-Identifier: Apache-2.0

//! A private directory for copies of etcd's files.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, PoisonError};
use std::{fs, io};

use super::{Lock, create_private_dir, private_file};

const PREFIX: &str = ".recover-copies-";

static CREATED: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

/// After an interruption, a thread can still write into a directory that was dropped, which creates it again.
pub(crate) fn remove_scratch_directories() {
    for path in &*CREATED.lock().unwrap_or_else(PoisonError::into_inner) {
        let _ = fs::remove_dir_all(path);
    }
}

/// It is removed on drop or, after a kill, by the next `create`.
pub struct ScratchDirectory {
    pub path: PathBuf,
    lock: Option<Lock>,
}

impl ScratchDirectory {
    pub fn create(parent: &Path) -> io::Result<Self> {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let lock = |directory: &Path, is_new| {
            let path = directory.join("lock");
            let file = private_file().write(true).create(is_new).open(&path)?;
            Lock::try_acquire(&path, &file)
        };
        for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
            let is_scratch = entry.file_name().to_string_lossy().starts_with(PREFIX);
            // If its lock can be taken, the process that created the directory has ended.
            if is_scratch && matches!(lock(&entry.path(), /* is_new */ false), Ok(Some(_))) {
                let _ = fs::remove_dir_all(entry.path());
            }
        }
        let number = COUNT.fetch_add(1, Ordering::Relaxed);
        let path = parent.join(format!("{PREFIX}{}-{number}", std::process::id()));
        create_private_dir(&path)?;
        (CREATED.lock().unwrap_or_else(PoisonError::into_inner)).insert(path.clone());
        let lock = lock(&path, /* is_new */ true)?;
        lock.is_some().ok_or(io::ErrorKind::ResourceBusy)?;
        Ok(Self { path, lock })
    }
}

impl Drop for ScratchDirectory {
    fn drop(&mut self) {
        self.lock = None;
        let _ = fs::remove_dir_all(&self.path);
    }
}
