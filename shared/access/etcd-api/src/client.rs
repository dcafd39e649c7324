// SPDX-License-Identifier: Apache-2.0

//! The gRPC calls to one etcd member, each with a timeout.

use std::time::Duration;

use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt as _, TryStreamExt as _};
use http::uri::PathAndQuery;
use model::{
    Alarm, AlarmKind, ClusterId, HashKv, ListedMember, MemberId, ReadProbe, ResponseHeader, Status,
};
use tokio::time::timeout;
use tonic::Request;
use tonic::client::Grpc;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::Channel;
use tonic_prost::ProstCodec;

use super::dial::{Connection, Dialer};
use super::{Endpoint, EtcdError, wire};

/// The key that a read probe asks for; it need not exist. etcdctl's `endpoint health` asks the same.
const PROBE_KEY: &[u8] = b"health";

// Values of `AlarmType` and `AlarmAction` in etcd's rpc.proto.
const ALARM_NONE: i32 = 0;
const ALARM_NOSPACE: i32 = 1;
const ALARM_CORRUPT: i32 = 2;
const ACTION_DEACTIVATE: i32 = 2;

/// A client for exactly one member. It never balances, forwards or retries a call.
#[derive(Clone)]
pub struct EtcdClient {
    connection: Connection,
    call_timeout: Duration,
    max_response_bytes: usize,
    token: Option<MetadataValue<Ascii>>,
}

impl EtcdClient {
    pub async fn connect(
        dialer: &Dialer,
        endpoint: &Endpoint,
        call_timeout: Duration,
    ) -> Result<Self, EtcdError> {
        let connection = dialer.connect(endpoint).await?;
        Ok(Self {
            connection,
            call_timeout: call_timeout + dialer.link_allowance(),
            max_response_bytes: usize::MAX,
            token: None,
        })
    }

    pub fn endpoint(&self) -> &Endpoint {
        &self.connection.endpoint
    }

    #[must_use]
    pub fn with_extra_time(&self, extra: Duration) -> Self {
        self.with_timeout(self.call_timeout.saturating_add(extra))
    }

    /// Returns a client on the same connection with a different call timeout.
    #[must_use]
    pub fn with_timeout(&self, call_timeout: Duration) -> Self {
        Self {
            call_timeout,
            ..self.clone()
        }
    }

    /// Returns a client on the same connection that rejects larger responses without buffering them.
    #[must_use]
    pub fn with_response_limit(&self, max_response_bytes: usize) -> Self {
        Self {
            max_response_bytes,
            ..self.clone()
        }
    }

    /// Returns the same connection with the login of another client.
    #[must_use]
    pub fn with_token_of(&self, other: &Self) -> Self {
        Self {
            token: other.token.clone(),
            ..self.clone()
        }
    }

