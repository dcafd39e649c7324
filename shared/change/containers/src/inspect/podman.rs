// SPDX-License-Identifier: Apache-2.0

//! Adapts Podman's inspect data, which reports defaults in fields that Docker leaves empty.

use serde_json::{Map, Value, json};

use super::json::{insert_nested, int, is_true, list, map_get, text, texts};
use super::paths::is_generated_volume_name;
use super::{Endpoint, InspectSource};

/// Podman's defaults, from containers.conf(5).
const DEFAULT_SHM_BYTES: i64 = 65_536_000;
const DEFAULT_ULIMITS: [(&str, i64); 2] = [("nofile", 1_048_576), ("nproc", 32_768)];
/// The capabilities that Docker grants by default and Podman does not.
const DOCKER_ONLY_CAPABILITIES: [&str; 3] = ["AUDIT_WRITE", "MKNOD", "NET_RAW"];

/// Removes Podman's defaults from a request, and converts its values to Docker's.
pub(super) fn subtract_defaults(
    config: &mut Map<String, Value>,
    host_config: &mut Map<String, Value>,
    endpoints: &[Endpoint],
    source: &InspectSource,
) {
    config.insert("Env".to_owned(), user_environment(source));
    let image = source.image_config();
    for (key, default) in [
        ("WorkingDir", "/"),
        ("StopSignal", "15"),
        ("StopSignal", "SIGTERM"),
    ] {
        if text(&image[key]).is_empty() && text(map_get(config, key)) == default {
            config.shift_remove(key);
        }
    }
    // Podman reports unset swappiness as -1 with a memory limit, and as 0 without one.
    let limits = ["Memory", "MemoryReservation", "MemorySwap", "KernelMemory"];
    if limits.iter().all(|key| int(map_get(host_config, key)) == 0)
        && int(map_get(host_config, "MemorySwappiness")) == 0
    {
        host_config.insert("MemorySwappiness".to_owned(), Value::Null);
    }
    for (key, default) in [
        ("UTSMode", "private"),
        ("PidMode", "private"),
        ("IpcMode", "shareable"),
        ("Runtime", "oci"),
        ("UsernsMode", "private"),
    ] {
        if text(map_get(host_config, key)) == default {
            host_config.insert(key.to_owned(), json!(""));
        }
    }
    if int(map_get(host_config, "ShmSize")) == DEFAULT_SHM_BYTES {
        host_config.insert("ShmSize".to_owned(), json!(0));
    }
    if int(map_get(host_config, "NanoCpus")) != 0 {
        // Podman also reports the values derived from --cpus, but rejects both together.
        for key in ["CpuPeriod", "CpuQuota"] {
            host_config.insert(key.to_owned(), json!(0));
        }
    }
    convert_capabilities(host_config, source);
    let mut ulimits = Vec::new();
    for ulimit in list(map_get(host_config, "Ulimits")) {
        let constant = text(&ulimit["Name"]);
        let name = constant.trim_start_matches("RLIMIT_").to_lowercase();
        let (soft, hard) = (int(&ulimit["Soft"]), int(&ulimit["Hard"]));
        let is_default = soft == hard && DEFAULT_ULIMITS.contains(&(name.as_str(), soft));
        if !is_default {
            ulimits.push(json!({ "Name": name, "Soft": soft, "Hard": hard }));
        }
    }
    host_config.insert("Ulimits".to_owned(), json!(ulimits));
    // Podman reports "bridge" for any user-defined network, so use the first network's name.
    let mode = text(map_get(host_config, "NetworkMode"));
    let is_on_bridge = endpoints.iter().any(|endpoint| endpoint.network == mode);
    if mode == "bridge"
        && !is_on_bridge
        && let Some(first) = endpoints.first()
    {
        let name = json!(first.network);
        host_config.insert("NetworkMode".to_owned(), name);
    }
    // The test `NONE` disables the health check, so its other settings have no effect.
    if let Some(health) = config.get_mut("Healthcheck").and_then(Value::as_object_mut)
        && texts(map_get(health, "Test")) == ["NONE"]
    {
        health.retain(|key, _| key == "Test");
    }
}

