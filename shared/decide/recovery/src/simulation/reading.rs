// SPDX-License-Identifier: Apache-2.0

//! What a recovery would read from the simulated nodes after a final failure.

use etcd_files::{
    BOOTSTRAP_TERM, ChangeKind, Comparison, Ending, EntryKind, EntryPosition, LogEntry,
    MemberChange, WalHistory,
};
use model::{ClusterId, ListedMember, MemberId, Version};

use super::disk::{Action, Disk, Record};
use super::raft::World;
use crate::{AppliedState, DatabaseFacts, LogFacts, MemberFacts, Presence, Survey};

/// What a recovery finds on one node: whether it is reached, and what is left of its files.
pub struct Reading {
    pub node: usize,
    pub presence: Presence,
    /// `None` if the node is empty or was not reached.
    pub disk: Option<Disk>,
    pub log: Option<(WalHistory, Ending)>,
    pub is_database_sound: bool,
}

impl Reading {
    pub fn undamaged(node: usize, disk: Disk) -> Self {
        Self {
            node,
            presence: Presence::Down,
            log: Some((history(&disk), Ending::Clean)),
            disk: Some(disk),
            is_database_sound: true,
        }
    }

    pub fn has_whole_log(&self) -> bool {
        self.log.iter().any(|(_, ending)| ending.has_all_entries())
    }
}

impl World {
    /// Ends the simulation with an outage, and reads each configured node with random damage.
    pub fn fail(&mut self) -> Vec<Reading> {
        let nodes = self.configured.clone().into_iter();
        nodes.map(|node| self.read(node)).collect()
    }

    fn read(&mut self, node: usize) -> Reading {
        let presence = match self.rng.u8(..10) {
            0 => Presence::Unreachable,
            1 => Presence::Destroyed,
            _ => Presence::Down,
        };
        let mut disk = self.disks[node].clone().filter(|_| presence.is_reached());
        let mut log = None;
        if let Some(disk) = &mut disk {
            let ending = match self.rng.u8(..20) {
                0 => None,
                1 => Some(Ending::Torn),
                // The newest segment is missing.
                2 => Some(Ending::Cut),
                3 => Some(Ending::Damaged),
                _ => Some(Ending::Clean),
            };
            if matches!(ending, Some(Ending::Cut | Ending::Damaged)) {
                disk.wal.truncate(self.rng.usize(..=disk.wal.len()));
            }
            log = ending.map(|ending| (history(disk), ending));
        }
        Reading {
            node,
            presence,
            disk,
            log,
            is_database_sound: self.rng.u8(..3) > 0,
        }
    }
}

fn history(disk: &Disk) -> WalHistory {
    let mut history = match disk.is_purged {
        true => WalHistory::default(),
        false => WalHistory::from_first_segment(),
    };
    for record in &disk.wal {
        match *record {
            Record::State { term, vote, commit } => {
                let has_voted_for_another = vote != 0 && vote != disk.id;
                history.add_state(term, has_voted_for_another, commit);
            }
            Record::Snapshot(position) => history.add_snapshot(position),
            Record::Entry { index, entry } => {
                let (term, checksum) = (entry.term, entry.id);
                // Bootstrap entries and no-ops are `Generic`: unrelated clusters can write identical ones.
                let kind = match entry.action {
                    _ if term == BOOTSTRAP_TERM => EntryKind::Generic,
                    Action::LeaderNoOp => EntryKind::Generic,
                    Action::Write => EntryKind::Write,
                    _ => EntryKind::Internal,
                };
                let summary = LogEntry {
                    term,
                    checksum,
                    kind,
                };
                history.add_entry(index, summary);
                match entry.action {
                    Action::Start { member_id: id } => history.add_member_start(id, term),
                    Action::Change(kind, peer) => history.add_member_change(MemberChange {
                        position: EntryPosition { index, term },
                        member_id: peer.id,
                        kind,
                        peer_urls: match kind {
                            ChangeKind::Remove | ChangeKind::ForcedRemove => Vec::new(),
                            _ => urls(peer.node),
                        },
                    }),
                    _ => {}
                }
            }
        }
    }
    history
}

fn urls(node: usize) -> Vec<String> {
    vec![format!("https://n{node}:2380")]
}

pub fn survey(readings: &[Reading]) -> Survey<'_> {
    // No simulated fault changes a record in place.
    let pairs = (0..readings.len()).flat_map(|b| (0..b).map(move |a| [a, b]));
    Survey {
        members: readings.iter().map(facts).collect(),
        full_comparisons: pairs.map(|pair| (pair, Comparison::Agrees)).collect(),
        ..Survey::default()
    }
}

fn facts(reading: &Reading) -> MemberFacts<'_> {
    let disk = reading.disk.as_ref();
    let log = disk.zip(reading.log.as_ref());
    let log = log.map(|(disk, (history, ending))| LogFacts {
        owner: MemberId(disk.id),
        cluster_id: ClusterId(disk.cluster),
        history,
        ending: match *ending {
            Ending::Clean | Ending::Torn if disk.applied > history.end().index => Ending::Cut,
            ending => ending,
        },
        replayable_from: Some(history.offset()),
        has_full_history: history.offset() == 0 && disk.restored.is_none(),
    });
    let database = disk.filter(|_| reading.is_database_sound).map(database);
    MemberFacts {
        name: format!("n{}", reading.node),
        peer_urls: urls(reading.node),
        presence: reading.presence,
        version: Some(Version::new(3, 5, 30)),
        can_start: database.is_some() && log.is_some_and(|log| log.ending != Ending::Damaged),
        has_files: disk.is_some(),
        log,
        database,
        ..MemberFacts::default()
    }
}

fn database(disk: &Disk) -> DatabaseFacts {
    let members = disk.members(disk.applied);
    let listed = members.listed.iter();
    let listed = listed.map(|(id, (node, is_learner))| ListedMember {
        id: MemberId(*id),
        name: format!("n{node}"),
        peer_urls: urls(*node),
        is_learner: *is_learner,
        ..ListedMember::default()
    });
    DatabaseFacts {
        state: AppliedState {
            applied_index: disk.applied,
            revision: 1 + disk.keys().len() as i64,
        },
        is_sound: true,
        members: listed.collect(),
        removed: members.removed.into_iter().map(MemberId).collect(),
        corrupt: Vec::new(),
    }
}
