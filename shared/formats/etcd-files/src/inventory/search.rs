// SPDX-License-Identifier: Apache-2.0

//! Walks the directories of an inventory, within fixed limits.

use std::collections::{BTreeSet, VecDeque};
use std::io::{self, ErrorKind};
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use super::identify::{Content, identify};
use super::sets::{self, FileSet, split};
use super::{Disk, Stat};
use crate::parse_segment_name;

/// For each directory at which a search begins.
pub(super) const MAX_ENTRIES: usize = 5000;
/// How many entries of a neighbouring directory decide whether it is searched.
const MAX_PEEKED: usize = 32;
const MAX_DEPTH: usize = 8;
/// Parts of the names under which this tool, RKE2 and k3s keep data that was given up. A time follows each.
const GIVEN_UP: [&str; 2] = [".before-", "etcd-before-"];
const GIVEN_UP_BY_RANCHER: [&str; 2] = ["etcd-old-", "etcd-backup-"];
/// The copies that RKE2 and k3s open during a start, and leave behind if that fails.
const SCRATCH_OF_RANCHER: [&str; 2] = ["/server/db/etcd-tmp", "/server/db/tmp-etcd"];
/// The prefix of this tool's locks, records and working directories.
const OWN_FILES: &str = ".kubectl-etcd";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Scope {
    pub snap_dir: String,
    pub wal_dir: String,
    /// The directories that an operation renames.
    pub set_aside: Vec<String>,
    /// The directories in and beside which to search as well.
    pub around: Vec<String>,
}

/// What an operation does with a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Fate {
    SetAside,
    LeftInPlace,
    /// An earlier run has set it aside.
    GivenUpEarlier,
    /// No member has run on it, and the next start deletes it.
    Scratch,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Inventory {
    /// All data except the files that etcd would open. Those that are set aside come first, and then the newest.
    pub sets: Vec<FileSet>,
    pub unread: Vec<Unread>,
    pub fingerprint: Fingerprint,
}

/// A file or directory that may hold data.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Unread {
    pub path: String,
    pub fate: Fate,
    pub reason: String,
}

/// A digest of the path, size and time of each file with data that would be set aside.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fingerprint(BTreeSet<u64>);

impl Fingerprint {
    /// Whether no file was added or changed. An interrupted run may already have moved some away.
    pub fn is_within(&self, earlier: &Self) -> bool {
        self.0.is_subset(&earlier.0)
    }

    fn add(&mut self, fate: Fate, description: &str) {
        if fate == Fate::SetAside {
            self.0
                .insert(twox_hash::XxHash3_64::oneshot(description.as_bytes()));
        }
    }
}

pub(super) struct Found {
    pub path: String,
    pub fate: Fate,
    pub bytes: u64,
    pub modified: SystemTime,
    pub content: Content,
}

impl Inventory {
    pub async fn take(disk: &impl Disk, scope: &Scope) -> Self {
        let mut search = Search {
            disk,
            scope,
            visited: BTreeSet::new(),
            found: Vec::new(),
            inventory: Self::default(),
        };
        for root in [&scope.snap_dir, &scope.wal_dir]
            .into_iter()
            .chain(&scope.set_aside)
        {
            search.walk(root, Fate::SetAside).await;
        }
        for root in &scope.around {
            search.walk(root, Fate::LeftInPlace).await;
        }
        for root in &scope.around {
            search.beside(root).await;
        }
        Self {
            sets: sets::group(search.found, scope),
            ..search.inventory
        }
    }
}

struct Search<'a, D> {
    disk: &'a D,
    scope: &'a Scope,
    /// Without symbolic links, which could lead in a circle or show the member's own files a second time.
    visited: BTreeSet<String>,
    found: Vec<Found>,
    inventory: Inventory,
}

