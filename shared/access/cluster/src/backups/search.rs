// SPDX-License-Identifier: Apache-2.0

//! Lists the files that may be backups. A directory that cannot be read is skipped.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use base::human::controls_terminal;
use base::shell::quote;
use etcd_files::inventory::{Disk, LocalDisk, Stat};
use futures_util::future::join_all;
use jiff::Timestamp;
use machine::Machine;

use super::RotatedName;
use super::directories::{self, SCHEDULED};
use crate::access::Settings;

/// The directories in which RKE1, RKE2, k3s and OpenShift keep snapshots.
const SNAPSHOT_DIRECTORIES: [&str; 4] = [
    "/opt/rke/etcd-snapshots",
    "/var/lib/rancher/rke2/server/db/snapshots",
    "/var/lib/rancher/k3s/server/db/snapshots",
    "/home/core/assets/backup",
];
/// kubespray and `kubeadm upgrade` make a new directory for each backup. Each entry holds the parent of those
/// directories, the prefix of their names, and the path of the backup inside them.
const DATED_DIRECTORIES: [(&str, &str, &str); 2] = [
    ("/var/backups", "etcd-", "snapshot.db"),
    ("/etc/kubernetes/tmp", "kubeadm-backup-etcd-", KUBEADM_DB),
];
/// kubeadm copies the data directory, so this file has no checksum.
const KUBEADM_DB: &str = "etcd/member/snap/db";

/// Partial copies, salvage reviews, and what backup jobs keep beside their results.
const OTHER_SUFFIXES: [&str; 10] = [
    ".part", ".lock", ".txt", ".sig", ".sha512", ".log", ".sha256", ".md5", ".json", ".sh",
];
/// The limits of the search below a path that the user has named.
const LEVELS: usize = 3;
const MAX_ENTRIES: usize = 10_000;

pub struct Backup {
    /// `None` for a file on this machine.
    pub node: Option<Arc<dyn Machine>>,
    pub path: String,
    pub bytes: u64,
    pub modified: Timestamp,
    /// Whether `--keep` wrote it, and no later file of its history. Backups of a wiped cluster must not hide it.
    pub ends_history: bool,
}

impl Backup {
    pub(super) fn rotated_name(&self) -> Option<RotatedName> {
        RotatedName::parse(self.path.rsplit('/').next()?)
    }

    pub fn is_kubeadm_copy(&self) -> bool {
        self.node.is_some()
            && self.path.contains("/kubeadm-backup-etcd-")
            && self.path.ends_with(KUBEADM_DB)
    }

    pub fn location(&self) -> String {
        format!(
            "{} on {}",
            quote(&self.path),
            self.node.as_ref().map_or("this machine", |it| it.name())
        )
    }

    pub(super) async fn read(&self, offset: u64, limit: u64) -> Option<Vec<u8>> {
        match &self.node {
            Some(node) => node.read_range(&self.path, offset, limit).await.ok(),
            None => LocalDisk.read(&self.path, offset, limit).await.ok(),
        }
    }
}

/// Searches the `local` directory, those of scheduled backups, and the usual and the `configured` ones of each
/// node. The newest comes first.
pub async fn in_usual_places(
    settings: &Settings,
    local: &Path,
    configured: &[&str],
) -> Vec<Backup> {
    let mut roots = BTreeSet::from_iter(directories::remembered());
    roots.insert(local.to_string_lossy().into_owned());
    roots.extend(scheduled_directories(&LocalDisk).await);
    let mut backups = files_below(&LocalDisk, None, Vec::from_iter(roots), 1).await;
    for node in settings.nodes.all() {
        let Ok(machine) = node.machine else { continue };
        let mut roots = BTreeSet::from(SNAPSHOT_DIRECTORIES.map(str::to_owned));
        roots.extend(
            configured
                .iter()
                .map(|it| it.trim_end_matches('/').to_owned()),
        );
        roots.extend(scheduled_directories(&&*machine).await);
        let list = machine.read_text(&directories::list_of_root()).await;
        roots.extend(directories::parse_directories(&list.unwrap_or_default()));
        // RKE2 and k3s may have another `data-dir`.
        let data_dir = node.installation.map_or_default(|it| it.config.data_dir());
        roots.extend(
            data_dir
                .split_once("/server/db")
                .map(|(root, _)| format!("{root}/server/db/snapshots")),
        );
        for (parent, prefix, file) in DATED_DIRECTORIES {
            let names = machine.list(parent).await.unwrap_or_default();
            roots.extend(
                names
                    .iter()
                    .filter(|it| it.starts_with(prefix))
                    .map(|it| format!("{parent}/{it}/{file}")),
            );
        }
        let found = files_below(&&*machine, Some(&machine), Vec::from_iter(roots), 1).await;
        if machine.is_local() {
            backups.retain(|it| it.node.is_some() || found.iter().all(|same| same.path != it.path));
        }
        backups.extend(found);
    }
    newest_first(backups, None)
}

