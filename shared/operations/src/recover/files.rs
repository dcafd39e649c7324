// SPDX-License-Identifier: Apache-2.0

//! Copies of the members' files and snapshots on this machine, and their checks.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use base::error::ShownError;
use cli::system::{Lock, make_private_folder, private_file};
use cluster::machine::Metadata;
use diagnosis::model::MemberId;
use diagnosis::recovery::Database;
use engine::Context;
use etcd_files::{
    CheckOptions, DbReport, FilesReport, Identity, InspectOptions, Verdict, WalHistory, WalReplay,
    WalScan, segment_name,
};
use indicatif::ProgressBar;

use super::workspace::Workspace;

const COPIES_PREFIX: &str = ".recover-copies-";

/// A private directory that is removed on drop or, after a kill, by the next recovery.
pub(crate) struct CopyDirectory {
    pub path: PathBuf,
    lock: Option<Lock>,
}

impl CopyDirectory {
    pub fn create(parent: &Path, token: &str) -> Result<Self, ShownError> {
        let lock = |directory: &Path, is_new| {
            let path = directory.join("lock");
            Lock::take(
                &path,
                &private_file().write(true).create(is_new).open(&path)?,
            )
        };
        for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
            let is_ours = entry
                .file_name()
                .to_string_lossy()
                .starts_with(COPIES_PREFIX);
            if is_ours && matches!(lock(&entry.path(), false), Ok(Some(_))) {
                let _ = fs::remove_dir_all(entry.path());
            }
        }
        let path = parent.join(format!("{COPIES_PREFIX}{token}"));
        let lock = make_private_folder(&path).and_then(|()| lock(&path, true));
        Ok(Self {
            lock: lock.map_err(local_error(&path))?,
            path,
        })
    }
}

impl Drop for CopyDirectory {
    fn drop(&mut self) {
        self.lock = None;
        let _ = fs::remove_dir_all(&self.path);
    }
}

/// A file on a node, by its path below `member/`.
pub(crate) type Listing = BTreeMap<String, (String, Metadata)>;

/// The checked copy of one member's files.
#[derive(Default)]
pub(crate) struct MemberFiles {
    pub directory: PathBuf,
    pub listing: Listing,
    /// Whether etcd wrote to the database while it was copied.
    pub is_changing: bool,
    pub read_errors: Vec<String>,
    pub report: Option<FilesReport>,
    pub history: Option<WalHistory>,
    pub replay: Option<WalReplay>,
}

/// The files that etcd reads when it starts.
pub(crate) async fn list(workspace: &Workspace) -> Result<Listing, ShownError> {
    let places = &workspace.places;
    let mut listing = Listing::new();
    for (kind, directory) in [
        ("snap", format!("{}/snap", places.member())),
        ("wal", places.wal()),
    ] {
        for (name, metadata) in workspace.files(&directory).await? {
            let is_plain = name
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || ".-".contains(c));
            let is_snapshot = name.ends_with(".snap") || name.ends_with(".snap.db");
            if is_plain && (name == "db" || is_snapshot || segment_name(&name).is_some()) {
                listing.insert(
                    format!("{kind}/{name}"),
                    (format!("{directory}/{name}"), metadata),
                );
            }
        }
    }
    Ok(listing)
}

impl MemberFiles {
    /// Copies the files that have changed since the last call, and checks the copy.
    pub async fn refresh(
        &mut self,
        workspace: &Workspace,
        progress: &ProgressBar,
    ) -> Result<(), ShownError> {
        let listing = list(workspace).await?;
        if listing == self.listing {
            return Ok(());
        }
        for directory in ["snap", "wal"].map(|name| self.directory.join(name)) {
            make_private_folder(&directory).map_err(local_error(&directory))?;
        }
        let mut previous = std::mem::take(&mut self.listing);
        self.read_errors.clear();
        for (name, file) in listing {
            let copy = self.directory.join(&name);
            if previous.remove(&name).as_ref() != Some(&file)
                && let Err(error) = workspace
                    .download(&file.0, file.1.size_bytes, &copy, progress)
                    .await?
            {
                self.read_errors
                    .push(format!("cannot read {name}: {error}"));
                previous.insert(name, file);
            } else {
                self.listing.insert(name, file);
            }
        }
        for outdated in previous.keys().map(|name| self.directory.join(name)) {
            fs::remove_file(&outdated).map_err(local_error(&outdated))?;
        }
        let now = workspace.metadata(&workspace.places.database()).await?;
        self.is_changing = self
            .listing
            .get("snap/db")
            .is_some_and(|file| Some(file.1) != now);
        let directory = self.directory.clone();
        (self.report, self.history, self.replay) = blocking(move || {
            let report = etcd_files::inspect(&directory, &InspectOptions::default(), &|_| {})?;
            let Some(wal) = &report.wal else {
                return Ok((Some(report), None, None));
            };
            let scan = WalScan::read(&directory.join("wal"), wal);
            let scan = scan.map_err(local_error(&directory))?;
            let replay = WalReplay::of(&scan, wal, &report.raft_snapshots);
            Ok((Some(report), Some(scan.history), replay))
        })
        .await?;
        Ok(())
    }

