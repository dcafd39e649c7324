// SPDX-License-Identifier: Apache-2.0

//! Reads the files that a salvage works from, and checks that they belong together.

use std::cmp::Reverse;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use etcd_files::contents::V2Keys;
use etcd_files::format::{
    DEFAULT_PAGE_BYTES, find_files, snapshot_database_index, sorted_file_names,
};
use etcd_files::{
    CheckOptions, DbError, DbReport, FilesKind, FilesReport, InspectOptions, WalIdentity,
    check_file,
};

use crate::ProgressCallback;
use crate::bolt::BoltFile;
use crate::database::{Database, DatabaseKind, LogEvidence};
use crate::error::SalvageError;
use crate::keys::KeyInterner;
use crate::lineage::logs_contradict;
use crate::log::Log;
use crate::memory::MemoryBudget;
use crate::request::Request;
use crate::roots::VerifiedTrees;
use crate::scan::scan_pages;
use crate::version::MinorVersion;

/// The bytes of a raft snapshot that are searched for the cluster version, which precedes the v2 keys.
const RAFT_SNAPSHOT_BYTES: u64 = 1 << 20;

/// The databases, WALs and raft snapshots at the paths that the user named.
#[derive(Default)]
pub(crate) struct Inputs {
    pub databases: Vec<Database>,
    /// The parts of the WALs that have no gaps, from the highest last term and index to the lowest.
    pub logs: Vec<Log>,
    /// The WALs without a readable entry.
    pub empty_logs: Vec<Log>,
    /// The newest raft snapshot of each member, with its index.
    pub raft_snapshots: Vec<(PathBuf, u64)>,
    /// The members that wrote the WALs.
    pub log_member_ids: Vec<u64>,
    /// One for each directory.
    pub v2_stores: Vec<V2Keys>,
    pub keys: KeyInterner,
}

impl Inputs {
    /// Reads and verifies all files. Fails if they are in use, or come from different clusters.
    pub fn read(paths: &[PathBuf], progress: ProgressCallback<'_>) -> Result<Self, SalvageError> {
        let reports = paths.iter().map(|path| inspect(path, progress));
        let reports = reports.collect::<Result<Vec<_>, _>>()?;
        let (mut inputs, mut memory) = (Self::default(), MemoryBudget::available());
        let mut owners: Vec<(&Path, WalIdentity)> = Vec::new();
        for (path, report) in paths.iter().zip(&reports) {
            let identity = report.wal.as_ref().and_then(|wal| wal.identity);
            owners.extend(identity.map(|identity| (path.as_path(), identity)));
            // Files with one `origin` count once in a comparison. A path without a WAL is its own origin.
            let position = paths.iter().take_while(|other| *other != path).count();
            let origin = identity.map_or(position as u64, |identity| identity.member_id);
            inputs.add(path, report, origin, &mut memory, progress)?;
        }
        inputs.log_member_ids = owners.iter().map(|(_, owner)| owner.member_id).collect();
        inputs.log_member_ids.sort_unstable();
        inputs.log_member_ids.dedup();
        let logs = &mut inputs.logs;
        inputs.empty_logs = logs.extract_if(.., |log| log.entries.is_empty()).collect();
        logs.sort_by_key(|log| Reverse((log.last_term_and_index(), log.entries.len())));
        let evidence = LogEvidence::new(&inputs.logs, &inputs.log_member_ids);
        for database in &mut inputs.databases {
            database.verify(&evidence, &inputs.keys);
        }
        // A restore resets raft indexes, and only a WAL shows whether one happened since a backup.
        // Without a WAL, a backup's indexes therefore cannot be compared with a member's.
        let has_member_files = !inputs.raft_snapshots.is_empty()
            || !inputs.empty_logs.is_empty()
            || inputs.databases.iter().any(|db| !db.is_backup());
        if has_member_files && inputs.logs.is_empty() {
            for backup in inputs.databases.iter_mut().filter(|db| db.is_backup()) {
                backup.has_comparable_indexes = false;
            }
        }
        inputs.check_cluster(&owners)?;
        Ok(inputs)
    }

