// SPDX-License-Identifier: Apache-2.0

use serde::Serialize;

use super::fault::Severity;

/// A fault of a WAL segment, of a raft snapshot, or between the files of a data dir.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct FileFault {
    /// What is wrong.
    #[serde(flatten)]
    pub kind: FileFaultKind,
    /// How bad.
    pub severity: Severity,
    /// The kind in words.
    pub words: String,
    /// The file, by name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// Byte offset in it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offset: Option<u64>,
    /// What etcd says when it starts on these files; empty when it does not notice.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub etcd_says: Vec<String>,
    /// Whether it is of a segment that holds no entry which the member still needs.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_before_start: bool,
}

/// One kind of damage outside the database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum FileFaultKind {
    /// The checksum of a record does not fit.
    RecordCrc {
        /// What the record says.
        stored: u32,
        /// What the chain gives.
        computed: u32,
    },
    /// The checksum a segment begins with is not the one the segment before ended with.
    ChainCrc {
        /// What the segment begins with.
        stored: u32,
        /// What the segment before ended with.
        computed: u32,
    },
    /// A record cannot be decoded, or is of no known type.
    RecordBroken {
        /// What is wrong.
        why: String,
    },
    /// A record claims more bytes than are left of the file, or than etcd ever writes.
    RecordTooLong {
        /// Bytes claimed.
        bytes: u64,
        /// Bytes left.
        left: u64,
    },
    /// The last record of the last segment was not written completely: normal after a crash.
    TornTail,
    /// It looks like that, but whole records follow within the bytes that it claims.
    BrokenLength {
        /// Where the first of them begins.
        follows_at: u64,
    },
    /// Zeros or a torn record end the log, and whole records follow them.
    RecordsBehindEnd {
        /// Where the first of them begins.
        follows_at: u64,
    },
    /// The last segment ends with its last record, without the space etcd reserves ahead.
    NoReservedSpace,
    /// The last segment is full. etcd starts a new one as soon as that happens.
    LastSegmentFull,
    /// Bytes behind the end of the log.
    BytesBehindEnd,
    /// A segment is missing between two others.
    SequenceGap {
        /// The number expected.
        expected: u64,
        /// The number found.
        found: u64,
    },
    /// The segments begin after the entry the member has to start from.
    StartMissing {
        /// The snapshot's index, 0 without one.
        snapshot_index: u64,
        /// The first index of the first segment.
        first_index: u64,
    },
    /// Two segments belong to different members or clusters.
    MetadataConflict,
    /// Entry indexes jump.
    EntryGap {
        /// The entry before.
        after: u64,
        /// The one that follows.
        found: u64,
    },
    /// The hard state says more is committed than the log holds.
    CommitPastEnd {
        /// What is committed.
        commit: u64,
        /// The last entry.
        last_index: u64,
    },
    /// The database holds entries that the log no longer has.
    DatabaseAheadOfWal {
        /// The last entry applied to the database.
        consistent_index: u64,
        /// The last entry of the log.
        last_index: u64,
    },
    /// No segment at all.
    WalMissing,
    /// A raft snapshot whose checksum does not fit.
    SnapshotCrc {
        /// What the file says.
        stored: u32,
        /// What its bytes give.
        computed: u32,
    },
    /// A raft snapshot that cannot be decoded.
    SnapshotBroken {
        /// What is wrong.
        why: String,
    },
    /// The name and the content of a raft snapshot disagree.
    SnapshotName {
        /// The index inside.
        index: u64,
        /// The term inside.
        term: u64,
    },
    /// The log does not know the raft snapshot.
    SnapshotNotInWal {
        /// Its index.
        index: u64,
        /// Whether the member can start without it: from an older one, or from the first entry.
        is_passed_over: bool,
    },
    /// The database is older than the raft snapshot, and the database that came with the
    /// snapshot is not there.
    SnapshotDatabaseMissing {
        /// The snapshot's index.
        index: u64,
        /// The last entry applied to the database.
        consistent_index: u64,
    },
    /// The database that came with the raft snapshot, which etcd would take, is damaged.
    SnapshotDatabaseDamaged {
        /// The snapshot's index.
        index: u64,
        /// The first fault in it.
        why: String,
    },
    /// There is a log but no database.
    DatabaseMissing,
    /// A file etcd put aside as broken, or left behind.
    LeftOver,
    /// The operating system could not read it.
    Unreadable {
        /// What it said.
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

    fn words(&self) -> String {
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
            words: kind.words(),
            kind,
            file: None,
            offset: None,
            etcd_says: Vec::new(),
            is_before_start: false,
        }
    }

    /// Makes it a fault of a segment before the one that the member starts from. From 3.4.8 on etcd
    /// looks through all of them for snapshots first, and ends at a fault (`wal.ValidSnapshotEntries`).
    pub(crate) fn set_before_start(&mut self) {
        self.is_before_start = true;
        self.words
            .push_str("; the member starts from a later segment, but etcd reads this one, too");
    }

    #[must_use]
    pub(crate) fn of(mut self, file: &str) -> Self {
        self.file = Some(file.to_owned());
        self
    }

    #[must_use]
    pub(crate) fn at(mut self, offset: u64) -> Self {
        self.offset = Some(offset);
        self
    }

    #[must_use]
    pub(crate) fn says(mut self, texts: &[&str]) -> Self {
        self.etcd_says = texts.iter().map(|text| (*text).to_owned()).collect();
        self
    }
}
