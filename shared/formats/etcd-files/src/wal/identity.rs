// SPDX-License-Identifier: Apache-2.0

//! Reads the member and cluster ids from a WAL.

use std::path::{Path, PathBuf};

use prost::Message as _;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::frame::{Frame, frame_at};
use super::record::{Metadata, RecordKind};
use super::segment::list_segments;
use crate::read_ahead::ReadAheadBuffer;
use crate::source::{FileSource, Source};

/// The ids that every WAL segment records at its start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WalIdentity {
    #[serde(with = "crate::hex_id")]
    pub member_id: u64,
    #[serde(with = "crate::hex_id")]
    pub cluster_id: u64,
}

#[derive(Debug, Error)]
pub enum WalIdentityError {
    #[error("no WAL segment in \"{}\"", dir.display())]
    NoSegment { dir: PathBuf },
    #[error("cannot read \"{}\"", path.display())]
    Io {
        path: PathBuf,
        source: std::io::Error,
    },
    #[error("the data is not a WAL segment")]
    NotASegment,
}

/// Reads the member and cluster ids from the newest segment in `dir`.
pub fn wal_identity(dir: &Path) -> Result<WalIdentity, WalIdentityError> {
    let io_error_for = |path: &Path| {
        let path = path.to_owned();
        move |source| WalIdentityError::Io { path, source }
    };
    let segments = list_segments(dir).map_err(io_error_for(dir))?;
    let newest = segments.last();
    let newest = newest.ok_or_else(|| WalIdentityError::NoSegment {
        dir: dir.to_owned(),
    })?;
    let path = dir.join(&newest.name);
    let file = FileSource::open(&path).map_err(io_error_for(&path))?;
    read_identity(&file).ok_or(WalIdentityError::NotASegment)
}

/// Reads the member and cluster ids from a segment. Its first few hundred bytes are enough.
pub fn parse_wal_identity(segment: &[u8]) -> Result<WalIdentity, WalIdentityError> {
    read_identity(&segment).ok_or(WalIdentityError::NotASegment)
}

fn read_identity(source: &dyn Source) -> Option<WalIdentity> {
    let mut reader = ReadAheadBuffer::new(source);
    let mut offset = 0;
    // The metadata is normally the second record, after a checksum, so four records are enough to search.
    for _ in 0..4 {
        let Frame::Record(record, next) = frame_at(&mut reader, offset) else {
            return None;
        };
        if record.known_kind()? == RecordKind::Metadata {
            return parse_metadata(record.data());
        }
        offset = next;
    }
    None
}

pub(crate) fn parse_metadata(data: &[u8]) -> Option<WalIdentity> {
    let metadata = Metadata::decode(data).ok()?;
    Some(WalIdentity {
        member_id: metadata.node_id,
        cluster_id: metadata.cluster_id,
    })
}
