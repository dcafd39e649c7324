// SPDX-License-Identifier: Apache-2.0

//! Decides which leases the base and the replay need.

use std::collections::{BTreeMap, HashSet};

use crate::keys::LeaseId;
use crate::request::{Action, Request};
use crate::settle::{BaseRecord, Basis};

/// The time to live of a lease whose own is lost. Kubernetes keeps events for this long.
const DEFAULT_TTL_SECONDS: i64 = 3600;

/// The leases of the base, with their time to live. The stored bucket can be from another moment,
/// and a key whose lease is missing would never expire.
pub(crate) fn leases(basis: &Basis<'_>, records: &[BaseRecord]) -> BTreeMap<LeaseId, i64> {
    let mut leases: BTreeMap<_, _> = basis.buckets.leases().collect();
    let mut ended = HashSet::new();
    let requests = basis.entries.iter().map(|entry| &entry.request);
    // An alarm rejects grants. If the log disarms one before it raises one, it began with that alarm.
    let first_alarm = requests
        .clone()
        .find(|request| matches!(request, Request::Alarm { .. }));
    let mut has_alarm = first_alarm.map_or(!basis.buckets.get("alarm").is_empty(), |request| {
        matches!(request, Request::Alarm { is_raised: false })
    });
    let revoked = requests
        .skip(basis.applied)
        .filter_map(|request| match request {
            Request::Revoke(lease) => Some(*lease),
            _ => None,
        });
    let revoked: HashSet<_> = revoked.collect();
    // Any other lease did not exist, so etcd rejected the put that names it.
    let may_exist = |lease| revoked.contains(&lease) || !basis.buckets.is_readable("lease");
    for (position, entry) in basis.entries.iter().enumerate() {
        match entry.request {
            Request::Alarm { is_raised } => has_alarm = is_raised,
            Request::Grant { .. } if has_alarm => {}
            Request::Grant { lease, ttl_seconds } if position < basis.applied => {
                leases.entry(lease).or_insert(ttl_seconds);
                ended.remove(&lease);
            }
            Request::Revoke(lease) if position < basis.applied => {
                leases.remove(&lease);
                ended.insert(lease);
            }
            // The replay grants it, so the base does not need it.
            Request::Grant { lease, .. } => drop(ended.insert(lease)),
            _ if position < basis.applied || !basis.is_replayed => {}
            _ => {
                for write in entry.request.writes() {
                    if let Action::Put(Some(content)) = write.action
                        && !ended.contains(&content.lease)
                        && may_exist(content.lease)
                    {
                        leases.entry(content.lease).or_insert(DEFAULT_TTL_SECONDS);
                    }
                }
            }
        }
    }
    for kept in records {
        leases.entry(kept.lease).or_insert(DEFAULT_TTL_SECONDS);
    }
    leases.remove(&LeaseId::NONE);
    leases
}
