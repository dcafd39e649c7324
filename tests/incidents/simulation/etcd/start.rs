// SPDX-License-Identifier: Apache-2.0
//! What etcd does with its files and its peers when it starts (`etcdserver.NewServer`).

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};

use incidents::script::Release;
use prost::Message as _;
use serde_json::json;

use super::apply::refuse_downgrade;
use super::membership::{ConfChange, Member, Membership, REMOVE};
use super::server::{Exit, Network, Role, Server, Settings, log_line};
use super::store::{Store, Unreadable};
use super::wal::{CONF_CHANGE, Contents, HardState, Identity, Snapshot, Wal};
use crate::simulation::clock;

impl Network {
    /// `log` gets the lines up to a failure.
    pub fn start(&self, settings: Settings, log: &mut Vec<String>) -> Result<Server, Exit> {
        log.push(log_line(
            "info",
            "Running: ",
            json!({"args": ["/usr/bin/etcd"]}),
        ));
        let fields = json!({"etcd-version": settings.release.version(), "name": settings.get("name"), "data-dir": settings.get("data-dir")});
        log.push(log_line("info", "starting an etcd server", fields));
        fs::create_dir_all(settings.path("member/snap")).unwrap();
        let had_database = settings.path("member/snap/db").exists();
        let (mut store, database) = open_database(&settings)?;
        store.resume_compaction();

        let wal_dir = settings.path("member/wal");
        let (mut first_peers, mut message) = (Membership::default(), "restarting local member");
        if !Wal::exists(&wal_dir) {
            let identity;
            (identity, first_peers) = self.identify(&settings)?;
            let mut wal = Wal::create(&wal_dir, identity);
            if settings.get("initial-cluster-state") != "existing" {
                let entries = first_peers.bootstrap_entries(settings.release);
                wal.save(
                    HardState {
                        term: 1,
                        vote: 0,
                        commit: entries.len() as u64,
                    },
                    &entries,
                );
            }
            message = "starting local member";
        }
        let (wal, contents) = Wal::open(&wal_dir).map_err(Exit::fatal)?;
        let snapshot = newest_snapshot(&settings, &contents);
        let offset = snapshot
            .as_ref()
            .map(Snapshot::position)
            .unwrap_or_default();
        if offset.index > store.consistent_index() {
            let error = "failed to find database snapshot file (snap: snapshot file doesn't exist)";
            return Err(Exit::panic(
                "failed to recover v3 backend from snapshot",
                json!({"error": error}),
            ));
        }
        let membership = snapshot
            .map(|it| Membership::from_v2_store(&it.v2_store))
            .unwrap_or_default();
        if membership.version.is_some() && !had_database {
            let path = format!("{}/member/snap/db", settings.get("data-dir"));
            return Err(Exit::fatal(&format!(
                "database file ({path}) of the backend is missing"
            )));
        }

        if let Some(version) = &membership.version
            && let Some(exit) = refuse_downgrade(settings.release, version)
        {
            return Err(exit);
        }
        if contents.identity.member == 0 {
            return Err(Exit {
                status: 2,
                lines: vec!["panic: cannot use none as id".to_owned()],
            });
        }
        let (identity, now) = (contents.identity, clock::now());
        let fields = json!({"cluster-id": format!("{:x}", identity.cluster), "local-member-id": format!("{:x}", identity.member)});
        log.push(log_line("info", message, fields));
        let mut server = Server {
            settings,
            started_at: now,
            is_frozen: false,
            is_ready: false,
            exit: None,
            log: Vec::new(),
            identity,
            membership,
            first_peers,
            peers: BTreeMap::new(),
            wal,
            state: contents.state,
            offset,
            entries: Vec::new(),
            role: Role::Follower { leader: None },
            heard_at: now,
            publish_at: now,
            consistent_index: store.consistent_index(),
            store,
            database,
            applied: offset.index,
            snapshot_index: offset.index,
            lease_deadlines: BTreeMap::new(),
            // The member and the time of the start, as in etcd's request ids.
            last_request: identity.member << 48
                | (clock::timestamp(now).as_millisecond() as u64) << 24 >> 16,
            answers: BTreeMap::new(),
        };
        for entry in contents
            .entries
            .into_iter()
            .filter(|it| it.index > offset.index)
        {
            if entry.index > server.last().index + 1 {
                let error = json!({"error": "wal: slice bounds out of range"});
                return Err(Exit::panic("failed to read WAL, cannot be repaired", error));
            }
            server
                .entries
                .truncate((entry.index - offset.index - 1) as usize);
            server.entries.push(entry);
        }
        if server.settings.get("force-new-cluster") == "true" {
            server.force_new_cluster();
        }
        let (commit, last) = (server.state.commit, server.last().index);
        if commit > last {
            let message = format!(
                "{:x} state.commit {commit} is out of range [{}, {last}]",
                identity.member, offset.index
            );
            return Err(Exit::panic(&message, json!({})));
        }
        server.apply_committed();
        Ok(server)
    }