    /// Adds the databases, newest raft snapshot and WAL at `path`. `origin` identifies their member.
    fn add(
        &mut self,
        path: &Path,
        report: &FilesReport,
        origin: u64,
        memory: &mut MemoryBudget,
        progress: ProgressCallback<'_>,
    ) -> Result<(), SalvageError> {
        let files = find_files(path, /* wal_dir */ None)?;
        if !report.changed.is_empty() || report.database.iter().any(|db| db.changed_while_read) {
            return Err(SalvageError::InUse { path: path.into() });
        }
        if let Some((path, report)) = files.database.as_ref().zip(report.database.as_ref()) {
            // The trailer is the checksum that etcd appends to a saved snapshot.
            let kind = match &report.trailer {
                Some(trailer) => DatabaseKind::Backup {
                    is_intact: trailer.matches(),
                },
                None if files.snap_dir.is_some() => DatabaseKind::Member,
                None => DatabaseKind::Standalone,
            };
            self.add_database(path, report, kind, origin, memory, progress)?;
        }
        if let Some(directory) = &files.snap_dir {
            for name in sorted_file_names(directory)? {
                let path = directory.join(&name);
                // A defragmentation writes `db.tmp.N`, and a snapshot from the leader arrives as `tmpN`.
                let kind = match snapshot_database_index(&name) {
                    _ if !path.is_file() => continue,
                    Some(_) => DatabaseKind::Received,
                    None if name.starts_with("tmp") => DatabaseKind::Received,
                    None if name.starts_with("db.tmp") => DatabaseKind::Member,
                    None => continue,
                };
                let report = check_file(&path, CheckOptions::for_this_machine(), progress)?;
                self.add_database(&path, &report, kind, origin, memory, progress)?;
            }
        }
        if path.is_dir() {
            let (snap_dir, wal_dir) = (files.snap_dir.as_deref(), files.wal_dir.as_deref());
            self.v2_stores.push(V2Keys::read(snap_dir, wal_dir));
        }
        // A raft snapshot is named `TERM-INDEX.snap` in hex, so its index survives a loss of its content.
        let snapshots = report.raft_snapshots.iter().filter_map(|snapshot| {
            let (_, index) = snapshot.name.strip_suffix(".snap")?.split_once('-')?;
            let snap_dir = files.snap_dir.as_ref();
            let file = snap_dir.map_or_else(|| path.to_owned(), |snap| snap.join(&snapshot.name));
            Some((file, u64::from_str_radix(index, 16).ok()?))
        });
        self.raft_snapshots
            .extend(snapshots.max_by_key(|(_, index)| *index));
        if let Some(wal) = &report.wal {
            let Some(directory) = &files.wal_dir else {
                return Err(SalvageError::SingleSegment { path: path.into() });
            };
            let parts = Log::read_all(directory, &wal.faults, &mut self.keys, memory, progress)?;
            self.logs.extend(parts);
        }
        Ok(())
    }

    fn add_database(
        &mut self,
        path: &Path,
        report: &DbReport,
        kind: DatabaseKind,
        origin: u64,
        memory: &mut MemoryBudget,
        progress: ProgressCallback<'_>,
    ) -> Result<(), SalvageError> {
        let bolt = BoltFile::open(path).map_err(SalvageError::reading(path))?;
        let position = u16::try_from(self.databases.len()).unwrap_or(u16::MAX);
        self.databases.push(Database {
            path: path.to_owned(),
            kind,
            origin,
            pages: scan_pages(&bolt, position, &mut self.keys, memory, progress)?,
            bolt,
            is_sound: report.can_be_restored_from,
            bucket_lists: Vec::new(),
            verified: VerifiedTrees::default(),
            has_comparable_indexes: false,
        });
        Ok(())
    }

