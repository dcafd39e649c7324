// SPDX-License-Identifier: Apache-2.0

//! The errors that prevent a check of etcd's files.

use std::io;
use std::path::PathBuf;

use thiserror::Error;

/// A failure to find or open etcd's files. Damage within a file is a [`Fault`](super::Fault).
#[derive(Debug, Error)]
pub enum DbError {
    #[error("no such file or directory: \"{}\"", path.display())]
    NotFound { path: PathBuf },
    #[error("cannot read \"{}\"", path.display())]
    Io { path: PathBuf, source: io::Error },
    #[error("\"{}\" contains no etcd data: it has neither member/snap/db nor a WAL", path.display())]
    NotADataDir { path: PathBuf },
    #[error("\"{}\" is not an etcd file: {why}", path.display())]
    NotEtcd { path: PathBuf, why: String },
}

impl DbError {
    pub(crate) fn io(path: impl Into<PathBuf>, source: io::Error) -> Self {
        let path = path.into();
        if source.kind() == io::ErrorKind::NotFound {
            Self::NotFound { path }
        } else {
            Self::Io { path, source }
        }
    }
}
