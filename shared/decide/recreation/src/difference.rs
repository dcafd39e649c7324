// SPDX-License-Identifier: Apache-2.0

//! Compares a deleted object with the one that has taken its name.

use std::collections::BTreeMap;

use kube_objects::object::Field;
use kube_objects::{Object, ObjectKey, ResourceName};
use serde_json::{Value, json};

use crate::fields::{ANNOTATIONS, LABELS, METADATA, STATUS};

/// The beginnings of the annotations in which Kubernetes and kubectl keep their own records.
const RECORDS: [&str; 6] = [
    "deployment.kubernetes.io/",
    "deprecated.daemonset.",
    "kubectl.kubernetes.io/last-applied",
    "kubernetes.io/service-account.uid",
    "pv.kubernetes.io/",
    "volume.kubernetes.io/",
];

fn settings(object: &Object, map: Field) -> BTreeMap<&str, &str> {
    let mut entries = BTreeMap::from_iter(object.at(&[METADATA]).entries(map));
    entries.retain(|name, _| !RECORDS.iter().any(|it| name.starts_with(it)));
    entries
}

/// Both must have the same encoding. Only a kind with a status has one in that field of protobuf.
pub fn differs(key: &ObjectKey, old: &Object, new: &Object, has_status: bool) -> bool {
    let mut both = [old.clone(), new.clone()];
    for object in &mut both {
        crate::prepare(key, object);
    }
    let has_other_settings = [LABELS, ANNOTATIONS]
        .iter()
        .any(|map| settings(&both[0], *map) != settings(&both[1], *map));
    for object in &mut both {
        object.remove(&[METADATA]);
        if has_status {
            object.remove(&[STATUS]);
        }
    }
    has_other_settings || both[0].at(&[]) != both[1].at(&[])
}

/// Others create a namespace and its default ServiceAccount first, so only a patch can return their settings. It has
/// what `new` lacks.
pub fn settings_patch(key: &ObjectKey, old: &Object, new: Option<&Object>) -> Option<Value> {
    let is_account = key.resource.as_str() == "serviceaccounts" && key.name == "default";
    if !is_account && key.resource.as_str() != ResourceName::NAMESPACES {
        return None;
    }
    let empty = Object::Json(Value::Null);
    let (new, mut patch) = (new.unwrap_or(&empty), Value::Null);
    for map in [LABELS, ANNOTATIONS] {
        let present = settings(new, map);
        for (name, text) in settings(old, map) {
            if present.get(name) != Some(&text) {
                patch[METADATA.0][map.0][name] = text.into();
            }
        }
    }
    if is_account {
        let (pull_secrets, automount) = (
            Field("imagePullSecrets", 3),
            Field("automountServiceAccountToken", 4),
        );
        let names = |account: &Object| {
            let references = account.at(&[]).all(pull_secrets);
            Vec::from_iter(
                references
                    .iter()
                    .map(|it| json!({"name": it.get(Field("name", 1)).text()})),
            )
        };
        // The patch replaces the whole list.
        let (mut lost, present) = (names(old), names(new));
        lost.retain(|it| !present.contains(it));
        if !lost.is_empty() {
            patch[pull_secrets.0] = [present, lost].concat().into();
        }
        let mounts = |account: &Object| account.at(&[]).all(automount).pop().map(|it| it.is_true());
        if let Some(value) = mounts(old).filter(|it| Some(*it) != mounts(new)) {
            patch[automount.0] = value.into();
        }
    }
    patch.is_object().then_some(patch)
}
