// SPDX-License-Identifier: Apache-2.0

//! Writes a data directory in which etcd replays WAL entries on the *base*: the salvaged keys at
//! one revision.
//!
//! The WAL is a new one, of a cluster with a single member. The replay therefore needs no raft
//! snapshot, and knows no address that it could connect to.

use std::io::{self, BufWriter, Write as _};
use std::path::Path;

use cli::system::create_private_dir;
use etcd_files::format::messages::{Alarm as AlarmRequest, ENTRY_NORMAL, RaftRequest};
use etcd_files::format::{
    ConfChange, ENTRY_CONF_CHANGE, FullEntry, Metadata, ReadAheadBuffer, RecordKind, Revision,
    SnapshotRecord, State, encode_frame,
};
use etcd_files::{Alarm, BOOTSTRAP_TERM, CheckPhase, Progress};
use prost::Message;

use crate::ProgressCallback;
use crate::base_keys::Origin;
use crate::bolt::{BoltFile, BoltWriter, BucketRecords, BucketWriter};
use crate::buckets::{AUTH_BUCKETS, FINISHED_COMPACTION, Lease, SCHEDULED_COMPACTION};
use crate::error::SalvageError;
use crate::finish::required_bucket;
use crate::past_reads::encode_failing_reads;
use crate::request::{Request, put_value};
use crate::salvage::Salvage;
use crate::snapshot::create_private_file;

/// The files that [`Salvage::stage`] writes, below its directory.
pub const STAGED_DATABASE: &str = "member/snap/db";
pub const STAGED_LOG: &str = "member/wal/0000000000000000-0000000000000000.wal";

/// etcd 3.4 only accepts a socket name of the form HOST:PORT, in its working directory.
pub const REPLAY_SOCKET: &str = "client:0";
/// The flags of an etcd that replays a WAL alone, apart from `--data-dir`.
pub const REPLAY_FLAGS: [&str; 10] = [
    "--listen-client-urls=unix://client:0",
    "--advertise-client-urls=unix://client:0",
    "--listen-peer-urls=unix://peer:0",
    "--force-new-cluster",
    "--enable-grpc-gateway=false",
    "--quota-backend-bytes=-1",
    "--heartbeat-interval=20",
    "--election-timeout=200",
    "--logger=zap",
    "--log-level=error",
];

const ALARM_ACTIVATE: i32 = 1;
const ALARM_NO_SPACE: i32 = 1;
/// The request id and the member id of the alarm that marks the end of a staged WAL.
const END_OF_REPLAY: u64 = 2;
const MEMBER_ID: u64 = 1;
const MEMBER_JSON: &str = r#"{"id":1,"peerURLs":["unix://peer:0"]}"#;

/// `mvccpb.KeyValue`.
#[derive(Message)]
struct NewRecord {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(int64, tag = "2")]
    create_revision: i64,
    #[prost(int64, tag = "3")]
    mod_revision: i64,
    #[prost(int64, tag = "4")]
    version: i64,
    #[prost(bytes = "vec", tag = "5")]
    value: Vec<u8>,
    #[prost(int64, tag = "6")]
    lease: i64,
}

/// Encodes the end marker of a staged WAL: an alarm for a member that does not exist. Every release
/// stores it, whatever the authentication or earlier alarms, and it creates no revision.
fn encode_end_marker() -> Vec<u8> {
    let alarm = AlarmRequest {
        action: ALARM_ACTIVATE,
        member_id: END_OF_REPLAY,
        kind: ALARM_NO_SPACE,
    };
    let (id, alarm) = (END_OF_REPLAY, Some(alarm));
    RaftRequest {
        id,
        alarm,
        ..RaftRequest::default()
    }
    .encode_to_vec()
}

/// Whether the etcd that writes `database` has committed the whole staged WAL.
pub fn is_replay_finished(database: &Path) -> bool {
    let alarms = BoltFile::open(database)
        .and_then(|bolt| bolt.read_bucket(&required_bucket(&bolt, "alarm")?));
    let mut keys = alarms.unwrap_or_default().into_keys();
    keys.any(|key| Alarm::parse(&key).is_some_and(|alarm| alarm.member_id == END_OF_REPLAY))
}

