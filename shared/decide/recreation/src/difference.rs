// SPDX-License-Identifier: Apache-2.0

//! Compares a deleted object with the one that has taken its name.

use std::collections::BTreeMap;

use kube_objects::object::Field;
use kube_objects::{Object, ObjectKey, ResourceName};
use serde_json::{Value, json};

use crate::fields::{ANNOTATIONS, LABELS, METADATA, SPEC, STATUS};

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
        // The server allocates these anew for each Service.
        if key.resource.as_str() == "services" {
            crate::release_address(object, "spec.clusterIP");
            if object.at(&[SPEC, Field("type", 4)]).text() == "LoadBalancer" {
                crate::release_address(object, "spec.healthCheckNodePort");
                object.remove(&[SPEC, Field("ports", 1), Field("nodePort", 5)]);
            }
        }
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

/// The `present` object with the contents of the `old` one, for `kubectl replace`.
///
/// An operator would create a deleted Secret or ConfigMap again at once, and a definition would take its resources along.
pub fn replacement(key: &ObjectKey, old: &Object, mut present: Value) -> Option<Value> {
    let mut old = old.clone();
    crate::prepare(key, &mut old);
    let root = old.at(&[]);
    match key.resource.as_str() {
        _ if present["immutable"] == true => return None,
        "secrets" if present["type"] == root.get(Field("type", 3)).text() => {
            present["data"] = root.encoded_entries(Field("data", 2));
        }
        "configmaps" => {
            present["data"] = Value::from_iter(root.entries(Field("data", 2)));
            present["binaryData"] = root.encoded_entries(Field("binaryData", 3));
        }
        ResourceName::DEFINITIONS => {
            let Object::Json(old) = &old else { return None };
            // The server keeps each version in which it may have stored a resource.
            let versions = old[SPEC.0]["versions"].as_array()?;
            let stored = present[STATUS.0]["storedVersions"].as_array()?;
            if !stored
                .iter()
                .all(|name| versions.iter().any(|it| it["name"] == *name))
                || old[SPEC.0]["scope"] != present[SPEC.0]["scope"]
            {
                return None;
            }
            present[SPEC.0] = old[SPEC.0].clone();
        }
        _ => return None,
    }
    let immutable = Field("immutable", if present["kind"] == "Secret" { 5 } else { 4 });
    if root.get(immutable).is_true() {
        present[immutable.0] = true.into();
    }
    // The UID stays, so that the server refuses the file for any later object of that name.
    let metadata = present[METADATA.0].as_object_mut()?;
    metadata.retain(|name, _| !["resourceVersion", "managedFields"].contains(&name.as_str()));
    for map in [LABELS, ANNOTATIONS] {
        metadata.insert(
            map.0.to_owned(),
            Value::from_iter(root.get(METADATA).entries(map)),
        );
    }
    Some(present)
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
        let pull_secrets = Field("imagePullSecrets", 3);
        let automount = Field("automountServiceAccountToken", 4);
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
