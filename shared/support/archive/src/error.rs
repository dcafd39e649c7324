// SPDX-License-Identifier: Apache-2.0

//! Why no snapshot was taken from a packed file. None of these shows that the snapshot is damaged.

use std::io;
use std::path::PathBuf;

use base::error::{Explain, Kind};
use thiserror::Error;

use crate::format::Packing;
use crate::unpack::MAX_ENTRIES;

#[derive(Debug, Error)]
#[error("cannot unpack \"{}\"", path.display())]
pub struct UnpackError {
    pub(crate) path: PathBuf,
    pub(crate) packing: Packing,
    #[source]
    pub problem: Problem,
}

#[derive(Debug, Error)]
pub enum Problem {
    #[error("it is {}", .0.description())]
    Unsupported(Packing),
    #[error("it is a zip file with a password")]
    Password,
    #[error("it is a zip file with the compression method {0}")]
    ZipMethod(String),
    #[error("it holds a data directory, whose latest writes can be in its log only")]
    DataDirectory,
    #[error("it holds a file that is {}", .0.description())]
    Nested(Packing),
    #[error("it contains several snapshots")]
    SeveralSnapshots,
    #[error("it has more than {MAX_ENTRIES} entries")]
    TooManyEntries,
    #[error("it does not contain a file that begins like an etcd snapshot")]
    NoSnapshot,
    /// It was read whole, and is certainly no backup.
    #[error("it does not contain an etcd snapshot, but only text files")]
    OnlyText,
    /// The file is damaged or beyond a limit, or the disk is full.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl UnpackError {
    /// The [id](Explain::id) of the errors for a file that may hold a usable backup.
    pub const NOT_READ: &str = "archive-not-read";
}

impl Explain for UnpackError {
    fn kind(&self) -> Kind {
        Kind::Unknown
    }

    fn hint(&self) -> Option<String> {
        let next = match self.problem {
            Problem::Io(_) | Problem::OnlyText => return None,
            Problem::DataDirectory => "the directory that contains `member`",
            Problem::SeveralSnapshots => "the snapshot that you need",
            _ => "the result",
        };
        let command = self.packing.unpack_command(&self.path);
        Some(format!("Unpack it with `{command}`, and name {next}."))
    }

    fn id(&self) -> Option<&'static str> {
        (!matches!(self.problem, Problem::Io(_) | Problem::OnlyText)).then_some(Self::NOT_READ)
    }
}
