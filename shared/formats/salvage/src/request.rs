// SPDX-License-Identifier: Apache-2.0

//! Decodes the request in a WAL entry. The WAL does not record whether the request took effect.

use etcd_files::Alarm;
use etcd_files::format::FullEntry;
use etcd_files::format::messages::{
    ALARM_DEACTIVATE, ALARM_GET, AuthChange, COMPARE_EQUAL, COMPARE_MOD_REVISION, Compare, Delete,
    Operation, Put, RaftRequest,
};
use prost::Message;

use crate::keys::{ContentDigest, KeyId, KeyInterner, LeaseId};
use crate::version::MinorVersion;

pub(crate) enum Request {
    /// The puts and deletions of a request. For a transaction, these include both branches.
    Writes(Box<[Write]>),
    Grant {
        lease: LeaseId,
        ttl_seconds: i64,
    },
    Revoke(LeaseId),
    Compact {
        revision: i64,
    },
    Alarm {
        alarm: Alarm,
        is_raised: bool,
    },
    /// Changes users, roles or whether authentication is enabled.
    Auth {
        /// Set if the request enables or disables authentication.
        enables: Option<bool>,
        has_hashed_password: bool,
    },
    /// etcd logs a login only after it has checked the password, which needs authentication to be on.
    Login,
    ClusterVersion(MinorVersion),
    /// A read, a member change or a request of the v2 API.
    Other,
}

pub(crate) struct Write {
    pub key: KeyId,
    pub action: Action,
    pub condition: Condition,
}

pub(crate) enum Action {
    /// `None` if the put sets etcd's `ignore_value` or `ignore_lease`, so the WAL lacks its content.
    Put(Option<ContentDigest>),
    Delete,
    /// Deletes the keys from `Write::key` to this exclusive end, or all further keys if the end is `[0]`.
    DeleteUntil(Box<[u8]>),
}

/// What must be true for a write to take effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Condition {
    None,
    /// The key must not exist. Kubernetes creates objects this way.
    Absent,
    /// The key must have this mod revision. Kubernetes updates and deletes objects this way.
    Revision(i64),
    /// Only etcd can evaluate the condition.
    Other,
}

/// A put or deletion as the WAL stores it. A [`Write`] is its compact form, with a key ID and no value.
enum Change {
    Put(Box<Put>),
    Delete(Box<Delete>),
}

/// `etcdserverpb.Request`, with which releases before 3.6 set the cluster version.
#[derive(Message)]
struct V2Request {
    #[prost(string, tag = "3")]
    path: String,
    #[prost(string, tag = "4")]
    value: String,
}

impl Request {
    /// Decodes a request, and its sender's authentication revision, which is 0 without a user.
    pub fn from_entry(entry: &FullEntry, keys: &mut KeyInterner) -> (Self, u64) {
        let Some(request) = entry.request() else {
            // The v2 store keeps the cluster version under the path `/0/version`.
            let v2 = V2Request::decode(entry.data.as_slice()).ok();
            let version = v2
                .filter(|it| it.path == "/0/version")
                .and_then(|it| MinorVersion::parse(it.value.as_bytes()));
            return (version.map_or(Self::Other, Self::ClusterVersion), 0);
        };
        let auth_revision = request.header.as_ref().map_or(0, |it| it.auth_revision);
        (Self::from_request(request, keys), auth_revision)
    }

    fn from_request(request: RaftRequest, keys: &mut KeyInterner) -> Self {
        if request.login.is_some() {
            return Self::Login;
        } else if let Some(version) = &request.cluster_version {
            return MinorVersion::parse(version).map_or(Self::Other, Self::ClusterVersion);
        } else if let Some(grant) = &request.grant {
            let (lease, ttl_seconds) = (LeaseId(grant.lease), grant.ttl_seconds);
            return Self::Grant { lease, ttl_seconds };
        } else if let Some(revocation) = &request.revocation {
            return Self::Revoke(LeaseId(revocation.lease));
        } else if let Some(compaction) = &request.compaction {
            let revision = compaction.revision;
            return Self::Compact { revision };
        } else if let Some(alarm) = &request.alarm
            && alarm.action != ALARM_GET
        {
            return Self::Alarm {
                alarm: Alarm::from_wire(alarm.member_id, alarm.kind),
                is_raised: alarm.action != ALARM_DEACTIVATE,
            };
        } else if let Some(change) = &request.auth {
            return Self::Auth {
                enables: match change {
                    AuthChange::Enable(()) => Some(true),
                    AuthChange::Disable(()) => Some(false),
                    _ => None,
                },
                has_hashed_password: change.has_hashed_password(),
            };
        }
        let writes = changes(request).into_iter().map(|(change, condition)| {
            let (key, action) = match change {
                Change::Put(put) => {
                    let has_content = !put.keeps_value && !put.keeps_lease;
                    let content = has_content.then(|| ContentDigest::new(&put.value, put.lease));
                    (put.key, Action::Put(content))
                }
                Change::Delete(delete) if delete.range_end.is_empty() => {
                    (delete.key, Action::Delete)
                }
                Change::Delete(delete) => {
                    (delete.key, Action::DeleteUntil(delete.range_end.into()))
                }
            };
            Write {
                key: keys.intern(&key),
                action,
                condition,
            }
        });
        match writes.collect::<Box<[_]>>() {
            writes if writes.is_empty() => Self::Other,
            writes => Self::Writes(writes),
        }
    }

