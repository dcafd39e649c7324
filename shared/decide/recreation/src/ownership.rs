// SPDX-License-Identifier: Apache-2.0

//! Returns an object to its owners, and its fields to their managers.
//!
//! A creation gives every field to its own manager. Helm and server-side apply could then change or remove none.

use std::collections::BTreeMap;

use kube_objects::object::{Edit, Field, Part};
use kube_objects::{FIELD_MANAGER, Object, ObjectKey, ResourceName};
use serde_json::{Value, json};

use crate::fields::{MANAGED_FIELDS, METADATA, OWNERS, REFERENCED_KIND, REFERENCED_UID};

/// For the old UID of each owner that exists, its present one.
pub type NewUids = BTreeMap<String, String>;

pub struct Owner {
    pub api_version: String,
    pub kind: String,
    pub name: String,
    pub uid: String,
    pub is_controller: bool,
    pub blocks_deletion: bool,
}

impl Owner {
    pub fn group(&self) -> &str {
        self.api_version.split_once('/').map_or("", |it| it.0)
    }
}

pub fn all_owners(object: &Object) -> Vec<Owner> {
    let references = object.at(&[METADATA]).all(OWNERS).into_iter();
    Vec::from_iter(references.map(|it| Owner {
        api_version: it.get(Field("apiVersion", 5)).text().to_owned(),
        kind: it.get(REFERENCED_KIND).text().to_owned(),
        name: it.get(Field("name", 3)).text().to_owned(),
        uid: it.get(REFERENCED_UID).text().to_owned(),
        is_controller: it.get(Field("controller", 6)).is_true(),
        blocks_deletion: it.get(Field("blockOwnerDeletion", 7)).is_true(),
    }))
}

/// The owners that the object gets back. A StatefulSet adopts its claims itself.
pub fn owners(key: &ObjectKey, object: &Object) -> Vec<Owner> {
    let mut owners = all_owners(object);
    owners.retain(|it| key.resource.as_str() != ResourceName::CLAIMS || it.kind != "StatefulSet");
    owners
}

/// Replaces each owner's old UID, and drops the other references, for which the garbage collector would delete it.
pub fn set_owners(object: &mut Object, new_uids: &NewUids) {
    object.remove_if(&[METADATA, OWNERS], |it| {
        !new_uids.contains_key(it.get(REFERENCED_UID).text())
    });
    object.edit(&[METADATA, OWNERS, REFERENCED_UID], &|old| {
        new_uids
            .get(old.text())
            .cloned()
            .map_or(Edit::Keep, Edit::Text)
    });
}

fn list(metadata: &Value, field: Field) -> &[Value] {
    metadata[field.0].as_array().map_or(&[], Vec::as_slice)
}

/// Whether we have created this object, and have not handed its fields over yet.
pub fn is_unfinished(metadata: &Value) -> bool {
    list(metadata, MANAGED_FIELDS)
        .iter()
        .any(|it| it["manager"] == FIELD_MANAGER)
}

/// The next change to the `metadata` of the object that was created from `old`. The owners come in a patch of their
/// own, because a patch also becomes the manager of what it changes.
pub fn next_patch(old: &Object, metadata: &Value, new_uids: &NewUids) -> Option<Value> {
    let present = list(metadata, OWNERS);
    let has_controller = present.iter().any(|it| it["controller"] == true);
    let mut references = present.to_vec();
    for owner in all_owners(old) {
        if let Some(uid) = new_uids.get(&owner.uid)
            && present.iter().all(|it| it["uid"] != **uid)
            && !(owner.is_controller && has_controller)
        {
            let mut reference = json!({"apiVersion": owner.api_version, "kind": owner.kind, "name": owner.name, "uid": uid});
            for (field, is_set) in [
                ("controller", owner.is_controller),
                ("blockOwnerDeletion", owner.blocks_deletion),
            ] {
                if is_set {
                    reference[field] = true.into();
                }
            }
            references.push(reference);
        }
    }
    if references.len() > present.len() {
        return Some(json!({OWNERS.0: references}));
    }

    let old_entries = old.at(&[METADATA]).all(MANAGED_FIELDS).into_iter();
    let mut old_entries = Vec::from_iter(old_entries.filter_map(|it| entry_of(it, new_uids)));
    old_entries.retain(|it| it["subresource"] != "status" && it["manager"] != FIELD_MANAGER);
    if old_entries.is_empty() || !is_unfinished(metadata) {
        return None;
    }
    // A controller may have written since the creation.
    let mut entries = list(metadata, MANAGED_FIELDS).to_vec();
    entries.retain(|it| it["manager"] != FIELD_MANAGER);
    for entry in old_entries {
        let is_same = |it: &&mut Value| {
            ["manager", "operation", "subresource"]
                .iter()
                .all(|field| it[field] == entry[field])
                && (it["operation"] == "Apply" || it["apiVersion"] == entry["apiVersion"])
        };
        match entries.iter_mut().find(is_same) {
            Some(newer) => unite(&mut newer["fieldsV1"], &entry["fieldsV1"]),
            None => entries.push(entry),
        }
    }
    Some(json!({MANAGED_FIELDS.0: entries}))
}

fn entry_of(part: Part<'_>, new_uids: &NewUids) -> Option<Value> {
    let mut entry = json!({});
    for field in [
        Field("manager", 1),
        Field("operation", 2),
        Field("apiVersion", 3),
        Field("fieldsType", 6),
        Field("subresource", 8),
    ] {
        if !part.get(field).text().is_empty() {
            entry[field.0] = part.get(field).text().into();
        }
    }
    let mut fields = match part.get(Field("fieldsV1", 7)) {
        Part::Json(value) => value.to_string(),
        raw => raw.get(Field("Raw", 1)).text().to_owned(),
    };
    // The key of an owner reference is its UID.
    for (old, new) in new_uids {
        fields = fields.replace(old, new);
    }
    entry["fieldsV1"] = serde_json::from_str(&fields).ok()?;
    Some(entry)
}

fn unite(fields: &mut Value, more: &Value) {
    if let (Some(fields), Some(more)) = (fields.as_object_mut(), more.as_object()) {
        for (name, children) in more {
            unite(fields.entry(name).or_insert(json!({})), children);
        }
    }
}
