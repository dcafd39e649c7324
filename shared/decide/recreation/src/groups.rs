// SPDX-License-Identifier: Apache-2.0

//! Sorts deletions by namespace and time, so that the user can tell an accident from the rest.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use kube_objects::{ObjectKey, ResourceName};

use crate::choice::{defined_kind, kind_of};
use crate::fields::{LABELS, METADATA, entry};
use crate::{Deletions, Objects, all_owners};

/// A longer pause separates two groups.
const PAUSE: SignedDuration = SignedDuration::from_secs(10);

pub struct Group {
    pub namespace: Option<String>,
    /// When its first object was deleted.
    pub time: Option<Timestamp>,
    pub keys: Vec<ObjectKey>,
    pub shortcut: Option<Shortcut>,
}

/// Selects exactly the objects of a group within its namespace.
pub struct Shortcut {
    pub since: Timestamp,
    /// As `KEY=VALUE`. It is needed if more was deleted later.
    pub label: Option<String>,
}

/// The oldest group comes first.
pub fn groups(objects: &Objects, deletions: &Deletions) -> Vec<Group> {
    let mut by_namespace = BTreeMap::<_, Vec<_>>::new();
    for key in objects.keys() {
        let is_namespace = key.resource.as_str() == ResourceName::NAMESPACES;
        let namespace = key
            .namespace
            .clone()
            .or(is_namespace.then(|| key.name.clone()));
        if let Some(deletion) = deletions.get(key) {
            by_namespace
                .entry(namespace)
                .or_default()
                .push((deletion.time, key));
        }
    }
    // The resources of a definition return with it, and so do their dependents.
    let defined = BTreeSet::from_iter(objects.iter().filter_map(|(key, it)| defined_kind(key, it)));
    let follows = |key: &ObjectKey| {
        all_owners(&objects[key])
            .iter()
            .any(|it| defined.contains(&kind_of(it)))
    };
    let mut groups = Vec::new();
    for (namespace, mut all) in by_namespace {
        all.sort();
        let mut later = &all[..];
        let is_together = |a: &(Option<Timestamp>, _), b: &(Option<Timestamp>, _)| match (a.0, b.0)
        {
            (Some(a), Some(b)) => b.duration_since(a) <= PAUSE,
            (a, b) => a == b,
        };
        for members in all.chunk_by(is_together) {
            later = &later[members.len()..];
            if members.iter().all(|it| follows(it.1)) {
                continue;
            }
            let (time, first) = members[0];
            let has = |key: &ObjectKey, label: (&str, &str)| {
                entry(&objects[key], LABELS, label.0) == Some(label.1)
            };
            let label = objects[first]
                .at(&[METADATA])
                .entries(LABELS)
                .into_iter()
                .find(|label| {
                    members.iter().all(|it| has(it.1, *label))
                        && !later.iter().any(|it| has(it.1, *label))
                });
            let since =
                time.and_then(|it| it.checked_sub(PAUSE / 2 - crate::choice::TIME_ERROR).ok());
            let since =
                since.filter(|_| namespace.is_some() && (later.is_empty() || label.is_some()));
            let mut keys = Vec::from_iter(members.iter().map(|it| it.1.clone()));
            keys.sort();
            groups.push(Group {
                namespace: namespace.clone(),
                time,
                keys,
                shortcut: since.map(|since| Shortcut {
                    since,
                    label: label
                        .filter(|_| !later.is_empty())
                        .map(|(name, value)| format!("{name}={value}")),
                }),
            });
        }
    }
    groups.sort_by_key(|it| it.time);
    groups
}