/// Recovers the values of `--cap-add` and `--cap-drop`. Podman 4.3 lists each of
/// [`DOCKER_ONLY_CAPABILITIES`] as dropped unless the user added it. Newer versions do not list
/// them by default, so absence from `CapDrop` alone does not show that the user added one.
fn convert_capabilities(host_config: &mut Map<String, Value>, source: &InspectSource) {
    let unprefixed = |name: &str| name.trim_start_matches("CAP_").to_owned();
    let has_cap = |names: &[&str], name: &str| names.iter().any(|other| unprefixed(other) == name);
    let is_docker_only =
        |name: &&str| DOCKER_ONLY_CAPABILITIES.contains(&unprefixed(name).as_str());
    let mut dropped = texts(map_get(host_config, "CapDrop"));
    let mut added = texts(map_get(host_config, "CapAdd"));
    // `BoundingCaps` lists the granted capabilities. Without it, a dropped Docker-only capability shows
    // that this Podman reports like 4.3, so the ones that it does not list as dropped were added.
    let may_be_granted = |name: &str| match source.container.get("BoundingCaps") {
        Some(granted) => has_cap(&texts(granted), name),
        None => dropped.iter().any(is_docker_only),
    };
    if !is_true(map_get(host_config, "Privileged")) {
        for name in DOCKER_ONLY_CAPABILITIES {
            if may_be_granted(name) && !has_cap(&dropped, name) && !has_cap(&added, name) {
                added.push(name);
            }
        }
    }
    dropped.retain(|name| !is_docker_only(name));
    let (dropped, added) = (json!(dropped), json!(added));
    host_config.insert("CapDrop".to_owned(), dropped);
    host_config.insert("CapAdd".to_owned(), added);
}

/// Returns the user's variables. Podman mixes its own among them, in no fixed order.
fn user_environment(source: &InspectSource) -> Value {
    let config = &source.container["Config"];
    let inherited = texts(&source.image_config()["Env"]);
    let hostname = format!("HOSTNAME={}", text(&config["Hostname"]));
    // With `--uts host`, HOSTNAME is the name of the engine's machine.
    let machine_name = source.engine.host_name.as_deref().unwrap_or_default();
    let host_variable = format!("HOSTNAME={machine_name}");
    let podman_defaults = [
        "container=podman",
        "container=oci",
        "TERM=xterm",
        "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
        hostname.as_str(),
        host_variable.as_str(),
    ];
    let mut user_env = texts(&config["Env"]);
    user_env.retain(|entry| !podman_defaults.contains(entry) && !inherited.contains(entry));
    json!(user_env)
}

/// Requests new anonymous volumes. Podman lists the old ones in `Binds` under generated names.
pub(super) fn request_fresh_volumes(
    config: &mut Map<String, Value>,
    host_config: &mut Map<String, Value>,
    source: &InspectSource,
) {
    let image_volumes = &source.image_config()["Volumes"];
    let mut remaining_binds = Vec::new();
    for bind in texts(map_get(host_config, "Binds")) {
        let mut parts = bind.split(':');
        let name = parts.next().unwrap_or_default();
        let destination = parts.next().unwrap_or_default();
        if !is_generated_volume_name(name) {
            remaining_binds.push(bind.to_owned());
        } else if image_volumes.get(destination).is_none() {
            insert_nested(config, "Volumes", destination, json!({}));
        }
    }
    host_config.insert("Binds".to_owned(), json!(remaining_binds));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_capability_is_added_only_with_evidence() {
        for (container, dropped, added) in [
            (json!({}), json!([]), json!([])),
            (
                json!({}),
                json!(["AUDIT_WRITE", "MKNOD"]),
                json!(["NET_RAW"]),
            ),
            (
                json!({"BoundingCaps": ["CAP_MKNOD"]}),
                json!([]),
                json!(["MKNOD"]),
            ),
        ] {
            let source = InspectSource::new(container);
            let mut host = Map::from_iter([("CapDrop".to_owned(), dropped)]);
            convert_capabilities(&mut host, &source);
            assert_eq!(host["CapAdd"], added);
        }
    }
}
