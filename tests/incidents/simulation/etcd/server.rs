// SPDX-License-Identifier: Apache-2.0
//! The state of one etcd process, and of all processes together.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::PathBuf;
use std::time::Duration;

use incidents::script::{Node, Release};
use serde_json::{Value, json};

use super::membership::Membership;
use super::store::Store;
use super::wal::{Entry, HardState, Identity, Position, Wal};
use crate::simulation::clock;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Pid(pub u32);

#[derive(Clone)]
pub struct Settings {
    pub node: Node,
    pub release: Release,
    /// The node's root directory, below which the data directory lies.
    pub root: PathBuf,
    /// By the name of the flag.
    pub flags: BTreeMap<String, String>,
}

impl Settings {
    pub fn get(&self, flag: &str) -> &str {
        self.flags.get(flag).map_or("", String::as_str)
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.root.join(&self.get("data-dir")[1..]).join(name)
    }

    /// Whether it listens on the node's ports, and can reach other nodes.
    pub fn has_network(&self) -> bool {
        self.get("listen-peer-urls").starts_with("http")
    }

    pub fn election_timeout(&self) -> Duration {
        Duration::from_millis(self.get("election-timeout").parse().unwrap_or(1000))
    }

    pub fn quota(&self) -> u64 {
        self.get("quota-backend-bytes").parse().unwrap_or(2 << 30)
    }
}

/// How a process ends by itself.
pub struct Exit {
    pub status: u8,
    pub lines: Vec<String>,
}

impl Exit {
    pub(super) fn fatal(error: &str) -> Self {
        let lines = vec![log_line(
            "fatal",
            "discovery failed",
            json!({"error": error}),
        )];
        Self { status: 1, lines }
    }

    pub(super) fn panic(message: &str, fields: Value) -> Self {
        let lines = vec![
            log_line("panic", message, fields),
            format!("panic: {message}"),
        ];
        Self { status: 2, lines }
    }
}

pub fn log_line(level: &str, message: &str, fields: Value) -> String {
    let time = clock::timestamp(clock::now());
    let mut line = json!({"level": level, "ts": format!("{time:.3}"), "caller": "etcdserver/server.go:1", "msg": message});
    if let Value::Object(fields) = fields {
        line.as_object_mut().unwrap().extend(fields);
    }
    line.to_string()
}

/// What a leader knows of a follower's log.
#[derive(Clone, Copy)]
pub(super) struct Follower {
    pub matched: u64,
    pub next: u64,
}

pub(super) enum Role {
    Follower { leader: Option<u64> },
    Leader { followers: BTreeMap<u64, Follower> },
}

pub(super) type Answer = Result<Vec<u8>, &'static str>;

pub struct Server {
    pub settings: Settings,
    pub started_at: Duration,
    pub is_frozen: bool,
    /// Whether it has published its name. Until then, it accepts connections and answers nothing.
    pub is_ready: bool,
    pub exit: Option<Exit>,
    /// The lines that the journal has yet to take.
    pub log: Vec<String>,

    pub(super) identity: Identity,
    pub(super) membership: Membership,
    /// The peers that it knew at its start, before its log named them.
    pub(super) first_peers: Membership,
    /// Since when each peer is connected.
    pub(super) peers: BTreeMap<u64, Duration>,

    pub(super) wal: Wal,
    pub(super) state: HardState,
    /// The entry before `entries`.
    pub(super) offset: Position,
    pub(super) entries: Vec<Entry>,
    pub(super) role: Role,
    /// When it last heard from its leader or, as the leader, from a quorum.
    pub(super) heard_at: Duration,
    pub(super) publish_at: Duration,

    pub(super) store: Store,
    pub(super) database: File,
    pub(super) applied: u64,
    /// The database has every entry up to this one.
    pub(super) consistent_index: u64,
    pub(super) snapshot_index: u64,
    pub(super) lease_deadlines: BTreeMap<i64, Duration>,
    pub(super) last_request: u64,
    /// The requests of its own clients.
    pub(super) answers: BTreeMap<u64, Option<Answer>>,
}

impl Server {
    pub(super) fn id(&self) -> u64 {
        self.identity.member
    }

    pub(super) fn say(&mut self, level: &str, message: &str, fields: Value) {
        self.log.push(log_line(level, message, fields));
    }

