// SPDX-License-Identifier: Apache-2.0

//! The responses of one member to etcd's API and HTTP endpoints.

use std::collections::BTreeMap;

use derive_more::Display;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{
    ClusterId, Measurement, MemberId, NodeObservation, Probe, ProbeError, ProbeErrorKind,
    ProcessObservation, TlsObservation, Version,
};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedMember {
    pub id: MemberId,
    /// Empty for a member that was added and never started.
    pub name: String,
    pub peer_urls: Vec<String>,
    /// Empty for a member that was never started.
    pub client_urls: Vec<String>,
    pub is_learner: bool,
}

impl ListedMember {
    /// Whether the member has ever started: etcd itself calls a member started when it has a
    /// published name (server/etcdserver/api/membership/member.go, IsStarted).
    pub fn is_started(&self) -> bool {
        !self.name.is_empty()
    }

    /// The name, or for an unstarted member its peer URL.
    pub fn label(&self) -> String {
        match self.peer_urls.first() {
            _ if self.is_started() => self.name.clone(),
            Some(url) => url.clone(),
            None => self.id.to_string(),
        }
    }
}

/// The header of an etcd response: who answered, and from which cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResponseHeader {
    pub cluster_id: ClusterId,
    pub member_id: MemberId,
    pub revision: i64,
    pub raft_term: u64,
}

/// Everything observed about a member, or about a process that claims to be one.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct MemberObservation {
    /// The member's entry in the list that `Observation::list_source` describes. `None` for a
    /// process, an endpoint or a named node that matches no entry.
    pub listed: Option<ListedMember>,
    /// Name to show: member name, else node or container name.
    pub label: String,
    /// The client endpoint that was asked.
    pub endpoint: Option<String>,
    /// The result of the Status call. If the user named a node on which no etcd process was found, this holds
    /// the reason for that instead.
    pub status: Probe<Status>,
    /// A linearizable read. It is not sent to a learner.
    pub linearizable_read: Probe<ReadProbe>,
    pub serializable_read: Probe<ReadProbe>,
    /// The member list as this member sees it (serializable where the version allows).
    pub member_list: Probe<Vec<ListedMember>>,
    pub alarms: Probe<Vec<Alarm>>,
    /// HashKV at `Observation::hash_revision`, which is the same for all members.
    pub hash_kv: Probe<HashKv>,
    /// This member's hashes at the revisions that the members are now at. They are requested only if the
    /// members are known to hold different data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub history_hashes: Vec<HashKv>,
    /// The comparison of a learner with the leader. A learner serves no hash.
    #[serde(skip)]
    pub learner_data: Option<etcd_files::Comparison<String>>,
    /// The UID of the namespace kube-system in its data.
    #[serde(skip)]
    pub cluster_uid: Option<String>,
    pub http_health: Probe<HttpHealth>,
    /// `/readyz?verbose` (from 3.4.29 and 3.5.11).
    pub http_readyz: Probe<HttpHealth>,
    pub metrics: Probe<Metrics>,
    pub client_tls: Probe<TlsObservation>,
    pub peer_tls: Probe<TlsObservation>,
    /// The member's process, if the access method can see it.
    pub process: Option<ProcessObservation>,
    /// The member's clock minus ours, in seconds (from the Date header, hence ±1 s).
    pub clock_offset_seconds: Option<f64>,
    /// Whether the member's peers received a message from it during the check. Only measured if it
    /// does not answer although a peer reports a connection to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub is_heard_by_peers: Option<bool>,
    /// Only taken with `--sample`, or after a sign of slowness.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub measurement: Option<Measurement>,
    pub node: Option<NodeObservation>,
}

impl MemberObservation {
    pub fn id(&self) -> Option<MemberId> {
        let listed = self.listed.as_ref().map(|entry| entry.id);
        listed.or_else(|| self.status.value().map(|s| s.header.member_id))
    }

    pub fn is_learner(&self) -> bool {
        self.listed.as_ref().is_some_and(|m| m.is_learner)
    }

    pub fn version(&self) -> Option<Version> {
        self.status.value().and_then(|s| s.version.parse().ok())
    }

    /// Returns a response header, which identifies the member and cluster at the endpoint.
    pub fn header(&self) -> Option<ResponseHeader> {
        let linearizable = self.linearizable_read.value();
        let read = linearizable.or(self.serializable_read.value());
        read.map(|read| read.header)
            .or(self.status.value().map(|status| status.header))
    }

