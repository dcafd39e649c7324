// SPDX-License-Identifier: Apache-2.0

//! The errors of a salvage, with their exit codes and hints.

use std::io;
use std::path::{Path, PathBuf};

use base::error::{Explain, Kind};
use etcd_files::DbError;
use thiserror::Error;

use crate::version::MinorVersion;

/// Why no database was written.
#[derive(Debug, Error)]
pub enum SalvageError {
    #[error(transparent)]
    Files(#[from] DbError),
    #[error("cannot write \"{}\"", path.display())]
    Write { path: PathBuf, source: io::Error },
    #[error("the files in \"{}\" changed while they were read", path.display())]
    InUse { path: PathBuf },
    #[error(
        "\"{}\" and \"{}\" belong to different clusters, or record different histories",
        first.display(),
        second.display()
    )]
    DifferentClusters { first: PathBuf, second: PathBuf },
    #[error(
        "no file holds a readable and current copy of etcd's authentication data, and {}",
        if *was_on { "the files show that authentication was on" } else { "a database without it would turn authentication off" }
    )]
    AuthUnreadable { was_on: bool },
    #[error("\"{}\" holds newer authentication data than the result would have", path.display())]
    NewerAuthData { path: PathBuf },
    #[error("the log must be replayed to rebuild this database, and there is no etcd in PATH")]
    NeedsEtcd { version: Option<MinorVersion> },
    #[error("the files are of etcd {version}, which is newer than the plugins")]
    UnknownRelease { version: MinorVersion },
    #[error("the files hold too many records for the {} MB of memory that are available", available_bytes / 1_000_000)]
    OutOfMemory { available_bytes: u64 },
    #[error("\"{}\" is a single segment of a log", path.display())]
    SingleSegment { path: PathBuf },
    #[error("the files hold no records, and no log that can be replayed from its first entry")]
    NoRecords,
    #[error("etcd did not finish the replay in \"{}\"", path.display())]
    NotReplayed { path: PathBuf },
    #[error("the log must be replayed, but no etcd has run on it")]
    ReplaySkipped,
}

impl SalvageError {
    pub(crate) fn reading(path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        |source| Self::Files(DbError::Io { path, source })
    }

    pub(crate) fn writing(path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        |source| Self::Write { path, source }
    }

    pub(crate) fn different_clusters(first: &Path, second: &Path) -> Self {
        let (first, second) = (first.to_owned(), second.to_owned());
        Self::DifferentClusters { first, second }
    }
}

impl Explain for SalvageError {
    fn kind(&self) -> Kind {
        match self {
            Self::Files(error) => error.kind(),
            Self::Write { .. }
            | Self::NotReplayed { .. }
            | Self::ReplaySkipped
            | Self::OutOfMemory { .. } => Kind::Failed,
            Self::SingleSegment { .. } => Kind::Usage,
            Self::InUse { .. }
            | Self::DifferentClusters { .. }
            | Self::AuthUnreadable { .. }
            | Self::NeedsEtcd { .. }
            | Self::NewerAuthData { .. }
            | Self::UnknownRelease { .. }
            | Self::NoRecords => Kind::Refused,
        }
    }

    fn hint(&self) -> Option<String> {
        let hint = match self {
            Self::Files(DbError::NotFound { .. } | DbError::NotADataDir { .. }) => {
                "pass etcd's data directory, such as /var/lib/etcd, or a copy of it"
            }
            Self::Files(error) => return error.hint(),
            Self::Write { .. } => "check the free space and the permissions of that directory",
            Self::InUse { .. } => "stop etcd, or work on a copy of its data directory",
            Self::DifferentClusters { .. } => {
                "compare them with `kubectl etcd-health db DIRECTORY`, and use the files of only one"
            }
            Self::NewerAuthData { .. } => {
                "run `kubectl etcd-replace salvage` on that file alone. If it is damaged or from before a restore, leave it out instead"
            }
            Self::UnknownRelease { .. } => "upgrade the plugins, or restore a backup",
            Self::SingleSegment { .. } => "name the directory that contains it",
            Self::OutOfMemory { .. } => {
                "raise the memory limit, or run `kubectl etcd-replace salvage` on a copy of the files on a larger machine"
            }
            Self::AuthUnreadable { was_on: false } => {
                "if this cluster did not use `etcdctl auth enable`, add `--auth-was-off`. Otherwise, add the files of another member or a recent backup"
            }
            Self::AuthUnreadable { .. } | Self::NoRecords => {
                "add the files of another member or a recent backup, or restore that backup instead"
            }
            Self::NotReplayed { .. } | Self::ReplaySkipped | Self::NeedsEtcd { .. } => {
                "name an etcd of the cluster's version with `--etcd-binary FILE`"
            }
        };
        Some(hint.to_owned())
    }
}
