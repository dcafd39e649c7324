// SPDX-License-Identifier: Apache-2.0
//! Elections and replication. Messages arrive at once or never. Like raft, it compares only terms and indexes, so
//! it cannot tell two histories with the same numbers apart.

use std::collections::BTreeMap;
use std::time::Duration;

use etcd_client::proto as pb;
use incidents::script::Release;
use prost::Message as _;
use serde_json::json;

use super::apply::{
    Attributes, ClusterVersion, Lease, Publication, Request, RequestHeader, V2Request, removal,
};
use super::membership::Membership;
use super::server::{Exit, Follower, Network, Pid, Role, Server};
use super::wal::{Entry, HardState};
use crate::simulation::clock;

pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(7);

impl Network {
    /// Lets every process do what it does between two heartbeats.
    pub fn tick(&mut self) {
        let mut pids = Vec::from_iter(self.servers.keys().copied());
        self.random.shuffle(&mut pids);
        for pid in pids {
            if !self.servers[&pid].is_active() {
                continue;
            }
            self.connect_peers(pid);
            let server = &self.servers[&pid];
            let silence = clock::now() - server.heard_at;
            if server.is_leader() {
                self.replicate(pid);
                self.lead(pid);
            } else if silence > server.settings.election_timeout()
                || server.membership.voters() == [server.id()]
            {
                self.campaign(pid);
            }
            self.publish(pid);
        }
    }

    fn connect_peers(&mut self, pid: Pid) {
        let server = &self.servers[&pid];
        let (mut connected, mut is_removed, mut stranger) = (Vec::new(), false, None);
        let known = server
            .first_peers
            .members
            .iter()
            .chain(&server.membership.members);
        for (id, member) in BTreeMap::from_iter(known) {
            connected.extend(self.peer(server, *id).map(|_| *id));
            for (_, other) in self.reachable(&server.settings) {
                if member.peer_urls != [other.settings.get("listen-peer-urls")] {
                    continue;
                } else if other.identity.cluster != server.identity.cluster {
                    stranger = Some((*id, other.identity.cluster));
                } else if other.membership.removed.contains(&server.id()) {
                    is_removed = true;
                }
            }
        }
        let server = self.server(pid);
        server.peers.retain(|id, _| connected.contains(id));
        for id in connected {
            if let std::collections::btree_map::Entry::Vacant(entry) = server.peers.entry(id) {
                entry.insert(clock::now());
                server.say(
                    "info",
                    "peer became active",
                    json!({"peer-id": format!("{id:x}")}),
                );
            }
        }
        if let Some((id, cluster)) = stranger.filter(|_| clock::now().as_millis() % 2000 < 250) {
            let fields = json!({"remote-peer-id": format!("{id:x}"), "remote-peer-cluster-id": format!("{cluster:x}"),
                "local-member-cluster-id": format!("{:x}", server.identity.cluster)});
            server.say(
                "warn",
                "request sent was ignored by remote peer due to cluster ID mismatch",
                fields,
            );
        }
        if is_removed {
            server.exit = Some(removal());
        }
    }

    fn campaign(&mut self, pid: Pid) {
        let now = clock::now();
        self.server(pid).lose_leader();
        self.server(pid).heard_at = now;
        let server = &self.servers[&pid];
        let voters = server.membership.voters();
        if !server.is_active() || !voters.contains(&server.id()) {
            return;
        }
        let order = |it: &Server| (it.last().term, it.last().index);
        let mut asked = Vec::from_iter(voters.iter().filter_map(|id| self.peer(server, *id)));
        // A member that hears its leader ignores a candidate.
        asked.retain(|it| {
            let voter = &self.servers[it];
            voter.leader().is_none() || now - voter.heard_at > voter.settings.election_timeout()
        });
        let term = asked
            .iter()
            .map(|it| self.servers[it].state.term)
            .fold(server.state.term, u64::max)
            + 1;
        asked.retain(|it| order(&self.servers[it]) <= order(server));
        let (id, has_won) = (server.id(), asked.len() + 1 >= server.membership.quorum());
        let server = self.server(pid);
        let message = format!(
            "{id:x} is starting a new election at term {}",
            server.state.term
        );
        server.say("info", &message, json!({}));
        // From 3.5 on, a candidate first asks whether it would win.
        if has_won || server.settings.release == Release::V3_4_23 {
            for voter in asked.into_iter().chain([pid]) {
                self.server(voter).enter_term(term, id);
            }
        }
        if has_won {
            self.become_leader(pid);
        }
    }

