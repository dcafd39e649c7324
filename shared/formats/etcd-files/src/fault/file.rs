// SPDX-License-Identifier: Apache-2.0

//! The faults outside the database, with their severities and descriptions.

use serde::Serialize;

use super::kind::Severity;

/// A fault in a WAL segment or raft snapshot, or a disagreement between a member's files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct FileFault {
    #[serde(flatten)]
    pub kind: FileFaultKind,
    pub severity: Severity,
    /// A description of `kind`.
    pub words: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offset: Option<u64>,
    /// etcd's predicted messages at start-up. Empty if etcd does not notice the fault.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub etcd_says: Vec<String>,
    /// Whether the fault is in a segment whose entries the member no longer needs.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_before_start: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum FileFaultKind {
    /// A record's checksum does not match the running checksum.
    RecordCrc {
        stored: u32,
        computed: u32,
    },
    /// A segment's initial checksum differs from the previous segment's final one.
    ChainCrc {
        stored: u32,
        computed: u32,
    },
    RecordBroken {
        why: String,
    },
    /// A record's length exceeds the `left` bytes of the file, or any length that etcd writes.
    RecordTooLong {
        bytes: u64,
        left: u64,
    },
    /// The last record of the last segment was not written completely: normal after a crash.
    TornTail,
    /// A record looks torn, but its claimed length covers a complete record at `follows_at`.
    BrokenLength {
        follows_at: u64,
    },
    /// Zeros or a torn record end the WAL, but a complete record follows at `follows_at`.
    RecordsBehindEnd {
        follows_at: u64,
    },
    /// The last segment lacks the space that etcd preallocates.
    NoReservedSpace,
    /// The last segment is full. etcd starts a new one at that point, so a newer one is probably missing.
    LastSegmentFull,
    BytesBehindEnd,
    SequenceGap {
        expected: u64,
        found: u64,
    },
    /// The segments begin after the entry the member has to start from.
    StartMissing {
        /// The snapshot's index, 0 without one.
        snapshot_index: u64,
        /// The first index of the first segment.
        first_index: u64,
    },
    MetadataConflict,
    EntryGap {
        after: u64,
        found: u64,
    },
    CommitPastEnd {
        commit: u64,
        last_index: u64,
    },
    DatabaseAheadOfWal {
        /// The last entry applied to the database.
        consistent_index: u64,
        last_index: u64,
    },
    WalMissing,
    SnapshotCrc {
        stored: u32,
        computed: u32,
    },
    SnapshotBroken {
        why: String,
    },
    SnapshotName {
        index: u64,
        term: u64,
    },
    SnapshotNotInWal {
        index: u64,
        /// Whether etcd skips the snapshot, because it can start from an older one or from the first entry.
        is_passed_over: bool,
    },
    /// The database is older than the raft snapshot, and the snapshot's `.snap.db` is missing.
    SnapshotDatabaseMissing {
        index: u64,
        /// The last entry applied to the database.
        consistent_index: u64,
    },
    /// The `.snap.db` that etcd would start from is damaged.
    SnapshotDatabaseDamaged {
        index: u64,
        /// The first fault in it.
        why: String,
    },
    DatabaseMissing,
    /// A temporary or `.broken` file that etcd left behind.
    LeftOver,
    Unreadable {
        error: String,
    },
}

impl FileFaultKind {
    fn severity(&self) -> Severity {
        match self {
            Self::BytesBehindEnd | Self::LeftOver => Severity::Note,
            Self::TornTail
            | Self::NoReservedSpace
            | Self::LastSegmentFull
            | Self::RecordsBehindEnd { .. }
            | Self::SnapshotName { .. }
            | Self::SnapshotNotInWal {
                is_passed_over: true,
                ..
            } => Severity::Warning,
            _ => Severity::Damage,
        }
    }

