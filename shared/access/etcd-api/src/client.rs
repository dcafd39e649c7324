// SPDX-License-Identifier: Apache-2.0

//! The calls of `etcd-client` on one of our own connections, each with a timeout and a classified error.

use std::time::Duration;

use etcd_client::proto::{PbMember, PbMemberListResponse, PbResponseHeader};
use etcd_client::{
    AlarmAction, AlarmOptions, AlarmType, Channel, Client, CompactionOptions, Error, GetOptions,
    MemberAddOptions, SnapshotStreaming, Txn, WatchOptions,
};
use futures_util::stream::BoxStream;
use futures_util::{StreamExt as _, TryStreamExt as _};
use http::HeaderValue;
use http::uri::PathAndQuery;
use model::{
    Alarm, AlarmKind, ClusterId, HashKv, ListedMember, MemberId, ReadProbe, ResponseHeader, Status,
};
use tokio::time::timeout;
use tonic_prost::ProstCodec;
use tower::ServiceExt as _;
use tower::util::BoxCloneSyncService;

use super::dial::{Connection, Dialer};
use super::{Endpoint, EtcdError, RangeResponse, WatchResponse};

/// The key that a read probe asks for; it need not exist. etcdctl's `endpoint health` asks the same.
const PROBE_KEY: &[u8] = b"health";

