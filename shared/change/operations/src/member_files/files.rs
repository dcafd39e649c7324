// SPDX-License-Identifier: Apache-2.0

//! Lists and checks a member's database and WAL, for a recovery or before they are set aside. The check
//! runs on the member's node if possible, and otherwise on copies on this machine.

use cli::system::ScratchDirectory;
use machine::queries::{ReadHistory, SummariseMember};
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use base::error::ShownError;
use cli::system::create_private_dir;
use cluster::data::StoredData;
use engine::Context;
use etcd_files::contents::Location;
use etcd_files::inventory::FileSet;
use etcd_files::{
    CheckOptions, DatabaseSummary, LogSummary, MemberSummary, WalHistory, parse_segment_name,
    sound_history,
};
use indicatif::ProgressBar;
use machine::Metadata;
use model::{ListedMember, MemberId};
use recovery::AppliedState;

use super::workspace::Workspace;

/// A member's files, by their paths below `member/`.
pub(crate) type Listing = BTreeMap<String, ListedFile>;

#[derive(PartialEq)]
pub(crate) struct ListedFile {
    /// The full path on the node.
    pub path: String,
    pub metadata: Metadata,
}

#[derive(Clone, Copy)]
pub(crate) enum Part {
    Both,
    Database,
    Log,
}

pub(crate) enum NodeCheck {
    Done,
    NeedsCopy { reason: String },
}

#[derive(Default)]
pub(crate) struct MemberFiles {
    /// Whether the files are checked as copies in the local `directory`: for a salvage, or as a fallback.
    pub uses_local_copy: bool,
    pub directory: PathBuf,
    pub listing: Listing,
    /// Whether the database's metadata changed while it was checked or copied.
    pub database_was_changing: bool,
    /// By the name in the listing, why a file could not be copied.
    pub read_errors: BTreeMap<String, String>,
    /// The files that are read in place of the member's current ones.
    pub substitute: Option<FileSet>,
    /// `None` if the member has no files.
    pub summary: Option<MemberSummary>,
}

/// Lists the member's database, its temporary copies, the raft snapshots and the WAL segments.
pub(crate) async fn list_member_files(workspace: &Workspace) -> Result<Listing, ShownError> {
    let paths = &workspace.paths;
    let mut listing = Listing::new();
    let snap = paths.snap_dir();
    let wal = paths.wal();
    let (snap_files, wal_files) =
        tokio::try_join!(workspace.list_files(&snap), workspace.list_files(&wal))?;
    for (kind, directory, files) in [("snap", snap, snap_files), ("wal", wal, wal_files)] {
        for (name, metadata) in files {
            let is_snapshot = name.ends_with(".snap") || name.ends_with(".snap.db");
            // An interrupted defragmentation leaves a copy, which a salvage can use.
            let is_database = name == "db" || name.starts_with("db.tmp");
            if is_safe_name(&name)
                && (is_database || is_snapshot || parse_segment_name(&name).is_some())
            {
                let path = format!("{directory}/{name}");
                listing.insert(format!("{kind}/{name}"), ListedFile { path, metadata });
            }
        }
    }
    Ok(listing)
}

/// Lists a set under the names that etcd needs. The files around it supply whatever was not renamed with it.
async fn list_set(workspace: &Workspace, set: &FileSet) -> Result<Listing, ShownError> {
    let parent = |path: &str| path.rsplit_once('/').map_or("", |it| it.0).to_owned();
    let mut listing = Listing::new();
    if set.is_at(&workspace.paths.member_dir()) || set.path.starts_with(&workspace.paths.wal()) {
        listing = list_member_files(workspace).await?;
        let first = set.segments.keys().next().map(|name| format!("wal/{name}"));
        listing.retain(|name, _| {
            name == "snap/db"
                || name.ends_with(".snap")
                || name.starts_with("wal/") && first.as_ref().is_none_or(|first| name < first)
        });
        // A log that was written beside another database does not continue this one.
        if first.is_none() && listing.contains_key("snap/db") {
            listing.clear();
        }
    }
    if let Some(segment) = set.segments.values().next() {
        let directory = set
            .database
            .as_deref()
            .map_or(parent(&parent(segment)) + "/snap", parent);
        for (name, metadata) in workspace.list_files(&directory).await? {
            if name.ends_with(".snap") && is_safe_name(&name) {
                listing.insert(
                    format!("snap/{name}"),
                    ListedFile {
                        path: format!("{directory}/{name}"),
                        metadata,
                    },
                );
            }
        }
    }
    let segments = set
        .segments
        .iter()
        .filter(|(name, _)| is_safe_name(name))
        .map(|(name, path)| (format!("wal/{name}"), path));
    for (name, path) in segments.chain(set.database.iter().map(|path| ("snap/db".to_owned(), path)))
    {
        if let Some(metadata) = workspace.metadata(path).await? {
            listing.insert(
                name,
                ListedFile {
                    path: path.clone(),
                    metadata,
                },
            );
        }
    }
    Ok(listing)
}

/// The name comes from the node, and becomes part of a local path.
fn is_safe_name(name: &str) -> bool {
    name.chars()
        .all(|c| c.is_ascii_alphanumeric() || ".-".contains(c))
}

