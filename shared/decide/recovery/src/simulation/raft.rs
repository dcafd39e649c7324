// SPDX-License-Identifier: Apache-2.0

//! A small raft, and the things that operators do to it. Like etcd, it compares only cluster ids,
//! terms and indexes, so it mixes different histories when it gets the chance. A *mistake* is an operator's
//! wipe, restore or `--force-new-cluster`, and the nodes that it selects are *altered*.

use std::collections::{BTreeMap, BTreeSet};

use etcd_files::{BOOTSTRAP_TERM, ChangeKind};
use fastrand::Rng;

use super::disk::{Action, Disk, Entry, Peer, Write};

pub const NODES: usize = 6;
/// The original `--initial-cluster-token`.
const TOKEN: u64 = 1;

pub struct World {
    pub rng: Rng,
    pub disks: Vec<Option<Disk>>,
    /// Each acknowledged write, and whether the leader that acknowledged it was altered.
    pub acknowledged: BTreeMap<Write, bool>,
    /// The committed entries at the time of the first mistake.
    pub original: Option<Vec<Entry>>,
    /// The nodes that were given an etcd configuration.
    pub configured: BTreeSet<usize>,
    /// The nodes whose own log alone shows that a mistake affected the others: they voted after
    /// they had been altered, or they joined a history that is not theirs.
    pub witnesses: BTreeSet<usize>,
    /// Whether a later mistake has erased such a log.
    pub is_witness_erased: bool,
    founders: Vec<usize>,
    altered: BTreeSet<usize>,
    /// For each node that takes itself for a leader, each follower's match index by member id.
    leaders: BTreeMap<usize, BTreeMap<u64, u64>>,
    /// The nodes that run and reach each other.
    connected: Vec<usize>,
    backup: Vec<Write>,
    last_request_id: u32,
}