    fn description(&self) -> String {
        match self {
            Self::RecordCrc { .. } => "the checksum of a record does not match its data".to_owned(),
            Self::ChainCrc { .. } => {
                "the segment does not continue the one before it (checksum chain)".to_owned()
            }
            Self::RecordBroken { why } => format!("a record cannot be read: {why}"),
            Self::RecordTooLong { bytes, left } => {
                format!("a record claims {bytes} bytes, but only {left} remain in the file")
            }
            Self::TornTail => "the last record is incomplete, which is normal after a crash; etcd \
                 discards it, which is safe unless this member had acknowledged it"
                .to_owned(),
            Self::BrokenLength { follows_at } => format!(
                "the length of a record is wrong: it covers complete records that start at offset \
                 {follows_at}; etcd treats this as an incomplete write and discards them"
            ),
            Self::RecordsBehindEnd { follows_at } => format!(
                "the WAL ends here, but complete records follow at offset {follows_at}; etcd \
                 discards them at startup, although this member may have acknowledged them"
            ),
            Self::NoReservedSpace => {
                "the last segment has no preallocated space: it was truncated \
                 or repaired, and acknowledged entries may be missing"
                    .to_owned()
            }
            Self::LastSegmentFull => "the last segment is full, so a newer one was probably \
                 removed, and acknowledged entries may be missing"
                .to_owned(),
            Self::BytesBehindEnd => {
                "an incomplete write left data after the end of the WAL".to_owned()
            }
            Self::SequenceGap { expected, found } => {
                format!("segment {expected:016x} is missing: {found:016x} follows")
            }
            Self::StartMissing {
                snapshot_index,
                first_index,
            } => format!(
                "the WAL begins at entry {first_index}, but the member must start from entry \
                 {snapshot_index}"
            ),
            Self::MetadataConflict => {
                "two segments belong to different members or clusters".to_owned()
            }
            Self::EntryGap { after, found } => {
                format!("entry {found} follows entry {after}: those between are missing")
            }
            Self::CommitPastEnd { commit, last_index } => format!(
                "entry {commit} is committed but the WAL ends at {last_index}: acknowledged \
                 entries are missing"
            ),
            Self::DatabaseAheadOfWal {
                consistent_index,
                last_index,
            } => format!(
                "the database holds entry {consistent_index} but the WAL ends at {last_index}: \
                 acknowledged entries are missing from the WAL"
            ),
            Self::WalMissing => {
                "there is no WAL segment: etcd would create a new WAL next to the old data"
                    .to_owned()
            }
            Self::SnapshotCrc { .. } => {
                "the checksum of the raft snapshot does not match its data".to_owned()
            }
            Self::SnapshotBroken { why } => format!("the raft snapshot cannot be read: {why}"),
            Self::SnapshotName { index, term } => {
                format!(
                    "the raft snapshot has index {index} and term {term}, which do not match its file name"
                )
            }
            Self::SnapshotNotInWal {
                index,
                is_passed_over,
            } => {
                let rest = if *is_passed_over {
                    "; this is normal after a crash, and etcd 3.4.8 and later skip it"
                } else {
                    ", or of an older one to start from"
                };
                format!("the WAL has no record of the raft snapshot at index {index}{rest}")
            }
            Self::SnapshotDatabaseMissing {
                index,
                consistent_index,
            } => format!(
                "the database (entry {consistent_index}) is older than the raft snapshot (entry \
                 {index}), and \"{index:016x}.snap.db\" is missing"
            ),
            Self::SnapshotDatabaseDamaged { index, why } => format!(
                "the database that came with the raft snapshot of entry {index}, which etcd would \
                 start from, is damaged: {why}"
            ),
            Self::DatabaseMissing => "there is a WAL but no database \"db\"".to_owned(),
            Self::LeftOver => "etcd left this temporary or damaged file behind".to_owned(),
            Self::Unreadable { error } => format!("it cannot be read: {error}"),
        }
    }
}

impl FileFault {
    pub(crate) fn new(kind: FileFaultKind) -> Self {
        Self {
            severity: kind.severity(),
            words: kind.description(),
            kind,
            file: None,
            offset: None,
            etcd_says: Vec::new(),
            is_before_start: false,
        }
    }

    pub(crate) fn unreadable(file: &str, error: impl ToString) -> Self {
        let error = error.to_string();
        Self::new(FileFaultKind::Unreadable { error }).in_file(file)
    }

    /// Marks the fault as lying in a segment before the one that the member starts from. The fault still
    /// stops etcd 3.4.8 and later, which search all segments for snapshots (`wal.ValidSnapshotEntries`).
    pub(crate) fn set_before_start(&mut self) {
        self.is_before_start = true;
        self.words
            .push_str("; the member starts from a later segment, but etcd reads this one, too");
    }

    #[must_use]
    pub(crate) fn in_file(mut self, file: &str) -> Self {
        self.file = Some(file.to_owned());
        self
    }

    #[must_use]
    pub(crate) fn at_offset(mut self, offset: u64) -> Self {
        self.offset = Some(offset);
        self
    }

    #[must_use]
    pub(crate) fn with_messages(mut self, texts: &[&str]) -> Self {
        self.etcd_says = texts.iter().map(|text| (*text).to_owned()).collect();
        self
    }
}
