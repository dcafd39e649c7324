// SPDX-License-Identifier: Apache-2.0
//! The client API: gRPC calls, and the HTTP pages.

use std::fmt::Write as _;
use std::time::Duration;

use etcd_client::proto as pb;
use incidents::script::Release;
use prost::Message;
use sha2::{Digest as _, Sha256};

use super::apply::{Lease, NO_SPACE, NOT_FOUND, NOT_LEARNER, Request};
use super::membership::{ConfChange, Member, hashed_id};
use super::raft::REQUEST_TIMEOUT;
use super::server::{Answer, Network, Pid, Role, Server};
use super::store::COMPACTED;
use crate::simulation::clock;

/// How long a peer must have been connected before it counts for a change of the members.
const HEALTH_INTERVAL: Duration = Duration::from_secs(5);
const UNHEALTHY: &str = "etcdserver: unhealthy cluster";
const NOT_STARTED: &str = "etcdserver: re-configuration failed due to not enough started members";

pub struct Call {
    pid: Pid,
    method: String,
    body: Vec<u8>,
    /// Set once the server has begun to work on it.
    deadline: Option<Duration>,
    /// Set once the request is in a log.
    request: Option<u64>,
}

pub enum Progress {
    Waiting,
    Answered(Answer),
    /// The process has ended.
    Closed,
}

impl Call {
    pub fn new(pid: Pid, method: &str, body: Vec<u8>) -> Self {
        Self {
            pid,
            method: method.to_owned(),
            body,
            deadline: None,
            request: None,
        }
    }

    fn decode<T: Message + Default>(&self) -> T {
        T::decode(&self.body[..]).unwrap()
    }
}

impl Network {
    pub fn poll(&mut self, call: &mut Call) -> Progress {
        let Some(server) = self.servers.get(&call.pid).filter(|it| it.exit.is_none()) else {
            return Progress::Closed;
        };
        if server.is_frozen || !server.is_ready {
            return Progress::Waiting;
        }
        let deadline = *call.deadline.get_or_insert(clock::now() + REQUEST_TIMEOUT);
        let mut answer = None;
        if call.request.is_none() {
            answer = self.begin(call).transpose();
        }
        if let Some(id) = call.request {
            answer = self
                .server(call.pid)
                .answers
                .get_mut(&id)
                .and_then(Option::take);
        }
        match answer {
            Some(answer) => Progress::Answered(answer),
            None if clock::now() >= deadline => {
                Progress::Answered(Err("etcdserver: request timed out"))
            }
            None => Progress::Waiting,
        }
    }

    /// Whether a linearizable read succeeds.
    fn is_current(&self, pid: Pid) -> bool {
        self.leader_of(pid).is_some_and(|leader| {
            let leader = &self.servers[&leader];
            self.reached_voters(leader) >= leader.membership.quorum()
                && leader.term_at(leader.state.commit) == leader.state.term
                && self.servers[&pid].applied >= leader.state.commit
        })
    }

