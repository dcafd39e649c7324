// SPDX-License-Identifier: Apache-2.0
//! Verifies that the engine created a container as requested. A re-creation rolls back if it did not.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use super::json::{int, is_empty, list, map_get, pairs, text, texts};
use super::references::parse_link;
use super::{CreateRequest, InspectSource, mask_field};

/// Lists the fields in which a container differs from the request that created it. Ignores defaults
/// of the image and engine, runtime state, and the difference between null and empty.
pub fn differing_fields(sent: &CreateRequest, created: &InspectSource) -> Vec<String> {
    let actual = CreateRequest::from_source(created);
    let mut fields = Vec::new();
    for (section, sent, actual) in [
        ("Config", &sent.config, &actual.config),
        ("HostConfig", &sent.host_config, &actual.host_config),
    ] {
        let stored = &created.container[section];
        let keys: BTreeSet<&String> = sent.keys().chain(actual.keys()).collect();
        for key in keys {
            let (requested, without_defaults) = (map_get(sent, key), map_get(actual, key));
            // Podman does not report volumes and exposed ports as requested: volumes appear in `Binds`.
            let is_incomplete =
                !created.engine.podman && lacks_set_entry(key, requested, &stored[key]);
            if is_incomplete || !is_equivalent(key, requested, without_defaults, &stored[key]) {
                let name = format!("{section}.{key}");
                // Mask the values, because they appear in an error message.
                let requested = mask_field(&name, requested);
                let without_defaults = mask_field(&name, without_defaults);
                fields.push(format!(
                    "{name}: requested {requested}, but the engine set {without_defaults}"
                ));
            }
        }
    }
    for endpoint in &sent.endpoints {
        let actual_endpoint = actual.endpoints.iter().find(|candidate| {
            candidate.network == endpoint.network
                || (!candidate.network_id.is_empty() && candidate.network_id == endpoint.network_id)
        });
        let name = format!("NetworkSettings.Networks[{}]", endpoint.network);
        let Some(actual_endpoint) = actual_endpoint else {
            fields.push(format!("{name} is missing"));
            continue;
        };
        for key in differing_settings(&endpoint.settings, &actual_endpoint.settings) {
            fields.push(format!("{name}.{key}"));
        }
    }
    fields
}

fn differing_settings(sent: &Map<String, Value>, actual: &Map<String, Value>) -> Vec<String> {
    let differs = |key: &&String| match key.as_str() {
        // A running container reports a generated address in this field.
        "MacAddress" => false,
        "Aliases" => text_set(map_get(sent, key)) != text_set(map_get(actual, key)),
        _ => !is_same(map_get(sent, key), map_get(actual, key)),
    };
    let keys: BTreeSet<&String> = sent.keys().chain(actual.keys()).collect();
    keys.into_iter().filter(differs).cloned().collect()
}

/// Compares a requested value with the new container's. `stored` is the value in its inspect data,
/// and `without_defaults` omits what the image and the engine supplied.
fn is_equivalent(key: &str, requested: &Value, without_defaults: &Value, stored: &Value) -> bool {
    let is_cleared = |value: &Value| texts(value) == [""];
    if is_same(requested, without_defaults) || requested == stored {
        return true;
    }
    match key {
        // `[""]` clears the entrypoint, and the engine then stores none.
        "Entrypoint" => (is_cleared(requested) || is_empty(requested)) && is_empty(stored),
        // The engine appends the image's variables.
        "Env" if requested.is_array() && stored.is_array() => {
            list(stored).starts_with(list(requested))
        }
        "Binds" => text_set(requested) == text_set(without_defaults),
        // Engines before 25 store "" for an omitted policy, which means "no".
        "RestartPolicy" => restart_policy(requested) == restart_policy(without_defaults),
        // A stored link includes the container's own name, which may have changed.
        "Links" => links(requested) == links(without_defaults),
        "Labels" | "Volumes" | "ExposedPorts" | "Healthcheck" => {
            let (Value::Object(requested), Value::Object(stored)) = (requested, stored) else {
                return false;
            };
            let is_stored = |key: &String| stored.get(key) == requested.get(key);
            // The image may add entries to `stored`, so look for extra keys in `without_defaults`.
            let mut non_default_keys = without_defaults.as_object().into_iter().flat_map(Map::keys);
            let has_unrequested_key = non_default_keys.any(|key| !requested.contains_key(key));
            !has_unrequested_key && requested.keys().all(is_stored)
        }
        "LogConfig" => {
            text(&requested["Type"]) == text(&without_defaults["Type"])
                && is_same(&requested["Config"], &without_defaults["Config"])
        }
        _ => false,
    }
}