    /// Logs in with a user and password; later calls carry the token.
    pub async fn authenticate(&mut self, name: &str, password: &str) -> Result<(), EtcdError> {
        let request = wire::AuthenticateRequest {
            name: name.to_owned(),
            password: password.to_owned(),
        };
        let path = "/etcdserverpb.Auth/Authenticate";
        match self.unary(path, "the login", request).await {
            Ok(wire::AuthenticateResponse { token, .. }) => self.token = token.parse().ok(),
            // Authentication is disabled. Like etcdctl, continue without a login.
            Err(EtcdError::Server { message, .. }) if message.contains("is not enabled") => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    pub async fn status(&self) -> Result<Status, EtcdError> {
        let path = "/etcdserverpb.Maintenance/Status";
        let response: wire::StatusResponse = self.unary(path, "status", wire::Empty {}).await?;
        Ok(Status {
            header: convert_header(response.header),
            version: response.version,
            db_size_bytes: response.db_size,
            db_size_in_use_bytes: response.db_size_in_use,
            db_size_quota_bytes: response.db_size_quota,
            leader: MemberId(response.leader),
            raft_index: response.raft_index,
            raft_term: response.raft_term,
            raft_applied_index: response.raft_applied_index,
            errors: response.errors,
            is_learner: response.is_learner,
            storage_version: response.storage_version,
            downgrade_to: response
                .downgrade_info
                .filter(|it| it.enabled)
                .and_then(|it| it.target_version.parse().ok()),
        })
    }

    /// Reads one key, linearizably (through the leader and a quorum) or from the member's own state.
    pub async fn read(&self, serializable: bool) -> Result<ReadProbe, EtcdError> {
        let request = wire::RangeRequest {
            key: PROBE_KEY.to_vec(),
            serializable,
            keys_only: true,
            limit: 1,
            ..Default::default()
        };
        let call = if serializable {
            "a serializable read"
        } else {
            "a linearizable read"
        };
        let response: wire::RangeResponse =
            self.unary("/etcdserverpb.KV/Range", call, request).await?;
        Ok(ReadProbe {
            header: convert_header(response.header),
        })
    }

    pub async fn range(
        &self,
        request: wire::RangeRequest,
    ) -> Result<wire::RangeResponse, EtcdError> {
        self.unary("/etcdserverpb.KV/Range", "a read", request)
            .await
    }

    pub async fn txn(&self, request: wire::TxnRequest) -> Result<wire::TxnResponse, EtcdError> {
        self.unary("/etcdserverpb.KV/Txn", "a transaction", request)
            .await
    }

    pub async fn put(&self, request: wire::PutRequest) -> Result<ResponseHeader, EtcdError> {
        let path = "/etcdserverpb.KV/Put";
        let response: wire::HeaderOnly = self.unary(path, "a write", request).await?;
        Ok(convert_header(response.header))
    }

    /// Lists the members. Servers before 3.5 ignore `linearizable` and answer from their local state.
    pub async fn member_list(
        &self,
        linearizable: bool,
    ) -> Result<(ResponseHeader, Vec<ListedMember>), EtcdError> {
        let request = wire::MemberListRequest { linearizable };
        let path = "/etcdserverpb.Cluster/MemberList";
        let response: wire::MemberListResponse =
            self.unary(path, "the member list", request).await?;
        let members = response.members.into_iter().map(convert_member).collect();
        Ok((convert_header(response.header), members))
    }

    /// Adds a member, and returns it with the new member list.
    pub async fn member_add(
        &self,
        peer_urls: Vec<String>,
        is_learner: bool,
    ) -> Result<(ListedMember, Vec<ListedMember>), EtcdError> {
        let request = wire::MemberAddRequest {
            peer_urls,
            is_learner,
        };
        let path = "/etcdserverpb.Cluster/MemberAdd";
        let response: wire::MemberAddResponse = self.unary(path, "member add", request).await?;
        let members = response.members.into_iter().map(convert_member).collect();
        Ok((convert_member(response.member.unwrap_or_default()), members))
    }

    /// Removes a member, and returns the new member list.
    pub async fn member_remove(&self, id: MemberId) -> Result<Vec<ListedMember>, EtcdError> {
        let request = wire::MemberIdRequest { id: id.0 };
        let path = "/etcdserverpb.Cluster/MemberRemove";
        let response: wire::MemberListResponse = self.unary(path, "member remove", request).await?;
        Ok(response.members.into_iter().map(convert_member).collect())
    }

    /// Promotes a learner. Call the leader: with auth enabled, followers refuse before 3.5.28 and 3.6.6.
    pub async fn member_promote(&self, id: MemberId) -> Result<Vec<ListedMember>, EtcdError> {
        let request = wire::MemberIdRequest { id: id.0 };
        let path = "/etcdserverpb.Cluster/MemberPromote";
        let response: wire::MemberListResponse =
            self.unary(path, "member promote", request).await?;
        Ok(response.members.into_iter().map(convert_member).collect())
    }

    pub async fn alarms(&self) -> Result<Vec<Alarm>, EtcdError> {
        self.alarm(wire::AlarmRequest::default(), "the alarm list")
            .await
    }

    pub async fn disarm(&self, alarm: Alarm) -> Result<Vec<Alarm>, EtcdError> {
        let kind = match alarm.kind {
            AlarmKind::NoSpace => ALARM_NOSPACE,
            AlarmKind::Corrupt => ALARM_CORRUPT,
            AlarmKind::Other => ALARM_NONE,
        };
        let request = wire::AlarmRequest {
            action: ACTION_DEACTIVATE,
            member_id: alarm.member_id.0,
            alarm: kind,
        };
        self.alarm(request, "alarm disarm").await
    }

    async fn alarm(
        &self,
        request: wire::AlarmRequest,
        call: &str,
    ) -> Result<Vec<Alarm>, EtcdError> {
        let path = "/etcdserverpb.Maintenance/Alarm";
        let response: wire::AlarmResponse = self.unary(path, call, request).await?;
        let kind = |number| match number {
            ALARM_NOSPACE => AlarmKind::NoSpace,
            ALARM_CORRUPT => AlarmKind::Corrupt,
            _ => AlarmKind::Other,
        };
        let alarms = response
            .alarms
            .iter()
            .map(|a| Alarm::new(MemberId(a.member_id), kind(a.alarm)));
        Ok(alarms.collect())
    }

    pub async fn hash_kv(&self, revision: i64) -> Result<HashKv, EtcdError> {
        let request = wire::HashKvRequest { revision };
        let path = "/etcdserverpb.Maintenance/HashKV";
        let response: wire::HashKvResponse = self.unary(path, "HashKV", request).await?;
        Ok(HashKv {
            header: convert_header(response.header),
            revision,
            hash: response.hash,
            compact_revision: response.compact_revision,
        })
    }

    /// Compacts the history, and returns when the old revisions have been removed from the database.
    pub async fn compact(&self, revision: i64) -> Result<(), EtcdError> {
        let request = wire::CompactionRequest {
            revision,
            physical: true,
        };
        self.unary("/etcdserverpb.KV/Compact", "compact", request)
            .await
    }

    pub async fn defragment(&self) -> Result<(), EtcdError> {
        self.unary("/etcdserverpb.Maintenance/Defragment", "defragment", ())
            .await
    }

    /// Transfers the leadership. It must be called on the leader.
    pub async fn move_leader(&self, target: MemberId) -> Result<(), EtcdError> {
        let request = wire::MoveLeaderRequest {
            target_id: target.0,
        };
        let path = "/etcdserverpb.Maintenance/MoveLeader";
        let _: wire::HeaderOnly = self.unary(path, "move leader", request).await?;
        Ok(())
    }

    /// Grants a lease and returns its id.
    pub async fn lease_grant(&self, ttl: Duration) -> Result<i64, EtcdError> {
        let request = wire::LeaseGrantRequest {
            ttl_seconds: ttl.as_secs().try_into().unwrap_or(i64::MAX),
            // The server chooses the id.
            id: 0,
        };
        let path = "/etcdserverpb.Lease/LeaseGrant";
        let response: wire::LeaseResponse = self.unary(path, "lease grant", request).await?;
        Ok(response.id)
    }

    /// Renews a lease once and returns its remaining seconds, which are 0 or less if it has expired.
    pub async fn lease_keep_alive(&self, id: i64) -> Result<i64, EtcdError> {
        let call = "lease keep-alive";
        let request = self.request(stream::iter([wire::LeaseIdRequest { id }]));
        let codec: ProstCodec<wire::LeaseIdRequest, wire::LeaseResponse> = ProstCodec::default();
        let path = PathAndQuery::from_static("/etcdserverpb.Lease/LeaseKeepAlive");
        let work = async {
            let mut grpc = self.ready_grpc(call).await?;
            let failed = |status: tonic::Status| self.status_error(call, &status);
            let opened = grpc.streaming(request, path, codec).await.map_err(failed)?;
            let response = opened.into_inner().message().await.map_err(failed)?;
            Ok(response.map_or(0, |lease| lease.ttl_seconds))
        };
        self.send(call, work).await
    }

    pub async fn lease_revoke(&self, id: i64) -> Result<(), EtcdError> {
        let request = wire::LeaseIdRequest { id };
        let path = "/etcdserverpb.Lease/LeaseRevoke";
        let _: wire::HeaderOnly = self.unary(path, "lease revoke", request).await?;
        Ok(())
    }

    /// Watches every key until the stream is dropped.
    pub async fn watch_all(
        &self,
        start_revision: i64,
    ) -> Result<BoxStream<'static, Result<wire::WatchResponse, EtcdError>>, EtcdError> {
        let call = "a watch";
        let create = Some(wire::WatchCreateRequest {
            // In etcd's API, a zero byte at both ends selects all keys.
            key: vec![0],
            range_end: vec![0],
            start_revision,
            fragment: true,
        });
        // etcd keeps sending events after this stream of one request has ended.
        let request = self.request(stream::iter([wire::WatchRequest { create }]));
        let codec: ProstCodec<wire::WatchRequest, wire::WatchResponse> = ProstCodec::default();
        let client = self.clone();
        let path = PathAndQuery::from_static("/etcdserverpb.Watch/Watch");
        let work = async {
            let mut grpc = self.ready_grpc(call).await?;
            grpc.streaming(request, path, codec)
                .await
                .map_err(|status| self.status_error(call, &status))
        };
        let response = self.send(call, work).await?;
        Ok(response
            .into_inner()
            .map_err(move |status| client.status_error(call, &status))
            .boxed())
    }

    /// Starts streaming a snapshot. The call timeout applies to each message.
    pub async fn snapshot(&self) -> Result<SnapshotStream, EtcdError> {
        let call = "snapshot";
        let codec: ProstCodec<wire::Empty, wire::SnapshotResponse> = ProstCodec::default();
        let path = PathAndQuery::from_static("/etcdserverpb.Maintenance/Snapshot");
        let request = self.request(wire::Empty {});
        let work = async {
            let mut grpc = self.ready_grpc(call).await?;
            let response = grpc
                .server_streaming(request, path, codec)
                .await
                .map_err(|status| self.status_error(call, &status))?;
            Ok(SnapshotStream {
                client: self.clone(),
                stream: response.into_inner(),
            })
        };
        self.send(call, work).await
    }

    /// Runs and logs a call, within the call timeout.
    fn send<T>(
        &self,
        call: &str,
        work: impl Future<Output = Result<T, EtcdError>>,
    ) -> impl Future<Output = Result<T, EtcdError>> {
        base::log::timed(format!("etcd {}: {call}", self.endpoint()), async move {
            let result = timeout(self.call_timeout, work).await;
            result.map_err(|_| self.timeout_error(call))?
        })
    }

    /// Converts the status of a failed call, preferring the connection's own error.
    fn status_error(&self, call: &str, status: &tonic::Status) -> EtcdError {
        let endpoint = self.connection.endpoint.to_string();
        EtcdError::from_status(&endpoint, call, status, self.connection.first_error())
    }

    fn timeout_error(&self, call: &str) -> EtcdError {
        EtcdError::NoAnswer {
            endpoint: self.connection.endpoint.to_string(),
            call: call.to_owned(),
            timeout: self.call_timeout,
        }
    }

    /// Waits until the connection can take another request.
    async fn ready_grpc(&self, call: &str) -> Result<Grpc<Channel>, EtcdError> {
        let mut grpc = Grpc::new(self.connection.channel.clone());
        grpc.ready().await.map_err(|_| {
            let closed = EtcdError::broken(self.endpoint(), call, "the connection is closed");
            self.connection.first_error().unwrap_or(closed)
        })?;
        Ok(grpc.max_decoding_message_size(self.max_response_bytes))
    }

    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.clone());
        }
        request
    }

    /// Sends one request to the gRPC method `path`. `call` names the request in error messages.
    async fn unary<Q, A>(&self, path: &'static str, call: &str, message: Q) -> Result<A, EtcdError>
    where
        Q: prost::Message + 'static,
        A: prost::Message + Default + 'static,
    {
        let codec: ProstCodec<Q, A> = ProstCodec::default();
        let request = self.request(message);
        let work = async {
            let mut grpc = self.ready_grpc(call).await?;
            grpc.unary(request, PathAndQuery::from_static(path), codec)
                .await
                .map(tonic::Response::into_inner)
                .map_err(|status| self.status_error(call, &status))
        };
        self.send(call, work).await
    }
}

