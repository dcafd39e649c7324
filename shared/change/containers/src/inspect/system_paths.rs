// SPDX-License-Identifier: Apache-2.0

//! Distinguishes an engine's default masked and read-only paths from those that a client chose.

use serde_json::{Map, Value};

use super::json::{map_get, texts};

pub(super) const EXTRA_PATHS_NOTE: &str =
    "it contains paths that are not known engine defaults, and no option sets individual paths";

/// How `MaskedPaths` and `ReadonlyPaths` differ from the engine's defaults.
#[derive(Default)]
pub(super) struct SystemPaths {
    /// Both are empty lists.
    pub(super) unconfined: bool,
    /// The fields that a client set: they lack a default path or have one outside /proc and /sys.
    pub(super) custom_fields: Vec<&'static str>,
    /// The fields with unknown extra paths, which a client or a newer engine may have added.
    pub(super) extended_fields: Vec<&'static str>,
}

/// The defaults since Docker 18.09 (moby `oci/defaults.go`). Later versions only add to them.
const DEFAULT_MASKED: [&str; 7] = [
    "/proc/acpi",
    "/proc/kcore",
    "/proc/keys",
    "/proc/latency_stats",
    "/proc/timer_list",
    "/proc/scsi",
    "/sys/firmware",
];
const DEFAULT_READONLY: [&str; 5] = [
    "/proc/bus",
    "/proc/fs",
    "/proc/irq",
    "/proc/sys",
    "/proc/sysrq-trigger",
];
/// The additional defaults of other versions, as prefixes: the last one matches `cpu0`, `cpu1` and so on.
const OTHER_DEFAULTS: [&str; 8] = [
    "/proc/asound",
    "/proc/interrupts",
    "/proc/sched_debug",
    "/proc/timer_stats",
    "/sys/dev/block",
    "/sys/devices/virtual/powercap",
    "/sys/fs/selinux",
    "/sys/devices/system/cpu/cpu",
];

/// Removes the default lists, so that another engine can apply its own.
pub(super) fn subtract_system_paths(host_config: &mut Map<String, Value>) {
    let paths = system_paths_of(host_config);
    if paths.unconfined {
        return;
    }
    for (field, key) in [
        ("HostConfig.MaskedPaths", "MaskedPaths"),
        ("HostConfig.ReadonlyPaths", "ReadonlyPaths"),
    ] {
        let keep = paths.custom_fields.contains(&field) || paths.extended_fields.contains(&field);
        if let Some(value) = host_config.get_mut(key).filter(|_| !keep) {
            *value = Value::Null;
        }
    }
}

/// Compares both path lists with the known defaults. A null list means the engine's default.
pub(super) fn system_paths_of(host_config: &Map<String, Value>) -> SystemPaths {
    let host = |key: &str| map_get(host_config, key);
    let (masked, readonly) = (host("MaskedPaths"), host("ReadonlyPaths"));
    let is_empty_list = |value: &Value| value.as_array().is_some_and(Vec::is_empty);
    let mut result = SystemPaths {
        unconfined: is_empty_list(masked) && is_empty_list(readonly),
        ..SystemPaths::default()
    };
    for (field, value, defaults) in [
        ("HostConfig.MaskedPaths", masked, &DEFAULT_MASKED[..]),
        ("HostConfig.ReadonlyPaths", readonly, &DEFAULT_READONLY),
    ] {
        if result.unconfined || value.is_null() {
            continue;
        }
        let paths = texts(value);
        let is_known = |path: &&str| {
            defaults.contains(path) || OTHER_DEFAULTS.iter().any(|prefix| path.starts_with(prefix))
        };
        let is_kernel_path = |path: &&str| path.starts_with("/proc/") || path.starts_with("/sys/");
        if !defaults.iter().all(|path| paths.contains(path)) || !paths.iter().all(is_kernel_path) {
            result.custom_fields.push(field);
        } else if !paths.iter().all(is_known) {
            result.extended_fields.push(field);
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_custom_paths_stay_in_the_request() {
        let remaining = |masked: Value, readonly: Value| {
            let host = json!({ "MaskedPaths": masked, "ReadonlyPaths": readonly });
            let mut host_config = host.as_object().cloned().unwrap_or_default();
            subtract_system_paths(&mut host_config);
            let value_of = |key| host_config[key].clone();
            (value_of("MaskedPaths"), value_of("ReadonlyPaths"))
        };
        let none = (Value::Null, Value::Null);
        assert_eq!(
            remaining(json!(DEFAULT_MASKED), json!(DEFAULT_READONLY)),
            none
        );
        assert_eq!(remaining(Value::Null, Value::Null), none);
        assert_eq!(remaining(json!([]), json!([])), (json!([]), json!([])));
        let chosen = json!(["/proc/kcore"]);
        assert_eq!(
            remaining(chosen.clone(), json!(DEFAULT_READONLY)),
            (chosen, Value::Null)
        );
    }
}
