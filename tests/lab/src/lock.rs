// SPDX-License-Identifier: Apache-2.0

//! One at a time, across processes.

use std::fs::{File, TryLockError};
use std::path::Path;

use crate::error::{LabError, Result};
use crate::files;

/// Holds an exclusive lock on `path` (made if need be) until dropped.
#[derive(Debug)]
pub struct FileLock {
    file: File,
}

impl FileLock {
    /// Waits for the lock.
    ///
    /// # Errors
    /// When the file cannot be made or locked.
    pub fn take(path: &Path) -> Result<Self> {
        files::create_parent(path)?;
        let file = File::create(path).map_err(LabError::file("write", path))?;
        file.lock().map_err(LabError::file("lock", path))?;
        Ok(Self { file })
    }

    /// Takes the lock unless another holder has it.
    pub(crate) fn try_take(path: &Path) -> Result<Option<Self>> {
        let file = File::create(path).map_err(LabError::file("write", path))?;
        match file.try_lock() {
            Ok(()) => Ok(Some(Self { file })),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(LabError::file("lock", path)(error)),
        }
    }

    /// Sets the modification time of the lock file to now.
    pub(crate) fn touch(&self) {
        let _ = self.file.set_modified(std::time::SystemTime::now());
    }
}
