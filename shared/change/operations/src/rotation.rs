// SPDX-License-Identifier: Apache-2.0

//! `--keep`: adds a verified snapshot to a directory, and then deletes the older ones that it replaces.
//!
//! A snapshot replaces only files of its own job, cluster and history. A wiped cluster keeps its id, and its
//! revision can pass the old one between two runs, so a history is recognised by the data itself.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::{fs, io};

use base::error::ShownError;
use base::human::pluralize;
use cli::system::{Lock, create_private_dir, private_file, sync_dir};
use cluster::backups::{History, Job, RotatedName};
use cluster::data::StoredData;
use diagnosis::view::{ClusterView, MemberView};
use etcd_files::contents::Depth;
use etcd_files::format::Revision;
use etcd_files::inventory::{Disk as _, LocalDisk};
use etcd_files::{Comparison, DatabaseState, read_database_state, read_last_record};
use jiff::{SignedDuration, Timestamp};
use model::ClusterId;
use recovery::containment::Containment;

/// One job's files of one cluster in a directory. No other process changes them while this exists.
pub(crate) struct Rotation {
    directory: PathBuf,
    job: Job,
    cluster: ClusterId,
    keep: NonZeroUsize,
    /// The file to which the snapshot must be saved.
    pub partial: PathBuf,
    _lock: Lock,
}

#[derive(Debug, Default)]
pub(crate) struct Added {
    pub path: PathBuf,
    pub deleted: Vec<PathBuf>,
    /// Why the snapshot began a new history, unless it is the first or follows a `recover`.
    pub lost_history: Option<String>,
    pub warnings: Vec<String>,
}

/// Says why a snapshot of `source` must not replace any confirmed one.
pub(crate) fn doubt(view: &ClusterView<'_>, source: &MemberView<'_>) -> Option<String> {
    if !source.health.is_healthy() {
        return Some(format!("{} had no quorum", source.label()));
    }
    match (view.compare_with_quorum(source), view.compare_data()) {
        (Comparison::Differs(groups), _) | (_, Comparison::Differs(groups)) => {
            Some(format!("the members differ: {groups}"))
        }
        (Comparison::NotCompared(why), _) => Some(why),
        (Comparison::Agrees, _) => None,
    }
}

/// Like [`doubt`], for a snapshot that has been saved. talosctl reports no hash, so the later snapshots of enough
/// other members must contain it.
pub(crate) async fn doubt_through_talos(
    talos: &cluster::access::TalosRelay,
    view: &ClusterView<'_>,
    source: &MemberView<'_>,
    file: &Path,
) -> Option<String> {
    let ours = StoredData::local(source.label(), file);
    let (mut votes, mut why) = (1, "too few members are healthy".to_owned());
    for peer in view
        .voters()
        .filter(|it| it.health.is_healthy() && it.id() != source.id())
    {
        if votes >= view.quorum.quorum {
            break;
        }
        let judge = async {
            let endpoint = etcd_api::Endpoint::parse(peer.endpoint(), /* default_tls */ true)?;
            let (_directory, path) = talos.snapshot(&endpoint).await?;
            let (mut outline, theirs) = (
                ours.outline(Depth::All).await?,
                StoredData::local(peer.label(), &path),
            );
            ours.judge(&mut outline, &theirs, Default::default()).await
        };
        match judge.await.map(|it| it.containment) {
            Ok(Containment::Contained) => votes += 1,
            Ok(other) => why = other.describe(source.label(), peer.label()),
            Err(error) => why = error.one_line(),
        }
    }
    (votes < view.quorum.quorum).then_some(why)
}

impl Rotation {
    /// Takes the lock, and removes what killed runs have left. `directory` is absolute.
    pub fn open(
        directory: &Path,
        job: Job,
        cluster: ClusterId,
        keep: NonZeroUsize,
    ) -> Result<Self, ShownError> {
        let unusable = |error| unusable(directory, error);
        create_private_dir(directory).map_err(unusable)?;
        let partial_of = |cluster| directory.join(format!(".{}-{cluster}.part", job.prefix()));
        let partial = partial_of(cluster);
        let Some(lock) = lock(&partial).map_err(unusable)? else {
            let message =
                format!("another run is saving a snapshot of cluster {cluster} in {directory:?}");
            return Err(ShownError::refused(message)
                .with_hint("Wait until it has ended. Its lock ends with its process."));
        };
        let _ = fs::remove_file(&partial);
        // A recovery changes the cluster's id, so no run may ever use the old one again.
        let start = format!(".{}-", job.prefix());
        for name in file_names(directory).map_err(unusable)? {
            if let Some(Ok(other)) = name.strip_circumfix(&*start, ".part").map(str::parse)
                && let Ok(Some(_lock)) = self::lock(&partial_of(other))
            {
                let _ = fs::remove_file(partial_of(other));
            }
        }
        Ok(Self {
            directory: directory.to_owned(),
            job,
            cluster,
            keep,
            partial,
            _lock: lock,
        })
    }