impl<D: Disk> Search<'_, D> {
    async fn walk(&mut self, root: &str, fate: Fate) {
        let (mut pending, mut entries) = (VecDeque::from([(root.to_owned(), fate, 0)]), 0);
        while let Some((path, fate, depth)) = pending.pop_front() {
            let names = match self.visit(&path, fate).await {
                Ok(names) => names,
                // A name that is not UTF-8 cannot be opened either, but its file exists.
                Err(error)
                    if error.kind() == ErrorKind::NotFound
                        && !path.contains(char::REPLACEMENT_CHARACTER) =>
                {
                    continue;
                }
                // Every ext4 volume has this directory, and a pod's user cannot open it.
                Err(_) if fate != Fate::SetAside && path.ends_with("/lost+found") => continue,
                Err(error) => {
                    self.note_unread(&path, fate, &error.to_string());
                    continue;
                }
            };
            if entries + names.len() > MAX_ENTRIES || depth == MAX_DEPTH && !names.is_empty() {
                self.note_unread(&path, fate, "it has too many files or levels to search");
                continue;
            }
            entries += names.len();
            for name in names {
                if fate == Fate::SetAside || !name.starts_with(OWN_FILES) {
                    let child = format!("{path}/{name}");
                    let fate = fate_of(&child, fate);
                    pending.push_back((child, fate, depth + 1));
                }
            }
        }
    }

    /// Most neighbours belong to other programs, so a directory is searched only if its name or layout suggests a copy.
    async fn beside(&mut self, root: &str) {
        let (parent, own_name) = split(root);
        let names = self
            .disk
            .names(&format!("{parent}/"))
            .await
            .unwrap_or_default();
        for name in names
            .iter()
            .take(MAX_ENTRIES)
            .filter(|it| !it.starts_with(OWN_FILES))
        {
            let path = format!("{parent}/{name}");
            let is_named_alike = ["etcd", "member", own_name]
                .iter()
                .any(|it| name.contains(it));
            if is_named_alike
                || !["/proc", "/sys", "/dev"].contains(&path.as_str())
                    && self.looks_like_data(&path).await
            {
                self.walk(&path, fate_of(&path, Fate::LeftInPlace)).await;
            }
        }
    }

    async fn looks_like_data(&self, path: &str) -> bool {
        match self.disk.stat(path).await {
            Ok(Stat::File { bytes, .. }) => identify(self.disk, path, bytes)
                .await
                .is_ok_and(|it| !matches!(it, Content::Unrelated)),
            Ok(Stat::Directory) => {
                let names = self.disk.names(path).await.unwrap_or_default();
                let candidates = names
                    .iter()
                    .map(String::as_str)
                    .take(MAX_PEEKED)
                    .chain(["snap/db", "etcd/member/snap/db"]);
                for file in candidates.map(|name| format!("{path}/{name}")) {
                    // Only a file of whole pages, with or without a snapshot's checksum, is opened.
                    if let Ok(Stat::File {
                        bytes: bytes @ 16384..,
                        ..
                    }) = self.disk.stat(&file).await
                        && [0, 32].contains(&(bytes % 4096))
                        && let Ok(Content::Database(_) | Content::Log(_)) =
                            identify(self.disk, &file, bytes).await
                    {
                        return true;
                    }
                }
                names.iter().any(|name| {
                    name.starts_with("member")
                        || name == "wal"
                        || parse_segment_name(name).is_some()
                })
            }
            _ => false,
        }
    }

    /// Records a file, or returns the names in a directory.
    async fn visit(&mut self, path: &str, fate: Fate) -> io::Result<Vec<String>> {
        if !self.visited.insert(self.disk.real_path(path).await?) {
            return Ok(Vec::new());
        }
        let (bytes, modified) = match self.disk.stat(path).await? {
            Stat::Directory => return self.disk.names(path).await,
            Stat::Special => return Ok(Vec::new()),
            Stat::File { bytes, modified } => (bytes, modified),
        };
        if !self.is_current(path) {
            match identify(self.disk, path, bytes).await? {
                Content::Unrelated => return Ok(Vec::new()),
                Content::Archive => {
                    self.note_unread(path, fate, "it is an archive, which was not unpacked")
                }
                content => self.found.push(Found {
                    path: path.to_owned(),
                    fate,
                    bytes,
                    modified,
                    content,
                }),
            }
        }
        let time = modified
            .duration_since(SystemTime::UNIX_EPOCH)
            .unwrap_or_default();
        self.inventory
            .fingerprint
            .add(fate, &format!("{path} {bytes} {}", time.as_nanos()));
        Ok(Vec::new())
    }

    /// Whether etcd would open this path for its database or its log. The caller reads those in any case.
    fn is_current(&self, path: &str) -> bool {
        let (
            Scope {
                snap_dir, wal_dir, ..
            },
            (directory, name),
        ) = (self.scope, split(path));
        path == snap_dir
            || path == wal_dir
            || directory == snap_dir && name == "db"
            || directory == wal_dir && parse_segment_name(name).is_some()
    }

    fn note_unread(&mut self, path: &str, fate: Fate, reason: &str) {
        // On a failing disk, the raft snapshots and the preallocated segment cannot be read either. They have no keys.
        let (directory, name) = split(path);
        let is_auxiliary = directory == self.scope.snap_dir && crate::files::is_raft_snapshot(name)
            || directory == self.scope.wal_dir && ["0.tmp", "1.tmp"].contains(&name);
        if !is_auxiliary && !self.is_current(path) {
            self.inventory.fingerprint.add(fate, path);
            self.inventory.unread.push(Unread {
                path: path.to_owned(),
                fate,
                reason: reason.to_owned(),
            });
        }
    }
}

fn fate_of(path: &str, of_parent: Fate) -> Fate {
    let (parent, name) = split(path);
    // An operator may also choose a name such as `member.before-restore`.
    let is_time = |text: &str| {
        matches!(
            text.as_bytes(),
            [_, _, _, _, _, _, _, _, b'T', _, _, _, _, _, _, b'Z']
        )
    };
    let is_ours = GIVEN_UP
        .iter()
        .any(|mark| name.split_once(mark).is_some_and(|(_, rest)| is_time(rest)));
    let is_ranchers =
        parent.ends_with("/server/db") && GIVEN_UP_BY_RANCHER.iter().any(|it| name.starts_with(it));
    if SCRATCH_OF_RANCHER.iter().any(|it| path.ends_with(it)) {
        Fate::Scratch
    } else if is_ours || is_ranchers {
        Fate::GivenUpEarlier
    } else {
        of_parent
    }
}
