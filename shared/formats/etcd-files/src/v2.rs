// SPDX-License-Identifier: Apache-2.0

//! What a data directory still contains of the v2 API, which etcd 3.6 removed.
//!
//! The v2 store has no file of its own. It is the content of the latest raft snapshot plus the WAL
//! entries after it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use prost::Message;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::files::find_files;
use crate::raft_snapshot::read_v2_store;
use crate::wal::{self, ENTRY_CONF_CHANGE, Event, EventReader, FullEntry};
use crate::{DbError, FileSource, FilesReport, Identity, Member};

/// A store without user keys has a few hundred kilobytes.
const MAX_STORE_BYTES: u64 = 256 << 20;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct V2Content {
    /// Keys, empty directories, users and roles in the latest raft snapshot.
    pub keys: u64,
    /// v2 requests of clients that etcd would replay from the WAL.
    pub wal_requests: u64,
    /// etcd 3.5's own v2 requests that would be replayed: the cluster version and the members' attributes.
    pub own_wal_requests: u64,
    /// The members in the v2 store by hex ID, and whether each is a learner.
    pub members: BTreeMap<String, bool>,
}

/// Why the v2 content is unknown.
#[derive(Debug, Error)]
pub enum V2Error {
    /// The database or the WAL is missing.
    #[error("the path is not a complete data directory")]
    NotADataDir,
    #[error(transparent)]
    Unreadable(#[from] DbError),
    #[error("the WAL is damaged")]
    DamagedWal,
    #[error("the v2 store in {0:?} is invalid or larger than the limit of {limit} MiB", limit = MAX_STORE_BYTES >> 20)]
    InvalidStore(String),
}

/// Reads the v2 content of the data directory at `path`, which `report` describes.
///
/// # Errors
/// If a part of the v2 store is missing or unreadable.
pub fn read_v2_content(
    path: &Path,
    wal_dir: Option<&Path>,
    report: &FilesReport,
) -> Result<V2Content, V2Error> {
    let files = find_files(path, wal_dir)?;
    let database = report.database.as_ref();
    let state = database.and_then(|database| database.state.as_ref());
    let (Some(snap_dir), Some(wal_dir), Some(wal), Some(state)) =
        (&files.snap_dir, &files.wal_dir, &report.wal, state)
    else {
        return Err(V2Error::NotADataDir);
    };
    if wal.has_damage_in_needed_segments() {
        return Err(V2Error::DamagedWal);
    }
    let open = |path: &Path| FileSource::open(path).map_err(|error| DbError::io(path, error));

    // Start from the newest raft snapshot that the WAL records as committed.
    let snapshot = report.raft_snapshots.iter().rfind(|snapshot| {
        wal.committed_snapshots()
            .any(|index| Some(index) == snapshot.index)
    });
    let root = match snapshot {
        Some(snapshot) => {
            Store::read(&open(&snap_dir.join(&snapshot.name))?)
                .ok_or_else(|| V2Error::InvalidStore(snapshot.name.clone()))?
                .root
        }
        None => Node::default(),
    };
    let snapshot_index = snapshot.and_then(|snapshot| snapshot.index).unwrap_or(0);

    let mut changes: Vec<(u64, Change)> = Vec::new();
    let mut reader = EventReader::default();
    for segment in &wal.segments {
        let file = open(&wal_dir.join(&segment.name))?;
        let read = reader.read_checked(&file, segment.used_bytes, |event| {
            match event {
                Event::DiscardAfter(kept) => {
                    changes.truncate(changes.partition_point(|(index, _)| *index <= kept))
                }
                Event::Append(entry, _) if entry.index > snapshot_index => {
                    changes.extend(entry.v2_change().map(|change| (entry.index, change)));
                }
                _ => {}
            }
            Ok(())
        });
        read.map_err(|_| V2Error::DamagedWal)?;
    }

    let mut content = V2Content {
        keys: root.user_keys(),
        members: root.members().map(|it| (it.id, it.is_learner)).collect(),
        ..V2Content::default()
    };
    for (index, change) in changes {
        match change {
            Change::ClientRequest => content.wal_requests += 1,
            Change::OwnRequest => content.own_wal_requests += 1,
            Change::Membership(change) => {
                change.replay(index, &state.identity, &mut content.members)
            }
        }
    }
    Ok(content)
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Store {
    root: Node,
}

impl Store {
    fn read(snapshot: &FileSource) -> Option<Self> {
        serde_json::from_slice(&read_v2_store(snapshot, MAX_STORE_BYTES)?).ok()
    }
}

/// The members in a raft snapshot. etcd 3.6 still writes them in the format of the v2 store.
pub(crate) fn members_in_snapshot(snapshot: &FileSource) -> Option<Vec<Member>> {
    Some(Store::read(snapshot)?.root.members().collect())
}

/// The paths of all keys and empty directories in a raft snapshot, including the hidden ones.
pub(crate) fn paths_in_snapshot(snapshot: &FileSource) -> Option<BTreeSet<String>> {
    let mut paths = BTreeSet::new();
    let mut pending = vec![(String::new(), Store::read(snapshot)?.root)];
    while let Some((path, node)) = pending.pop() {
        let children = node.children.unwrap_or_default();
        if children.is_empty() {
            paths.insert(path);
        } else {
            let children = children.into_iter();
            pending.extend(children.map(|(name, child)| (format!("{path}/{name}"), child)));
        }
    }
    Some(paths)
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Node {
    value: String,
    children: Option<BTreeMap<String, Self>>,
}

impl Node {
    fn child(&self, name: &str) -> Option<&Self> {
        self.children.as_ref()?.get(name)
    }

    /// Returns the children that etcd's own check sees: those without a leading underscore.
    fn visible_children(&self) -> impl Iterator<Item = (&String, &Self)> {
        self.children
            .iter()
            .flatten()
            .filter(|(name, _)| !name.starts_with('_'))
    }

    /// Counts the keys and empty directories below this node.
    fn count_leaves(&self) -> u64 {
        self.visible_children()
            .map(|(_, child)| child.count_leaves().max(1))
            .sum()
    }

    /// Counts the keys of clients. Skips the membership in `/0`, and the empty authentication
    /// directories in `/2`, which cannot be deleted.
    fn user_keys(&self) -> u64 {
        self.visible_children()
            .map(|(name, node)| match name.as_str() {
                "0" => 0,
                "2" => node
                    .visible_children()
                    .map(|(_, child)| child.count_leaves())
                    .sum(),
                _ => node.count_leaves(),
            })
            .sum()
    }

    fn members(&self) -> impl Iterator<Item = Member> {
        let members = self.child("0").and_then(|cluster| cluster.child("members"));
        members
            .into_iter()
            .flat_map(Self::visible_children)
            .filter_map(|(id, member)| {
                let json = |name| {
                    serde_json::from_str::<serde_json::Value>(&member.child(name)?.value).ok()
                };
                let (raft, published) = (
                    json("raftAttributes")?,
                    json("attributes").unwrap_or_default(),
                );
                Some(Member {
                    id: id.clone(),
                    name: published["name"].as_str().unwrap_or_default().to_owned(),
                    peer_urls: Vec::deserialize(&raft["peerURLs"]).unwrap_or_default(),
                    client_urls: Vec::deserialize(&published["clientURLs"]).unwrap_or_default(),
                    is_learner: raft["isLearner"] == true,
                })
            })
    }
}

enum Change {
    ClientRequest,
    OwnRequest,
    Membership(ConfChange),
}

/// A v2 request (`etcdserverpb.Request`). A v3 request also decodes as this type without an error. `method`
/// is then empty, or holds the bytes of a v2 request that is nested in the v3 request.
#[derive(Message)]
struct Request {
    #[prost(bytes = "vec", tag = "2")]
    method: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    path: Vec<u8>,
}

/// `raftpb.ConfChange`.
#[derive(Message)]
struct ConfChange {
    #[prost(int32, tag = "2")]
    kind: i32,
    #[prost(uint64, tag = "3")]
    member: u64,
}

impl FullEntry {
    /// Returns the entry's membership change or v2 request, or `None` if it has neither.
    fn v2_change(&self) -> Option<Change> {
        if self.kind == ENTRY_CONF_CHANGE {
            return ConfChange::decode(&*self.data).ok().map(Change::Membership);
        }
        let request = self.v2_request()?;
        let path = request.path;
        let is_attributes = path.starts_with(b"/0/members/") && path.ends_with(b"/attributes");
        let is_internal = request.method == b"PUT" && (path == b"/0/version" || is_attributes);
        Some(match is_internal {
            true => Change::OwnRequest,
            false => Change::ClientRequest,
        })
    }

    fn v2_request(&self) -> Option<Request> {
        let request = Request::decode(&*self.data).ok()?;
        // A v2 method is a word such as `PUT`. Other bytes are a v2 request nested in a v3 request.
        if request.method.first()?.is_ascii_uppercase() {
            Some(request)
        } else {
            Request::decode(&*request.method).ok()
        }
    }

    /// The path in the v2 store that the entry asks to create or change.
    pub(crate) fn written_v2_path(&self) -> Option<String> {
        let request = self.v2_request()?;
        let path = String::from_utf8_lossy(&request.path);
        match &request.method[..] {
            b"PUT" => Some(path.into_owned()),
            // etcd names the new key after the store's own index, for which that of the entry stands in.
            b"POST" => Some(format!("{path}/{}", self.index)),
            _ => None,
        }
    }
}

impl ConfChange {
    /// Applies the change in entry `index` to the v2 `members`. If the v3 database has not reached that
    /// entry, the member's state is copied from `v3` instead, so that the two lists stay comparable.
    fn replay(&self, index: u64, v3: &Identity, members: &mut BTreeMap<String, bool>) {
        let id = format!("{:x}", self.member);
        let in_v3 = v3.members.iter().find(|member| member.id == id);
        let is_learner_in_v3 = in_v3.map(|member| member.is_learner);
        // `None` means that the member is not in the list.
        let is_learner = match self.kind {
            _ if Some(index) > v3.consistent_index => is_learner_in_v3,
            wal::ConfChange::REMOVE => None,
            // Skip a member that v3 lacks, because the WAL also contains additions that etcd rejected.
            _ if is_learner_in_v3.is_none() => return,
            wal::ConfChange::ADD_OR_PROMOTE => Some(false),
            // An existing member keeps its role.
            wal::ConfChange::ADD_LEARNER => Some(members.get(&id).copied().unwrap_or(true)),
            _ => return,
        };
        match is_learner {
            Some(is_learner) => members.insert(id, is_learner),
            None => members.remove(&id),
        };
    }
}