impl Salvage {
    /// Writes the base and a WAL of the entries to replay below `directory`. Returns that WAL's last index.
    ///
    /// # Errors
    /// An input has changed, or the files cannot be written.
    pub fn stage(
        &self,
        directory: &Path,
        progress: ProgressCallback<'_>,
    ) -> Result<u64, SalvageError> {
        let [database, log] = [STAGED_DATABASE, STAGED_LOG].map(|name| directory.join(name));
        for parent in [&database, &log].map(|path| path.parent().unwrap_or(directory)) {
            create_private_dir(parent).map_err(SalvageError::writing(parent))?;
        }
        (self.write_base(&database, progress)).map_err(SalvageError::writing(&database))?;
        self.write_log(&log).map_err(SalvageError::writing(&log))
    }

    /// Writes the base like a new member's database: without members, versions or consistent index.
    fn write_base(&self, path: &Path, progress: ProgressCallback<'_>) -> io::Result<()> {
        let file = create_private_file(path)?;
        let mut writer = BoltWriter::new(&file)?;
        // Marking the base as compacted sets etcd's revision, but makes reads of earlier revisions fail. If
        // the WAL has such reads, an empty record after all the others sets the revision instead.
        let reads_past = self
            .entries_to_replay()
            .is_some_and(|(_, entries)| entries.iter().any(|entry| entry.reads_past_revision));
        writer.write_bucket(b"key", |bucket| {
            self.write_records(bucket, progress)?;
            let end = Revision {
                sub: i64::MAX,
                ..Revision::first_of(self.plan.revision)
            };
            match reads_past {
                true => bucket.put(&end.to_bytes(), &[]),
                false => Ok(()),
            }
        })?;
        for name in AUTH_BUCKETS.into_iter().chain(["alarm"]) {
            writer.write_small_bucket(name.as_bytes(), &self.plan.buckets.get(name))?;
        }
        writer.write_small_bucket(b"lease", &self.lease_bucket())?;
        let meta = if reads_past {
            BucketRecords::new()
        } else {
            self.compaction_marks()
        };
        writer.write_small_bucket(b"meta", &meta)?;
        writer.finish()
    }

    /// Returns the `meta` fields that mark the base as compacted, since it has one record per key.
    pub(crate) fn compaction_marks(&self) -> BucketRecords {
        let revision = Revision::first_of(self.plan.revision).to_bytes();
        let names = [FINISHED_COMPACTION, SCHEDULED_COMPACTION];
        BucketRecords::from(names.map(|name| (name.to_vec(), revision.clone())))
    }

    pub(crate) fn lease_bucket(&self) -> BucketRecords {
        let leases = self.plan.leases.iter().map(|(id, &ttl_seconds)| {
            let lease = Lease {
                id: id.0,
                ttl_seconds,
            };
            (id.0.to_be_bytes().to_vec(), lease.encode_to_vec())
        });
        leases.collect()
    }

    /// Writes the base's records in revision order, reading each from its page or WAL entry.
    pub(crate) fn write_records(
        &self,
        bucket: &mut BucketWriter<'_, '_>,
        progress: ProgressCallback<'_>,
    ) -> io::Result<()> {
        let records = &self.plan.keys.records;
        let sizes = records.iter().map(|base_record| match base_record.origin {
            Origin::Page { bytes, .. } => u64::from(bytes),
            Origin::Log { .. } => 0,
        });
        progress(Progress::PhaseStarted {
            phase: CheckPhase::Writing,
            bytes: sizes.sum(),
        });
        let databases = self.inputs.databases.iter();
        let mut readers: Vec<_> = databases
            .map(|db| ReadAheadBuffer::new(&db.bolt.source))
            .collect();
        for base_record in records {
            let key = base_record.revision.to_bytes();
            match base_record.origin {
                Origin::Page {
                    database,
                    offset,
                    bytes,
                } => {
                    let reader = &mut readers[usize::from(database)];
                    bucket.put(&key, reader.read(offset, bytes as usize)?)?;
                    progress(Progress::Bytes(bytes.into()));
                }
                Origin::Log { entry, write } => {
                    // Rebuild the record from the put in the WAL. A put has no version, so the key looks new.
                    let log = self.plan.log_position.map(|log| &self.inputs.logs[log]);
                    let entry = log.map(|log| log.load(&log.entries[entry])).transpose()?;
                    let record = NewRecord {
                        key: self.inputs.keys.name(base_record.key).to_vec(),
                        create_revision: base_record.revision.main,
                        mod_revision: base_record.revision.main,
                        version: 1,
                        value: entry.and_then(|e| put_value(&e, write)).unwrap_or_default(),
                        lease: base_record.lease.0,
                    };
                    bucket.put(&key, &record.encode_to_vec())?;
                }
            }
        }
        Ok(())
    }

