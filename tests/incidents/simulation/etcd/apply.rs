// SPDX-License-Identifier: Apache-2.0
//! Applies committed entries to the database and to the member list.

use etcd_client::proto as pb;
use incidents::script::Release;
use prost::Message;
use serde_json::json;

use super::membership::{ADD_LEARNER, ConfChange, Member, Membership, REMOVE};
use super::server::{Answer, Exit, Server, log_line};
use super::wal::{CONF_CHANGE, Entry, Snapshot, SnapshotMetadata};

pub const NO_SPACE: &str = "etcdserver: mvcc: database space exceeded";
pub const NOT_FOUND: &str = "etcdserver: member not found";
pub const NOT_LEARNER: &str = "etcdserver: can only promote a learner member";

#[derive(Clone, Message)]
pub struct RequestHeader {
    #[prost(uint64, tag = "1")]
    pub id: u64,
}

/// `etcdserverpb.InternalRaftRequest`.
#[derive(Clone, Message)]
pub struct Request {
    #[prost(message, optional, tag = "4")]
    pub put: Option<pb::PbPutRequest>,
    #[prost(message, optional, tag = "6")]
    pub transaction: Option<pb::PbTxnRequest>,
    #[prost(message, optional, tag = "7")]
    pub compaction: Option<pb::PbCompactionRequest>,
    #[prost(message, optional, tag = "8")]
    pub grant: Option<pb::PbLeaseGrantRequest>,
    #[prost(message, optional, tag = "9")]
    pub revocation: Option<pb::PbLeaseRevokeRequest>,
    #[prost(message, optional, tag = "10")]
    pub alarm: Option<pb::PbAlarmRequest>,
    #[prost(message, required, tag = "100")]
    pub header: RequestHeader,
    #[prost(message, optional, tag = "1300")]
    pub version: Option<ClusterVersion>,
    #[prost(message, optional, tag = "1301")]
    pub publication: Option<Publication>,
}

#[derive(Clone, Message)]
pub struct ClusterVersion {
    #[prost(string, tag = "1")]
    pub version: String,
}

/// `membershippb.ClusterMemberAttrSetRequest`.
#[derive(Clone, Message)]
pub struct Publication {
    #[prost(uint64, tag = "1")]
    pub member: u64,
    #[prost(message, required, tag = "2")]
    pub attributes: Attributes,
}

#[derive(Clone, Message)]
pub struct Attributes {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(string, repeated, tag = "2")]
    pub client_urls: Vec<String>,
}

/// A request of the v2 API, with which members before 3.6 publish their names and the cluster's version.
#[derive(Message)]
pub struct V2Request {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(string, tag = "2")]
    pub method: String,
    #[prost(string, tag = "3")]
    pub path: String,
    #[prost(string, tag = "4")]
    pub value: String,
    /// etcd writes even an unset field, so that the request never decodes as one of the v3 API.
    #[prost(bool, required, tag = "10")]
    pub waits: bool,
}

#[derive(Message)]
pub struct Lease {
    #[prost(int64, tag = "1")]
    pub id: i64,
    #[prost(int64, tag = "2")]
    pub ttl: i64,
}

/// How a release ends if its cluster has the newer `version`.
pub fn refuse_downgrade(release: Release, version: &str) -> Option<Exit> {
    let fields = json!({"current-server-version": release.version(), "determined-cluster-version": &version[..3]});
    let message = "invalid downgrade; server version is lower than determined cluster version";
    (&version[..3] > release.minor()).then(|| Exit::panic(message, fields))
}

impl Server {
    pub(super) fn apply_committed(&mut self) {
        while self.applied < self.state.commit && self.exit.is_none() {
            let entry = self.entries_after(self.applied)[0].clone();
            self.applied = entry.index;
            self.apply(&entry);
        }
        let usual = match self.settings.release >= Release::V3_6 {
            true => 10_000,
            false => 100_000,
        };
        let count = self.settings.get("snapshot-count").parse().unwrap_or(usual);
        if self.applied - self.snapshot_index > count {
            self.store.set_consistent_index(self.consistent_index);
            self.commit_database();
            self.save_snapshot(&self.snapshot());
        }
    }

    pub(super) fn snapshot(&self) -> Snapshot {
        Snapshot {
            v2_store: self.membership.to_v2_store(),
            metadata: SnapshotMetadata {
                conf_state: self.membership.conf_state(),
                index: self.applied,
                term: self.term_at(self.applied),
            },
        }
    }

    pub(super) fn save_snapshot(&mut self, snapshot: &Snapshot) {
        snapshot.save(&self.settings.path("member/snap"));
        self.wal.save_snapshot(snapshot.position());
        self.snapshot_index = snapshot.metadata.index;
    }

