// SPDX-License-Identifier: Apache-2.0

//! Decides which leases the base needs. The base is the state on which the log is replayed.

use std::collections::{BTreeMap, HashSet};

use etcd_files::Alarm;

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
    let stored = inputs.buckets.get("alarm").into_keys();
    let requests = inputs.entries.iter().map(|entry| &entry.request);
    let alarms = during_alarm(
        stored.filter_map(|key| Alarm::parse(&key)).collect(),
        requests,
    );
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
    for (position, (entry, has_alarm)) in inputs.entries.iter().zip(alarms).enumerate() {
        let is_in_base = position < inputs.applied;
        match entry.request {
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

/// For each request, whether any alarm is active. `active` holds the alarms that the database stores.
fn during_alarm<'a>(
    mut active: HashSet<Alarm>,
    requests: impl DoubleEndedIterator<Item = &'a Request> + Clone,
) -> impl Iterator<Item = bool> {
    let set = |active: &mut HashSet<_>, alarm, is_active| match is_active {
        true => active.insert(alarm),
        false => active.remove(&alarm),
    };
    // Undo the requests, to find the alarms with which the log began.
    for request in requests.clone().rev() {
        if let Request::Alarm { alarm, is_raised } = *request {
            set(&mut active, alarm, !is_raised);
        }
    }
    requests.map(move |request| {
        if let Request::Alarm { alarm, is_raised } = *request {
            set(&mut active, alarm, is_raised);
        }
        !active.is_empty()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grants_are_rejected_until_the_last_alarm_is_disarmed() {
        let [first, second] = [1, 2].map(|member| Alarm::from_wire(member, 1));
        let requests = [
            (first, true),
            (second, true),
            (first, false),
            (second, false),
        ];
        let requests = requests.map(|(alarm, is_raised)| Request::Alarm { alarm, is_raised });
        let active =
            |stored, requests: &[Request]| Vec::from_iter(during_alarm(stored, requests.iter()));
        assert_eq!(active(HashSet::new(), &requests), [true, true, true, false]);
        assert_eq!(active(HashSet::new(), &requests[2..]), [true, false]);
        assert_eq!(active([second].into(), &requests[2..3]), [true]);
    }
}