    fn become_leader(&mut self, pid: Pid) {
        let server = self.server(pid);
        (server.role, server.heard_at) = (
            Role::Leader {
                followers: BTreeMap::new(),
            },
            clock::now(),
        );
        server.lease_deadlines.clear();
        let message = format!(
            "{:x} became leader at term {}",
            server.id(),
            server.state.term
        );
        server.say("info", &message, json!({}));
        self.propose(pid, Entry::default());
    }

    /// Returns whether the leader `pid` has handed over to `target`.
    pub(super) fn transfer_leadership(&mut self, pid: Pid, target: u64) -> bool {
        let server = &self.servers[&pid];
        let is_voter = server.membership.voters().contains(&target);
        let Some(successor) = self.peer(server, target).filter(|_| is_voter) else {
            return false;
        };
        let term = server.state.term + 1;
        for voter in [pid, successor] {
            self.server(voter).enter_term(term, target);
        }
        self.become_leader(successor);
        true
    }

    /// What etcd does on SIGTERM.
    pub fn shut_down(&mut self, pid: Pid) {
        let server = self.server(pid);
        server.is_frozen = false;
        server.say(
            "info",
            "received signal; shutting down",
            json!({"signal": "terminated"}),
        );
        if server.is_leader() {
            let voters = server.membership.voters();
            let _ = voters
                .into_iter()
                .any(|id| self.transfer_leadership(pid, id));
        }
        self.server(pid).wal.sync();
    }

    pub(super) fn leader_of(&self, pid: Pid) -> Option<Pid> {
        let server = &self.servers[&pid];
        match server.is_leader() {
            true => Some(pid),
            false => self
                .peer(server, server.leader()?)
                .filter(|it| self.servers[it].is_leader()),
        }
    }

    /// Returns whether a leader has taken the entry into its log.
    pub(super) fn propose(&mut self, pid: Pid, entry: Entry) -> bool {
        let Some(leader) = self.leader_of(pid) else {
            return false;
        };
        let server = self.server(leader);
        server.append(&[Entry {
            term: server.state.term,
            index: server.last().index + 1,
            ..entry
        }]);
        self.replicate(leader);
        true
    }

    pub(super) fn propose_request(&mut self, pid: Pid, mut request: Request) -> Option<u64> {
        let id = self.server(pid).await_request();
        request.header = RequestHeader { id };
        self.propose(
            pid,
            Entry {
                data: request.encode_to_vec(),
                ..Entry::default()
            },
        )
        .then_some(id)
    }

    fn propose_v2(&mut self, pid: Pid, path: String, value: String) {
        let (id, method) = (self.server(pid).await_request(), "PUT".to_owned());
        let data = V2Request {
            id,
            method,
            path,
            value,
            waits: false,
        }
        .encode_to_vec();
        self.propose(
            pid,
            Entry {
                data,
                ..Entry::default()
            },
        );
    }

    fn publish(&mut self, pid: Pid) {
        let (has_leader, now) = (self.leader_of(pid).is_some(), clock::now());
        let server = self.server(pid);
        if server.is_ready || !server.is_active() || now < server.publish_at {
            return;
        }
        if now - server.started_at > REQUEST_TIMEOUT
            && (now - server.started_at).as_millis() % 7000 < 250
        {
            let error = json!({"error": "etcdserver: request timed out"});
            server.say(
                "warn",
                "failed to publish local member to cluster through raft",
                error,
            );
        }
        if has_leader {
            server.publish_at = now + REQUEST_TIMEOUT;
            if server.settings.release >= Release::V3_6 {
                let attributes = Attributes {
                    name: server.settings.get("name").to_owned(),
                    client_urls: vec![server.settings.get("advertise-client-urls").to_owned()],
                };
                let publication = Some(Publication {
                    member: server.id(),
                    attributes,
                });
                self.propose_request(
                    pid,
                    Request {
                        publication,
                        ..Request::default()
                    },
                );
                return;
            }
            let (settings, path) = (
                &server.settings,
                format!("/0/members/{:x}/attributes", server.id()),
            );
            let value = json!({"name": settings.get("name"), "clientURLs": [settings.get("advertise-client-urls")]});
            self.propose_v2(pid, path, value.to_string());
        }
    }

