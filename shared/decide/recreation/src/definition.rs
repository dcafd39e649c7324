// SPDX-License-Identifier: Apache-2.0

//! An API server stores custom resource definitions as v1beta1, which it has not accepted since Kubernetes 1.22.

use kube_objects::Object;
use serde_json::{Map, Value, json};

/// The settings that v1beta1 keeps at the top if all versions share them, each with its name in a version.
const SHARED: [(&str, &str); 4] = [
    ("validation", "schema"),
    ("subresources", "subresources"),
    ("additionalPrinterColumns", "additionalPrinterColumns"),
    ("selectableFields", "selectableFields"),
];

pub(crate) fn upgrade(object: &mut Object) {
    let Some(version) = object
        .api_version()
        .strip_suffix("beta1")
        .map(str::to_owned)
    else {
        return;
    };
    let Object::Json(Value::Object(root)) = object else {
        return;
    };
    root.insert("apiVersion".to_owned(), version.into());
    root.remove("status");
    // An APIService differs only in its version.
    let Some(Value::Object(spec)) = root.get_mut("spec").filter(|it| it["versions"].is_array())
    else {
        return;
    };
    spec.remove("version");
    spec.retain(|name, it| name != "preserveUnknownFields" || *it == true);
    let shared = SHARED.map(|(old, new)| spec.remove(old).map(|value| (new.to_owned(), value)));
    for version in objects_in(spec, "versions") {
        version.extend(shared.iter().flatten().cloned());
        for column in objects_in(version, "additionalPrinterColumns") {
            let path = column.remove("JSONPath");
            column.extend(path.map(|it| ("jsonPath".to_owned(), it)));
        }
    }
    if let Some(Value::Object(conversion)) = spec.get_mut("conversion")
        && let Some(client) = conversion.remove("webhookClientConfig")
    {
        let webhook = json!({"clientConfig": client, "conversionReviewVersions": conversion.remove("conversionReviewVersions")});
        conversion.insert("webhook".to_owned(), webhook);
    }
}

fn objects_in<'a>(
    parent: &'a mut Map<String, Value>,
    list: &str,
) -> impl Iterator<Item = &'a mut Map<String, Value>> {
    parent
        .get_mut(list)
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
        .filter_map(Value::as_object_mut)
}