/// Whether a requested volume or exposed port is missing. [`is_same`] cannot tell, because every
/// value in these sets is `{}`, which counts as empty.
fn lacks_set_entry(key: &str, requested: &Value, stored: &Value) -> bool {
    matches!(key, "Volumes" | "ExposedPorts")
        && pairs(requested)
            .into_iter()
            .any(|(name, _)| stored.get(name).is_none())
}

/// Compares two values, treating all empty values, such as null and `[]`, as equal.
fn is_same(a: &Value, b: &Value) -> bool {
    a == b || (is_empty(a) && is_empty(b))
}

fn text_set(value: &Value) -> BTreeSet<&str> {
    texts(value).into_iter().collect()
}

fn restart_policy(value: &Value) -> (&str, i64) {
    let name = match text(&value["Name"]) {
        "" => "no",
        name => name,
    };
    (name, int(&value["MaximumRetryCount"]))
}

fn links(value: &Value) -> BTreeSet<(&str, &str)> {
    texts(value).into_iter().map(parse_link).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_real_differences_are_named() {
        let source = |config, host| InspectSource {
            container: json!({"Id": "0123456789abcdef", "Config": config, "HostConfig": host}),
            image: Some(json!({"Id": "sha256:1", "Config": {"Env": ["PATH=/bin"]}})),
            ..InspectSource::default()
        };
        let old = source(
            json!({"Env": ["A=1", "PATH=/bin"], "Labels": {}, "Hostname": "0123456789ab"}),
            json!({"Memory": 5, "MemorySwap": 10, "Dns": [], "Links": ["/a:/old/b"],
                "RestartPolicy": {"Name": "", "MaximumRetryCount": 0}}),
        );
        let sent = CreateRequest::from_source(&old);
        let same = source(
            json!({"Env": ["A=1", "PATH=/bin"], "Labels": null, "Hostname": "0123456789ab"}),
            json!({"Memory": 5, "MemorySwap": 10, "Dns": null, "Links": ["/a:/new/b"],
                "RestartPolicy": {"Name": "no", "MaximumRetryCount": 0}}),
        );
        assert_eq!(differing_fields(&sent, &same), Vec::<String>::new());
        let other = source(
            json!({"Env": ["A=2", "PATH=/bin"]}),
            json!({"Memory": 5, "MemorySwap": -1, "RestartPolicy": {"Name": "always"}}),
        );
        let fields = differing_fields(&sent, &other);
        assert_eq!(fields.len(), 4, "{fields:?}");
        // A new image may already provide the requested value.
        let health = |actual, image_default| InspectSource {
            container: json!({"Id": "0123456789abcdef", "Config": {"Healthcheck": actual}, "HostConfig": {}}),
            image: Some(json!({"Id": "sha256:1", "Config": {"Healthcheck": image_default}})),
            ..InspectSource::default()
        };
        let actual = json!({"Test": ["CMD", "true"], "Retries": 5});
        let sent =
            CreateRequest::from_source(&health(actual.clone(), json!({"Test": ["CMD", "true"]})));
        assert_eq!(
            differing_fields(&sent, &health(actual.clone(), actual)),
            Vec::<String>::new()
        );
    }

    #[test]
    fn a_missing_volume_or_exposed_port_is_named() {
        let source = |config: Value| {
            InspectSource::new(
                json!({"Id": "0123456789abcdef", "Config": config, "HostConfig": {}}),
            )
        };
        let old = source(json!({"Volumes": {"/data": {}}, "ExposedPorts": {"80/tcp": {}}}));
        let sent = CreateRequest::from_source(&old);
        assert_eq!(differing_fields(&sent, &old), Vec::<String>::new());
        let other = source(json!({"ExposedPorts": {"81/tcp": {}}}));
        let fields = differing_fields(&sent, &other);
        assert_eq!(fields.len(), 2, "{fields:?}");
    }
}