    fn apply(&mut self, entry: &Entry) {
        let is_new = entry.index > self.consistent_index;
        let is_3_4 = self.settings.release == Release::V3_4_23;
        if is_new {
            self.consistent_index = entry.index;
            if !is_3_4 {
                self.store.set_consistent_index(entry.index);
                self.store.set("meta", "term", entry.term.to_be_bytes());
            }
        }
        let data = &entry.data[..];
        // etcd 3.4 writes the members to the database again whenever it replays them.
        let stores_members = is_new || is_3_4;
        let (id, answer) = if entry.kind == CONF_CHANGE {
            let change = ConfChange::decode(data).unwrap();
            (change.request, self.change_members(&change, stores_members))
        } else if let Ok(request) = V2Request::decode(data)
            && request.method == "PUT"
        {
            match request.path.split('/').nth(3) {
                Some(id) => {
                    let id = u64::from_str_radix(id, 16).unwrap();
                    let Member {
                        name, client_urls, ..
                    } = serde_json::from_str(&request.value).unwrap();
                    self.publish(id, Attributes { name, client_urls }, stores_members);
                    self.become_ready(request.id);
                }
                None => self.set_version(request.value, stores_members),
            }
            (request.id, Ok(Vec::new()))
        } else if let Ok(mut request) = Request::decode(data) {
            if let Some(ClusterVersion { version }) = request.version.take() {
                self.set_version(version, is_new);
            }
            if let Some(publication) = request.publication.take() {
                self.publish(publication.member, publication.attributes, is_new);
                // A member whose log is behind its database gets no answer, and so does not serve.
                if is_new {
                    self.become_ready(request.header.id);
                }
            }
            if !is_new {
                return;
            }
            (request.header.id, self.apply_v3(request))
        } else {
            return;
        };
        if let Some(waiting) = self.answers.get_mut(&id) {
            *waiting = Some(answer);
        }
    }

    fn store_member(&mut self, id: u64) {
        let (key, value) = (
            format!("{id:x}"),
            serde_json::to_vec(&self.membership.members[&id]),
        );
        // This release never updates an entry, so it stores no promotion and no name (etcd#19557).
        let is_ignored = self.settings.release == Release::V3_5_16
            && self.store.bucket("members").contains_key(key.as_bytes());
        if !is_ignored {
            self.store.set("members", key, value.unwrap());
        }
    }

    fn set_version(&mut self, version: String, is_stored: bool) {
        if is_stored {
            self.store.set("cluster", "clusterVersion", version.clone());
            if version.as_str() >= Release::V3_6.minor() {
                self.store.set("meta", "storageVersion", version.clone());
            }
        }
        self.exit = self
            .exit
            .take()
            .or(refuse_downgrade(self.settings.release, &version));
        self.membership.version = Some(version);
    }

    fn publish(&mut self, id: u64, attributes: Attributes, is_stored: bool) {
        if let Some(member) = self.membership.members.get_mut(&id) {
            (member.name, member.client_urls) = (attributes.name, attributes.client_urls);
            if is_stored {
                self.store_member(id);
            }
        }
    }

    fn become_ready(&mut self, request: u64) {
        if self.answers.contains_key(&request) && !self.is_ready {
            self.is_ready = true;
            self.say("info", "ready to serve client requests", json!({}));
        }
    }

    fn change_members(&mut self, change: &ConfChange, is_stored: bool) -> Answer {
        let (
            id,
            Membership {
                members, removed, ..
            },
        ) = (change.member, &mut self.membership);
        if removed.contains(&id) {
            return Err(NOT_FOUND);
        }
        if change.kind == REMOVE {
            members.remove(&id).ok_or(NOT_FOUND)?;
            removed.insert(id);
            self.first_peers.members.remove(&id);
            if is_stored {
                self.store
                    .change_bucket("members")
                    .remove(format!("{id:x}").as_bytes());
                self.store
                    .set("members_removed", format!("{id:x}"), "removed");
            }
            self.say(
                "info",
                "removed member",
                json!({"removed-remote-peer-id": format!("{id:x}")}),
            );
            if id == self.id() {
                self.exit = Some(removal());
            }
        } else {
            let member: Member = serde_json::from_slice(&change.context).unwrap();
            if member.is_promotion {
                let learner = members.get_mut(&id).ok_or(NOT_FOUND)?;
                std::mem::take(&mut learner.is_learner)
                    .then_some(())
                    .ok_or(NOT_LEARNER)?;
            } else if members.contains_key(&id) {
                return Err("etcdserver: member ID already exist");
            } else if members.values().any(|it| it.peer_urls == member.peer_urls) {
                return Err("etcdserver: Peer URLs already exists");
            } else if change.kind == ADD_LEARNER && members.values().any(|it| it.is_learner) {
                return Err("etcdserver: too many learner members in cluster");
            } else {
                members.insert(id, member);
            }
            if is_stored {
                self.store_member(id);
            }
        }
        if is_stored && self.settings.release > Release::V3_4_23 {
            let state = self.membership.conf_state();
            let text =
                json!({"voters": state.voters, "learners": state.learners, "auto_leave": false});
            self.store.set("meta", "confState", text.to_string());
        }
        let members = self.member_list();
        let (header, member) = (
            self.header(),
            members.iter().find(|it| it.id == id).cloned(),
        );
        Ok(
            match change.kind == REMOVE || change.context.ends_with(b"\"isPromote\":true}") {
                true => pb::PbMemberListResponse { header, members }.encode_to_vec(),
                false => pb::PbMemberAddResponse {
                    header,
                    member,
                    members,
                }
                .encode_to_vec(),
            },
        )
    }

