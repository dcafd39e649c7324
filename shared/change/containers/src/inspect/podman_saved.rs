// SPDX-License-Identifier: Apache-2.0

//! Converts the fields in which `podman inspect` differs from Podman's Docker-compatible API.

use serde_json::{Map, Value, json};

use super::CreateRequest;
use super::json::{map_get, pairs, text, to_map};

/// The prefixes of the annotations that Podman adds itself.
const INTERNAL_ANNOTATIONS: [&str; 5] = [
    "io.container.manager",
    "io.kubernetes.cri-o.",
    "io.podman.annotations.",
    "org.opencontainers.image.stopSignal",
    "org.systemd.property.",
];

/// Recognises Podman's output by a field that Docker lacks, or by a mode that Docker rejects.
pub(super) fn is_podman(container: &Value) -> bool {
    let host_config = &container["HostConfig"];
    container.get("OCIRuntime").is_some()
        || host_config["PidMode"] == "private"
        || host_config["UTSMode"] == "private"
}

/// Rootless Podman keeps its files in the user's directories.
pub(super) fn is_rootless(container: &Value) -> bool {
    text(&container["ResolvConfPath"]).starts_with("/run/user/")
        || text(&container["StaticDir"]).contains("/.local/share/containers/")
}

/// Removes the defaults of Podman's own fields, and converts those that have a Docker equivalent.
/// The others stay in the request.
pub(super) fn convert(request: &mut CreateRequest, container: &Value) {
    let (config, host_config) = (&mut request.config, &mut request.host_config);
    let defaults = json!({
        "Cgroups": "default", "HealthLogDestination": "local", "HealthcheckMaxLogCount": 5,
        "HealthcheckMaxLogSize": 500, "HealthcheckOnFailureAction": "none", "Passwd": true,
        "Umask": "0022", "sdNotifyMode": "container",
    });
    // `CreateCommand` and `CgroupManager` describe how Podman was run, so they are always removed.
    config.retain(|key, value| key != "CreateCommand" && defaults.get(key) != Some(value));
    host_config.retain(|key, value| key != "CgroupManager" && defaults.get(key) != Some(value));
    // Podman 4 reports the signal as a number.
    if let Some(signal @ Value::Number(_)) = config.get_mut("StopSignal") {
        *signal = signal.to_string().into();
    }
    if let Some(mode) = host_config.shift_remove("CgroupMode") {
        host_config.insert("CgroupnsMode".to_owned(), mode);
    }
    if let Some(Value::Object(log)) = host_config.get_mut("LogConfig") {
        let mut options = to_map(map_get(log, "Config"));
        for (field, option) in [("Size", "max-size"), ("Tag", "tag"), ("Path", "path")] {
            let value = text(map_get(log, field));
            let is_unset = matches!(value, "" | "0B" | "-1B");
            let is_default_path = value.ends_with("/userdata/ctr.log");
            if !is_unset && !is_default_path {
                options.insert(option.to_owned(), value.into());
            }
        }
        log.insert("Config".to_owned(), options.into());
    }
    let annotations = config.shift_remove("Annotations");
    let annotations = annotations.unwrap_or_else(|| map_get(host_config, "Annotations").clone());
    let mut requested = Map::new();
    for (key, value) in pairs(&annotations) {
        let mut prefixes = INTERNAL_ANNOTATIONS.iter();
        if !prefixes.any(|prefix| key.starts_with(prefix)) {
            requested.insert(key.to_owned(), value.clone());
        }
    }
    host_config.insert("Annotations".to_owned(), Value::Object(requested));
    // Every user namespace is reported as "private". Only the annotation has the requested mode.
    if let Some(mode) = annotations.get("io.podman.annotations.userns") {
        host_config.insert("UsernsMode".to_owned(), mode.clone());
    }
    if map_get(host_config, "UsernsMode") == "private" {
        let why = "the user namespace is omitted, because its mode is not reported; add --userns or --uidmap";
        request.add_loss("HostConfig.UsernsMode", why);
    }
    if !text(&container["Pod"]).is_empty() {
        request.add_loss("Pod", "the command does not add the container to its pod");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inspect::{argv, one_line_command, parse_containers, run_spec};

    /// Returns the command, and the fields that it cannot reproduce.
    fn convert(config: Value, host: Value) -> (String, Vec<String>) {
        let saved = json!([
            {"Id": "0123456789abcdef", "Name": "web", "Image": "1", "OCIRuntime": "crun",
                "BoundingCaps": ["CAP_CHOWN"], "Config": config, "HostConfig": host},
            {"Id": "1", "RootFS": {}},
        ]);
        let source = &parse_containers(saved.to_string().as_bytes(), "x", &[]).unwrap()[0];
        let request = CreateRequest::from_source(source);
        let mut spec = run_spec(&request, &source.engine);
        assert_eq!(argv(&mut spec, false)[0], "podman");
        let lost = spec.losses.into_iter().map(|loss| loss.field).collect();
        (one_line_command(&request, &source.engine), lost)
    }

    #[test]
    fn defaults_are_omitted_and_no_capability_is_added() {
        let (command, lost) = convert(
            json!({"Image": "i", "StopSignal": "SIGTERM", "Umask": "0022",
                "Annotations": {"io.podman.annotations.userns": "keep-id"}}),
            json!({"NetworkMode": "pasta", "PidMode": "private", "UTSMode": "private",
                "UsernsMode": "private", "Runtime": "oci", "CapDrop": []}),
        );
        assert_eq!(
            command,
            "podman run --detach --name web --userns keep-id --network pasta i"
        );
        assert_eq!(lost, [""; 0]);
    }

    #[test]
    fn omitted_settings_are_reported() {
        let (command, lost) = convert(
            json!({"Image": "i", "Umask": "0077"}),
            json!({"UsernsMode": "private"}),
        );
        assert_eq!(command, "podman run --detach --name web --umask 0077 i");
        assert_eq!(lost, ["HostConfig.UsernsMode"]);
    }

    #[test]
    fn podmans_own_settings_have_their_options() {
        let (command, lost) = convert(
            json!({"Image": "i", "sdNotifyMode": "conmon", "Timeout": 30, "Timezone": "UTC"}),
            json!({"Cgroups": "split"}),
        );
        assert_eq!(
            command,
            "podman run --detach --name web --timeout 30 --tz UTC --sdnotify conmon --cgroups split i"
        );
        assert_eq!(lost, [""; 0]);
    }

    #[test]
    fn the_bridge_is_only_the_default_of_root() {
        for (field, path, has_option) in [
            ("StaticDir", "/var/lib/containers/storage/x", false),
            ("StaticDir", "/srv/a/.local/share/containers/x", true),
            ("ResolvConfPath", "/run/user/1001/containers/x", true),
        ] {
            let saved = json!([{"Id": "0123456789abcdef", "Name": "web", "OCIRuntime": "crun", field: path,
                "Config": {"Image": "i"}, "HostConfig": {"NetworkMode": "bridge"}}]);
            let source = &parse_containers(saved.to_string().as_bytes(), "x", &[]).unwrap()[0];
            let command = one_line_command(&CreateRequest::from_source(source), &source.engine);
            assert_eq!(command.contains("--network bridge"), has_option, "{path}");
        }
    }
}
