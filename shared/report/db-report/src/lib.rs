// SPDX-License-Identifier: Apache-2.0

//! Renders the check of etcd's files as text or JSON, with next steps and progress. It re-exports the
//! types of `etcd-files`, which reads the files.

mod backup;
mod exit;
mod json;
mod next;
mod progress;
mod text;

pub use backup::BackupFacts;
pub use etcd_files::{
    Alarm, AlarmKind, BboltVersions, BucketUse, CheckOptions, CheckPhase, ConfState, DbError,
    DbReport, DbState, EntryPosition, EtcdMessage, Fault, FaultKind, FaultLocation, FileFault,
    FileFaultKind, FileSource, FilesKind, FilesReport, HardState, HashKv, HashOptions, HashOutcome,
    Identity, InspectOptions, KeyContent, LostData, LostResource, Member, Meta, MetaFault,
    MetaPage, OlderState, PrefixUse, Progress, RaftSnapshot, Resource, SegmentReport, Severity,
    Sizes, SnapshotError, SnapshotSum, SnapshotVerifier, Source, Trailer, TreePathStep, V2Content,
    Verdict, WalIdentity, WalIdentityError, WalReport, check_file, check_source, check_wal,
    compare_with_log, database_file_size, inspect, parse_segment_name, parse_wal_identity,
    read_v2_content, wal_identity,
};
pub use exit::exit_code;
pub use json::render_backup_json;
pub use next::next_steps;
pub use progress::progress_callback;
pub use text::{Detail, render, render_backup};
