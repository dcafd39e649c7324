// SPDX-License-Identifier: Apache-2.0

//! The exit codes and next commands that belong to this crate's errors.

use std::io;

use base::error::{Explain, Kind};

use crate::{DbError, WalIdentityError};

impl Explain for DbError {
    fn kind(&self) -> Kind {
        // A missing or unreadable file shows nothing about the member's health.
        Kind::Unknown
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::NotFound { .. } | Self::NotADataDir { .. } => Some(
                "pass a database file, a snapshot or a data directory, for example:\n  \
                 kubectl etcd-health db /var/lib/etcd"
                    .to_owned(),
            ),
            Self::Io { source, .. } if source.kind() == io::ErrorKind::PermissionDenied => Some(
                "only the owner can read etcd's files; run this command with `sudo`".to_owned(),
            ),
            Self::Io { .. } | Self::NotEtcd { .. } => None,
        }
    }
}

impl Explain for WalIdentityError {
    fn kind(&self) -> Kind {
        Kind::Unknown
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::NoSegment { dir } | Self::Io { path: dir, .. } => {
                Some(format!("check it with `ls -l {}`", dir.display()))
            }
            Self::NotASegment => None,
        }
    }
}
