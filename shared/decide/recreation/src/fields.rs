// SPDX-License-Identifier: Apache-2.0

//! The fields that all kinds share, from `generated.proto` in kubernetes/apimachinery.

use kube_objects::Object;
use kube_objects::object::Field;

pub const METADATA: Field = Field("metadata", 1);
pub const SPEC: Field = Field("spec", 2);
pub const STATUS: Field = Field("status", 3);

pub const UID: Field = Field("uid", 5);
pub const LABELS: Field = Field("labels", 11);
pub const ANNOTATIONS: Field = Field("annotations", 12);
pub const OWNERS: Field = Field("ownerReferences", 13);
pub const FINALIZERS: Field = Field("finalizers", 14);
pub const MANAGED_FIELDS: Field = Field("managedFields", 17);
pub const SET_BY_SERVER: [Field; 8] = [
    MANAGED_FIELDS,
    Field("selfLink", 4),
    UID,
    Field("resourceVersion", 6),
    Field("generation", 7),
    Field("creationTimestamp", 8),
    Field("deletionTimestamp", 9),
    Field("deletionGracePeriodSeconds", 10),
];

/// In a reference to another object.
pub const REFERENCED_KIND: Field = Field("kind", 1);
pub const REFERENCED_UID: Field = Field("uid", 4);

pub fn uid_of(object: &Object) -> &str {
    object.at(&[METADATA, UID]).text()
}

/// A label or an annotation.
pub fn entry<'o>(object: &'o Object, map: Field, name: &str) -> Option<&'o str> {
    let entries = object.at(&[METADATA]).entries(map);
    entries.into_iter().find(|it| it.0 == name).map(|it| it.1)
}
