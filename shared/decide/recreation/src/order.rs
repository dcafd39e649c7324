// SPDX-License-Identifier: Apache-2.0

//! Orders the objects so that each one finds what it needs.

use std::collections::BTreeMap;

use kube_objects::object::Field;
use kube_objects::{Object, ObjectKey, ResourceName};

use crate::fields::{METADATA, SPEC};
use crate::{Objects, owners, uid_of, volume_of};

/// This also ends a circle of owners.
const MAX_OWNER_DEPTH: usize = 10;

fn rank(key: &ObjectKey) -> usize {
    MAX_OWNER_DEPTH
        * match key.resource.as_str() {
            ResourceName::DEFINITIONS => 0,
            ResourceName::NAMESPACES => 1,
            // A controller creates the default account at once, and deletes a token whose account is missing.
            "serviceaccounts" => 2,
            "secrets"
            | "configmaps"
            | "services"
            | "persistentvolumes"
            | "storageclasses.storage.k8s.io"
            | "roles.rbac.authorization.k8s.io"
            | "clusterroles.rbac.authorization.k8s.io" => 3,
            "persistentvolumeclaims" => 4,
            "pods" | "replicationcontrollers" => 6,
            _ if ["apps", "batch"].contains(&key.resource.group()) => 6,
            // These reject other objects until a controller has counted them, or until a pod serves them.
            "resourcequotas" | "apiservices.apiregistration.k8s.io" => 7,
            _ if key.resource.group() == "admissionregistration.k8s.io" => 7,
            _ => 5,
        }
}

/// An operator that finds its resource before these would create empty ones. They get their owners afterwards.
fn holds_data(key: &ObjectKey) -> bool {
    ["secrets", "configmaps", ResourceName::CLAIMS].contains(&key.resource.as_str())
}

/// Whether an object that its controller has created again serves as well as the old one.
pub fn is_replaceable(key: &ObjectKey, object: &Object) -> bool {
    !holds_data(key) && owners(key, object).iter().any(|it| it.is_controller)
}

/// Pairs each object with those that must exist before it.
pub fn dependencies(objects: &Objects) -> Vec<(&ObjectKey, &ObjectKey)> {
    let by_uid = BTreeMap::from_iter(objects.iter().map(|(key, it)| (uid_of(it), key)));
    let listed = |key: ObjectKey| objects.get_key_value(&key).map(|it| it.0);
    let mut pairs = Vec::new();
    for (key, object) in objects {
        let needed = key.containers().chain(volume_of(key, object));
        pairs.extend(needed.filter_map(listed).map(|it| (key, it)));
        for owner in owners(key, object)
            .iter()
            .filter_map(|it| by_uid.get(it.uid.as_str()))
        {
            // Everything else needs a namespace or a definition, so these cannot wait for an owner.
            if holds_data(key) && rank(owner) > rank(key) {
                pairs.push((*owner, key));
            } else if !holds_data(key) && rank(key) > MAX_OWNER_DEPTH {
                pairs.push((key, *owner));
            }
        }
        if key.resource.as_str() == "statefulsets.apps" {
            for template in object.at(&[SPEC]).all(Field("volumeClaimTemplates", 4)) {
                let first = ObjectKey {
                    resource: ResourceName::new(ResourceName::CLAIMS, ""),
                    namespace: key.namespace.clone(),
                    name: format!(
                        "{}-{}-",
                        template.get(METADATA).get(Field("name", 1)).text(),
                        key.name
                    ),
                };
                let claims = objects.range(&first..).map(|it| it.0).take_while(|it| {
                    (&it.resource, &it.namespace) == (&first.resource, &first.namespace)
                        && it.name.starts_with(&first.name)
                });
                pairs.extend(
                    claims
                        .filter(|it| it.name[first.name.len()..].parse::<u64>().is_ok())
                        .map(|it| (key, it)),
                );
            }
        }
    }
    pairs
}

/// The objects of one wave can be created at the same time.
pub fn waves(objects: &Objects) -> Vec<Vec<ObjectKey>> {
    let mut ranks = BTreeMap::from_iter(objects.keys().map(|it| (it, rank(it))));
    let pairs = dependencies(objects);
    for _ in 1..MAX_OWNER_DEPTH {
        for (later, earlier) in &pairs {
            ranks.insert(later, ranks[later].max(ranks[earlier] + 1));
        }
    }
    let mut waves = BTreeMap::<_, Vec<_>>::new();
    for (key, rank) in ranks {
        waves.entry(rank).or_default().push(key.clone());
    }
    waves.into_values().collect()
}
