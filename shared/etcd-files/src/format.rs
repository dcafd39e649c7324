// SPDX-License-Identifier: Apache-2.0

//! The building blocks of etcd's files, for the crate that writes new ones.

pub use crate::database::{USUAL_PAGE_BYTES, read_metas};
pub use crate::files::{Files, find_files, names_in, snapshot_database_index};
pub use crate::layout::{
    BranchElement, BucketHeader, LeafElement, NO_FREELIST, PAGE_HEADER_BYTES, PageHeader, PageKind,
    is_blank, misplaced_element, packed_end,
};
pub use crate::mvcc::{KeyValue, Revision, resource_of};
pub use crate::wal::{
    ConfChange, ENTRY_CONF_CHANGE, Frame, FullEntry, Metadata, RecordKind, SnapshotRecord, State,
    encode_frame, frame_at, messages,
};
pub use crate::window::Window;
