// SPDX-License-Identifier: Apache-2.0

//! The `docker run` options for privileges, namespaces and kernel settings. A loss is a setting
//! that no option can reproduce. `view.facts` describes the engine, and `client` has the docker CLI's rules.

use serde_json::Value;

use super::client;
use super::identity::add_key_value_option;
use super::view::{OptionFamily, RequestView};
use crate::inspect::json::{is_true, pairs, text, texts};
use crate::inspect::spec::RunSpec;
use crate::inspect::system_paths::{EXTRA_PATHS_NOTE, system_paths_of};

pub(super) const FAMILY: OptionFamily = OptionFamily {
    fields: &[
        "HostConfig.Privileged",
        "HostConfig.CapAdd",
        "HostConfig.CapDrop",
        "HostConfig.SecurityOpt",
        "HostConfig.MaskedPaths",
        "HostConfig.ReadonlyPaths",
        "HostConfig.GroupAdd",
        "HostConfig.UsernsMode",
        "HostConfig.UTSMode",
        "HostConfig.IpcMode",
        "HostConfig.PidMode",
        "HostConfig.CgroupnsMode",
        "HostConfig.Isolation",
        "HostConfig.ReadonlyRootfs",
        "HostConfig.Sysctls",
    ],
    emit,
};

/// Adds the privilege, namespace and sysctl options, omitting namespace modes that are the default.
fn emit(view: &RequestView<'_>, spec: &mut RunSpec) {
    let privileged = is_true(view.host_config("Privileged"));
    if privileged {
        spec.add_switch("--privileged", "HostConfig.Privileged");
    }
    for (option, field) in [
        ("--cap-add", "HostConfig.CapAdd"),
        ("--cap-drop", "HostConfig.CapDrop"),
        ("--group-add", "HostConfig.GroupAdd"),
    ] {
        for value in texts(view.field(field)) {
            spec.add_option(option, value, field);
        }
    }
    for value in texts(view.host_config("SecurityOpt")) {
        add_security_option(value, spec);
    }
    // The CLI sends `systempaths=unconfined` as empty lists in `MaskedPaths` and `ReadonlyPaths`. Any other
    // change to those lists is a loss. It is harmless if it only adds paths that a newer engine may have added
    // by default (`extended_fields`).
    let paths = system_paths_of(&view.request.host_config);
    if paths.unconfined {
        let field = "HostConfig.MaskedPaths";
        spec.add_option("--security-opt", "systempaths=unconfined", field);
    }
    for field in paths.custom_fields {
        spec.add_loss(field, "no option sets individual paths");
    }
    for field in paths.extended_fields {
        spec.add_harmless_loss(field, EXTRA_PATHS_NOTE);
    }
    view.add_if_set("--userns", "HostConfig.UsernsMode", spec);
    view.add_if_set("--uts", "HostConfig.UTSMode", spec);
    view.add_if_set("--pid", "HostConfig.PidMode", spec);
    view.add_if_set("--isolation", "HostConfig.Isolation", spec);
    let ipc = text(view.host_config("IpcMode"));
    if !matches!(ipc, "" | "private") {
        spec.add_option("--ipc", ipc, "HostConfig.IpcMode");
    }
    let cgroup_mode = text(view.host_config("CgroupnsMode"));
    if !cgroup_mode.is_empty() && cgroup_mode != view.facts.cgroup_namespace(privileged) {
        spec.add_option("--cgroupns", cgroup_mode, "HostConfig.CgroupnsMode");
    }
    if is_true(view.host_config("ReadonlyRootfs")) {
        spec.add_switch("--read-only", "HostConfig.ReadonlyRootfs");
    }
    for (key, value) in pairs(view.host_config("Sysctls")) {
        let field = "HostConfig.Sysctls";
        // From API 1.48, Docker accepts a network interface's sysctl only as an option of `--network`.
        if view.facts.supports_api(1, 48)
            && !view.facts.podman
            && let Some(endpoint_sysctl) = client::interface_sysctl(key)
        {
            spec.add_loss(field, format!(
                "this engine rejects {key} in --sysctl, so it is omitted; use --network name=NETWORK,driver-opt=com.docker.network.endpoint.sysctls={endpoint_sysctl}={}",
                text(value)
            ));
        } else if client::accepts_sysctl(key) {
            add_key_value_option("--sysctl", field, key, text(value), spec);
        } else {
            spec.add_loss(field, format!("docker rejects the name {key:?}"));
        }
    }
}

fn add_security_option(value: &str, spec: &mut RunSpec) {
    let field = "HostConfig.SecurityOpt";
    let profile = value
        .strip_prefix("seccomp=")
        .or_else(|| value.strip_prefix("seccomp:"));
    match profile {
        Some(profile) if profile.trim_start().starts_with('{') => {
            if serde_json::from_str::<Value>(profile).is_err() {
                let why = "the seccomp profile is not valid JSON, which docker rejects";
                spec.add_loss(field, why);
                return;
            }
            // The CLI accepts only a file name, but the engine stores the file's content.
            spec.add_file_option("--security-opt", "seccomp=", profile, field);
        }
        _ => spec.add_option("--security-opt", value, field),
    }
}
