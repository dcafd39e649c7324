// SPDX-License-Identifier: Apache-2.0
//! The `docker run` options for devices, GPUs and the runtime.

use serde_json::Value;

use super::client;
use super::gpus;
use super::view::{OptionFamily, RequestView};
use crate::inspect::json::{list, text, texts};
use crate::inspect::spec::RunSpec;

pub(super) const FAMILY: OptionFamily = OptionFamily {
    fields: &[
        "HostConfig.Devices",
        "HostConfig.DeviceCgroupRules",
        "HostConfig.DeviceRequests",
        "HostConfig.Runtime",
    ],
    emit,
};

/// Adds the device options, and `--runtime` unless it is the engine's default.
fn emit(view: &RequestView<'_>, spec: &mut RunSpec) {
    for device in list(view.host_config("Devices")) {
        match device_value(device) {
            Ok(word) => spec.add_option("--device", word, "HostConfig.Devices"),
            Err(why) => spec.add_loss("HostConfig.Devices", why),
        }
    }
    for rule in texts(view.host_config("DeviceCgroupRules")) {
        let field = "HostConfig.DeviceCgroupRules";
        if client::accepts_device_rule(rule) {
            spec.add_option("--device-cgroup-rule", rule, field);
        } else {
            spec.add_loss(field, format!("docker rejects the rule {rule:?}"));
        }
    }
    for request in list(view.host_config("DeviceRequests")) {
        gpus::emit(request, spec);
    }
    let runtime = text(view.host_config("Runtime"));
    let default = view.facts.default_runtime.as_deref().unwrap_or("runc");
    if !runtime.is_empty() && runtime != default {
        spec.add_option("--runtime", runtime, "HostConfig.Runtime");
    }
}

/// Formats a device for `--device` and Compose, or explains why that is impossible.
pub(in crate::inspect) fn device_value(device: &Value) -> Result<String, String> {
    let host_path = text(&device["PathOnHost"]);
    let container_path = text(&device["PathInContainer"]);
    let mode = text(&device["CgroupPermissions"]);
    let is_valid = container_path.starts_with('/')
        && !host_path.is_empty()
        && !mode.is_empty()
        && !format!("{host_path}{container_path}").contains(':');
    if container_path.is_empty() && mode.is_empty() {
        // A Windows device has only a host path.
        Ok(host_path.to_owned())
    } else if is_valid {
        // Write all three parts, because docker reads a second part such as "rw" as the mode.
        Ok(format!("{host_path}:{container_path}:{mode}"))
    } else {
        Err(format!(
            "no option can express {host_path:?} at {container_path:?} with {mode:?}"
        ))
    }
}