    /// Whether the member's metrics count a connection to this peer.
    pub fn reports_connection_to(&self, peer: MemberId) -> bool {
        let remote = format!("Remote=\"{peer}\"");
        let mut series = self.metrics.value().into_iter().flat_map(|m| &m.now.values);
        series.any(|(name, streams)| {
            name.starts_with("etcd_network_active_peers")
                && name.contains(&remote)
                && *streams >= 1.0
        })
    }

    pub fn answered(&self) -> bool {
        self.header().is_some()
    }

    /// Whether the member requires a login but cannot process one. Such a member rejects a serializable read
    /// as unauthenticated, while a linearizable read times out or fails for lack of a leader.
    pub fn cannot_serve_login(&self) -> bool {
        use ProbeErrorKind::{Auth, NoAnswer, NoLeader};
        let reads = [&self.serializable_read, &self.linearizable_read];
        matches!(
            reads.map(|read| read.error().map(|error| error.kind)),
            [Some(Auth), Some(NoAnswer | NoLeader)]
        )
    }

    /// The error with which a learner rejects a linearizable read. It rejects a login too.
    pub fn learner_error(&self) -> Option<&ProbeError> {
        let error = self.linearizable_read.error();
        error.filter(|error| error.message.contains("not supported for learner"))
    }

    /// Whether the member has a leader according to its metrics, which need no login.
    pub fn has_leader(&self) -> Option<bool> {
        let values = &self.metrics.value()?.now.values;
        Some(*values.get("etcd_server_has_leader")? > 0.0)
    }
}

/// etcd's Maintenance.Status.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Status {
    pub header: ResponseHeader,
    pub version: String,
    pub db_size_bytes: i64,
    /// The bytes of the database file that are in use (from 3.4).
    pub db_size_in_use_bytes: i64,
    /// The quota. Releases before 3.6 do not report it, which gives 0.
    pub db_size_quota_bytes: i64,
    /// Leader's id; 0 = none.
    pub leader: MemberId,
    /// Raft (committed) index.
    pub raft_index: u64,
    pub raft_term: u64,
    /// Applied index (from 3.4).
    pub raft_applied_index: u64,
    /// Errors that the member reports, such as "etcdserver: no leader" (from 3.4).
    pub errors: Vec<String>,
    /// Whether the member reports that it is a learner (from 3.4).
    pub is_learner: bool,
    /// Storage version (from 3.6).
    pub storage_version: String,
    /// The target of a downgrade that is enabled (from 3.6).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub downgrade_to: Option<crate::Version>,
}

/// A read of one key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadProbe {
    pub header: ResponseHeader,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Alarm {
    /// The member that raised the alarm.
    pub member_id: MemberId,
    pub kind: AlarmKind,
}

impl Alarm {
    /// An alarm that this member has raised.
    pub fn new(member_id: MemberId, kind: AlarmKind) -> Self {
        Self { member_id, kind }
    }
}

/// Alarm kinds (etcdserverpb.AlarmType).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, Display)]
#[serde(rename_all = "UPPERCASE")]
#[display(rename_all = "UPPERCASE")]
pub enum AlarmKind {
    /// The quota is used up.
    NoSpace,
    /// A member's data differs.
    Corrupt,
    #[display("unknown")]
    Other,
}

/// The hash of the key space at one revision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HashKv {
    pub header: ResponseHeader,
    /// The revision that was asked for.
    pub revision: i64,
    /// CRC-32C over the key space.
    pub hash: u32,
    /// Two hashes are comparable only if their compact revisions match (etcd server/etcdserver/corrupt.go).
    pub compact_revision: i64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HttpHealth {
    pub url: String,
    pub status_code: u16,
    pub healthy: bool,
    /// The reason in the response, such as "ALARM NOSPACE".
    pub reason: String,
}

/// The series from `/metrics` that the rules need.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Metrics {
    pub url: String,
    pub now: MetricSample,
    /// An earlier sample of the same process, if there is one. Rates are computed between it and `now`.
    pub before: Option<MetricSample>,
    /// The sample that a previous health check cached. That sample is normally in `before`, and moves here
    /// when a [`Measurement`] puts a newer one there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier: Option<MetricSample>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct MetricSample {
    pub taken_at: Option<Timestamp>,
    /// `process_start_time_seconds`. Samples are only comparable if the process has not restarted.
    pub process_start_seconds: f64,
    /// The value of each series, including histogram buckets. A key is `name` or `name{label="x"}`.
    pub values: BTreeMap<String, f64>,
}
