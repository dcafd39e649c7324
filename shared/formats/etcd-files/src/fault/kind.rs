// SPDX-License-Identifier: Apache-2.0

//! The kinds of database fault, with their severities, JSON names and descriptions.

use serde::Serialize;

use crate::layout::{MetaFault, page_type_name};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// Harmless, but worth knowing.
    Note,
    /// Suspicious, or damage from which etcd recovers.
    Warning,
    /// Data is lost or etcd cannot use the file.
    Damage,
}

/// A kind of database fault. `index` always identifies an element within its page. The high-water mark is the
/// first page id that bbolt has not allocated. An unlinked page is one that the tree does not reference.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum FaultKind {
    /// etcd would create an empty database in this file.
    EmptyFile,
    MetaInvalid {
        /// 0 or 1.
        meta: u8,
        why: MetaFault,
        /// Whether the other meta page is valid, so that the file opens.
        other_is_valid: bool,
    },
    /// The file ends before the high-water mark.
    Truncated {
        file_bytes: u64,
        expected_bytes: u64,
    },
    ZeroedPage,
    WrongPageId {
        found: u64,
    },
    WrongPageType {
        flags: u16,
    },
    AboveHighWater {
        high_water: u64,
    },
    BeyondFile {
        file_pages: u64,
    },
    ReservedPage,
    /// The page has two parents, or is its own ancestor.
    MultipleReferences {
        cycle: bool,
    },
    OverflowOutOfBounds {
        /// The number of overflow pages in the header.
        overflow: u32,
        high_water: u64,
    },
    ElementsOutOfPage {
        count: u16,
        fits: u16,
    },
    /// A key or value is outside the page or overlaps another, or the key exceeds bbolt's limit.
    ElementOutOfBounds {
        index: u16,
        /// The offset of the element's end within the page.
        end: u64,
        /// The size of the page, including overflow.
        page_bytes: u64,
    },
    /// The elements do not follow each other without gaps, or data follows the last one.
    PageLayout {
        /// The first misplaced element, or `count` if data follows the last one.
        index: u16,
        /// The number of elements in the page header.
        count: u16,
    },
    KeyOrder {
        index: u16,
    },
    DuplicateKey {
        index: u16,
    },
    KeyOutOfRange {
        index: u16,
        is_below: bool,
    },
    EmptyBranch,
    TooDeep,
    BucketTooShort {
        bytes: u64,
    },
    InlineBucketBroken {
        why: String,
    },
    NotABucket,
    /// A bucket inside a bucket, which etcd never makes.
    NestedBucket {
        name: String,
    },
    TooManyBuckets,
    Unreadable {
        error: String,
    },
    FreelistBroken {
        why: String,
    },
    ReachableFreed,
    DoubleFreed,
    /// Some pages are neither in a tree nor in the stored free list.
    Leaked {
        pages: u64,
    },
    NotARevision {
        bytes: u64,
    },
    NotAKeyValue,
    /// A record's revision, `found`, differs from the revision in its key.
    RecordRevision {
        found: i64,
        expected: i64,
    },
    /// A value in the bucket `meta` has the wrong size.
    BadMetaValue {
        name: String,
        bytes: u64,
    },
    /// A bucket that every etcd database has is missing.
    BucketMissing {
        name: String,
    },
    /// The tree is well formed, but lacks records that no compaction has removed.
    RevisionsMissing {
        /// The first revision that lacks a record.
        first: i64,
        /// The last revision that lacks a record. Some revisions in between may be complete.
        last: i64,
        /// 0 if the database was never compacted.
        compact_revision: i64,
    },
    /// The tree has lost its newest records. Its last record is older than the compact revision, but an
    /// unlinked page shows that the compaction kept a newer one.
    EndsBeforeCompaction {
        /// The revision of the newest record in the tree, or 1 (that of an empty store) if there is none.
        last_revision: i64,
        compact_revision: i64,
    },
    /// The tree lacks the write of a log entry that the database counts as applied. If the fault
    /// has a page, that unlinked page holds the record.
    AppliedWriteMissing {
        entry: u64,
        /// The revision at which etcd would start.
        current_revision: i64,
        /// The last entry that the database counts as applied.
        consistent_index: u64,
    },
    /// The tree holds the write of a log entry that the database does not count as applied.
    IndexBehindRecords {
        entry: u64,
        /// The last entry that the database counts as applied.
        consistent_index: u64,
    },
    /// Whole pages are followed by something other than a checksum of 32 bytes.
    SnapshotLength {
        extra_bytes: u64,
    },
    SnapshotHash {
        stored: String,
        computed: String,
    },
}

