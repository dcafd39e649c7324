// SPDX-License-Identifier: Apache-2.0

//! Decides which objects belong to the deletion that the user wants to undo.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use kube_objects::object::Field;
use kube_objects::{Object, ObjectKey, ResourceName, Selection};
use serde::{Deserialize, Serialize};

use crate::fields::SPEC;
use crate::{LabelSelector, Objects, Owner, all_owners, omissions, uid_of};

/// `kubectl delete -f` and `helm uninstall` take about this long at most.
const NEARBY: SignedDuration = SignedDuration::from_secs(60);

/// When the deletion of an object began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deletion {
    /// It began after this revision.
    pub after: i64,
    /// It had begun by this revision.
    pub by: i64,
    /// The estimated time of `by`.
    pub time: Option<Timestamp>,
}

/// How early the estimate of a deletion's time can be, if only an API server renews a Lease, every ten seconds.
pub(crate) const TIME_ERROR: SignedDuration = SignedDuration::from_secs(5);

/// It is empty for a backup.
pub type Deletions = BTreeMap<ObjectKey, Deletion>;

pub struct Filter<'a> {
    pub selection: &'a Selection,
    pub labels: Option<&'a LabelSelector>,
    pub since: Option<Timestamp>,
    /// The UIDs of objects that were never deleted, so that nothing went with them.
    pub living: &'a BTreeSet<String>,
}

/// Returns the selected objects, with what was deleted because of them. `undecoded` names the source's other objects.
pub fn choose<'k>(
    objects: &'k Objects,
    undecoded: impl Iterator<Item = &'k ObjectKey>,
    deletions: &Deletions,
    filter: &Filter<'_>,
) -> BTreeSet<ObjectKey> {
    // What was gone before its owner or its namespace was deleted on purpose.
    let went_with =
        |key: &ObjectKey, cause: &ObjectKey| match (deletions.get(key), deletions.get(cause)) {
            (Some(own), Some(cause)) => own.by > cause.after,
            _ => true,
        };
    let is_direct = |key: &ObjectKey| filter.selection.0.iter().any(|it| it.matches(key));
    let mut chosen = BTreeSet::new();
    for key in objects.keys().chain(undecoded) {
        let time = deletions.get(key).and_then(|it| it.time);
        if filter.selection.matches(key)
            && (is_direct(key)
                || key
                    .containers()
                    .any(|it| is_direct(&it) && went_with(key, &it)))
            && filter
                .since
                .is_none_or(|since| time.is_some_and(|it| since.duration_since(it) <= TIME_ERROR))
            && filter
                .labels
                .zip(objects.get(key))
                .is_none_or(|(labels, it)| labels.matches(it))
        {
            chosen.insert(key.clone());
        }
    }

    // The resources of a definition cannot be read while it is gone, so their dependents are also known by kind.
    let (mut by_uid, mut by_kind) = (BTreeMap::<_, Vec<_>>::new(), BTreeMap::<_, Vec<_>>::new());
    for (key, object) in objects {
        for owner in all_owners(object) {
            by_kind.entry(kind_of(&owner)).or_default().push(key);
            by_uid.entry(owner.uid).or_default().push(key);
        }
    }
    let mut pending = Vec::from_iter(objects.iter().filter(|it| chosen.contains(it.0)));
    while let Some((key, object)) = pending.pop() {
        if filter.living.contains(uid_of(object)) {
            continue;
        }
        let of_kind = defined_kind(key, object).and_then(|kind| by_kind.get(&kind));
        for dependent in by_uid
            .get(uid_of(object))
            .into_iter()
            .chain(of_kind)
            .flatten()
        {
            if went_with(dependent, key) && chosen.insert((*dependent).clone()) {
                pending.extend(objects.get_key_value(*dependent));
            }
        }
    }

    // Without the definition, the owners of these could not return.
    let mut definitions = Vec::new();
    for (key, object) in objects.iter().filter(|it| deletions.contains_key(it.0)) {
        if let Some(dependents) = defined_kind(key, object).and_then(|kind| by_kind.get(&kind))
            && dependents.iter().any(|it| chosen.contains(*it))
            && filter.selection.0.iter().any(|it| {
                it.resource.is_none()
                    || it
                        .key()
                        .is_some_and(|it| it.resource.as_str() == ResourceName::NAMESPACES)
            })
        {
            definitions.push(key.clone());
        }
    }
    chosen.extend(definitions);
    chosen
}

pub(crate) fn kind_of(owner: &Owner) -> (String, String) {
    (owner.group().to_owned(), owner.kind.clone())
}

pub(crate) fn defined_kind(key: &ObjectKey, definition: &Object) -> Option<(String, String)> {
    // A definition is always stored as JSON.
    let text = |path: &[Field]| definition.at(path).text().to_owned();
    (key.resource.as_str() == ResourceName::DEFINITIONS).then(|| {
        (
            text(&[SPEC, Field("group", 0)]),
            text(&[SPEC, Field("names", 0), Field("kind", 0)]),
        )
    })
}

/// The objects outside any namespace that were deleted at about the same time as the `chosen` ones.
pub fn deleted_nearby(
    objects: &Objects,
    deletions: &Deletions,
    chosen: &BTreeSet<ObjectKey>,
) -> BTreeSet<ObjectKey> {
    let times = BTreeSet::from_iter(
        chosen
            .iter()
            .filter_map(|it| Some(deletions.get(it)?.time?.as_duration())),
    );
    let containers = BTreeSet::from_iter(chosen.iter().flat_map(ObjectKey::containers));
    let omitted = omissions(objects, &Selection::default());
    let mut nearby = BTreeSet::new();
    for (key, deletion) in deletions {
        let is_near = match deletion.time.map(Timestamp::as_duration) {
            Some(time) => times.range(time - NEARBY..=time + NEARBY).next().is_some(),
            None => times.is_empty() && !chosen.is_empty(),
        };
        // The advice for a claim covers its volume.
        if is_near
            && key.namespace.is_none()
            && key.resource.as_str() != ResourceName::VOLUMES
            && !(chosen.contains(key) || containers.contains(key) || omitted.contains_key(key))
        {
            nearby.insert(key.clone());
        }
    }
    nearby
}