    /// Finds the ids of a member that has no log.
    fn identify(&self, settings: &Settings) -> Result<(Identity, Membership), Exit> {
        let token = settings
            .flags
            .get("initial-cluster-token")
            .map_or("etcd-cluster", String::as_str);
        let (name, initial) = (
            settings.get("name"),
            Membership::initial(settings.get("initial-cluster"), token),
        );
        let Some(own) = initial.named(name) else {
            return Err(Exit::fatal(&format!(
                "couldn't find local name {name:?} in the initial cluster configuration"
            )));
        };
        let has_url =
            |list: &Membership, url: &str| list.members.values().any(|it| it.peer_urls == [url]);
        let mut peers = self.reachable(settings).map(|(_, server)| server);
        let peer = peers.find(|it| has_url(&initial, it.settings.get("listen-peer-urls")));
        if settings.get("initial-cluster-state") != "existing" {
            let known = peer.and_then(|it| it.membership.members.get(&own.id));
            if known.is_some_and(|it| !it.client_urls.is_empty()) {
                return Err(Exit::fatal(&format!(
                    "member {:x} has already been bootstrapped",
                    own.id
                )));
            }
            let identity = Identity {
                member: own.id,
                cluster: initial.derived_cluster_id(),
            };
            return Ok((identity, initial));
        }
        let Some(peer) = peer else {
            return Err(Exit::fatal(
                "cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs",
            ));
        };
        let (existing, cluster) = (&peer.membership, peer.identity.cluster);
        let invalid = |why| {
            Exit::fatal(&format!(
                "error validating peerURLs {{ClusterID:{cluster:x} Members:[] RemovedMemberIDs:[]}}: {why}"
            ))
        };
        if existing.members.len() != initial.members.len() {
            return Err(invalid("member count is unequal"));
        }
        if !initial
            .members
            .values()
            .all(|it| has_url(existing, &it.peer_urls[0]))
        {
            return Err(invalid("PeerURLs: no match found for existing member"));
        }
        if existing
            .version
            .as_ref()
            .is_some_and(|it| &it[..3] > settings.release.minor())
        {
            return Err(Exit::fatal("incompatible with current running cluster"));
        }
        let member = existing
            .members
            .values()
            .find(|it| it.peer_urls == own.peer_urls);
        Ok((
            Identity {
                member: member.unwrap().id,
                cluster,
            },
            existing.clone(),
        ))
    }
}

fn open_database(settings: &Settings) -> Result<(Store, File), Exit> {
    let path = settings.path("member/snap/db");
    let mut store = Store::read(&path).map_err(|fault| match fault {
        Unreadable::MetaPages => {
            let path = format!("{}/member/snap/db", settings.get("data-dir"));
            Exit::panic("failed to open database", json!({"path": path, "error": "invalid database"}))
        }
        Unreadable::Pages => Exit {
            status: 2,
            lines: vec!["panic: freepages: failed to get all reachable pages (page 0: invalid type: unknown<00>)".to_owned()],
        },
    })?;
    let file = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)
        .unwrap();
    if store.is_dirty {
        store.write(&file);
    }
    Ok((store, file))
}

/// The newest snapshot that has a file, and that the log records as committed.
fn newest_snapshot(settings: &Settings, contents: &Contents) -> Option<Snapshot> {
    let committed = contents
        .snapshots
        .iter()
        .filter(|it| it.index <= contents.state.commit);
    committed
        .rev()
        .find_map(|it| Snapshot::load(&settings.path("member/snap"), *it))
}

impl Server {
    /// Discards what is not known to be committed, and removes all other members.
    fn force_new_cluster(&mut self) {
        // Earlier releases also discard entries that the database has already applied (etcd#20055).
        if self.settings.release >= Release::V3_5_30 {
            self.state.commit = self.state.commit.max(self.consistent_index);
        }
        let commit = self.state.commit;
        if self.last().index > commit {
            self.entries.retain(|entry| entry.index <= commit);
            self.say("info", "discarding uncommitted WAL entries", json!({}));
        }
        let mut ids = BTreeSet::from_iter(self.membership.members.keys().copied());
        for entry in self
            .entries
            .iter()
            .filter(|entry| entry.kind == CONF_CHANGE)
        {
            match ConfChange::decode(&entry.data[..]).unwrap() {
                ConfChange {
                    kind: REMOVE,
                    member,
                    ..
                } => ids.remove(&member),
                ConfChange { member, .. } => ids.insert(member),
            };
        }
        let mut changes = Vec::new();
        if !ids.remove(&self.id()) {
            changes.push(ConfChange::adding(&Member {
                id: self.id(),
                peer_urls: vec!["http://localhost:2380".to_owned()],
                ..Member::default()
            }));
        }
        changes.extend(ids.into_iter().map(ConfChange::removing));
        let numbered = changes.iter().zip(self.last().index + 1..);
        let entries =
            Vec::from_iter(numbered.map(|(change, index)| change.entry(self.state.term, index)));
        self.entries.extend_from_slice(&entries);
        self.wal.save(
            HardState {
                commit: commit.min(self.last().index),
                ..self.state
            },
            &entries,
        );
        self.state.commit = self.last().index;
        self.wal.save(self.state, &[]);
        self.say("info", "forcing restart member", json!({}));
    }
}
