// SPDX-License-Identifier: Apache-2.0

//! Writes the keys that the user should review (`doubts`), and the unconfirmed records (`withheld`), which
//! were kept out of the rebuilt database for lack of evidence.

use std::io::{self, BufWriter, Write as _};
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use etcd_files::Source as _;
use etcd_files::format::{KeyValue, resource_of};

use crate::error::SalvageError;
use crate::salvage::Salvage;
use crate::snapshot::create_private_file;
use crate::summary::unconfirmed_file;

/// The review file lists these resources first, because a wrong object among them can grant access.
const REVIEWED_FIRST: [&str; 7] = [
    "clusterrolebindings",
    "clusterroles",
    "rolebindings",
    "roles",
    "mutatingwebhookconfigurations",
    "validatingwebhookconfigurations",
    "secrets",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReviewReason {
    OtherCopy,
    ForeignPage,
    Unlinked,
    PossiblyDeleted,
    Disputed,
    Damaged,
    Withheld,
    BrokenHistory,
    ForceRemoved,
    FromLog,
    DeletedInLog,
    DiffersFromReplay,
    PossiblyDenied,
}

impl ReviewReason {
    fn reason(self) -> &'static str {
        match self {
            Self::OtherCopy => "has a less credible copy with another value, and may be garbled",
            Self::ForeignPage => {
                "holds what looks like a page of other records, and may be garbled"
            }
            Self::Unlinked => {
                "comes from an unlinked page or an old backup, and may be outdated, deleted or forged"
            }
            Self::PossiblyDeleted => {
                "may be a deleted key, because its record is older than the last compaction and no current tree links it. It may also be outdated or forged"
            }
            Self::Disputed => "has copies that differ, and may be garbled",
            Self::Damaged => "has a damaged newest record, and may be outdated or missing",
            Self::Withheld => {
                "has an unconfirmed record that was not used, and may be outdated, deleted or missing"
            }
            Self::BrokenHistory => {
                "has writes that do not follow from each other, so a record may be lost or have a wrong name"
            }
            Self::ForceRemoved => {
                "has a write that `--force-new-cluster` removed from the log, and may be outdated or missing"
            }
            Self::FromLog => "was taken from a request in the log",
            Self::DeletedInLog => "has a request in the log that deletes it",
            Self::DiffersFromReplay => "has a record that the replay did not reproduce",
            Self::PossiblyDenied => "is in a transaction that the replay may have denied",
        }
    }
}

impl Salvage {
    /// Writes the keys to review, one on each line and followed by a tab and the reason. Any unconfirmed
    /// records go to the [`unconfirmed_file`] beside it.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn write_review(&self, path: &Path) -> Result<(), SalvageError> {
        self.write_doubts(path)
            .map_err(SalvageError::writing(path))?;
        if self.plan.keys.withheld.is_empty() {
            return Ok(());
        }
        let path = unconfirmed_file(path);
        self.write_withheld(&path)
            .map_err(SalvageError::writing(&path))
    }

    fn write_doubts(&self, path: &Path) -> io::Result<()> {
        let doubts = self.plan.keys.doubts.iter();
        let mut doubts: Vec<_> = doubts
            .map(|(key, why)| (self.inputs.keys.name(*key), why))
            .collect();
        doubts.sort_by_cached_key(|(key, _)| {
            let resource = resource_of(key).map_or_default(|object| object.resource);
            let rank = REVIEWED_FIRST.iter().position(|first| *first == resource);
            (rank.unwrap_or(REVIEWED_FIRST.len()), *key)
        });
        let mut out = BufWriter::new(create_private_file(path)?);
        for (key, doubt) in doubts {
            writeln!(out, "{}\t{}", key.escape_ascii(), doubt.reason())?;
        }
        out.flush()
    }

    /// Writes the unconfirmed records, one on each line: key, revision, action and base64 value.
    fn write_withheld(&self, path: &Path) -> io::Result<()> {
        let mut out = BufWriter::new(create_private_file(path)?);
        for record in &self.plan.keys.withheld {
            let mut bytes = vec![0; record.bytes as usize];
            let bolt = &self.inputs.databases[usize::from(record.database)].bolt;
            bolt.source.read_exact_at(record.offset, &mut bytes)?;
            let kv = KeyValue::parse(&bytes, record.bytes.into()).unwrap_or_default();
            let action = if record.revision.is_tombstone {
                "delete"
            } else {
                "put"
            };
            let (key, revision) = (kv.key.escape_ascii(), record.revision.main);
            let value = STANDARD.encode(kv.value);
            writeln!(out, "{key}\t{revision}\t{action}\t{value}")?;
        }
        out.flush()
    }
}
