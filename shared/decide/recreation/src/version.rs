// SPDX-License-Identifier: Apache-2.0

//! An API server can store a kind in a version that it does not serve, and accepts only those that it does.

use kube_objects::object::Field;
use kube_objects::{Object, ObjectKey};
use serde_json::Value;

use crate::fields::SPEC;

/// Whether the stored fields mean the same in the versions that follow. A custom resource comes with its `definition`.
///
/// Kubernetes promotes the last beta version of a kind unchanged, with these exceptions.
pub fn keeps_its_meaning(key: &ObjectKey, object: &Object, definition: Option<&Value>) -> bool {
    if let Some(definition) = definition {
        return definition["spec"]["conversion"]["strategy"] == "None";
    }
    let version = object.api_version();
    match key.resource.plural() {
        "ingresses" | "endpointslices" | "certificatesigningrequests" => false,
        "horizontalpodautoscalers" => version.ends_with("v2beta2"),
        // An empty selector matched no pod, and now matches all.
        "poddisruptionbudgets" => {
            let selector = object.at(&[SPEC, Field("selector", 2)]);
            !selector.entries(Field("matchLabels", 1)).is_empty()
                || !selector.all(Field("matchExpressions", 2)).is_empty()
        }
        "resourceclaims" | "resourceclaimtemplates" | "resourceslices" => {
            version.ends_with("v1beta2")
        }
        _ => version.contains("beta"),
    }
}
