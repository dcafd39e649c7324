// SPDX-License-Identifier: Apache-2.0

//! Opens what the user has named as etcd's data on this machine.

use std::fs;
use std::path::{Path, PathBuf};

use archive::{Format, TemporarySnapshot, is_companion};
use base::error::ShownError;
use base::shell::quote;
use etcd_files::DbError;
use etcd_files::format::find_files;

use super::StoredData;

/// A data directory or one of etcd's files, which is unpacked if necessary.
pub struct LocalInput {
    name: PathBuf,
    unpacked: Option<TemporarySnapshot>,
}

impl LocalInput {
    pub fn open(given: &Path) -> Result<Self, ShownError> {
        let name = Self::find(given)?;
        let unpacked = TemporarySnapshot::unpack(&name)?;
        Ok(Self { name, unpacked })
    }

    /// Returns `given`, or the backup in it if it is a directory with just one. Refuses a URL.
    pub fn find(given: &Path) -> Result<PathBuf, ShownError> {
        match find_files(given, /* wal_dir */ None) {
            Err(DbError::NotFound { .. }) if given.to_string_lossy().contains("://") => {
                Err(url_error(given))
            }
            Err(DbError::NotADataDir { .. }) => only_backup_in(given),
            _ => Ok(given.to_owned()),
        }
    }

    /// The file or directory as the user knows it.
    pub fn name(&self) -> &Path {
        &self.name
    }

    /// Where the data can be read for as long as this value exists.
    pub fn path(&self) -> &Path {
        self.unpacked
            .as_ref()
            .map_or(&self.name, TemporarySnapshot::path)
    }

    pub fn data(&self) -> StoredData {
        StoredData::local(&self.name.to_string_lossy(), self.path())
    }

    /// Makes an error name the user's file instead of the unpacked copy.
    pub fn named_in(&self, error: impl Into<ShownError>) -> ShownError {
        error
            .into()
            .with_name_replaced(&self.path().to_string_lossy(), &self.name.to_string_lossy())
    }
}

fn url_error(url: &Path) -> ShownError {
    let url = url.to_string_lossy();
    let download = match url.split_once("://") {
        Some(("s3", _)) => format!(" with `aws s3 cp {} .`", quote(&url)),
        Some(("gs", _)) => format!(" with `gcloud storage cp {} .`", quote(&url)),
        _ => String::new(),
    };
    ShownError::unknown(format!("{url:?} is a URL, and only files are read"))
        .with_hint(format!("Download it{download}, and name the copy."))
}

/// Any file that may be a backup counts, so that a readable one is never taken in place of a newer one.
fn only_backup_in(directory: &Path) -> Result<PathBuf, ShownError> {
    let (mut candidates, mut has_backup) = (Vec::new(), false);
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let path = entry.path();
        let format = Format::of_file(&path);
        if format != Some(Format::Text)
            && !is_companion(&path.to_string_lossy())
            && !path.ends_with("lost+found")
        {
            has_backup |= matches!(format, Some(Format::Database | Format::Packed(_)));
            candidates.push(path);
        }
    }
    match &candidates[..] {
        [only] if has_backup => Ok(only.clone()),
        _ if has_backup => Err(ShownError::unknown(format!(
            "{directory:?} is not a data directory, and has {} entries that may be backups",
            candidates.len()
        ))
        .with_hint(format!(
            "Name one of them. `ls -lt {}` lists the newest first.",
            quote(&directory.to_string_lossy())
        ))),
        _ => Err(DbError::NotADataDir {
            path: directory.to_owned(),
        }
        .into()),
    }
}