    pub(super) fn alarms(&self) -> Vec<pb::PbAlarmMember> {
        let keys = self.store.bucket("alarm").keys();
        keys.map(|key| pb::PbAlarmMember::decode(&key[..]).unwrap())
            .collect()
    }

    fn apply_v3(&mut self, request: Request) -> Answer {
        if request.adds_data() && !self.alarms().is_empty() {
            return Err(NO_SPACE);
        }
        let (mut succeeded, mut alarms) = (false, None);
        if let Some(put) = request.put {
            self.store.put(put);
        } else if let Some(transaction) = request.transaction {
            succeeded = self.transact(transaction);
        } else if let Some(compaction) = request.compaction {
            self.store.compact(compaction.revision)?;
        } else if let Some(pb::PbLeaseGrantRequest { id, ttl }) = request.grant {
            self.store
                .set("lease", id.to_be_bytes(), Lease { id, ttl }.encode_to_vec());
            let response = pb::PbLeaseGrantResponse {
                header: self.header(),
                id,
                ttl,
                error: String::new(),
            };
            return Ok(response.encode_to_vec());
        } else if let Some(pb::PbLeaseRevokeRequest { id }) = request.revocation {
            let lease = self
                .store
                .change_bucket("lease")
                .remove(&id.to_be_bytes()[..]);
            lease.ok_or("etcdserver: requested lease not found")?;
            for record in self.store.range(&[0], &[0], 0)? {
                if record.lease == id {
                    self.store.delete(record.key);
                }
            }
        } else if let Some(pb::PbAlarmRequest {
            action,
            member_id,
            alarm,
        }) = request.alarm
        {
            let key = pb::PbAlarmMember { member_id, alarm }.encode_to_vec();
            match action {
                1 => self.store.set("alarm", key, []),
                2 => drop(self.store.change_bucket("alarm").remove(&key)),
                _ => {}
            }
            alarms = Some(self.alarms());
        }
        // This is when etcd 3.4 stores its index.
        if self.store.end_transaction() {
            self.store.set_consistent_index(self.consistent_index);
        }
        let header = self.header();
        // The other responses are only a header.
        Ok(match alarms {
            Some(alarms) => pb::PbAlarmResponse { header, alarms }.encode_to_vec(),
            None => pb::PbTxnResponse {
                header,
                succeeded,
                responses: Vec::new(),
            }
            .encode_to_vec(),
        })
    }

    /// Every comparison of the plugins and the scripts is one of equality.
    fn transact(&mut self, request: pb::PbTxnRequest) -> bool {
        let succeeded = request.compare.iter().all(|compare| {
            let record = self.store.get(&compare.key);
            match &compare.target_union {
                Some(pb::PbTargetUnion::Value(value)) => {
                    record.is_some_and(|it| it.value == *value)
                }
                Some(pb::PbTargetUnion::ModRevision(at)) => {
                    record.map_or(0, |it| it.mod_revision) == *at
                }
                _ => record.is_none(),
            }
        });
        for operation in if succeeded {
            request.success
        } else {
            request.failure
        } {
            match operation.request {
                Some(pb::PbTxnOpRequest::RequestPut(put)) => self.store.put(put),
                Some(pb::PbTxnOpRequest::RequestDeleteRange(range)) => self.store.delete(range.key),
                _ => {}
            }
        }
        succeeded
    }
}

impl Request {
    pub(super) fn adds_data(&self) -> bool {
        let mut operations = self.transaction.iter().flat_map(|it| &it.success);
        self.put.is_some()
            || self.grant.is_some()
            || operations.any(|it| matches!(it.request, Some(pb::PbTxnOpRequest::RequestPut(_))))
    }
}

pub(super) fn removal() -> Exit {
    let error = json!({"error": "the member has been permanently removed from the cluster"});
    let lines = vec![
        log_line("warn", "server error", error),
        log_line(
            "warn",
            "data-dir used by this member must be removed",
            json!({}),
        ),
    ];
    Exit { status: 0, lines }
}