/// A client for exactly one member. It never balances, forwards or retries a call.
#[derive(Clone)]
pub struct EtcdClient {
    connection: Connection,
    call_timeout: Duration,
    max_response_bytes: usize,
    token: Option<HeaderValue>,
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
        let login = |client: Client| async move {
            let mut auth = client.auth_client();
            auth.authenticate(name.into(), password.into()).await
        };
        match self.call("the login", login).await {
            Ok(response) => self.token = response.token().parse().ok(),
            // Authentication is disabled. Like etcdctl, continue without a login.
            Err(EtcdError::Server { message, .. }) if message.contains("is not enabled") => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    pub async fn status(&self) -> Result<Status, EtcdError> {
        let status = |mut client: Client| async move { client.status().await };
        let response = self.call("status", status).await?.0;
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
        let options = GetOptions::new().with_keys_only().with_limit(1);
        let (call, options) = if serializable {
            ("a serializable read", options.with_serializable())
        } else {
            ("a linearizable read", options)
        };
        let response = self.get(call, PROBE_KEY.into(), options).await?;
        Ok(ReadProbe {
            header: convert_header(response.header),
        })
    }

    pub async fn range(
        &self,
        key: impl Into<Vec<u8>>,
        options: GetOptions,
    ) -> Result<RangeResponse, EtcdError> {
        self.get("a read", key.into(), options).await
    }

    /// Reads the value of one key, linearizably.
    pub async fn value(&self, key: &str) -> Result<Option<Vec<u8>>, EtcdError> {
        let mut response = self.range(key, GetOptions::new()).await?;
        Ok(response.kvs.pop().map(|pair| pair.value))
    }

    async fn get(
        &self,
        call: &str,
        key: Vec<u8>,
        options: GetOptions,
    ) -> Result<RangeResponse, EtcdError> {
        let limit = self.max_response_bytes;
        let get = |client: Client| async move {
            let mut kv = client.kv_client().max_decoding_message_size(limit);
            kv.get(key, Some(options)).await
        };
        Ok(self.call(call, get).await?.0)
    }

    /// Returns whether the conditions held.
    pub async fn txn(&self, txn: Txn) -> Result<bool, EtcdError> {
        let txn = |mut client: Client| async move { client.txn(txn).await };
        Ok(self.call("a transaction", txn).await?.succeeded())
    }

    pub async fn put(&self, key: Vec<u8>, value: Vec<u8>) -> Result<ResponseHeader, EtcdError> {
        let put = |mut client: Client| async move { client.put(key, value, None).await };
        Ok(convert_header(self.call("a write", put).await?.0.header))
    }

    /// Lists the members. Servers before 3.5 ignore `linearizable` and answer from their local state.
    pub async fn member_list(
        &self,
        linearizable: bool,
    ) -> Result<(ResponseHeader, Vec<ListedMember>), EtcdError> {
        let list = |mut client: Client| async move {
            if linearizable {
                linearizable_member_list(self.channel()).await
            } else {
                Ok(client.member_list().await?.0)
            }
        };
        let response = self.call("the member list", list).await?;
        let mut members = convert_members(response.members);
        self.connection.plain_http.sort_client_urls(&mut members);
        Ok((convert_header(response.header), members))
    }

    /// Adds a member, and returns it with the new member list.
    pub async fn member_add(
        &self,
        peer_urls: Vec<String>,
        is_learner: bool,
    ) -> Result<(ListedMember, Vec<ListedMember>), EtcdError> {
        let options = is_learner.then(|| MemberAddOptions::new().with_is_learner());
        let add = |mut client: Client| async move { client.member_add(peer_urls, options).await };
        let response = self.call("member add", add).await?.0;
        Ok((
            convert_member(response.member.unwrap_or_default()),
            convert_members(response.members),
        ))
    }

    /// Removes a member, and returns the new member list.
    pub async fn member_remove(&self, id: MemberId) -> Result<Vec<ListedMember>, EtcdError> {
        let remove = |mut client: Client| async move { client.member_remove(id.0).await };
        let response = self.call("member remove", remove).await?.0;
        Ok(convert_members(response.members))
    }

    /// Promotes a learner. Call the leader: with auth enabled, followers refuse before 3.5.28 and 3.6.6.
    pub async fn member_promote(&self, id: MemberId) -> Result<Vec<ListedMember>, EtcdError> {
        let promote = |mut client: Client| async move { client.member_promote(id.0).await };
        let response = self.call("member promote", promote).await?.0;
        Ok(convert_members(response.members))
    }

    pub async fn alarms(&self) -> Result<Vec<Alarm>, EtcdError> {
        let all = Alarm::new(MemberId(0), AlarmKind::Other);
        self.alarm("the alarm list", AlarmAction::Get, all).await
    }

    pub async fn disarm(&self, alarm: Alarm) -> Result<Vec<Alarm>, EtcdError> {
        self.alarm("alarm disarm", AlarmAction::Deactivate, alarm)
            .await
    }

    async fn alarm(
        &self,
        call: &str,
        action: AlarmAction,
        alarm: Alarm,
    ) -> Result<Vec<Alarm>, EtcdError> {
        let kind = match alarm.kind {
            AlarmKind::NoSpace => AlarmType::Nospace,
            AlarmKind::Corrupt => AlarmType::Corrupt,
            AlarmKind::Other => AlarmType::None,
        };
        let mut options = AlarmOptions::new();
        options.with_member(alarm.member_id.0);
        let request =
            |mut client: Client| async move { client.alarm(action, kind, Some(options)).await };
        // The crate's `alarms()` casts each number to its enum, which is unsound for a kind that it does not know.
        let alarms = self.call(call, request).await?.0.alarms;
        let alarms = alarms.iter().map(|it| {
            let kind = match it.alarm() {
                AlarmType::Nospace => AlarmKind::NoSpace,
                AlarmType::Corrupt => AlarmKind::Corrupt,
                AlarmType::None => AlarmKind::Other,
            };
            Alarm::new(MemberId(it.member_id), kind)
        });
        Ok(alarms.collect())
    }

    pub async fn hash_kv(&self, revision: i64) -> Result<HashKv, EtcdError> {
        let hash = |mut client: Client| async move { client.hash_kv(revision).await };
        let response = self.call("HashKV", hash).await?.0;
        Ok(HashKv {
            header: convert_header(response.header),
            revision,
            hash: response.hash,
            compact_revision: response.compact_revision,
        })
    }

    /// Compacts the history, and returns when the old revisions have been removed from the database.
    pub async fn compact(&self, revision: i64) -> Result<(), EtcdError> {
        let options = Some(CompactionOptions::new().with_physical());
        let compact = |mut client: Client| async move { client.compact(revision, options).await };
        self.call("compact", compact).await.map(drop)
    }

    pub async fn defragment(&self) -> Result<(), EtcdError> {
        let defragment = |mut client: Client| async move { client.defragment().await };
        self.call("defragment", defragment).await.map(drop)
    }

    /// Transfers the leadership. It must be called on the leader.
    pub async fn move_leader(&self, target: MemberId) -> Result<(), EtcdError> {
        let transfer = |mut client: Client| async move { client.move_leader(target.0).await };
        self.call("move leader", transfer).await.map(drop)
    }

    /// Grants a lease and returns its id.
    pub async fn lease_grant(&self, ttl: Duration) -> Result<i64, EtcdError> {
        let seconds = ttl.as_secs().try_into().unwrap_or(i64::MAX);
        let grant = |mut client: Client| async move { client.lease_grant(seconds, None).await };
        Ok(self.call("lease grant", grant).await?.id())
    }

    /// Renews a lease once. That fails if it has expired.
    pub async fn lease_keep_alive(&self, id: i64) -> Result<(), EtcdError> {
        let renew = |mut client: Client| async move { client.lease_keep_alive(id).await };
        self.call("lease keep-alive", renew).await.map(drop)
    }

    pub async fn lease_revoke(&self, id: i64) -> Result<(), EtcdError> {
        let revoke = |mut client: Client| async move { client.lease_revoke(id).await };
        self.call("lease revoke", revoke).await.map(drop)
    }

    /// Watches every key until the stream is dropped.
    pub async fn watch_all(
        &self,
        start_revision: i64,
    ) -> Result<BoxStream<'static, Result<WatchResponse, EtcdError>>, EtcdError> {
        let (call, limit, this) = ("a watch", self.max_response_bytes, self.clone());
        let options = WatchOptions::new()
            .with_all_keys()
            .with_start_revision(start_revision)
            .with_fragment();
        let watch = |client: Client| async move {
            let mut watcher = client.watch_client().max_decoding_message_size(limit);
            watcher.watch("", Some(options)).await
        };
        let responses = self.call(call, watch).await?.map_ok(|response| response.0);
        Ok(responses
            .map_err(move |error| this.classify(call, error))
            .boxed())
    }

