// SPDX-License-Identifier: Apache-2.0

//! An unpacked snapshot that is only needed while the command runs.

use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

use crate::error::UnpackError;
use crate::unpack::{extract, unpack_with};

/// A private file in the system's temporary directory. It is removed on drop.
pub struct TemporarySnapshot {
    path: PathBuf,
    /// Keeps the file open and in place until this value is dropped.
    _file: Box<dyn Send + Sync>,
}

impl TemporarySnapshot {
    /// Unpacks the snapshot in `archive`. Returns `None` if that is not packed.
    ///
    /// # Errors
    /// See [`Problem`](crate::Problem).
    pub fn unpack(archive: &Path) -> Result<Option<Self>, UnpackError> {
        unpack_with(archive, |packing| {
            let (mut file, temp_path) = NamedTempFile::new()?.into_parts();
            let (path, temp_path) = unlink_if_possible(&file, temp_path);
            extract(archive, packing, &mut file, &std::env::temp_dir())?;
            Ok(Self {
                path,
                _file: Box::new((file, temp_path)),
            })
        })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }
}

/// Returns a path to the file, and its name if that must still be removed. On Linux the name is removed
/// at once, so that not even a killed process leaves Secrets behind.
#[cfg_attr(not(target_os = "linux"), expect(unused_variables))]
fn unlink_if_possible(
    file: &std::fs::File,
    temp_path: tempfile::TempPath,
) -> (PathBuf, Option<tempfile::TempPath>) {
    #[cfg(target_os = "linux")]
    {
        use std::os::fd::AsRawFd as _;
        let path = PathBuf::from(format!("/proc/self/fd/{}", file.as_raw_fd()));
        if path.exists() {
            // Dropping `temp_path` unlinks the file.
            return (path, None);
        }
    }
    (temp_path.to_path_buf(), Some(temp_path))
}
