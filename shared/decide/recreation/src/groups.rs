// SPDX-License-Identifier: Apache-2.0

//! Sorts deletions by namespace and time, so that the user can tell an accident from the rest.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use kube_objects::{ObjectKey, ResourceName};

use crate::choice::{defined_kind, kind_of};
use crate::moments::plus_seconds;
use crate::{Instance, Moment, Window, all_owners, is_left_out};

/// A longer pause separates two groups. One deletion can straddle the ten seconds between two renewals of a Lease.
const PAUSE_SECONDS: i64 = 12;
/// `kubectl delete -f` and `helm uninstall` take about this long at most.
const NEARBY: SignedDuration = SignedDuration::from_secs(60);

pub struct Group {
    pub namespace: Option<String>,
    /// When its first object was deleted.
    pub time: Option<Timestamp>,
    /// When its last one was.
    pub end: Option<Timestamp>,
    pub keys: Vec<ObjectKey>,
    /// Selects the group within its namespace.
    pub window: Window,
}

/// `instances` are of one moment, which `outer` selects. The oldest group comes first.
pub fn groups(instances: &[&Instance], outer: Window) -> Vec<Group> {
    let mut by_namespace = BTreeMap::<_, Vec<_>>::new();
    for &instance in instances.iter().filter(|it| it.deletion.is_some()) {
        let key = &instance.key;
        let is_namespace = key.resource.as_str() == ResourceName::NAMESPACES;
        let namespace = key.namespace.as_ref().or(is_namespace.then_some(&key.name));
        by_namespace.entry(namespace).or_default().push(instance);
    }
    // The resources of a definition return with it, and so do their dependents.
    let defined = instances.iter();
    let defined = BTreeSet::from_iter(defined.filter_map(|it| defined_kind(&it.key, it.object()?)));
    let follows = |instance: &&Instance| {
        let owners = instance.object().map(all_owners).unwrap_or_default();
        owners.iter().any(|it| defined.contains(&kind_of(it)))
    };
    let mut groups = Vec::new();
    for (namespace, mut all) in by_namespace {
        all.sort_by_key(|it| it.time());
        let chunks = Vec::from_iter(all.chunk_by(|a, b| match (a.time(), b.time()) {
            (Some(a), Some(b)) => b <= plus_seconds(a, PAUSE_SECONDS),
            (a, b) => a == b,
        }));
        for (number, members) in chunks.iter().enumerate() {
            let (time, mut window) = (members[0].time(), outer);
            if number > 0 || outer.since.is_none() {
                // The estimate can be later than the creation that ends the moment.
                window.since = time.map(|it| it.min(outer.until.unwrap_or(it)));
            }
            let end = members.last().and_then(|it| it.time());
            if number + 1 < chunks.len() {
                window.until = end.map(|it| plus_seconds(it, 1));
            }
            let mut keys = Vec::from_iter(members.iter().map(|it| it.key.clone()));
            keys.sort();
            if !members.iter().all(follows) {
                groups.push(Group {
                    namespace: namespace.cloned(),
                    time,
                    end,
                    keys,
                    window,
                });
            }
        }
    }
    groups.sort_by_key(|it| it.time);
    groups
}

/// The objects outside any namespace that were deleted at about the same time as the members of the moment.
pub fn deleted_nearby(
    found: &BTreeMap<ObjectKey, Instance>,
    moment: &Moment,
) -> BTreeSet<ObjectKey> {
    let members = &moment.members;
    let times = members.keys().filter_map(|it| found.get(it)?.time());
    let times = BTreeSet::from_iter(times.map(Timestamp::as_duration));
    let containers = BTreeSet::from_iter(members.keys().flat_map(ObjectKey::containers));
    let mut nearby = BTreeSet::new();
    for (key, instance) in found.iter().filter(|it| it.0.namespace.is_none()) {
        let is_near = match instance.time().map(Timestamp::as_duration) {
            Some(time) => times.range(time - NEARBY..=time + NEARBY).next().is_some(),
            None => times.is_empty() && instance.deletion.is_some(),
        };
        // The advice for a claim covers its volume.
        if is_near
            && moment.span.contains(&instance.position())
            && key.resource.as_str() != ResourceName::VOLUMES
            && !(members.contains_key(key) || containers.contains(key))
            && !is_left_out(instance)
        {
            nearby.insert(key.clone());
        }
    }
    nearby
}
