// SPDX-License-Identifier: Apache-2.0

//! Renders the check of etcd's files as text or JSON, with next steps and progress. It re-exports the
//! types of `etcd-files`, which reads the files.

mod exit;
mod json;
mod next;
mod progress;
mod text;

pub use etcd_files::{
    Alarm, AlarmKind, BboltVersions, BucketUse, CheckOptions, ConfState, DbError, DbReport,
    DbState, EntryPosition, EtcdMessage, Fault, FaultKind, FileFault, FileFaultKind, FileSource,
    FilesKind, FilesReport, HardState, HashKv, HashOptions, HashOutcome, Identity, InspectOptions,
    KeyContent, LostData, LostResource, Member, Meta, MetaFault, MetaPage, OlderState, Part, Place,
    PrefixUse, Progress, RaftSnapshot, Resource, SegmentReport, Severity, Sizes, SnapshotError,
    SnapshotSum, SnapshotVerifier, Source, Step, Trailer, V2Content, Verdict, WalIdentity,
    WalIdentityError, WalReport, check_file, check_source, check_wal, compare_with_log, inspect,
    inspect_bytes, read_v2_content, segment_name, wal_identity, wal_identity_of,
};
pub use exit::exit_code;
pub use json::render_json;
pub use next::next_steps;
pub use progress::follow;
pub use text::render;
