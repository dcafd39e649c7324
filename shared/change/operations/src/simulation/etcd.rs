// SPDX-License-Identifier: Apache-2.0
//! Simulates etcd's gRPC API on the state in a [`World`]. A `position` is an index into `World::nodes`.
//! The only stored key is the operation's lock. Revisions, raft indexes and hashes are fixed values.

use std::time::Instant;

use async_trait::async_trait;
use bytes::Bytes;
use engine::lock::KEY as LOCK_KEY;
use etcd_api::{Endpoint, EtcdError, Stream, StreamFactory};
use etcd_client::proto as pb;
use model::{AlarmKind, ListedMember, MemberId, REVISION_BUMP};
use prost::Message;

use super::world::{CLIENT_PORT, RESTORED_CLUSTER, SNAPSHOT};
use super::{Simulator, World};

type Response = Result<Vec<u8>, &'static str>;

#[async_trait]
impl StreamFactory for Simulator {
    async fn open(&self, endpoint: &Endpoint) -> Result<Box<dyn Stream>, EtcdError> {
        let listener = |world: &World| {
            let position = world
                .nodes
                .iter()
                .position(|node| node.host() == endpoint.host)?;
            (endpoint.port == CLIENT_PORT && world.serving(position).is_some()).then_some(position)
        };
        let refused = || EtcdError::Refused {
            endpoint: endpoint.to_string(),
        };
        let position = self.read(listener).await.ok_or_else(refused)?;
        let (client, server) = tokio::io::duplex(1 << 20);
        let simulator = self.clone();
        tokio::spawn(async move {
            // Requests for the HTTP/1 pages fail this handshake.
            let mut connection = h2::server::handshake(server).await.ok()?;
            while let Some(Ok((request, sender))) = connection.accept().await {
                tokio::spawn(simulator.clone().serve(position, request, sender));
            }
            Some(())
        });
        Ok(Box::new(client))
    }
}

impl Simulator {
    async fn serve(
        self,
        position: usize,
        mut request: http::Request<h2::RecvStream>,
        mut sender: h2::server::SendResponse<Bytes>,
    ) -> Option<()> {
        let mut body = Vec::new();
        // A gRPC message begins with five bytes: a compression flag and the length. The stream of a
        // lease's renewals stays open after its first message.
        while !matches!(&body[..], [_, a, b, c, d, rest @ ..] if rest.len() as u32 >= u32::from_be_bytes([*a, *b, *c, *d]))
        {
            body.extend(request.body_mut().data().await?.ok()?);
        }
        let (method, body) = (request.uri().path().rsplit('/').next()?, body.get(5..)?);
        let response = match self
            .read(|world| handle_read(world, position, method, body))
            .await
        {
            Some(response) => response,
            None => {
                self.change(|world| handle_write(world, position, method, body))
                    .await
            }
        };
        let head = http::Response::builder().header("content-type", "application/grpc");
        let mut stream = sender.send_response(head.body(()).ok()?, false).ok()?;
        let mut trailers = http::HeaderMap::new();
        match response {
            Ok(message) => {
                let length = u32::try_from(message.len()).ok()?.to_be_bytes();
                stream
                    .send_data([&[0], &length[..], &message].concat().into(), false)
                    .ok()?;
                trailers.insert("grpc-status", 0.into());
            }
            Err(message) => {
                // Status 9 is FAILED_PRECONDITION.
                trailers.insert("grpc-status", 9.into());
                trailers.insert("grpc-message", message.parse().ok()?);
            }
        }
        stream.send_trailers(trailers).ok()
    }
}

fn decode<T: Message + Default>(body: &[u8]) -> T {
    T::decode(body).unwrap()
}

fn wire_members(world: &World) -> Vec<pb::PbMember> {
    let member = |entry: ListedMember| pb::PbMember {
        id: entry.id.0,
        name: entry.name,
        peer_ur_ls: entry.peer_urls,
        client_ur_ls: entry.client_urls,
        is_learner: entry.is_learner,
    };
    world.member_list.iter().cloned().map(member).collect()
}