impl MemberFiles {
    /// Reads `substitute`, or else the current files, from a copy on this machine from now on.
    pub fn use_local_copy(&mut self, substitute: Option<FileSet>) {
        if !self.uses_local_copy || self.substitute != substitute {
            let directory = std::mem::take(&mut self.directory);
            let _ = fs::remove_dir_all(&directory);
            *self = Self {
                uses_local_copy: true,
                directory,
                substitute,
                ..Self::default()
            };
        }
    }

    pub async fn list(&self, workspace: &Workspace) -> Result<Listing, ShownError> {
        match &self.substitute {
            Some(set) => list_set(workspace, set).await,
            None => list_member_files(workspace).await,
        }
    }

    /// Whether a segment of the log could not be copied.
    pub fn lacks_segment(&self) -> bool {
        self.read_errors.keys().any(|name| name.starts_with("wal/"))
    }

    /// The listed database and log, or only one of them, for a comparison.
    pub fn data(&self, name: &str, workspace: &Workspace, part: Part) -> StoredData {
        let path = |(name, file): (&String, &ListedFile)| {
            if self.uses_local_copy {
                self.directory.join(name)
            } else {
                PathBuf::from(&file.path)
            }
        };
        let segments = self
            .listing
            .iter()
            .filter(|(name, _)| name.starts_with("wal/"));
        let location = match part {
            Part::Both if self.uses_local_copy => Location::Member {
                snap_dir: self.directory.join("snap"),
                wal_dir: self.directory.join("wal"),
            },
            Part::Both => workspace.paths.location(),
            Part::Database => {
                Location::Path(self.listing.get_key_value("snap/db").map_or_default(path))
            }
            Part::Log => Location::Files {
                database: None,
                segments: segments.map(path).collect(),
            },
        };
        StoredData::new(
            name,
            (!self.uses_local_copy).then(|| workspace.machine.clone()),
            location,
        )
    }

    /// Checks the files on their node, if they have changed since the last call. If that is not
    /// possible, this sets `uses_local_copy`, and the caller must use `check_copy`.
    pub async fn check_on_node(&mut self, workspace: &Workspace) -> Result<NodeCheck, ShownError> {
        let listing = list_member_files(workspace).await?;
        if listing == self.listing {
            return Ok(NodeCheck::Done);
        }
        let query = SummariseMember {
            snap_dir: workspace.paths.snap_dir().into(),
            wal_dir: workspace.paths.wal().into(),
            files: listing.values().map(|file| (&file.path).into()).collect(),
        };
        let inspected = workspace.ask(query).await?;
        match inspected.and_then(|summary| check_against_listing(summary, &listing)) {
            Ok(summary) => {
                (self.listing, self.summary) = (listing, Some(summary));
                self.detect_database_writes(workspace).await?;
                Ok(NodeCheck::Done)
            }
            Err(reason) => {
                self.uses_local_copy = true;
                (self.listing, self.summary) = (Listing::new(), None);
                Ok(NodeCheck::NeedsCopy { reason })
            }
        }
    }

    /// Copies the files that have changed since the last call, and checks the copy.
    pub async fn check_copy(
        &mut self,
        workspace: &Workspace,
        progress: &ProgressBar,
    ) -> Result<(), ShownError> {
        let listing = self.list(workspace).await?;
        if listing == self.listing {
            return Ok(());
        }
        for directory in ["snap", "wal"].map(|name| self.directory.join(name)) {
            create_private_dir(&directory).map_err(local_error(&directory))?;
        }
        let mut stale_copies = std::mem::take(&mut self.listing);
        self.read_errors.clear();
        for (name, file) in listing {
            let copy = self.directory.join(&name);
            let has_changed = stale_copies.remove(&name).as_ref() != Some(&file);
            if has_changed
                && let Err(error) = workspace
                    .download(&file.path, file.metadata.size_bytes, &copy, progress)
                    .await?
            {
                self.read_errors.insert(name.clone(), error.to_string());
                stale_copies.insert(name, file);
            } else {
                self.listing.insert(name, file);
            }
        }
        // What remains in `stale_copies` is gone from the node, or was only partly copied.
        for outdated in stale_copies.keys().map(|name| self.directory.join(name)) {
            fs::remove_file(&outdated).map_err(local_error(&outdated))?;
        }
        self.detect_database_writes(workspace).await?;
        let (snap, wal) = (self.directory.join("snap"), self.directory.join("wal"));
        self.summary = Some(run_blocking(move || Ok(MemberSummary::read(&snap, &wal)?)).await?);
        Ok(())
    }

    async fn detect_database_writes(&mut self, workspace: &Workspace) -> Result<(), ShownError> {
        let listed = self.listing.get("snap/db");
        let path = listed.map_or(workspace.paths.database(), |file| file.path.clone());
        let current_metadata = workspace.metadata(&path).await?;
        self.database_was_changing =
            listed.is_some_and(|file| Some(file.metadata) != current_metadata);
        Ok(())
    }

