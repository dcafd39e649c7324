// SPDX-License-Identifier: Apache-2.0
//! Masks the secrets in a create request for `--redact`.

use serde_json::Value;

use super::value::{mask_field, mask_words};
use crate::inspect::CreateRequest;
use crate::inspect::json::{list, map_get, texts};

/// Masks likely secrets in every field, including unknown fields, and returns their number.
pub fn redact(request: &mut CreateRequest) -> usize {
    let entrypoint = map_get(&request.config, "Entrypoint").clone();
    let mut count = 0;
    let mut mask = |field: &str, value: &mut Value| {
        let new = match field {
            "Config.Cmd" => mask_command(&entrypoint, value),
            _ => mask_field(field, value),
        };
        count += count_changes(value, &new);
        *value = new;
    };
    for (section, map) in [
        ("Config", &mut request.config),
        ("HostConfig", &mut request.host_config),
    ] {
        for (key, value) in map {
            mask(&format!("{section}.{key}"), value);
        }
    }
    for endpoint in &mut request.endpoints {
        for (key, value) in &mut endpoint.settings {
            mask(key, value);
        }
    }
    count
}

/// Masks `Config.Cmd`. The entrypoint decides what its options mean, such as `-p` for `mysql`.
pub(in crate::inspect) fn mask_command(entrypoint: &Value, command: &Value) -> Value {
    if !command.is_array() {
        return mask_field("Config.Cmd", command);
    }
    let entrypoint = texts(entrypoint);
    let words = entrypoint.iter().copied().chain(texts(command));
    let masked = mask_words(words, /* depth */ 0);
    masked.into_iter().skip(entrypoint.len()).collect()
}

/// Counts the differing leaves of two values with the same shape.
fn count_changes(old: &Value, new: &Value) -> usize {
    match (old, new) {
        (Value::Object(map), Value::Object(_)) => map
            .iter()
            .map(|(key, value)| count_changes(value, &new[key]))
            .sum(),
        (Value::Array(_), Value::Array(_)) => list(old)
            .iter()
            .zip(list(new))
            .map(|(old, new)| count_changes(old, new))
            .sum(),
        _ => usize::from(old != new),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_entrypoint_determines_which_options_hold_passwords() {
        let mut request = CreateRequest::default();
        let config =
            json!({"Entrypoint": ["mysqldump", "-uroot"], "Cmd": ["-phunter2", "-p", "--all"]});
        request.config = config.as_object().cloned().unwrap_or_default();
        assert_eq!(redact(&mut request), 1);
        assert_eq!(request.config["Cmd"], json!(["-pREDACTED", "-p", "--all"]));
    }

    #[test]
    fn secrets_are_masked_and_counted() {
        let mut request = CreateRequest::default();
        let config = json!({
            "Env": ["DB_PASSWORD=hunter2", "A=1", "URL=postgres://me:hunter2@db/x", "EMPTY_TOKEN="],
            "Cmd": ["--token", "hunter2", "--api-key=hunter2", "--port", "1"],
            "Entrypoint": null,
            "Labels": {"app.secret": "hunter2", "b": "c"},
            "Healthcheck": {"Test": ["CMD-SHELL", "curl http://me:hunter2@localhost"]},
        });
        request.config = config.as_object().cloned().unwrap_or_default();
        let host = json!({
            "LogConfig": {"Type": "splunk", "Config": {"splunk-token": "hunter2"}},
            "Mounts": [{"VolumeOptions": {"DriverConfig": {"Options": {"o": "username=u,password=hunter2"}}}}],
            "SomethingNew": {"Token": "hunter2"},
            "Binds": ["/a:/b:ro", "v:/c"], "SecurityOpt": ["seccomp={\"names\": [\"add_key\"]}"],
        });
        request.host_config = host.as_object().cloned().unwrap_or_default();
        let same = ["Binds", "SecurityOpt"].map(|key| request.host_config[key].clone());
        assert_eq!(redact(&mut request), 9);
        let after = ["Binds", "SecurityOpt"].map(|key| request.host_config[key].clone());
        assert_eq!(after, same);
        let text = format!("{request:?}");
        assert!(!text.contains("hunter2"), "{text}");
        let text = Value::Object(request.config).to_string();
        assert!(text.contains("postgres://me:REDACTED@db/x") && text.contains("A=1"));
        assert!(text.contains("\"Entrypoint\":null"), "{text}");
    }
}