/// Answers a request to the member at `position`. Returns `None` if the request changes something.
fn handle_read(world: &World, position: usize, method: &str, body: &[u8]) -> Option<Response> {
    let Some(entry) = world.serving(position) else {
        return Some(Err("etcdserver: server stopped"));
    };
    let works_without_leader = matches!(method, "Status" | "MemberList" | "HashKV" | "Snapshot")
        || (method == "Range" && decode::<pb::PbRangeRequest>(body).serializable);
    if !works_without_leader && (world.leader().is_none() || world.is_electing()) {
        return Some(Err("etcdserver: no leader"));
    }
    let header = Some(pb::PbResponseHeader {
        cluster_id: world.cluster.0,
        member_id: entry.id.0,
        revision: if world.cluster == RESTORED_CLUSTER {
            2 * REVISION_BUMP
        } else {
            33
        },
        raft_term: 2,
    });
    Some(Ok(match method {
        "Status" => pb::PbStatusResponse {
            header,
            version: "3.5.30".to_owned(),
            db_size: if world.nodes[position].is_fragmented {
                2 << 30
            } else {
                1_000_000
            },
            db_size_in_use: 1_000_000,
            db_size_quota: world.nodes[position].running_quota.cast_signed(),
            leader: world.leader().unwrap_or_default().0,
            raft_index: 39,
            raft_applied_index: 39,
            raft_term: 2,
            is_learner: entry.is_learner,
            errors: world
                .alarms
                .iter()
                .map(|alarm| format!("memberID:{} alarm:{} ", alarm.member_id.0, alarm.kind))
                .collect(),
            ..Default::default()
        }
        .encode_to_vec(),
        "Range" => {
            let is_lock = decode::<pb::PbRangeRequest>(body).key == LOCK_KEY.as_bytes();
            let value = world.lock.clone().filter(|_| is_lock);
            let kvs = Vec::from_iter(value.map(|value| pb::PbKeyValue {
                value,
                ..Default::default()
            }));
            pb::PbRangeResponse {
                header,
                kvs,
                ..Default::default()
            }
            .encode_to_vec()
        }
        "MemberList" => pb::PbMemberListResponse {
            header,
            members: wire_members(world),
        }
        .encode_to_vec(),
        "HashKV" => pb::PbHashKvResponse {
            header,
            hash: 7,
            ..Default::default()
        }
        .encode_to_vec(),
        "Snapshot" => {
            let blob = std::fs::read(SNAPSHOT).unwrap();
            pb::PbSnapshotResponse {
                header,
                blob,
                ..Default::default()
            }
            .encode_to_vec()
        }
        // Action 0 is GET. The alarm types are 1 for NOSPACE and 2 for CORRUPT.
        "Alarm" if decode::<pb::PbAlarmRequest>(body).action == 0 => {
            let alarms = world.alarms.iter().map(|alarm| pb::PbAlarmMember {
                member_id: alarm.member_id.0,
                alarm: match alarm.kind {
                    AlarmKind::NoSpace => 1,
                    _ => 2,
                },
            });
            pb::PbAlarmResponse {
                header,
                alarms: alarms.collect(),
            }
            .encode_to_vec()
        }
        "LeaseGrant" if !world.alarms.is_empty() => {
            return Some(Err("etcdserver: mvcc: database space exceeded"));
        }
        // Leases never expire here, so only the journal allows a lock to be taken over.
        "LeaseGrant" | "LeaseKeepAlive" | "LeaseRevoke" => pb::PbLeaseGrantResponse {
            header,
            id: 1,
            ttl: 30,
            ..Default::default()
        }
        .encode_to_vec(),
        _ => return None,
    }))
}

fn handle_write(world: &mut World, position: usize, method: &str, body: &[u8]) -> Response {
    // The requests to promote a member and to move the leadership have the same single field.
    let member = || MemberId(decode::<pb::PbMemberRemoveRequest>(body).id);
    match method {
        "Txn" => return Ok(apply_lock_txn(world, decode(body)).encode_to_vec()),
        "MemberAdd" => {
            let request: pb::PbMemberAddRequest = decode(body);
            if world
                .member_list
                .iter()
                .any(|entry| entry.peer_urls == request.peer_ur_ls)
            {
                return Err("etcdserver: Peer URLs already exists");
            }
            world.add_member(request.peer_ur_ls, request.is_learner);
        }
        "MemberRemove" => {
            world.member_list.retain(|entry| entry.id != member());
            world.removed_at = Some(Instant::now());
        }
        "MemberPromote" => {
            let entry = world
                .member_list
                .iter_mut()
                .find(|entry| entry.id == member());
            entry.ok_or("etcdserver: member not found")?.is_learner = false;
        }
        "Compact" => {}
        "Defragment" => {
            let member_id = world.serving(position).map(|entry| entry.id);
            assert!(
                member_id != world.leader() || world.nodes.len() == 1,
                "the leader was defragmented"
            );
            world.nodes[position].is_fragmented = false;
        }
        "MoveLeader" => world.leader = member(),
        "Alarm" => {
            let id = MemberId(decode::<pb::PbAlarmRequest>(body).member_id);
            world.alarms.retain(|alarm| alarm.member_id != id);
        }
        _ => panic!("the stand-in does not support {method}"),
    }
    Ok(Vec::new())
}

fn apply_lock_txn(world: &mut World, request: pb::PbTxnRequest) -> pb::PbTxnResponse {
    let succeeded = request
        .compare
        .iter()
        .all(|compare| match &compare.target_union {
            Some(pb::PbTargetUnion::Value(value)) => world.lock.as_ref() == Some(value),
            _ => world.lock.is_none(),
        });
    for operation in request.success.into_iter().filter(|_| succeeded) {
        world.lock = match operation.request {
            Some(pb::PbTxnOpRequest::RequestPut(put)) => Some(put.value),
            _ => None,
        };
    }
    pb::PbTxnResponse {
        succeeded,
        ..Default::default()
    }
}