    /// Makes the next check reread the last WAL segment. Modification times are coarse, so the segment may
    /// have been written to although its metadata is unchanged.
    pub(crate) fn forget_last_segment(&mut self) {
        // The listing is sorted by path, so the newest file in `wal/` comes last.
        self.listing.pop_last();
    }

    pub fn log(&self) -> Option<&LogSummary> {
        self.summary.as_ref()?.log.as_ref()
    }

    /// Returns the member id in the WAL.
    pub fn log_owner(&self) -> Option<MemberId> {
        Some(MemberId(self.log()?.identity?.member_id))
    }

    /// The result of checking the database, even if the check found damage.
    pub fn database(&self) -> Option<&DatabaseSummary> {
        self.summary.as_ref()?.database.as_ref()
    }
}

/// Rejects a summary that relies on a file outside `listing`, because a recovery can only use listed files.
fn check_against_listing(
    summary: MemberSummary,
    listing: &Listing,
) -> Result<MemberSummary, String> {
    let segments = summary.log.iter().flat_map(|log| &log.segments);
    let replay = summary.log.iter().flat_map(|log| &log.replay);
    let starts = replay.flat_map(|replay| &replay.starts);
    let snapshots = starts.flat_map(|start| &start.raft_snapshot);
    let unlisted = (segments.map(|segment| format!("wal/{}", segment.name)))
        .chain(snapshots.map(|name| format!("snap/{name}")))
        .find(|name| !listing.contains_key(name));
    match unlisted {
        Some(name) => Err(format!("{name:?} is new or was not written by etcd")),
        None if summary.database.is_some() != listing.contains_key("snap/db") => {
            Err("the database was created or removed during the check".to_owned())
        }
        None => Ok(summary),
    }
}

/// Returns the applied index and revision of a database that has passed its check.
pub(crate) fn state_if_sound(summary: &DatabaseSummary) -> Option<AppliedState> {
    let database = AppliedState {
        applied_index: summary.identity.as_ref()?.consistent_index.unwrap_or(0),
        revision: summary.revision?,
    };
    summary.is_sound.then_some(database)
}

pub(crate) async fn check_database(
    path: &Path,
    context: &Context,
) -> Result<DatabaseSummary, ShownError> {
    let _progress = context.progress("checking the snapshot", None);
    let path = path.to_owned();
    run_blocking(move || {
        let report = etcd_files::check_file(&path, CheckOptions::default(), &|_| {})?;
        Ok(DatabaseSummary::from(&report))
    })
    .await
}

/// Turns a database into a snapshot, as `etcdctl snapshot save` writes it.
pub(crate) async fn append_checksum(path: &Path) -> Result<(), ShownError> {
    let path = path.to_owned();
    let append = |path: &Path| {
        let mut file = fs::File::options().read(true).append(true).open(path)?;
        let checksum = etcd_files::snapshot_checksum(&file)?;
        file.write_all(&checksum)?;
        file.sync_all()
    };
    run_blocking(move || append(&path).map_err(local_error(&path))).await
}

/// Reads the entries of a member's WAL, on its node or else from a copy. `None` if the WAL is damaged.
pub(crate) async fn read_history(
    context: &Context,
    workspace: &Workspace,
    copies: &ScratchDirectory,
) -> Result<Option<WalHistory>, ShownError> {
    let wal_dir = workspace.paths.wal().into();
    match workspace.ask(ReadHistory { wal_dir }).await? {
        Ok(history) => return Ok(history),
        // The WAL holds Secrets, so the user should know that it leaves its node.
        Err(reason) => context.note(&format!(
            "The write-ahead log on {} is copied to this machine, because it could not be checked there: {reason}.",
            workspace.machine.name()
        )),
    }
    let directory = copies.path.join("log");
    let _ = fs::remove_dir_all(&directory);
    create_private_dir(&directory).map_err(local_error(&directory))?;
    for (name, ListedFile { path, metadata }) in list_member_files(workspace).await? {
        let Some(copy) = name.strip_prefix("wal/").map(|name| directory.join(name)) else {
            continue;
        };
        let hidden = ProgressBar::hidden();
        let copied = workspace.download(&path, metadata.size_bytes, &copy, &hidden);
        copied
            .await?
            .map_err(|error| workspace.error(&format!("read \"{path}\""), error))?;
    }
    run_blocking(move || Ok(sound_history(&directory)?)).await
}

pub(crate) fn to_listed_member(member: &etcd_files::Member) -> ListedMember {
    ListedMember {
        id: member.id.parse().unwrap_or_default(),
        name: member.name.clone(),
        peer_urls: member.peer_urls.clone(),
        client_urls: member.client_urls.clone(),
        is_learner: member.is_learner,
    }
}

pub(crate) fn local_error(path: &Path) -> impl FnOnce(io::Error) -> ShownError {
    move |error| {
        ShownError::failed(format!("cannot use \"{}\" on this machine", path.display()))
            .caused_by(error)
    }
}

pub(crate) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ShownError> + Send + 'static,
) -> Result<T, ShownError> {
    let result = tokio::task::spawn_blocking(work).await;
    result.map_err(|error| ShownError::failed("a file check was aborted").caused_by(error))?
}