    pub fn writes(&self) -> &[Write] {
        match self {
            Self::Writes(writes) => writes,
            _ => &[],
        }
    }

    /// Returns the puts, except those whose content the WAL lacks.
    pub fn puts(&self) -> impl DoubleEndedIterator<Item = (KeyId, ContentDigest)> {
        self.writes().iter().filter_map(|write| match write.action {
            Action::Put(content) => Some((write.key, content?)),
            _ => None,
        })
    }

    /// Notes that the request may have failed for a reason that its conditions do not show.
    pub fn mark_possibly_failed(&mut self) {
        if let Self::Writes(writes) = self {
            writes
                .iter_mut()
                .for_each(|write| write.condition = Condition::Other);
        }
    }

    pub fn changes_auth(&self) -> bool {
        matches!(self, Self::Auth { .. })
    }

    /// Whether the request can create a revision.
    pub fn changes_keys(&self) -> bool {
        matches!(self, Self::Writes(_) | Self::Revoke(_))
    }

    /// Whether etcd gets this request when the WAL is replayed on the salvaged database.
    /// Compactions are left out, so that all records remain to be verified.
    pub fn needs_replay(&self) -> bool {
        !matches!(
            self,
            Self::Compact { .. } | Self::Login | Self::ClusterVersion(_) | Self::Other
        )
    }
}

/// A range that ends at `[0]` has no upper limit.
pub(crate) fn is_before_end(key: &[u8], range_end: &[u8]) -> bool {
    *range_end == [0] || key < range_end
}

/// The value that the write at `position` of an entry puts.
pub(crate) fn put_value(entry: &FullEntry, position: usize) -> Option<Vec<u8>> {
    let (change, _) = changes(entry.request()?).into_iter().nth(position)?;
    match change {
        Change::Put(put) => Some(put.value),
        Change::Delete(_) => None,
    }
}

fn changes(request: RaftRequest) -> Vec<(Change, Condition)> {
    let operation = Operation {
        put: request.put,
        delete: request.delete,
        transaction: request.transaction,
    };
    let mut changes = Vec::new();
    collect_changes(operation, Condition::None, &mut changes);
    // One put that etcd rejects, for example for its lease, fails the whole transaction. A lone put keeps its
    // condition, because guess.rs checks each put's own lease.
    let may_fail = |(change, _): &(Change, Condition)| match change {
        Change::Put(put) => put.lease != 0 || put.keeps_value || put.keeps_lease,
        Change::Delete(_) => false,
    };
    if changes.len() > 1 && changes.iter().any(may_fail) {
        for (_, condition) in &mut changes {
            *condition = Condition::Other;
        }
    }
    changes
}

/// Appends the changes, including nested ones. prost limits the depth of the recursion.
fn collect_changes(
    operation: Operation,
    condition: Condition,
    changes: &mut Vec<(Change, Condition)>,
) {
    changes.extend(operation.put.map(|put| (Change::Put(put), condition)));
    changes.extend((operation.delete).map(|delete| (Change::Delete(delete), condition)));
    let Some(transaction) = operation.transaction else {
        return;
    };
    for operation in transaction.success {
        let inner = match (condition, &transaction.compare[..]) {
            (Condition::None, []) => Condition::None,
            (Condition::None, [compare]) => condition_of(compare, &operation),
            _ => Condition::Other,
        };
        collect_changes(operation, inner, changes);
    }
    for operation in transaction.failure {
        collect_changes(operation, Condition::Other, changes);
    }
}

/// Recognizes a comparison of the written key's own revision, or a test that the key is absent.
fn condition_of(compare: &Compare, operation: &Operation) -> Condition {
    let delete = operation.delete.as_ref();
    let single_delete = delete.filter(|delete| delete.range_end.is_empty());
    let put_key = operation.put.as_ref().map(|put| &put.key);
    let written_key = put_key.or(single_delete.map(|delete| &delete.key));
    let is_equality_on_key = written_key == Some(&compare.key)
        && compare.result == COMPARE_EQUAL
        && compare.range_end.is_empty();
    let expects_zero = compare.version == 0 && compare.create_revision == 0;
    match compare.target {
        _ if !is_equality_on_key => Condition::Other,
        COMPARE_MOD_REVISION if compare.revision == 0 => Condition::Absent,
        COMPARE_MOD_REVISION => Condition::Revision(compare.revision),
        // The targets numbered below `COMPARE_MOD_REVISION` are the version and the create revision.
        target if target < COMPARE_MOD_REVISION && expects_zero => Condition::Absent,
        _ => Condition::Other,
    }
}