impl FaultKind {
    pub fn severity(&self) -> Severity {
        match self {
            Self::MetaInvalid {
                other_is_valid: true,
                ..
            } => Severity::Warning,
            Self::Leaked { .. } => Severity::Note,
            _ => Severity::Damage,
        }
    }

    /// Whether a well-formed tree has lost a write or its position in the WAL, which etcd does not notice.
    pub fn is_silent_loss(&self) -> bool {
        matches!(
            self,
            Self::RevisionsMissing { .. }
                | Self::EndsBeforeCompaction { .. }
                | Self::AppliedWriteMissing { .. }
                | Self::IndexBehindRecords { .. }
        )
    }

    /// Returns the stable name that the JSON output uses.
    pub fn name(&self) -> &'static str {
        match self {
            Self::EmptyFile => "empty_file",
            Self::MetaInvalid { .. } => "meta_invalid",
            Self::Truncated { .. } => "truncated",
            Self::ZeroedPage => "zeroed_page",
            Self::WrongPageId { .. } => "wrong_page_id",
            Self::WrongPageType { .. } => "wrong_page_type",
            Self::AboveHighWater { .. } => "above_high_water",
            Self::BeyondFile { .. } => "beyond_file",
            Self::ReservedPage => "reserved_page",
            Self::MultipleReferences { .. } => "multiple_references",
            Self::OverflowOutOfBounds { .. } => "overflow_out_of_bounds",
            Self::ElementsOutOfPage { .. } => "elements_out_of_page",
            Self::ElementOutOfBounds { .. } => "element_out_of_bounds",
            Self::PageLayout { .. } => "page_layout",
            Self::KeyOrder { .. } => "key_order",
            Self::DuplicateKey { .. } => "duplicate_key",
            Self::KeyOutOfRange { .. } => "key_out_of_range",
            Self::EmptyBranch => "empty_branch",
            Self::TooDeep => "too_deep",
            Self::BucketTooShort { .. } => "bucket_too_short",
            Self::InlineBucketBroken { .. } => "inline_bucket_broken",
            Self::NotABucket => "not_a_bucket",
            Self::NestedBucket { .. } => "nested_bucket",
            Self::TooManyBuckets => "too_many_buckets",
            Self::Unreadable { .. } => "unreadable",
            Self::FreelistBroken { .. } => "freelist_broken",
            Self::ReachableFreed => "reachable_freed",
            Self::DoubleFreed => "double_freed",
            Self::Leaked { .. } => "leaked",
            Self::NotARevision { .. } => "not_a_revision",
            Self::NotAKeyValue => "not_a_key_value",
            Self::RecordRevision { .. } => "record_revision",
            Self::BadMetaValue { .. } => "bad_meta_value",
            Self::BucketMissing { .. } => "bucket_missing",
            Self::RevisionsMissing { .. } => "revisions_missing",
            Self::EndsBeforeCompaction { .. } => "ends_before_compaction",
            Self::AppliedWriteMissing { .. } => "applied_write_missing",
            Self::IndexBehindRecords { .. } => "index_behind_records",
            Self::SnapshotLength { .. } => "snapshot_length",
            Self::SnapshotHash { .. } => "snapshot_hash",
        }
    }

    /// Describes the fault in one sentence, without its location.
    pub fn description(&self) -> String {
        match self {
            Self::EmptyFile => "the file is empty: etcd would start without any data".to_owned(),
            Self::MetaInvalid {
                meta,
                why,
                other_is_valid,
            } => {
                let rest = if *other_is_valid {
                    "the other one is used"
                } else {
                    "the other one is also invalid"
                };
                format!("meta page {meta} is not valid ({why}); {rest}")
            }
            Self::Truncated {
                file_bytes,
                expected_bytes,
            } => {
                format!("the file is truncated: it has {file_bytes} of {expected_bytes} bytes")
            }
            Self::ZeroedPage => "the page is all zeros: its write was lost".to_owned(),
            Self::WrongPageId { found } => {
                format!("the page has the header of page {found}: another page was written over it")
            }
            Self::WrongPageType { flags } => format!(
                "the page is neither branch nor leaf but {} (type bits 0x{flags:02x})",
                page_type_name(*flags)
            ),
            Self::AboveHighWater { high_water } => {
                format!(
                    "a reference past the high-water mark (pages below {high_water} are in use)"
                )
            }
            Self::BeyondFile { file_pages } => {
                format!("a reference past the end of the file, which has {file_pages} pages")
            }
            Self::ReservedPage => {
                "a reference to a page that holds a meta page or the free list".to_owned()
            }
            Self::MultipleReferences { cycle: true } => {
                "the page is its own ancestor: the tree has a cycle".to_owned()
            }
            Self::MultipleReferences { cycle: false } => {
                "the page is referenced more than once".to_owned()
            }
            Self::OverflowOutOfBounds {
                overflow,
                high_water,
            } => format!(
                "the page claims {overflow} overflow pages, past the high-water mark {high_water} \
                 or the end of the file"
            ),
            Self::ElementsOutOfPage { count, fits } => {
                format!("the page claims {count} elements, but only {fits} fit")
            }
            Self::ElementOutOfBounds {
                index,
                end,
                page_bytes,
            } if end > page_bytes => {
                format!("element {index} would end at byte {end} of a page of {page_bytes} bytes")
            }
            Self::ElementOutOfBounds { index, .. } => {
                format!("element {index} overlaps another, or its key is too long")
            }
            Self::PageLayout { index, count } if index == count => format!(
                "the page holds data after its {count} elements: its count, a size or its end has changed"
            ),
            Self::PageLayout { index, count } => format!(
                "element {index} of {count} does not begin where the previous data ends: a count, position or size has changed"
            ),
            Self::KeyOrder { index } => {
                format!("the key of element {index} is smaller than the one before it")
            }
            Self::DuplicateKey { index } => {
                format!("the key of element {index} is the same as the one before it")
            }
            Self::KeyOutOfRange { index, .. } => format!(
                "the key of element {index} is outside the range that the parent page assigns to this page"
            ),
            Self::EmptyBranch => "the branch page has no children".to_owned(),
            Self::TooDeep => "the tree is too deep to be valid".to_owned(),
            Self::BucketTooShort { bytes } => {
                format!("a bucket has {bytes} bytes, too few for its 16-byte header")
            }
            Self::InlineBucketBroken { why } => format!("the inline bucket is broken: {why}"),
            Self::NotABucket => "the root bucket contains a plain key".to_owned(),
            Self::NestedBucket { name } => {
                format!("\"{name}\" is marked as a bucket inside a bucket; etcd has none")
            }
            Self::TooManyBuckets => "there are too many buckets for an etcd database".to_owned(),
            Self::Unreadable { error } => format!("the page cannot be read: {error}"),
            Self::FreelistBroken { why } => format!("the stored free list is broken: {why}"),
            Self::ReachableFreed => {
                "the page is in use but is also in the free list: the next write may overwrite it"
                    .to_owned()
            }
            Self::DoubleFreed => "the page appears twice in the free list".to_owned(),
            Self::Leaked { pages } => format!(
                "{pages} pages are neither in use nor in the free list, which only wastes space"
            ),
            Self::NotARevision { bytes } => {
                format!("a key of {bytes} bytes in the bucket \"key\" is not a revision")
            }
            Self::NotAKeyValue => {
                "a value in the bucket \"key\" cannot be decoded as a key-value record".to_owned()
            }
            Self::RecordRevision { found, expected } => {
                format!("the record at revision {expected} contains revision {found}")
            }
            Self::BadMetaValue { name, bytes } => {
                format!("\"{name}\" in the bucket \"meta\" has {bytes} bytes")
            }
            Self::BucketMissing { name } => format!("the bucket \"{name}\" is missing"),
            Self::RevisionsMissing { first, last, .. } if first == last => format!(
                "the database has lost a write at revision {first}, which was never compacted"
            ),
            Self::RevisionsMissing { first, last, .. } => format!(
                "the database has lost writes between revisions {first} and {last}, which were never \
                 compacted"
            ),
            Self::EndsBeforeCompaction {
                last_revision,
                compact_revision,
            } => format!(
                "the database has lost keys: its records end at revision {last_revision}, but the \
                 compaction at revision {compact_revision} kept later ones"
            ),
            Self::AppliedWriteMissing {
                entry,
                current_revision,
                ..
            } => format!(
                "the database has lost its latest writes: it ends at revision {current_revision}, without \
                 the write of raft entry {entry}, which it counts as applied"
            ),
            Self::IndexBehindRecords {
                entry,
                consistent_index,
            } => format!(
                "the database has lost its position in the log: it holds the write of raft entry \
                 {entry}, but etcd would apply all entries after {consistent_index} again"
            ),
            Self::SnapshotLength { extra_bytes } => format!(
                "the file was truncated or extended: its sha256 should have 32 bytes, but has {extra_bytes}"
            ),
            Self::SnapshotHash { .. } => "the snapshot's sha256 does not match its data".to_owned(),
        }
    }
}