fn convert_header(header: Option<wire::Header>) -> ResponseHeader {
    let header = header.unwrap_or_default();
    ResponseHeader {
        cluster_id: ClusterId(header.cluster_id),
        member_id: MemberId(header.member_id),
        revision: header.revision,
        raft_term: header.raft_term,
    }
}

fn convert_member(m: wire::Member) -> ListedMember {
    ListedMember {
        id: MemberId(m.id),
        name: m.name,
        peer_urls: m.peer_urls,
        client_urls: m.client_urls,
        is_learner: m.is_learner,
    }
}

/// A snapshot that is being downloaded. Its last 32 bytes are the SHA-256 of the rest (etcd
/// server/etcdserver/api/v3rpc/maintenance.go, Snapshot).
pub struct SnapshotStream {
    client: EtcdClient,
    stream: tonic::Streaming<wire::SnapshotResponse>,
}

impl SnapshotStream {
    /// Returns the next chunk and the number of bytes that remain, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<(Vec<u8>, u64)>, EtcdError> {
        let message = timeout(self.client.call_timeout, self.stream.message())
            .await
            .map_err(|_| self.client.timeout_error("snapshot"))?
            .map_err(|status| self.client.status_error("snapshot", &status))?;
        Ok(message.map(|m| (m.blob, m.remaining_bytes)))
    }
}
