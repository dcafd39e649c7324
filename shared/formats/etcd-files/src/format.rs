// SPDX-License-Identifier: Apache-2.0

//! The parsers and encoders of etcd's file formats, with which the `salvage` crate reads and writes files.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::LazyLock;

pub use crate::files::{
    Files, find_files, is_raft_snapshot, raft_snapshot_position, snapshot_database_index,
    sorted_file_names,
};
pub use crate::layout::{
    BranchElement, BucketHeader, KeyValue, LeafElement, NO_FREELIST, PAGE_HEADER_BYTES, PageHeader,
    PageKind, Revision, is_all_zeros, misplaced_element, packed_end,
};
pub use crate::meta_pages::{DEFAULT_PAGE_BYTES, read_metas};
pub use crate::mvcc::resource_of;
pub use crate::read_ahead::ReadAheadBuffer;
pub use crate::tree_walker::{TreeWalker, damaged_page_error};
pub use crate::wal::{
    ConfChange, ENTRY_CONF_CHANGE, Event, EventReader, Frame, FullEntry, Metadata, OnDamage,
    RecordKind, SnapshotRecord, State, encode_frame, frame_at, messages,
};

/// Returns a hash for comparing values within this process. The hash function is seeded randomly, because an
/// etcd client could choose different values that collide under a fixed checksum.
#[inline(never)]
pub fn value_digest(value: &[u8]) -> u64 {
    static KEY: LazyLock<RandomState> = LazyLock::new(RandomState::new);
    KEY.hash_one(value)
}
