// SPDX-License-Identifier: Apache-2.0

//! Privileges, namespaces, kernel settings.

use serde_json::Value;

use super::client;
use super::families::Family;
use super::identity::key_value;
use super::view::View;
use crate::inspect::Request;
use crate::inspect::json::{flag, of, pairs, text, texts};
use crate::inspect::spec::RunSpec;

pub(super) const FAMILY: Family = Family {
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

fn emit(view: &View<'_>, spec: &mut RunSpec) {
    let privileged = flag(view.host("Privileged"));
    if privileged {
        spec.switch("--privileged", "HostConfig.Privileged");
    }
    for (option, field) in [
        ("--cap-add", "HostConfig.CapAdd"),
        ("--cap-drop", "HostConfig.CapDrop"),
        ("--group-add", "HostConfig.GroupAdd"),
    ] {
        for value in texts(view.field(field)) {
            spec.option(option, value, field);
        }
    }
    for value in texts(view.host("SecurityOpt")) {
        security_option(value, spec);
    }
    system_paths(view, spec);
    for (option, field) in [
        ("--userns", "HostConfig.UsernsMode"),
        ("--uts", "HostConfig.UTSMode"),
        ("--pid", "HostConfig.PidMode"),
        ("--isolation", "HostConfig.Isolation"),
    ] {
        if view.says(field) {
            spec.option(option, text(view.field(field)), field);
        }
    }
    let ipc = text(view.host("IpcMode"));
    if !matches!(ipc, "" | "private") {
        spec.option("--ipc", ipc, "HostConfig.IpcMode");
    }
    cgroup_namespace(view, spec);
    if flag(view.host("ReadonlyRootfs")) {
        spec.switch("--read-only", "HostConfig.ReadonlyRootfs");
    }
    for (key, value) in pairs(view.host("Sysctls")) {
        let field = "HostConfig.Sysctls";
        if client::takes_sysctl(key) {
            key_value("--sysctl", field, key, text(value), spec);
        } else {
            spec.loss(field, format!("docker refuses the name {key:?}"));
        }
    }
}

fn security_option(value: &str, spec: &mut RunSpec) {
    let field = "HostConfig.SecurityOpt";
    let profile = value
        .strip_prefix("seccomp=")
        .or_else(|| value.strip_prefix("seccomp:"));
    match profile {
        Some(profile) if profile.trim_start().starts_with('{') => {
            if serde_json::from_str::<Value>(profile).is_err() {
                spec.loss(
                    field,
                    "the seccomp profile is no valid JSON, which docker refuses",
                );
                return;
            }
            // docker takes a file's name only, and stores the file's content.
            spec.file("--security-opt", "seccomp=", profile, field);
        }
        _ => spec.option("--security-opt", value, field),
    }
}

/// `systempaths=unconfined` is the client's: it sends two empty lists instead of none.
fn system_paths(view: &View<'_>, spec: &mut RunSpec) {
    let paths = system_paths_of(view.request);
    if paths.unconfined {
        spec.option(
            "--security-opt",
            "systempaths=unconfined",
            "HostConfig.MaskedPaths",
        );
    }
    for field in paths.single {
        spec.loss(field, "no option sets single paths");
    }
    for field in paths.more {
        spec.note(field, MORE_PATHS);
    }
}

pub(in crate::inspect) const MORE_PATHS: &str =
    "it has paths beside those that engines are known to set, and no option sets single ones";

/// What `MaskedPaths` and `ReadonlyPaths` say beside the engine's own lists.
#[derive(Default)]
pub(in crate::inspect) struct SystemPaths {
    /// Both are empty lists.
    pub(in crate::inspect) unconfined: bool,
    /// The fields that another client chose: without paths that every engine has in them.
    pub(in crate::inspect) single: Vec<&'static str>,
    /// The fields with more than is known: a client's, or a newer engine's own.
    pub(in crate::inspect) more: Vec<&'static str>,
}

/// The engine's own lists since 18.09 (moby `oci/defaults.go`), which later versions only add to.
const MASKED: [&str; 7] = [
    "/proc/acpi",
    "/proc/kcore",
    "/proc/keys",
    "/proc/latency_stats",
    "/proc/timer_list",
    "/proc/scsi",
    "/sys/firmware",
];
const READONLY: [&str; 5] = [
    "/proc/bus",
    "/proc/fs",
    "/proc/irq",
    "/proc/sys",
    "/proc/sysrq-trigger",
];
/// What later or other versions have beside them.
const ALSO: [&str; 8] = [
    "/proc/asound",
    "/proc/interrupts",
    "/proc/sched_debug",
    "/proc/timer_stats",
    "/sys/dev/block",
    "/sys/devices/virtual/powercap",
    "/sys/fs/selinux",
    "/sys/devices/system/cpu/cpu",
];

/// Leaves out the engine's own lists: another engine has others, which are right for it.
pub(in crate::inspect) fn subtract_system_paths(request: &mut Request) {
    let said = system_paths_of(request);
    if said.unconfined {
        return;
    }
    for (field, key) in [
        ("HostConfig.MaskedPaths", "MaskedPaths"),
        ("HostConfig.ReadonlyPaths", "ReadonlyPaths"),
    ] {
        let special = said.single.contains(&field) || said.more.contains(&field);
        if let Some(value) = request.host_config.get_mut(key).filter(|_| !special) {
            *value = Value::Null;
        }
    }
}

pub(in crate::inspect) fn system_paths_of(request: &Request) -> SystemPaths {
    let host = |key: &str| of(&request.host_config, key);
    let (masked, readonly) = (host("MaskedPaths"), host("ReadonlyPaths"));
    let is_empty_list = |value: &Value| value.as_array().is_some_and(Vec::is_empty);
    let mut found = SystemPaths {
        unconfined: is_empty_list(masked) && is_empty_list(readonly),
        ..SystemPaths::default()
    };
    for (field, value, own) in [
        ("HostConfig.MaskedPaths", masked, &MASKED[..]),
        ("HostConfig.ReadonlyPaths", readonly, &READONLY),
    ] {
        if found.unconfined || value.is_null() {
            continue;
        }
        let paths = texts(value);
        let is_known =
            |path: &&str| own.contains(path) || ALSO.iter().any(|also| path.starts_with(also));
        let of_kernel = |path: &&str| path.starts_with("/proc/") || path.starts_with("/sys/");
        if !own.iter().all(|path| paths.contains(path)) || !paths.iter().all(of_kernel) {
            found.single.push(field);
        } else if !paths.iter().all(is_known) {
            found.more.push(field);
        }
    }
    found
}

fn cgroup_namespace(view: &View<'_>, spec: &mut RunSpec) {
    let mode = text(view.host("CgroupnsMode"));
    let default = view.facts.cgroup_namespace(flag(view.host("Privileged")));
    if !mode.is_empty() && mode != default {
        spec.option("--cgroupns", mode, "HostConfig.CgroupnsMode");
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_paths_that_somebody_chose_are_asked_for() {
        let left = |masked: Value, readonly: Value| {
            let host = json!({ "MaskedPaths": masked, "ReadonlyPaths": readonly });
            let mut request = Request {
                host_config: host.as_object().cloned().unwrap_or_default(),
                ..Request::default()
            };
            subtract_system_paths(&mut request);
            let of = |key| request.host_config[key].clone();
            (of("MaskedPaths"), of("ReadonlyPaths"))
        };
        let none = (Value::Null, Value::Null);
        assert_eq!(left(json!(MASKED), json!(READONLY)), none);
        assert_eq!(left(Value::Null, Value::Null), none);
        assert_eq!(left(json!([]), json!([])), (json!([]), json!([])));
        let chosen = json!(["/proc/kcore"]);
        assert_eq!(left(chosen.clone(), json!(READONLY)), (chosen, Value::Null));
    }
}