impl World {
    pub fn new(seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed);
        // One founder is how kubeadm begins. Several are a static configuration.
        let founders: Vec<_> = (0..[1, 1, 3, 3, 3, 5][rng.usize(..6)]).collect();
        let disk = |node| (node < founders.len()).then(|| Disk::bootstrap(node, &founders, TOKEN));
        let mut world = Self {
            rng,
            disks: (0..NODES).map(disk).collect(),
            acknowledged: BTreeMap::new(),
            altered: BTreeSet::new(),
            witnesses: BTreeSet::new(),
            is_witness_erased: false,
            original: None,
            configured: founders.iter().copied().collect(),
            founders,
            leaders: BTreeMap::new(),
            connected: (0..NODES).collect(),
            backup: Vec::new(),
            last_request_id: 0,
        };
        world.elect(0);
        world.sync_from_first_leader();
        while world.configured.len() < 3 && world.rng.u8(..8) > 0 {
            world.add_member(0, ChangeKind::AddVoter);
            world.sync_from_first_leader();
        }
        world
    }

    fn sync_from_first_leader(&mut self) {
        for _ in 0..4 {
            for follower in 1..NODES {
                self.replicate(0, follower, u64::MAX);
            }
        }
    }

    /// Takes random steps. Logs are purged only before the first mistake, because etcd takes days to purge.
    pub fn run(&mut self, steps: usize) {
        for _ in 0..steps {
            let node = self.rng.choice(self.connected.clone()).unwrap_or(0);
            let leaders = self.leaders.keys().copied();
            let leaders: Vec<_> = leaders.filter(|l| self.connected.contains(l)).collect();
            match (self.rng.u8(..100), self.rng.choice(leaders)) {
                (0..4, _) => self.partition_network(),
                (4..8, _) | (_, None) => self.elect(node),
                (8..30, Some(leader)) => self.propose(leader, Action::Write),
                (30..33, Some(leader)) => self.change_members(leader),
                (33..45, _) => self.apply_and_maybe_save(node),
                (_, Some(leader)) => {
                    let limit = [1, 3, u64::MAX, u64::MAX][self.rng.usize(..4)];
                    self.replicate(leader, node, limit);
                }
            }
        }
    }

    fn partition_network(&mut self) {
        self.connected = (0..NODES).filter(|_| self.rng.u8(..4) > 0).collect();
    }

    fn disk(&mut self, node: usize) -> &mut Disk {
        self.disks[node].as_mut().unwrap()
    }

    fn can_talk(&self, from: usize, to: usize) -> bool {
        let (Some(a), Some(b)) = (&self.disks[from], &self.disks[to]) else {
            return false;
        };
        self.connected.contains(&to)
            && a.cluster == b.cluster
            && a.members(a.commit).listed.contains_key(&b.id)
            && !b.members(b.commit).removed.contains(&a.id)
    }

    fn elect(&mut self, node: usize) {
        let Some(own) = self.disks[node].clone() else {
            return;
        };
        let voters = own.members(own.commit).voters();
        if !voters.contains(&own.id) {
            return;
        }
        let (term, mut votes) = (own.term + 1, 0);
        let end = |disk: &Disk| (disk.term_at(disk.end()), disk.end());
        for other in 0..NODES {
            if other != node && !self.can_talk(node, other) || self.disk(other).term >= term {
                continue;
            }
            self.leaders.remove(&other);
            let disk = self.disk(other);
            let grants = voters.contains(&disk.id) && end(disk) <= end(&own);
            (disk.term, disk.vote) = (term, if grants { own.id } else { 0 });
            disk.save_state();
            votes += usize::from(grants);
            if grants && other != node && self.altered.contains(&other) {
                self.witnesses.insert(other);
            }
        }
        if votes > voters.len() / 2 {
            self.leaders.insert(node, BTreeMap::new());
            self.propose(node, Action::LeaderNoOp);
            self.propose_start_once(node, own.id);
        }
    }

    fn propose_start_once(&mut self, leader: usize, id: u64) {
        let action = Action::Start { member_id: id };
        if self.disk(leader).log.iter().all(|e| e.action != action) {
            self.propose(leader, action);
        }
    }

    fn propose(&mut self, leader: usize, action: Action) {
        self.last_request_id += 1;
        let id = self.last_request_id * u32::from(action != Action::LeaderNoOp);
        let disk = self.disk(leader);
        let term = disk.term;
        disk.append(Entry { term, id, action });
        self.advance_commit(leader);
    }

    fn advance_commit(&mut self, leader: usize) {
        let disk = self.disks[leader].as_mut().unwrap();
        for index in disk.commit + 1..=disk.end() {
            let voters = disk.members(disk.commit).voters();
            let has = |id: &&u64| **id == disk.id || self.leaders[&leader].get(id) >= Some(&index);
            if disk.term_at(index) == disk.term
                && voters.iter().filter(has).count() > voters.len() / 2
            {
                let is_altered = self.altered.contains(&leader);
                for write in disk.writes(disk.commit, index) {
                    self.acknowledged.entry(write).or_insert(is_altered);
                }
                disk.commit = index;
            }
        }
    }

    fn replicate(&mut self, leader: usize, follower: usize, max_entries: u64) {
        if leader == follower || !self.can_talk(leader, follower) {
            return;
        }
        let sender = self.disk(leader).clone();
        let disk = self.disks[follower].as_mut().unwrap();
        if disk.term > sender.term {
            self.leaders.remove(&leader);
            return;
        }
        let shorter_end = disk.end().min(sender.end());
        let mut matched = (1..=shorter_end)
            .rfind(|index| disk.term_at(*index) == sender.term_at(*index))
            .unwrap_or(0);
        // etcd panics if it would lose committed entries, or lacks some that it has confirmed.
        if matched < disk.commit || self.leaders[&leader].get(&disk.id) > Some(&disk.end()) {
            return;
        }
        if disk.log[..matched as usize] != sender.log[..matched as usize] {
            self.witnesses.insert(follower);
        }
        if disk.term < sender.term {
            (disk.term, disk.vote) = (sender.term, 0);
            disk.save_state();
        }
        if matched < sender.compacted {
            self.is_witness_erased |=
                self.witnesses.contains(&follower) && disk.term_at(disk.end()) > BOOTSTRAP_TERM;
            matched = sender.compacted;
            disk.log = sender.log[..matched as usize].to_vec();
            (disk.restored, disk.commit) = (sender.restored.clone(), matched);
            disk.save_snapshot(matched);
        }
        let end = sender.end().min(matched.saturating_add(max_entries));
        if matched < end {
            disk.log.truncate(matched as usize);
        }
        for entry in &sender.log[matched as usize..end as usize] {
            disk.append(*entry);
        }
        disk.commit = disk.commit.max(sender.commit.min(end));
        // A new commit index alone is not synced.
        if matched < end {
            disk.save_state();
        }
        let id = disk.id;
        self.leaders.remove(&follower);
        self.leaders.entry(leader).or_default().insert(id, end);
        self.propose_start_once(leader, id);
        self.advance_commit(leader);
    }

    fn apply_and_maybe_save(&mut self, node: usize) {
        let (choice, is_before_mistakes) = (self.rng.u8(..6), self.original.is_none());
        let Some(disk) = &mut self.disks[node] else {
            return;
        };
        disk.applied = disk.commit;
        match choice {
            0 | 1 => disk.save_state(),
            2 if is_before_mistakes => self.backup = disk.keys(),
            3 if disk.commit > disk.compacted && disk.term_at(disk.commit) > BOOTSTRAP_TERM => {
                disk.save_snapshot(disk.commit);
                if is_before_mistakes {
                    disk.purge();
                }
            }
            _ => {}
        }
    }

    /// One change at a time, and only by a leader that has committed its whole log.
    fn change_members(&mut self, leader: usize) {
        let disk = self.disk(leader).clone();
        let members = disk.members(disk.commit).listed.into_iter();
        let others: Vec<_> = members.filter(|(id, _)| *id != disk.id).collect();
        match (self.rng.u8(..4), self.rng.choice(others)) {
            _ if disk.commit < disk.end() => {}
            (_, Some((id, (node, is_learner)))) if is_learner => {
                self.propose(
                    leader,
                    Action::Change(ChangeKind::AddVoter, Peer { id, node }),
                );
            }
            (0 | 1, Some((id, (node, _)))) => {
                self.propose(
                    leader,
                    Action::Change(ChangeKind::Remove, Peer { id, node }),
                );
            }
            (2, _) => self.add_member(leader, ChangeKind::AddLearner),
            _ => self.add_member(leader, ChangeKind::AddVoter),
        }
    }

    /// Uses a new machine, or that of a removed member.
    fn add_member(&mut self, leader: usize, kind: ChangeKind) {
        let own = self.disk(leader).clone();
        let members = own.members(own.commit);
        let is_free = |node: &usize| {
            let mut listed = members.listed.values();
            listed.all(|(used, _)| used != node)
                && self.disks[*node]
                    .as_ref()
                    .is_none_or(|disk| members.removed.contains(&disk.id))
        };
        let Some(node) = (0..NODES).find(is_free) else {
            return;
        };
        let id = 10_000 + u64::from(self.last_request_id);
        self.propose(leader, Action::Change(kind, Peer { id, node }));
        self.configured.insert(node);
        self.disks[node] = Some(Disk {
            id,
            cluster: own.cluster,
            ..Disk::default()
        });
    }

    /// Wipes, forces or restores some members, and restarts all of them.
    pub fn make_mistake(&mut self) {
        let disks = self.disks.iter().flatten();
        let newest = disks.max_by_key(|disk| disk.commit).cloned();
        let newest = newest.unwrap_or_default();
        self.original
            .get_or_insert_with(|| newest.log[..newest.commit as usize].to_vec());
        let mut victims: Vec<_> = self.configured.iter().copied().collect();
        self.rng.shuffle(&mut victims);
        victims.truncate(self.rng.usize(1..=3));
        victims.sort_unstable();
        match self.rng.u8(..5) {
            0 => {
                victims.truncate(1);
                self.force_new_cluster(victims[0]);
            }
            1 => self.restore(&victims),
            _ => victims.iter().for_each(|node| self.wipe(*node)),
        }
        self.is_witness_erased |= victims.iter().any(|node| self.witnesses.contains(node));
        self.altered.extend(&victims);
        self.leaders.clear();
        self.partition_network();
        if self.rng.bool() {
            self.connected = victims;
        }
    }

    fn wipe(&mut self, node: usize) {
        let old = self.disks[node].take();
        self.disks[node] = match self.rng.u8(..5) {
            0 => None,
            1.. if self.founders.contains(&node) => {
                Some(Disk::bootstrap(node, &self.founders, TOKEN))
            }
            // With `--initial-cluster-state=existing`, it takes its old id from the member list.
            _ => old.map(|old| Disk {
                id: old.id,
                cluster: old.cluster,
                ..Disk::default()
            }),
        };
    }

    fn force_new_cluster(&mut self, node: usize) {
        let Some(disk) = &mut self.disks[node] else {
            return;
        };
        let mut members = disk.members(disk.commit).listed;
        if members.remove(&disk.id).is_none() || members.is_empty() {
            return;
        }
        disk.log.truncate(disk.commit as usize);
        for (id, (node, _)) in members {
            disk.append(Entry {
                term: disk.term,
                id: u32::MAX - id as u32,
                action: Action::Change(ChangeKind::ForcedRemove, Peer { id, node }),
            });
        }
        disk.commit = disk.end();
        disk.save_state();
    }

    /// The same addresses and token give the same ids as before.
    fn restore(&mut self, nodes: &[usize]) {
        let token = self.rng.u64(TOKEN..=TOKEN + 1);
        let is_static = nodes.iter().all(|node| self.founders.contains(node));
        let listed = if is_static { &self.founders } else { nodes };
        for &node in nodes {
            let mut disk = Disk::bootstrap(node, listed, token);
            disk.restored = Some(self.backup.clone());
            disk.save_snapshot(disk.end());
            self.disks[node] = Some(disk);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The properties excuse a loss on an altered node, so marking too many would weaken them.
    #[test]
    fn a_forced_start_alters_one_node() {
        let is_forced =
            |entry: &Entry| matches!(entry.action, Action::Change(ChangeKind::ForcedRemove, _));
        let altered = (0..200).filter_map(|seed| {
            let mut world = World::new(seed);
            world.make_mistake();
            let mut entries = world.disks.iter().flatten().flat_map(|disk| &disk.log);
            entries.any(is_forced).then_some(world.altered.len())
        });
        assert_eq!(BTreeSet::from_iter(altered), BTreeSet::from([1]));
    }
}