    /// Gives the verified file [`Self::partial`] its name, and deletes the files that it replaces.
    pub async fn add(&self, revision: i64, is_confirmed: bool) -> Result<Added, ShownError> {
        let unusable = |error| unusable(&self.directory, error);
        let names = file_names(&self.directory).map_err(unusable)?;
        let mut files = Vec::from_iter(names.iter().filter_map(|it| RotatedName::parse(it)));
        files.retain(|it| it.job == self.job);
        files.sort_by_key(|it| Reverse(it.time));
        let (own, foreign): (Vec<_>, Vec<_>) =
            files.into_iter().partition(|it| it.cluster == self.cluster);

        let (mut added, mut replaced) = (Added::default(), Vec::new());
        let mut name = RotatedName {
            job: self.job,
            cluster: self.cluster,
            time: Timestamp::now(),
            revision,
            history: None,
        };
        if is_confirmed {
            let (history, loss) = self.find_history(&own, revision).await;
            (name.history, added.lost_history) = (Some(history), loss);
            replaced.extend(own.iter().filter(|it| it.history == name.history));
            // Within a history, the revision gives the order even if the clock was changed.
            replaced.sort_by_key(|it: &RotatedName| Reverse(it.revision));
            replaced.drain(..replaced.len().min(self.keep.get() - 1));
        }
        // An outage of many hours must not fill the disk with unconfirmed files.
        for earlier in own.iter().filter(|it| it.history.is_none()) {
            if self.continues(earlier, revision).await.is_ok() {
                replaced.push(*earlier);
            }
        }

        while self.path(&name).symlink_metadata().is_ok() {
            name.time += SignedDuration::from_secs(1);
        }
        added.path = self.path(&name);
        fs::rename(&self.partial, &added.path)
            .and_then(|()| sync_dir(&self.directory))
            .map_err(unusable)?;
        for path in replaced.iter().map(|it| self.path(it)) {
            match fs::remove_file(&path) {
                Ok(()) => added.deleted.push(path),
                Err(error) => added
                    .warnings
                    .push(format!("cannot delete {path:?}: {error}")),
            }
        }
        let is_apart = |it: &&RotatedName| it.history != name.history && !replaced.contains(it);
        let apart = Vec::from_iter(own.iter().filter(is_apart).chain(&foreign));
        if let Some(newest) = apart.first().filter(|_| is_confirmed) {
            added.warnings.push(format!(
                "this job never deletes {} of another cluster or an earlier history, such as {newest}",
                pluralize(apart.len() as u64, "file")
            ));
        }
        Ok(added)
    }

    /// The history that the new snapshot continues, or else a new one with the reason. `own` has the newest first.
    async fn find_history(&self, own: &[RotatedName], revision: i64) -> (History, Option<String>) {
        let (mut seen, mut of_latest) = (BTreeSet::new(), None);
        for file in own {
            let Some(history) = file.history.filter(|it| seen.insert(*it)) else {
                continue;
            };
            let same = own.iter().filter(|it| it.history == file.history);
            let last = same.max_by_key(|it| it.revision).unwrap_or(file);
            match self.continues(last, revision).await {
                Ok(()) => return (history, None),
                Err(why) => of_latest = of_latest.or(Some((last, why))),
            }
        }
        let next = History(seen.last().map_or(1, |it| it.0.saturating_add(1)));
        match of_latest {
            Some((last, why)) if !recovery::supersedes(revision, last.revision) => {
                (next, Some(why))
            }
            _ => (next, None),
        }
    }

    /// Looks for evidence that the new snapshot continues `earlier`. Without it, `earlier` may be the only copy.
    async fn continues(&self, earlier: &RotatedName, revision: i64) -> Result<(), String> {
        let (path, old_revision) = (self.path(earlier), earlier.revision);
        if revision < old_revision {
            return Err(format!(
                "it is at revision {revision}, but {earlier} has revision {old_revision}"
            ));
        }
        let (Some(old), Some(new)) = (
            applied_index(&path).await,
            applied_index(&self.partial).await,
        ) else {
            return Err(format!("{earlier} cannot be read"));
        };
        // An entry raises the revision by at most one. A restore keeps the data, but starts the index anew.
        if new.checked_sub(old) < Some(revision.abs_diff(old_revision)) {
            return Err(format!(
                "its raft index is {new}, which is too low to follow index {old} of {earlier}"
            ));
        }
        let end = Revision {
            sub: i64::MAX,
            ..Revision::first_of(old_revision)
        };
        let record = last_record(&self.partial, end).await;
        let at = record.as_ref().map_or(end, |it| it.0);
        match (last_record(&path, at).await == record, record) {
            (true, _) => Ok(()),
            (false, Some(_)) => Err(format!("its write at {at} was not found in {earlier}")),
            (false, None) => Err(format!("it has none of the writes in {earlier}")),
        }
    }

    fn path(&self, name: &RotatedName) -> PathBuf {
        self.directory.join(name.to_string())
    }
}

/// The lock file is never deleted, because two runs could then each lock a file of that name.
fn lock(partial: &Path) -> io::Result<Option<Lock>> {
    let path = partial.with_extension("lock");
    Lock::try_acquire(
        &path,
        &private_file().append(true).create(true).open(&path)?,
    )
}

/// Only regular files can be ours.
fn file_names(directory: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_type().is_ok_and(|it| it.is_file()) {
            names.extend(entry.file_name().into_string());
        }
    }
    Ok(names)
}

fn unusable(directory: &Path, error: io::Error) -> ShownError {
    ShownError::failed(format!("cannot keep snapshots in {directory:?}"))
        .caused_by(error)
        .with_hint("Name a directory that you can write, on a disk with free space.")
}

async fn applied_index(path: &Path) -> Option<u64> {
    let path = path.to_str()?;
    let read = async |offset, limit| LocalDisk.read(path, offset, limit).await.ok();
    match read_database_state(read).await? {
        DatabaseState::Readable { applied_index, .. } => Some(applied_index),
        DatabaseState::Damaged => None,
    }
}

async fn last_record(path: &Path, last: Revision) -> Option<(Revision, Vec<u8>)> {
    let path = path.to_str()?;
    let read = async |offset, limit| LocalDisk.read(path, offset, limit).await.ok();
    read_last_record(read, last).await
}

#[cfg(test)]
mod tests;