    /// The leader's own requests: the version of the cluster, and the end of leases.
    fn lead(&mut self, pid: Pid) {
        let (server, now) = (self.server(pid), clock::now());
        if !server.is_leader() || server.applied < server.last().index || !server.is_ready {
            return;
        }
        if let Some(version) = self.next_version(pid) {
            if self.server(pid).settings.release < Release::V3_6 {
                return self.propose_v2(pid, "/0/version".to_owned(), version);
            }
            let version = Some(ClusterVersion { version });
            self.propose_request(
                pid,
                Request {
                    version,
                    ..Request::default()
                },
            );
            return;
        }
        let server = self.server(pid);
        for lease in server.store.bucket("lease").clone().values() {
            let Lease { id, ttl } = Lease::decode(&lease[..]).unwrap();
            let first_deadline = now + Duration::from_secs(ttl.unsigned_abs());
            if *self
                .server(pid)
                .lease_deadlines
                .entry(id)
                .or_insert(first_deadline)
                < now
            {
                let revocation = Some(pb::PbLeaseRevokeRequest { id });
                self.propose_request(
                    pid,
                    Request {
                        revocation,
                        ..Request::default()
                    },
                );
            }
        }
    }

    /// The version of a cluster is that of its oldest member, and rises only while every member answers.
    fn next_version(&self, pid: Pid) -> Option<String> {
        let leader = &self.servers[&pid];
        let (mut oldest, current) = (leader.settings.release, &leader.membership.version);
        for id in leader.membership.members.keys() {
            match self.peer(leader, *id) {
                Some(peer) => oldest = oldest.min(self.servers[&peer].settings.release),
                None if *id != leader.id() && current.is_some() => return None,
                None => {}
            }
        }
        Some(format!("{}.0", oldest.minor())).filter(|it| Some(it) > current.as_ref())
    }

    fn replicate(&mut self, pid: Pid) {
        let mut leader = self.servers.remove(&pid).unwrap();
        // The second round tells the followers what was committed.
        while self.send_round(&mut leader) {}
        if self.reached_voters(&leader) >= leader.membership.quorum() {
            leader.heard_at = clock::now();
        } else if clock::now() - leader.heard_at > leader.settings.election_timeout() {
            let message = format!(
                "{:x} stepped down to follower since quorum is not active",
                leader.id()
            );
            leader.say("warn", &message, json!({}));
            leader.lose_leader();
        }
        self.servers.insert(pid, leader);
    }

    /// etcd 3.4 accepts a heartbeat for the member `id` if it has only that member's address and cluster id.
    fn misdeliver_heartbeat(&mut self, leader: &Server, id: u64, commit: u64) {
        let urls = &leader.membership.members[&id].peer_urls;
        let receiver = self.reachable(&leader.settings).find(|(_, it)| {
            it.settings.release == Release::V3_4_23
                && it.identity.cluster == leader.identity.cluster
                && it.state.term <= leader.state.term
                && !it.membership.removed.contains(&leader.id())
                && *urls == [it.settings.get("listen-peer-urls")]
        });
        if let Some((pid, _)) = receiver {
            self.server(pid).commit_to(commit);
        }
    }

    /// Returns whether more entries were committed.
    fn send_round(&mut self, leader: &mut Server) -> bool {
        let Role::Leader { followers } = &leader.role else {
            return false;
        };
        let mut followers = followers.clone();
        for id in Vec::from_iter(leader.membership.members.keys().copied()) {
            let Some(pid) = self.peer(leader, id) else {
                let matched = followers.get(&id).map_or(0, |it| it.matched);
                self.misdeliver_heartbeat(leader, id, matched.min(leader.state.commit));
                continue;
            };
            let server = self.server(pid);
            if server.state.term > leader.state.term {
                leader.enter_term(server.state.term, 0);
                return false;
            }
            if !server.is_leader() || server.state.term < leader.state.term {
                let first = Follower {
                    matched: 0,
                    next: leader.last().index + 1,
                };
                server.follow(leader, followers.entry(id).or_insert(first));
            }
        }
        let matched = |id: &u64| match followers.get(id) {
            _ if *id == leader.id() => leader.last().index,
            follower => follower.map_or(0, |it| it.matched),
        };
        let mut indexes = Vec::from_iter(leader.membership.voters().iter().map(matched));
        indexes.sort_unstable_by(|a, b| b.cmp(a));
        let stored = indexes.get(indexes.len() / 2).copied().unwrap_or(0);
        leader.role = Role::Leader { followers };
        let is_progress =
            stored > leader.state.commit && leader.term_at(stored) == leader.state.term;
        if is_progress {
            leader.commit_to(stored);
        }
        is_progress
    }
}