    /// Passes each request to replay to `visit`. A request that read a compacted revision failed in the
    /// cluster. The replay omits compactions, so such a request gets an extra read that makes it fail again.
    fn visit_requests(&self, mut visit: impl FnMut(Vec<u8>) -> io::Result<()>) -> io::Result<()> {
        let Some((log, entries)) = self.entries_to_replay() else {
            return Ok(());
        };
        // Track the cluster's compact revision at each entry. A compaction beyond the highest revision
        // that the cluster can have had by then is ignored, because etcd rejected it.
        // The replay normally starts at the base's compact revision. If one of the entries requests that
        // compaction, it starts at 0, because the compaction must not affect the reads before that entry.
        let stored = self.plan.compact_revision;
        let mut requests = entries.iter().map(|entry| &entry.request);
        let is_requested =
            requests.any(|it| matches!(it, Request::Compact { revision } if *revision == stored));
        let mut compact_revision = if is_requested { 0 } else { stored };
        let mut max_revision = self.plan.revision;
        for (index, entry) in log.indexed_entries() {
            if let Request::Compact { revision } = entry.request
                && revision <= max_revision
            {
                compact_revision = compact_revision.max(revision);
            }
            let is_in_base = index <= self.plan.applied_index;
            if is_in_base || !entry.request.needs_replay() || entry.is_force_removed {
                continue;
            }
            max_revision += i64::from(entry.request.changes_keys());
            let request = log.load(entry)?.data;
            let failing_reads = encode_failing_reads(&request, compact_revision);
            // Protobuf merges concatenated messages, so this adds the reads to the transaction.
            visit([request, failing_reads.unwrap_or_default()].concat())?;
        }
        Ok(())
    }

    /// Writes a WAL that adds one member and commits the replayed requests. Returns its last index.
    fn write_log(&self, path: &Path) -> io::Result<u64> {
        let (mut out, mut crc) = (BufWriter::new(create_private_file(path)?), 0);
        let mut append = |kind, data| {
            let (bytes, next_crc) = encode_frame(kind, data, crc);
            crc = next_crc;
            out.write_all(&bytes)
        };
        let metadata = Metadata {
            node_id: MEMBER_ID,
            cluster_id: MEMBER_ID, // Any id works, because the member has no peers.
        };
        append(RecordKind::Crc, Vec::new())?;
        append(RecordKind::Metadata, metadata.encode_to_vec())?;
        append(
            RecordKind::Snapshot,
            SnapshotRecord::default().encode_to_vec(),
        )?;
        let addition = ConfChange {
            member_id: MEMBER_ID,
            context: MEMBER_JSON.into(),
            ..ConfChange::default()
        };
        let mut entry = FullEntry {
            kind: ENTRY_CONF_CHANGE,
            term: BOOTSTRAP_TERM,
            index: 1,
            data: addition.encode_to_vec(),
        };
        append(RecordKind::Entry, entry.encode_to_vec())?;
        let mut append_request = |request: Vec<u8>| {
            (entry.kind, entry.index, entry.data) = (ENTRY_NORMAL, entry.index + 1, request);
            append(RecordKind::Entry, entry.encode_to_vec())
        };
        self.visit_requests(&mut append_request)?;
        append_request(encode_end_marker())?;
        let state = State {
            term: BOOTSTRAP_TERM,
            vote: 0,
            commit: entry.index,
        };
        append(RecordKind::State, state.encode_to_vec())?;
        out.flush()?;
        Ok(entry.index)
    }
}
