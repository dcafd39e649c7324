// SPDX-License-Identifier: Apache-2.0

//! Checks etcd's files offline: the bbolt database or snapshot, the WAL and the raft snapshots.
//!
//! The checks are read-only, use bounded memory and report invalid input as faults instead of
//! panicking. `docs/development/design/db.md` describes them, and the `db-report` crate prints the results.
//!
//! This crate processes every byte of a file, so it is optimised for speed instead of size.

mod check;
mod comparison;
pub mod contents;
mod database;
pub mod deleted;
mod error;
mod fault;
mod file;
mod files;
pub mod format;
mod hex_id;
#[cfg(feature = "hints")]
mod hints;
mod history;
mod identity;
pub mod inventory;
mod layout;
mod logged_members;
mod lost_data;
mod meta_pages;
mod mvcc;
mod progress;
mod raft_snapshot;
mod read_ahead;
mod recent_records;
mod report;
mod sentences;
mod sha256;
mod snapshot;
mod source;
mod state;
mod summary;
mod tree_walker;
mod v2;
mod wal;

pub use comparison::Comparison;
pub use database::{CheckOptions, check_source};
pub use error::DbError;
pub use fault::{
    BboltVersions, EtcdMessage, Fault, FaultKind, FaultLocation, FileFault, FileFaultKind,
    Severity, TreePathStep, Verdict,
};
pub use file::{check_file, check_streamed};
pub use files::{Damage, FileCheck, InspectOptions, StartCheck, database_file_size, inspect};
pub use history::compare_with_log;
pub use identity::{
    AccessChange, Alarm, AlarmKind, ConfState, DatabaseState, Identity, Member, ROOT,
    read_database_state, read_last_record, root_users,
};
pub use layout::{Meta, MetaFault};
pub use logged_members::logged_members;
pub use meta_pages::MetaPage;
pub use mvcc::{HashKv, HashOptions, HashOutcome, KeyContent, PrefixUse, Resource};
pub use progress::{CheckPhase, Progress};
pub use raft_snapshot::RaftSnapshot;
pub use recent_records::RecentRecords;
pub use report::{
    BucketUse, DbReport, DbState, FilesKind, FilesReport, LostData, LostResource, OlderState, Sizes,
};
pub use snapshot::{SnapshotError, SnapshotSum, SnapshotVerifier, Trailer, snapshot_checksum};
pub use source::{FileSource, Source};
pub use summary::{DatabaseSummary, Ending, LogSummary, MemberSummary, sound_history};
pub use v2::{V2Content, V2Error, read_v2_content};
pub use wal::{
    BOOTSTRAP_TERM, ChangeKind, EntryId, EntryKind, EntryPosition, HardState, LogEntry,
    MemberChange, ReplayStart, SegmentReport, WalHistory, WalIdentity, WalIdentityError, WalReplay,
    WalReport, WalScan, WalTail, check_wal, parse_segment_name, parse_wal_identity, wal_identity,
};