    /// Makes the next refresh copy the end of the log, which a coarse timestamp may show as unchanged.
    pub(crate) fn forget_last_segment(&mut self) {
        self.listing.pop_last();
    }

    /// The member that its log belongs to.
    pub fn log_owner(&self) -> Option<MemberId> {
        let wal = self.report.as_ref()?.wal.as_ref()?;
        Some(MemberId(wal.identity?.member_id))
    }

    /// The check of the database, whether that is sound or not.
    pub fn database(&self) -> Option<&DbReport> {
        self.report.as_ref()?.database.as_ref()
    }
}

pub(crate) fn identity(report: &DbReport) -> Option<&Identity> {
    Some(&report.state.as_ref()?.identity)
}

pub(crate) fn revision(report: &DbReport) -> Option<i64> {
    Some(report.state.as_ref()?.content.as_ref()?.current_revision)
}

/// How far a database has come, if it is sound.
pub(crate) fn sound(report: &DbReport) -> Option<Database> {
    let database = Database {
        applied_index: identity(report)?.consistent_index.unwrap_or(0),
        revision: revision(report)?,
    };
    let has_valid_checksum = report.trailer.as_ref().is_none_or(|sum| sum.matches());
    (report.verdict <= Verdict::Warning && has_valid_checksum).then_some(database)
}

pub(crate) async fn check_database(path: &Path, context: &Context) -> Result<DbReport, ShownError> {
    let _progress = context.progress("checking the snapshot", None);
    let path = path.to_owned();
    blocking(move || {
        Ok(etcd_files::check_file(
            &path,
            CheckOptions::default(),
            &|_| {},
        )?)
    })
    .await
}

/// The history in a member's log, without copying its database. `None` if the log is not sound.
pub(crate) async fn read_history(
    workspace: &Workspace,
    copies: &CopyDirectory,
) -> Result<Option<WalHistory>, ShownError> {
    let directory = copies.path.join("log");
    let _ = fs::remove_dir_all(&directory);
    make_private_folder(&directory).map_err(local_error(&directory))?;
    for (name, (path, metadata)) in list(workspace).await? {
        let Some(copy) = name.strip_prefix("wal/").map(|name| directory.join(name)) else {
            continue;
        };
        let hidden = ProgressBar::hidden();
        let copied = workspace.download(&path, metadata.size_bytes, &copy, &hidden);
        copied
            .await?
            .map_err(|error| workspace.error(&format!("read \"{path}\""), error))?;
    }
    blocking(move || {
        let read = || {
            let report = etcd_files::check_wal(&directory, None, &|_| {})?;
            let scan = WalScan::read(&directory, &report)?;
            Ok((report.verdict == Verdict::Sound).then_some(scan.history))
        };
        read().map_err(local_error(&directory))
    })
    .await
}

pub(crate) fn local_error(path: &Path) -> impl FnOnce(io::Error) -> ShownError {
    move |error| {
        ShownError::failed(format!("cannot use \"{}\" on this machine", path.display()))
            .caused_by(error)
    }
}

pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ShownError> + Send + 'static,
) -> Result<T, ShownError> {
    let result = tokio::task::spawn_blocking(work).await;
    result.map_err(|error| ShownError::failed("a file check was aborted").caused_by(error))?
}