    /// Returns `None` if the call waits for a leader, or for `call.request`.
    fn begin(&mut self, call: &mut Call) -> Result<Option<Vec<u8>>, &'static str> {
        let (pid, is_current) = (call.pid, self.is_current(call.pid));
        let server = self.server(pid);
        let is_3_4 = server.settings.release == Release::V3_4_23;
        let is_serializable =
            call.method == "Range" && call.decode::<pb::PbRangeRequest>().serializable;
        let is_for_learners =
            is_serializable || call.method == "Status" || (call.method == "Snapshot" && !is_3_4);
        if server.is_learner() && !is_for_learners {
            return Err("etcdserver: rpc not supported for learner");
        }
        let (header, mut request) = (server.header(), Request::default());
        match call.method.as_str() {
            "Status" => return Ok(Some(server.status().encode_to_vec())),
            "Range" if !is_serializable && !is_current => return Ok(None),
            "Range" => return server.range(&call.decode()).map(Some),
            "MemberList" if call.decode::<bool>() && !is_3_4 && !is_current => return Ok(None),
            "MemberList" => {
                let members = server.member_list();
                return Ok(Some(
                    pb::PbMemberListResponse { header, members }.encode_to_vec(),
                ));
            }
            "HashKV" => {
                let revision: i64 = call.decode();
                if server.settings.release == Release::V3_4_23
                    && (1..=server.store.compacted()).contains(&revision)
                {
                    return Err(COMPACTED);
                }
                let response = pb::PbHashKvResponse {
                    header,
                    hash: server.store.hash(revision)?,
                    compact_revision: if server.store.compacted() > 0 {
                        server.store.compacted()
                    } else {
                        -1
                    },
                    ..Default::default()
                };
                return Ok(Some(response.encode_to_vec()));
            }
            "Snapshot" => {
                server.commit_database();
                let mut blob = server.store.to_bytes();
                blob.extend(Sha256::digest(&blob));
                return Ok(Some(
                    pb::PbSnapshotResponse {
                        blob,
                        ..Default::default()
                    }
                    .encode_to_vec(),
                ));
            }
            "Defragment" => {
                server.database.set_len(0).unwrap();
                server.store.write(&server.database);
                return Ok(Some(Vec::new()));
            }
            "MoveLeader" if !server.is_leader() => return Err("etcdserver: not leader"),
            "MoveLeader" => return Ok(self.transfer_leadership(pid, call.decode()).then(Vec::new)),
            "LeaseKeepAlive" => return Ok(self.renew_lease(pid, call.decode())),
            "MemberAdd" | "MemberRemove" | "MemberPromote" => {
                let Some(mut change) = self.check_member_change(call)? else {
                    return Ok(None);
                };
                change.request = self.server(pid).await_request();
                call.request = self
                    .propose(pid, change.entry(0, 0))
                    .then_some(change.request);
                return Ok(None);
            }
            "Put" => request.put = Some(call.decode()),
            "Txn" => request.transaction = Some(call.decode()),
            "Compact" => request.compaction = Some(call.decode()),
            "Alarm" => request.alarm = Some(call.decode()),
            "LeaseRevoke" => request.revocation = Some(call.decode()),
            "LeaseGrant" => {
                let id = (server.next_request() << 1 >> 1).cast_signed();
                request.grant = Some(pb::PbLeaseGrantRequest {
                    id,
                    ..call.decode()
                });
            }
            // It only measures who writes, which a report then calls unknown.
            "Watch" => return Err("the simulation has no watches"),
            method => panic!("the simulated etcd does not support {method}"),
        }
        let bytes =
            server.store.file_bytes.max(server.store.bytes_in_use()) + call.body.len() as u64;
        if request.adds_data() && bytes > server.settings.quota() {
            let alarm = Some(pb::PbAlarmRequest {
                action: 1,
                member_id: server.id(),
                alarm: 1,
            });
            server.say(
                "warn",
                "alarm raised",
                serde_json::json!({"alarm": "NOSPACE"}),
            );
            self.propose_request(
                pid,
                Request {
                    alarm,
                    ..Request::default()
                },
            );
            return Err(NO_SPACE);
        }
        call.request = self.propose_request(pid, request);
        Ok(None)
    }

    fn renew_lease(&mut self, pid: Pid, id: i64) -> Option<Vec<u8>> {
        let leader = self.server(self.leader_of(pid)?);
        let lease = leader.store.bucket("lease").get(&id.to_be_bytes()[..]);
        let ttl = lease.map_or(0, |it| Lease::decode(&it[..]).unwrap().ttl);
        leader.lease_deadlines.remove(&id);
        Some(
            pb::PbLeaseKeepAliveResponse {
                header: leader.header(),
                id,
                ttl,
            }
            .encode_to_vec(),
        )
    }

    /// etcd's `--strict-reconfig-check`.
    fn check_member_change(&self, call: &Call) -> Result<Option<ConfChange>, &'static str> {
        let server = &self.servers[&call.pid];
        let (members, voters) = (&server.membership.members, server.membership.voters());
        let started = |except: u64| {
            voters
                .iter()
                .filter(|id| **id != except && !members[id].name.is_empty())
                .count()
        };
        let is_settled = |id: &&u64| {
            **id == server.id()
                || server
                    .peers
                    .get(id)
                    .is_some_and(|since| clock::now() - *since >= HEALTH_INTERVAL)
        };
        let connected = voters.iter().filter(is_settled).count();
        if call.method == "MemberAdd" {
            let request: pb::PbMemberAddRequest = call.decode();
            let new_quorum = voters.len().div_ceil(2) + 1;
            if !request.is_learner && voters.len() > 1 && started(0) < new_quorum {
                return Err(NOT_STARTED);
            }
            let needed = match server.settings.release {
                Release::V3_4_23 | Release::V3_5_16 => voters.len(),
                _ if request.is_learner => server.membership.quorum(),
                _ => new_quorum.min(voters.len()),
            };
            if connected < needed {
                return Err(UNHEALTHY);
            }
            return Ok(Some(ConfChange::adding(&Member {
                id: hashed_id(
                    format!("{}{}", request.peer_ur_ls[0], clock::now().as_secs()).as_bytes(),
                ),
                peer_urls: request.peer_ur_ls,
                is_learner: request.is_learner,
                ..Member::default()
            })));
        }
        let id: u64 = call.decode();
        let is_learner = members.get(&id).ok_or(NOT_FOUND)?.is_learner;
        if call.method == "MemberRemove" {
            let new_quorum = voters.len().saturating_sub(1) / 2 + 1;
            let is_active = id == server.id() || server.peers.contains_key(&id);
            return match is_learner {
                false if started(id) < new_quorum => Err(NOT_STARTED),
                false if is_active && connected <= new_quorum => Err(UNHEALTHY),
                _ => Ok(Some(ConfChange::removing(id))),
            };
        }
        let Some(leader) = self.leader_of(call.pid).map(|pid| &self.servers[&pid]) else {
            return Ok(None);
        };
        let is_in_sync = matches!(&leader.role, Role::Leader { followers }
            if followers.get(&id).is_some_and(|it| it.matched * 10 >= leader.last().index * 9));
        match (is_learner, is_in_sync) {
            (false, _) => Err(NOT_LEARNER),
            (true, false) => {
                Err("etcdserver: can only promote a learner member which is in sync with leader")
            }
            (true, true) => Ok(Some(ConfChange::adding(&Member {
                id,
                is_promotion: true,
                ..Member::default()
            }))),
        }
    }

    /// The status and the body of an HTTP page, or `None` while the request waits.
    pub fn page(&self, pid: Pid, path: &str) -> Option<(u16, String)> {
        let server = self.servers.get(&pid).filter(|it| !it.is_frozen)?;
        let (version, is_current) = (server.settings.release.version(), self.is_current(pid));
        let unhealthy = |reason| (503, format!(r#"{{"health":"false","reason":"{reason}"}}"#));
        Some(match path {
            "/version" => (
                200,
                format!(
                    r#"{{"etcdserver":"{version}","etcdcluster":"{}"}}"#,
                    server
                        .membership
                        .version
                        .as_deref()
                        .unwrap_or("not_decided")
                ),
            ),
            _ if !server.is_ready => return None,
            "/metrics" => (200, server.metrics()),
            "/health" if !server.alarms().is_empty() => unhealthy("ALARM NOSPACE"),
            "/health" if server.leader().is_none() => unhealthy("RAFT NO LEADER"),
            "/health" if is_current => (200, r#"{"health":"true","reason":""}"#.to_owned()),
            "/health" => return None,
            _ if server.settings.release == Release::V3_4_23 => (404, String::new()),
            _ => (200, is_current.then_some("ok\n")?.to_owned()),
        })
    }
}

impl Server {
    pub(super) fn header(&self) -> Option<pb::PbResponseHeader> {
        Some(pb::PbResponseHeader {
            cluster_id: self.identity.cluster,
            member_id: self.id(),
            revision: self.store.revision,
            raft_term: self.state.term,
        })
    }

    pub(super) fn member_list(&self) -> Vec<pb::PbMember> {
        let listed = |member: Member| pb::PbMember {
            id: member.id,
            name: member.name,
            peer_ur_ls: member.peer_urls,
            client_ur_ls: member.client_urls,
            is_learner: member.is_learner,
        };
        self.membership
            .members
            .values()
            .cloned()
            .map(listed)
            .collect()
    }

    fn status(&mut self) -> pb::PbStatusResponse {
        let mut errors = Vec::from_iter(
            self.leader()
                .is_none()
                .then(|| "etcdserver: no leader".to_owned()),
        );
        errors.extend(
            self.alarms()
                .iter()
                .map(|it| format!("memberID:{} alarm:NOSPACE ", it.member_id)),
        );
        let in_use = self.store.bytes_in_use();
        pb::PbStatusResponse {
            header: self.header(),
            version: self.settings.release.version().to_owned(),
            db_size: self.store.file_bytes.max(in_use).cast_signed(),
            db_size_in_use: in_use.cast_signed(),
            leader: self.leader().unwrap_or(0),
            raft_index: self.state.commit,
            raft_term: self.state.term,
            raft_applied_index: self.applied,
            is_learner: self.is_learner(),
            storage_version: self.storage_version().unwrap_or_default(),
            errors,
            ..Default::default()
        }
    }

    fn storage_version(&self) -> Option<String> {
        let stored = self.store.bucket("meta").get(&b"storageVersion"[..])?;
        String::from_utf8(stored.clone()).ok()
    }

    fn range(&self, request: &pb::PbRangeRequest) -> Answer {
        let mut kvs = self
            .store
            .range(&request.key, &request.range_end, request.revision)?;
        let count = kvs.len() as i64;
        if request.count_only || request.limit > 0 {
            kvs.truncate(if request.count_only {
                0
            } else {
                request.limit as usize
            });
        }
        for record in kvs.iter_mut().filter(|_| request.keys_only) {
            record.value.clear();
            // It answers from its index, which has no leases (etcd#21791).
            if self.settings.release == Release::V3_7 {
                record.lease = 0;
            }
        }
        let more = request.limit > 0 && count > request.limit;
        Ok(pb::PbRangeResponse {
            header: self.header(),
            kvs,
            more,
            count,
        }
        .encode_to_vec())
    }

    fn metrics(&self) -> String {
        let (id, in_use) = (self.id(), self.store.bytes_in_use());
        let mut page = format!("etcd_server_id{{server_id=\"{id:x}\"}} 1\n");
        for (name, value) in [
            ("etcd_server_has_leader", u64::from(self.leader().is_some())),
            ("etcd_server_quota_backend_bytes", self.settings.quota()),
            (
                "etcd_mvcc_db_total_size_in_bytes",
                self.store.file_bytes.max(in_use),
            ),
            ("etcd_mvcc_db_total_size_in_use_in_bytes", in_use),
            (
                "etcd_debugging_mvcc_current_revision",
                self.store.revision.unsigned_abs(),
            ),
            (
                "etcd_debugging_mvcc_compact_revision",
                self.store.compacted().unsigned_abs(),
            ),
            (
                "process_start_time_seconds",
                clock::timestamp(self.started_at).as_second().unsigned_abs(),
            ),
        ] {
            writeln!(page, "{name} {value}").unwrap();
        }
        for peer in self.membership.members.keys().filter(|peer| **peer != id) {
            let is_active = u8::from(self.peers.contains_key(peer));
            writeln!(
                page,
                "etcd_network_active_peers{{Local=\"{id:x}\",Remote=\"{peer:x}\"}} {is_active}"
            )
            .unwrap();
            if is_active == 1 {
                let bytes = clock::now().as_millis();
                writeln!(
                    page,
                    "etcd_network_peer_received_bytes_total{{From=\"{peer:x}\"}} {bytes}"
                )
                .unwrap();
            }
        }
        page
    }
}
