// SPDX-License-Identifier: Apache-2.0
//! Predicts the effect of `--image` on a container's settings.

use serde_json::{Map, Value, json};

use crate::inspect::json::{is_empty, map_get, to_map};
use crate::inspect::merge::{CommandLine, merge_command, merge_env, strings};
use crate::inspect::{CreateRequest, InspectSource};

/// Predicts a container's inspect data on another image, by merging the request with that image as
/// the engine does (moby `daemon/commit.go`, `merge`).
pub fn predict_with_image(
    source: &InspectSource,
    request: &CreateRequest,
    image: &Value,
) -> InspectSource {
    let defaults = &image["Config"];
    let mut predicted = source.clone();
    if let Some(container) = predicted.container.as_object_mut() {
        container.insert("Image".to_owned(), image["Id"].clone());
    }
    if let Some(config) = predicted.config_mut() {
        config.insert("Image".to_owned(), json!(request.image));
        for (key, value) in merge_config(&request.config, defaults) {
            let before = map_get(config, key);
            // Treat null, empty and absent values as equal.
            if !(is_empty(before) && is_empty(&value)) {
                config.insert(key.to_owned(), value);
            }
        }
    }
    predicted.image = Some(image.clone());
    predicted
}

/// Merges the fields of `Config` that an image can provide.
fn merge_config(requested: &Map<String, Value>, defaults: &Value) -> Vec<(&'static str, Value)> {
    let mut fields = Vec::new();
    for key in ["User", "WorkingDir", "StopSignal", "Shell"] {
        let user_value = map_get(requested, key);
        let value = if is_empty(user_value) {
            &defaults[key]
        } else {
            user_value
        };
        fields.push((key, value.clone()));
    }
    for key in ["Labels", "Volumes", "ExposedPorts", "Healthcheck"] {
        let mut merged = to_map(&defaults[key]);
        merged.extend(to_map(map_get(requested, key)));
        fields.push((key, Value::Object(merged)));
    }
    let list = |value: &Value| strings(value).unwrap_or_default();
    let environment = merge_env(&list(map_get(requested, "Env")), &list(&defaults["Env"]));
    fields.push(("Env", json!(environment)));
    let user_line = CommandLine::new(map_get(requested, "Entrypoint"), map_get(requested, "Cmd"));
    let image_line = CommandLine::new(&defaults["Entrypoint"], &defaults["Cmd"]);
    let merged = merge_command(&user_line, &image_line);
    fields.push(("Entrypoint", json!(merged.entrypoint)));
    fields.push(("Cmd", json!(merged.cmd)));
    fields
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inspect::diff;

    #[test]
    fn inherited_settings_come_from_the_new_image() {
        let old = json!({"Id": "sha256:1", "Config": {
            "Env": ["PATH=/bin", "V=1"], "Cmd": ["old"], "User": "1", "Labels": {"of": "old"}}});
        let new = json!({"Id": "sha256:2", "Config": {
            "Env": ["PATH=/bin", "V=2"], "Cmd": ["new"], "Entrypoint": ["/e"], "WorkingDir": "/w"}});
        let source = InspectSource {
            container: json!({"Id": "0123456789abcdef", "Image": "sha256:1", "HostConfig": {}, "Config": {
                "Hostname": "0123456789ab", "Image": "i:1", "User": "1", "Cmd": ["old"],
                "Env": ["A=1", "PATH=/bin", "V=1"], "Labels": {"of": "old", "my": "own"}}}),
            image: Some(old.clone()),
            ..InspectSource::default()
        };
        let mut request = CreateRequest::from_source(&source);
        assert_eq!(
            diff(&source, &predict_with_image(&source, &request, &old)),
            []
        );
        request.image = "i:2".to_owned();
        let differences = diff(&source, &predict_with_image(&source, &request, &new));
        let fields: Vec<&str> = differences
            .iter()
            .map(|difference| difference.field.as_str())
            .collect();
        let expected = [
            "Config.Cmd",
            "Config.Entrypoint",
            "Config.Env[V]",
            "Config.Image",
            "Config.Labels[of]",
            "Config.User",
            "Config.WorkingDir",
            "Image",
        ];
        assert_eq!(fields, expected);
    }
}
