// SPDX-License-Identifier: Apache-2.0
//! File locks that exclude other processes.

use std::fs::{File, TryLockError};
use std::io;
use std::path::Path;

/// An exclusive lock on a file, held until it is dropped. Other processes can still read the file.
#[derive(Debug)]
pub struct Lock {
    _lock_file: File,
}

impl Lock {
    /// Locks `file`, which is open at `path`. Returns `None` if another process holds the lock.
    pub fn try_acquire(path: &Path, file: &File) -> io::Result<Option<Self>> {
        let lock_file = open_lock_file(path, file)?;
        match lock_file.try_lock() {
            Ok(()) => Ok(Some(Self {
                _lock_file: lock_file,
            })),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }
}

#[cfg(unix)]
fn open_lock_file(_: &Path, file: &File) -> io::Result<File> {
    file.try_clone()
}

/// Opens a separate lock file, because a Windows lock also blocks readers.
#[cfg(not(unix))]
fn open_lock_file(path: &Path, _: &File) -> io::Result<File> {
    let mut name = path.as_os_str().to_owned();
    name.push(".lock");
    super::private_file().write(true).create(true).open(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lock_is_exclusive_until_dropped_and_allows_reads() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("f");
        std::fs::write(&path, "content").unwrap();
        let open = || File::options().append(true).open(&path).unwrap();
        let first = Lock::try_acquire(&path, &open()).unwrap();
        assert!(first.is_some());
        assert!(Lock::try_acquire(&path, &open()).unwrap().is_none());
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "content");
        drop(first);
        assert!(Lock::try_acquire(&path, &open()).unwrap().is_some());
    }
}