    /// Starts streaming a snapshot. The call timeout applies to each message.
    pub async fn snapshot(&self) -> Result<SnapshotStream, EtcdError> {
        let snapshot = |mut client: Client| async move { client.snapshot().await };
        Ok(SnapshotStream {
            client: self.clone(),
            stream: self.call("snapshot", snapshot).await?,
        })
    }

    /// Runs and logs a call, within the call timeout. `call` names it in error messages.
    pub(crate) async fn call<T, F: Future<Output = Result<T, Error>>>(
        &self,
        call: &str,
        work: impl FnOnce(Client) -> F,
    ) -> Result<T, EtcdError> {
        // A `Client` takes kilobytes, which would otherwise be part of every caller's future.
        let work =
            Box::pin(async { work(Client::from_channel(self.channel(), None).await?).await });
        let label = format!("etcd {}: {call}", self.endpoint());
        base::log::timed(label, self.within_timeout(call, work)).await
    }

    async fn within_timeout<T>(
        &self,
        call: &str,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, EtcdError> {
        match timeout(self.call_timeout, work).await {
            Ok(result) => result.map_err(|error| self.classify(call, error)),
            Err(_) => Err(EtcdError::NoAnswer {
                endpoint: self.endpoint().to_string(),
                call: call.to_owned(),
                timeout: self.call_timeout,
            }),
        }
    }

    /// Adds the token itself, because `etcd-client` cannot take that of an earlier login.
    pub(crate) fn channel(&self) -> Channel {
        let token = self.token.clone();
        let add_token = move |mut request: http::Request<tonic::body::Body>| {
            if let Some(token) = &token {
                request.headers_mut().insert("token", token.clone());
            }
            request
        };
        let channel = self.connection.channel.clone().map_request(add_token);
        Channel::Custom(BoxCloneSyncService::new(channel.map_err(Into::into)))
    }

    /// Prefers the connection's own error, which HTTP/2 hides behind a generic status.
    fn classify(&self, call: &str, error: Error) -> EtcdError {
        let recorded = self.connection.first_error();
        recorded.unwrap_or_else(|| EtcdError::from_call(&self.endpoint().to_string(), call, error))
    }
}

/// `etcd-client` can only ask for the member's local list.
async fn linearizable_member_list(channel: Channel) -> Result<PbMemberListResponse, Error> {
    let path = PathAndQuery::from_static("/etcdserverpb.Cluster/MemberList");
    let mut grpc = tonic::client::Grpc::new(channel);
    grpc.ready()
        .await
        .map_err(|error| Error::Internal(error.to_string()))?;
    // prost encodes a bool as field 1 of a message, which is `linearizable` in this request.
    let response = grpc.unary(tonic::Request::new(true), path, ProstCodec::default());
    Ok(response.await?.into_inner())
}

fn convert_header(header: Option<PbResponseHeader>) -> ResponseHeader {
    let header = header.unwrap_or_default();
    ResponseHeader {
        cluster_id: ClusterId(header.cluster_id),
        member_id: MemberId(header.member_id),
        revision: header.revision,
        raft_term: header.raft_term,
    }
}

fn convert_members(members: Vec<PbMember>) -> Vec<ListedMember> {
    members.into_iter().map(convert_member).collect()
}

fn convert_member(member: PbMember) -> ListedMember {
    ListedMember {
        id: MemberId(member.id),
        name: member.name,
        peer_urls: member.peer_ur_ls,
        client_urls: member.client_ur_ls,
        is_learner: member.is_learner,
    }
}

/// A snapshot that is being downloaded. Its last 32 bytes are the SHA-256 of the rest (etcd
/// server/etcdserver/api/v3rpc/maintenance.go, Snapshot).
pub struct SnapshotStream {
    client: EtcdClient,
    stream: SnapshotStreaming,
}

impl SnapshotStream {
    /// Returns the next chunk and the number of bytes that remain, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<(Vec<u8>, u64)>, EtcdError> {
        let message = self
            .client
            .within_timeout("snapshot", self.stream.message());
        Ok(message.await?.map(|it| (it.0.blob, it.0.remaining_bytes)))
    }
}