impl Server {
    pub(super) fn await_request(&mut self) -> u64 {
        let id = self.next_request();
        self.answers.insert(id, None);
        id
    }

    fn lose_leader(&mut self) {
        if let Some(leader) = self.leader() {
            let message = format!(
                "raft.node: {:x} lost leader {leader:x} at term {}",
                self.id(),
                self.state.term
            );
            self.say("info", &message, json!({}));
        }
        self.role = Role::Follower { leader: None };
    }

    fn enter_term(&mut self, term: u64, vote: u64) {
        self.lose_leader();
        self.state = HardState {
            term,
            vote,
            ..self.state
        };
        self.wal.save(self.state, &[]);
    }

    fn commit_to(&mut self, index: u64) {
        let last = self.last().index;
        if index > last {
            let message = format!(
                "tocommit({index}) is out of range [lastIndex({last})]. Was the raft log corrupted, truncated, or lost?"
            );
            self.exit = Some(Exit::panic(&message, json!({})));
        } else if index > self.state.commit {
            self.state.commit = index;
            self.wal.save(self.state, &[]);
            self.apply_committed();
        }
    }

    /// Receives a heartbeat, and then the entries that the leader thinks it lacks.
    fn follow(&mut self, leader: &Self, progress: &mut Follower) {
        if self.state.term < leader.state.term {
            self.enter_term(leader.state.term, 0);
        }
        if self.leader() != Some(leader.id()) {
            let message = format!(
                "raft.node: {:x} elected leader {:x} at term {}",
                self.id(),
                leader.id(),
                self.state.term
            );
            self.say("info", &message, json!({}));
        }
        (self.role, self.heard_at) = (
            Role::Follower {
                leader: Some(leader.id()),
            },
            clock::now(),
        );
        self.commit_to(progress.matched.min(leader.state.commit));
        let last = leader.last().index;
        while progress.matched < last && self.exit.is_none() {
            let previous = progress.next - 1;
            if previous < leader.offset.index {
                self.install_snapshot(leader);
                progress.matched = self.state.commit;
            } else if previous < self.state.commit {
                progress.matched = self.state.commit;
            } else if previous <= self.last().index
                && self.term_at(previous) == leader.term_at(previous)
            {
                let sent = leader.entries_after(previous);
                let known = sent
                    .iter()
                    .take_while(|it| self.term_at(it.index) == it.term)
                    .count();
                // The state in the same write can only have a commit index that the leader knew before.
                self.state.commit = self.state.commit.max(leader.state.commit);
                self.append(&sent[known..]);
                self.apply_committed();
                progress.matched = last;
            } else if previous > progress.matched {
                progress.next = previous.min(self.last().index + 1);
                continue;
            } else {
                return;
            }
            progress.next = progress.matched + 1;
        }
    }

    fn install_snapshot(&mut self, leader: &Self) {
        let snapshot = leader.snapshot();
        let position = snapshot.position();
        if position.index <= self.state.commit || self.term_at(position.index) == position.term {
            return self.commit_to(position.index);
        }
        self.save_snapshot(&snapshot);
        (self.offset, self.entries) = (position, Vec::new());
        (self.state.commit, self.applied) = (position.index, position.index);
        self.wal.save(self.state, &[]);
        self.wal.sync();
        self.membership = Membership::from_v2_store(&snapshot.v2_store);
        (self.store, self.consistent_index) = (leader.store.clone(), leader.consistent_index);
        self.store.set_consistent_index(self.consistent_index);
        self.database.set_len(0).unwrap();
        self.say(
            "info",
            "applied snapshot",
            json!({"incoming-leader-snapshot-index": position.index}),
        );
    }
}