    /// Fails if the WALs contradict each other or the files are from different clusters. A database has no
    /// cluster id, so its member list is compared with `owners`, the members that wrote the WALs.
    fn check_cluster(&self, owners: &[(&Path, WalIdentity)]) -> Result<(), SalvageError> {
        for (position, a) in self.logs.iter().enumerate() {
            if let Some(b) = self.logs[..position].iter().find(|b| logs_contradict(a, b)) {
                return Err(SalvageError::different_clusters(&a.directory, &b.directory));
            }
        }
        let Some((first_path, first_owner)) = owners.first() else {
            return Ok(());
        };
        for (path, owner) in owners {
            if owner.cluster_id != first_owner.cluster_id {
                return Err(SalvageError::different_clusters(first_path, path));
            }
        }
        for database in &self.databases {
            if database.has_any_member(&self.log_member_ids) == Some(false) {
                return Err(SalvageError::different_clusters(first_path, &database.path));
            }
        }
        Ok(())
    }

    /// The databases whose raft indexes can be compared with the WALs' indexes.
    pub fn comparable_databases(&self) -> impl Iterator<Item = &Database> {
        self.databases.iter().filter(|db| db.has_comparable_indexes)
    }

    /// The databases that can decide the result: the comparable databases, or all if those have no records.
    /// Any other database only fills gaps, because its place in the WALs' history is unknown.
    pub fn authoritative_databases(&self) -> impl Iterator<Item = &Database> + Clone {
        let has_comparable = self
            .comparable_databases()
            .any(|db| !db.pages.nodes.is_empty());
        self.databases
            .iter()
            .filter(move |db| db.has_comparable_indexes || !has_comparable)
    }

    /// The highest revision in the versions of the bucket `key` that etcd evidently wrote, judging by their
    /// size, the WALs and the meta page (see [`crate::roots`]). It is at least 1, as in an empty etcd.
    pub fn verified_revision(&self) -> i64 {
        self.authoritative_databases()
            .map(|db| db.verified.highest_revision)
            .fold(1, i64::max)
    }

    /// The cluster version according to the WAL or a raft snapshot.
    pub fn cluster_version(&self) -> Option<MinorVersion> {
        let mut entries = self.logs.iter().flat_map(|log| log.entries.iter().rev());
        let logged_version = entries.find_map(|entry| match entry.request {
            Request::ClusterVersion(version) => Some(version),
            _ => None,
        });
        logged_version.or_else(|| {
            let (path, _) = self.raft_snapshots.iter().max_by_key(|(_, index)| index)?;
            let mut bytes = Vec::new();
            let mut head = File::open(path).ok()?.take(RAFT_SNAPSHOT_BYTES);
            head.read_to_end(&mut bytes).ok()?;
            MinorVersion::in_raft_snapshot(&bytes)
        })
    }
}

/// Checks `path`. Unlike [`etcd_files::inspect`], also accepts a database that has lost its meta pages and
/// whose pages are larger than the default.
fn inspect(path: &Path, progress: ProgressCallback<'_>) -> Result<FilesReport, DbError> {
    let check = CheckOptions::for_this_machine();
    let has_large_pages =
        || BoltFile::open(path).is_ok_and(|bolt| bolt.page_bytes > u64::from(DEFAULT_PAGE_BYTES));
    let wal_dir = None;
    match etcd_files::inspect(path, &InspectOptions { check, wal_dir }, progress) {
        Err(DbError::NotEtcd { .. }) if has_large_pages() => {
            let database = check_file(path, check, progress)?;
            Ok(FilesReport {
                path: path.display().to_string(),
                files: FilesKind::Database,
                verdict: database.verdict,
                changed: Vec::new(),
                database: Some(database),
                wal: None,
                raft_snapshots: Vec::new(),
                faults: Vec::new(),
            })
        }
        report => report,
    }
}