    pub(super) fn leader(&self) -> Option<u64> {
        match self.role {
            Role::Follower { leader } => leader,
            Role::Leader { .. } => Some(self.id()),
        }
    }

    pub(super) fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader { .. })
    }

    pub(super) fn is_learner(&self) -> bool {
        self.membership
            .members
            .get(&self.id())
            .is_some_and(|it| it.is_learner)
    }

    pub(super) fn is_active(&self) -> bool {
        !self.is_frozen && self.exit.is_none()
    }

    pub(super) fn last(&self) -> Position {
        let position = |entry: &Entry| Position {
            index: entry.index,
            term: entry.term,
        };
        self.entries.last().map_or(self.offset, position)
    }

    /// The entries after `index`, which is not before `offset`.
    pub(super) fn entries_after(&self, index: u64) -> &[Entry] {
        self.entries
            .get((index - self.offset.index) as usize..)
            .unwrap_or_default()
    }

    /// 0 outside the log, as in raft.
    pub(super) fn term_at(&self, index: u64) -> u64 {
        match index.checked_sub(self.offset.index) {
            None => 0,
            Some(0) => self.offset.term,
            Some(_) => self
                .entries_after(index - 1)
                .first()
                .map_or(0, |it| it.term),
        }
    }

    /// Adds entries in place of those from the same index on.
    pub(super) fn append(&mut self, entries: &[Entry]) {
        if let Some(first) = entries.first() {
            self.entries
                .truncate((first.index - self.offset.index - 1) as usize);
            self.entries.extend_from_slice(entries);
        }
        self.wal.save(self.state, entries);
    }

    pub(super) fn next_request(&mut self) -> u64 {
        self.last_request += 1;
        self.last_request
    }

    pub fn commit_database(&mut self) {
        if self.store.is_dirty {
            self.store.write(&self.database);
        }
    }
}

/// All etcd processes, and the links between their nodes.
pub struct Network {
    pub servers: BTreeMap<Pid, Server>,
    pub disconnected: BTreeSet<Node>,
    /// Decides who stands for election first.
    pub random: fastrand::Rng,
}

impl Network {
    pub(super) fn server(&mut self, pid: Pid) -> &mut Server {
        self.servers.get_mut(&pid).unwrap()
    }

    /// The processes whose peer port answers `from`.
    pub(super) fn reachable(&self, from: &Settings) -> impl Iterator<Item = (Pid, &Server)> {
        let is_online = |it: &Settings| it.has_network() && !self.disconnected.contains(&it.node);
        let (has_network, node) = (is_online(from), from.node);
        self.servers.iter().filter_map(move |(pid, server)| {
            let is_reached = has_network && server.is_active() && is_online(&server.settings);
            (is_reached && server.settings.node != node).then_some((*pid, server))
        })
    }

    /// The process that receives what `from` sends to the member `id`.
    pub(super) fn peer(&self, from: &Server, id: u64) -> Option<Pid> {
        let known = from
            .membership
            .members
            .get(&id)
            .or(from.first_peers.members.get(&id))?;
        let wanted = Identity {
            member: id,
            ..from.identity
        };
        let processes = self.reachable(&from.settings).filter(|(_, server)| {
            server.identity == wanted && !server.membership.removed.contains(&from.id())
        });
        // A copy of a member's files on another node dials its peers itself.
        let is_copy = |it: &Server| known.peer_urls != [it.settings.get("listen-peer-urls")];
        Some(processes.min_by_key(|(_, server)| is_copy(server))?.0)
    }

    /// How many voters it reaches, including itself.
    pub(super) fn reached_voters(&self, server: &Server) -> usize {
        let voters = server.membership.voters().into_iter();
        voters
            .filter(|id| *id == server.id() || self.peer(server, *id).is_some())
            .count()
    }

    /// The size of the largest cluster whose members reach a quorum.
    pub fn largest_quorate_cluster(&self) -> usize {
        let quorate = self.servers.values().filter(|server| {
            server.is_active()
                && server.is_ready
                && self.reached_voters(server) >= server.membership.quorum()
        });
        quorate
            .map(|it| it.membership.voters().len())
            .max()
            .unwrap_or(0)
    }
}
