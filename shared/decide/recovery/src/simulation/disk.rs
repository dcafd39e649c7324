// SPDX-License-Identifier: Apache-2.0

//! The data directory of a simulated member. A `node` is a machine's number. Log indexes start at 1.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use etcd_files::{BOOTSTRAP_TERM, ChangeKind, EntryPosition};

/// A write, by the id of its request.
pub type Write = u32;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    pub term: u64,
    /// Stands for the entry's checksum. It is unique for a request. A bootstrap entry or a no-op has 0, and a
    /// forced removal derives it from the member's id, so those can be equal in different clusters.
    pub id: u32,
    pub action: Action,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    LeaderNoOp,
    Write,
    /// A member announces that it has started.
    Start {
        member_id: u64,
    },
    /// A change of the member list.
    Change(ChangeKind, Peer),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Peer {
    pub id: u64,
    pub node: usize,
}

#[derive(Clone, Copy, Debug)]
pub enum Record {
    Entry { index: u64, entry: Entry },
    State { term: u64, vote: u64, commit: u64 },
    Snapshot(EntryPosition),
}

#[derive(Clone, Debug, Default)]
pub struct Disk {
    pub id: u64,
    pub cluster: u64,
    /// The writes that a restored database began with.
    pub restored: Option<Vec<Write>>,
    /// Every entry, including those that only the database still reflects.
    pub log: Vec<Entry>,
    pub term: u64,
    pub vote: u64,
    pub commit: u64,
    /// The index of the last entry that the database file reflects.
    pub applied: u64,
    /// The index of the latest raft snapshot. A leader can no longer send the entries up to it.
    pub compacted: u64,
    pub wal: Vec<Record>,
    pub is_purged: bool,
}

#[derive(Default)]
pub struct Members {
    /// Each member's node, and whether it is a learner.
    pub listed: BTreeMap<u64, (usize, bool)>,
    pub removed: BTreeSet<u64>,
}

impl Members {
    pub fn voters(&self) -> Vec<u64> {
        let voters = self.listed.iter().filter(|(_, (_, learner))| !learner);
        voters.map(|(id, _)| *id).collect()
    }
}

impl Disk {
    /// Like etcd, derives all ids from the nodes and the cluster token. The factors only keep ids distinct.
    pub fn bootstrap(node: usize, founders: &[usize], token: u64) -> Self {
        let id = |node: usize| token * 100 + node as u64 + 1;
        let mut disk = Self {
            id: id(node),
            cluster: token * 1000 + founders.iter().map(|node| 1 << node).sum::<u64>(),
            term: BOOTSTRAP_TERM,
            commit: founders.len() as u64,
            ..Self::default()
        };
        for &node in founders {
            disk.append(Entry {
                term: BOOTSTRAP_TERM,
                id: 0,
                action: Action::Change(ChangeKind::AddVoter, Peer { id: id(node), node }),
            });
        }
        disk.save_state();
        disk
    }

    pub fn end(&self) -> u64 {
        self.log.len() as u64
    }

    pub fn term_at(&self, index: u64) -> u64 {
        let position = (index as usize).checked_sub(1);
        position.map_or(0, |position| self.log[position].term)
    }

    pub fn append(&mut self, entry: Entry) {
        self.log.push(entry);
        let index = self.end();
        self.wal.push(Record::Entry { index, entry });
    }

    pub fn save_state(&mut self) {
        let (term, vote, commit) = (self.term, self.vote, self.commit);
        self.wal.push(Record::State { term, vote, commit });
    }

    pub fn save_snapshot(&mut self, index: u64) {
        (self.applied, self.compacted) = (self.applied.max(index), index);
        let term = self.term_at(index);
        self.wal
            .push(Record::Snapshot(EntryPosition { index, term }));
        self.save_state();
    }

    /// Drops the WAL records before the entry of the latest snapshot.
    pub fn purge(&mut self) {
        let is_snapshot_entry =
            |r: &Record| matches!(r, Record::Entry { index, .. } if *index == self.compacted);
        if let Some(first) = self.wal.iter().rposition(is_snapshot_entry) {
            self.wal.drain(..first);
            self.is_purged = true;
        }
    }

    /// The member list after the entries up to `index`.
    pub fn members(&self, index: u64) -> Members {
        let mut members = Members::default();
        for entry in &self.log[..index as usize] {
            match entry.action {
                Action::Change(ChangeKind::Remove | ChangeKind::ForcedRemove, peer) => {
                    members.listed.remove(&peer.id);
                    members.removed.insert(peer.id);
                }
                Action::Change(kind, peer) => {
                    let is_learner = kind == ChangeKind::AddLearner;
                    members.listed.insert(peer.id, (peer.node, is_learner));
                }
                _ => {}
            }
        }
        members
    }

    /// The writes among the entries after `after`, up to `end`.
    pub fn writes(&self, after: u64, end: u64) -> impl Iterator<Item = Write> {
        let entries = self.log.iter().take(end as usize).skip(after as usize);
        let writes = entries.filter(|entry| entry.action == Action::Write);
        writes.map(|entry| entry.id)
    }

    /// The content of the database file.
    pub fn keys(&self) -> Vec<Write> {
        let restored = self.restored.iter().flatten().copied();
        restored.chain(self.writes(0, self.applied)).collect()
    }
}

impl fmt::Display for Disk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "member {} of cluster {}:", self.id, self.cluster)?;
        for record in &self.wal {
            match record {
                Record::Entry { index, entry } => match entry.action {
                    Action::LeaderNoOp => write!(f, " {index}@{}", entry.term),
                    Action::Write => write!(f, " {index}@{}=w{}", entry.term, entry.id),
                    Action::Start { member_id: id } => {
                        write!(f, " {index}@{}=start:{id}", entry.term)
                    }
                    Action::Change(kind, peer) => {
                        write!(f, " {index}@{}={kind:?}:{}", entry.term, peer.id)
                    }
                },
                Record::State { term, vote, commit } => write!(f, " [{term} {vote} {commit}]"),
                Record::Snapshot(at) => write!(f, " snapshot:{}@{}", at.index, at.term),
            }?;
        }
        Ok(())
    }
}