async fn scheduled_directories(disk: &impl Disk) -> impl Iterator<Item = String> {
    let names = disk.names(SCHEDULED).await.unwrap_or_default();
    names.into_iter().map(|it| format!("{SCHEDULED}/{it}"))
}

/// Searches a file or directory on this machine and, if its path is absolute, on each node.
pub(super) async fn below(settings: &Settings, path: &str) -> Vec<Backup> {
    let mut backups = Vec::new();
    if path.starts_with('/') {
        for machine in settings.nodes.all().into_iter().flat_map(|it| it.machine) {
            backups.extend(
                files_below(&&*machine, Some(&machine), vec![path.to_owned()], LEVELS).await,
            );
        }
    }
    backups.extend(files_below(&LocalDisk, None, vec![path.to_owned()], LEVELS).await);
    newest_first(backups, Some(path))
}

/// The file that the user has `named` counts whatever its name is.
fn newest_first(mut backups: Vec<Backup>, named: Option<&str>) -> Vec<Backup> {
    // The paths are printed, so they must not contain control characters.
    backups.retain(|it| {
        let is_other = archive::is_companion(&it.path)
            || OTHER_SUFFIXES.iter().any(|end| it.path.ends_with(end));
        !it.path.contains(controls_terminal) && (!is_other || named == Some(&it.path))
    });
    // A copy may have a later time than the original, so the time in the name counts.
    for backup in &mut backups {
        if let Some(name) = backup.rotated_name() {
            backup.modified = name.time;
        }
    }
    backups.sort_by_key(|it| std::cmp::Reverse(it.modified));
    let mut histories = BTreeSet::new();
    for backup in &mut backups {
        if let Some(name) = backup.rotated_name().filter(|it| it.history.is_some()) {
            let node = backup.node.as_ref().map(|it| it.name().to_owned());
            let directory = Path::new(&backup.path).parent().map(Path::to_owned);
            backup.ends_history =
                histories.insert((node, directory, name.job, name.cluster, name.history));
        }
    }
    backups
}

async fn files_below(
    disk: &impl Disk,
    node: Option<&Arc<dyn Machine>>,
    mut paths: Vec<String>,
    levels: usize,
) -> Vec<Backup> {
    let mut files = Vec::new();
    for level in 0..=levels {
        let mut children = Vec::new();
        for batch in paths.chunks(64) {
            for (path, stat) in batch
                .iter()
                .zip(join_all(batch.iter().map(|it| disk.stat(it))).await)
            {
                match stat {
                    Ok(Stat::File { bytes, modified }) => files.push(Backup {
                        node: node.cloned(),
                        path: path.clone(),
                        bytes,
                        modified: modified.try_into().unwrap_or_default(),
                        ends_history: false,
                    }),
                    Ok(Stat::Directory) if level < levels && children.len() < MAX_ENTRIES => {
                        // Names with a date sort from the oldest to the newest, and the limit should cut the oldest.
                        let names = disk
                            .names(path)
                            .await
                            .unwrap_or_default()
                            .into_iter()
                            .rev()
                            .take(MAX_ENTRIES);
                        children.extend(
                            names.map(|name| format!("{}/{name}", path.trim_end_matches('/'))),
                        );
                    }
                    _ => {}
                }
            }
        }
        paths = children;
    }
    files
}
