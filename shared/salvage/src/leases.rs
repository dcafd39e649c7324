// SPDX-License-Identifier: Apache-2.0

//! Decides which leases the base needs. The base is the state on which the log is replayed.

use std::collections::{BTreeMap, HashSet};

use crate::base_keys::{BaseKeyInputs, BaseRecord};
use crate::keys::LeaseId;
use crate::request::{Action, Request};

/// The time to live of a lease whose record is lost. Kubernetes keeps events for this long.
const DEFAULT_TTL_SECONDS: i64 = 3600;

/// The leases of the base, with their time to live. The stored bucket can be from another moment,
/// and a key whose lease is missing would never expire.
pub(crate) fn base_leases(
    inputs: &BaseKeyInputs<'_>,
    records: &[BaseRecord],
) -> BTreeMap<LeaseId, i64> {
    let mut leases: BTreeMap<_, _> = inputs.buckets.leases().collect();
    let mut revoked_in_base = HashSet::new();
    let mut granted_by_replay = HashSet::new();
    let mut has_alarm = alarm_active_at_log_start(inputs);
    let mut revoked_later = HashSet::new();
    for entry in inputs.entries.iter().skip(inputs.applied) {
        if let Request::Revoke(lease) = entry.request {
            revoked_later.insert(lease);
        }
    }
    // A lease that is not stored may have existed if the log revokes it later, or if the bucket is lost.
    // Otherwise, etcd rejected the put that names it.
    let may_exist = |lease| revoked_later.contains(&lease) || !inputs.buckets.is_readable("lease");
    // Apply the grants and revocations of the first `applied` entries, which the base contains. For later
    // entries, add the leases that their puts need during the replay.
    for (position, entry) in inputs.entries.iter().enumerate() {
        let is_in_base = position < inputs.applied;
        match entry.request {
            Request::Alarm { is_raised } => has_alarm = is_raised,
            // An alarm rejects grants.
            Request::Grant { .. } if has_alarm => {}
            Request::Grant { lease, ttl_seconds } if is_in_base => {
                leases.entry(lease).or_insert(ttl_seconds);
                revoked_in_base.remove(&lease);
            }
            Request::Revoke(lease) if is_in_base => {
                leases.remove(&lease);
                revoked_in_base.insert(lease);
            }
            Request::Grant { lease, .. } => {
                granted_by_replay.insert(lease);
            }
            Request::Writes(_) if !is_in_base && inputs.can_replay => {
                for write in entry.request.writes() {
                    if let Action::Put(Some(content)) = write.action
                        && !revoked_in_base.contains(&content.lease)
                        && !granted_by_replay.contains(&content.lease)
                        && may_exist(content.lease)
                    {
                        leases.entry(content.lease).or_insert(DEFAULT_TTL_SECONDS);
                    }
                }
            }
            _ => {}
        }
    }
    for record in records {
        leases.entry(record.lease).or_insert(DEFAULT_TTL_SECONDS);
    }
    leases.remove(&LeaseId::NONE);
    leases
}

/// If the log disarms an alarm before it raises one, it began with that alarm. If it does neither, the stored
/// alarms decide.
fn alarm_active_at_log_start(inputs: &BaseKeyInputs<'_>) -> bool {
    for entry in inputs.entries {
        if let Request::Alarm { is_raised } = entry.request {
            return !is_raised;
        }
    }
    !inputs.buckets.get("alarm").is_empty()
}
