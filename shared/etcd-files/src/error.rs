// SPDX-License-Identifier: Apache-2.0

use std::io;
use std::path::PathBuf;

use thiserror::Error;

/// Why a file of etcd could not be looked at; damage inside a readable file is a
/// [`Fault`](super::Fault), not an error.
#[derive(Debug, Error)]
pub enum DbError {
    /// Nothing is there.
    #[error("no such file or directory: \"{}\"", path.display())]
    NotFound {
        /// The path asked for.
        path: PathBuf,
    },
    /// The operating system refused or failed.
    #[error("cannot read \"{}\"", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// What it said.
        source: io::Error,
    },
    /// A directory without etcd's files in it.
    #[error("\"{}\" contains no etcd data: it has neither member/snap/db nor a WAL", path.display())]
    NotADataDir {
        /// The directory.
        path: PathBuf,
    },
    /// A file that is neither a database, a WAL segment nor a raft snapshot.
    #[error("\"{}\" is not an etcd file: {why}", path.display())]
    NotEtcd {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        why: String,
    },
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
