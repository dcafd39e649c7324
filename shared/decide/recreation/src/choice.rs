// SPDX-License-Identifier: Apache-2.0

//! Decides which objects belong to the deletions that the user has selected.

use std::collections::{BTreeMap, BTreeSet};

use kube_objects::object::Field;
use kube_objects::{Object, ObjectKey, ResourceName, Selection};

use crate::fields::SPEC;
use crate::{Instance, LabelSelector, Owner, all_owners, uid_of};

/// For each name, the index of one instance.
pub type Members = BTreeMap<ObjectKey, usize>;

pub struct Filter<'a> {
    pub selection: &'a Selection,
    pub labels: Option<&'a LabelSelector>,
    /// The UIDs of objects that were never deleted, so that nothing went with them.
    pub living: &'a BTreeSet<String>,
}

/// Indexes into the instances of a source. Each list begins with the earliest deletion.
pub(crate) struct Relations<'a> {
    pub all: &'a [Instance],
    pub by_key: BTreeMap<&'a ObjectKey, Vec<usize>>,
    by_owner: BTreeMap<String, Vec<usize>>,
    /// The resources of a definition cannot be read while it is gone, so their dependents are also known by kind.
    by_owners_kind: BTreeMap<(String, String), Vec<usize>>,
    definitions: Vec<(usize, (String, String))>,
}

impl<'a> Relations<'a> {
    pub fn new(all: &'a [Instance]) -> Self {
        let mut relations = Self {
            all,
            by_key: BTreeMap::new(),
            by_owner: BTreeMap::new(),
            by_owners_kind: BTreeMap::new(),
            definitions: Vec::new(),
        };
        let mut order = Vec::from_iter(all.iter().enumerate());
        order.sort_by_key(|it| it.1.position());
        for (index, instance) in order {
            let key = &instance.key;
            relations.by_key.entry(key).or_default().push(index);
            let Some(object) = instance.object() else {
                continue;
            };
            for owner in all_owners(object) {
                let of_kind = relations.by_owners_kind.entry(kind_of(&owner));
                of_kind.or_default().push(index);
                relations.by_owner.entry(owner.uid).or_default().push(index);
            }
            if let Some(kind) = defined_kind(key, object) {
                relations.definitions.push((index, kind));
            }
        }
        relations
    }

    pub fn named(&self, key: &ObjectKey) -> impl DoubleEndedIterator<Item = &'a Instance> {
        let indexes = self.by_key.get(key).into_iter().flatten();
        indexes.map(|it| &self.all[*it])
    }

    pub fn is_selected(&self, instance: &Instance, filter: &Filter<'_>) -> bool {
        let is_direct = |key: &ObjectKey| filter.selection.0.iter().any(|it| it.matches(key));
        let went_with = |container: ObjectKey| {
            is_direct(&container)
                && (!self.by_key.contains_key(&container)
                    || self.named(&container).any(|it| instance.went_with(it)))
        };
        let key = &instance.key;
        (is_direct(key) || !key.resource.is_transient() && key.containers().any(went_with))
            && filter
                .labels
                .zip(instance.object())
                .is_none_or(|(labels, it)| labels.matches(it))
    }

    /// Adds what was deleted because of the members.
    pub fn add_dependents(&self, members: &mut Members, filter: &Filter<'_>) {
        let mut pending = Vec::from_iter(members.values().map(|it| &self.all[*it]));
        while let Some(owner) = pending.pop() {
            let object = owner.object();
            let Some(object) = object.filter(|it| !filter.living.contains(uid_of(it))) else {
                continue;
            };
            let of_kind = defined_kind(&owner.key, object);
            let of_kind = of_kind.and_then(|kind| self.by_owners_kind.get(&kind));
            let owned = self.by_owner.get(uid_of(object));
            for &index in owned.into_iter().chain(of_kind).flatten() {
                let dependent = &self.all[index];
                if dependent.went_with(owner) && !members.contains_key(&dependent.key) {
                    members.insert(dependent.key.clone(), index);
                    pending.push(dependent);
                }
            }
        }

        // Without the definition, the owners of these could not return.
        let has_all_kinds = filter.selection.0.iter().any(|it| {
            let resource = it.resource.as_ref();
            resource.is_none_or(|it| it.as_str() == ResourceName::NAMESPACES)
        });
        for (index, kind) in self.definitions.iter().filter(|_| has_all_kinds) {
            let definition = &self.all[*index];
            let needs_it = |it: &usize| {
                let dependent = &self.all[*it];
                members.get(&dependent.key) == Some(it)
                    && definition
                        .deletion
                        .is_some_and(|it| dependent.born() <= it.by)
            };
            if self
                .by_owners_kind
                .get(kind)
                .is_some_and(|it| it.iter().any(needs_it))
            {
                members.entry(definition.key.clone()).or_insert(*index);
            }
        }
    }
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
