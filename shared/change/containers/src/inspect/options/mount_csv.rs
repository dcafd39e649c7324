// SPDX-License-Identifier: Apache-2.0

//! Converts an element of `HostConfig.Mounts` to `--mount` (docker/cli `opts/mount.go`).

use serde_json::Value;

use crate::inspect::csv;
use crate::inspect::json::{int, is_empty, is_true, pairs, text};
use crate::inspect::spec::RunSpec;

const FIELD: &str = "HostConfig.Mounts";

/// The keys of a mount that `--mount` can express.
const TOP_LEVEL_KEYS: &[&str] = &["Type", "Source", "Target", "ReadOnly", "Consistency"];
/// The keys that `--mount` can express in each nested section of a mount.
const SECTION_KEYS: &[(&str, &[&str])] = &[
    (
        "BindOptions",
        &[
            "Propagation",
            "NonRecursive",
            "CreateMountpoint",
            "ReadOnlyNonRecursive",
            "ReadOnlyForceRecursive",
        ],
    ),
    (
        "VolumeOptions",
        &["NoCopy", "Labels", "DriverConfig", "Subpath"],
    ),
    ("ImageOptions", &["Subpath"]),
    ("TmpfsOptions", &["SizeBytes", "Mode"]),
];

/// Adds the option for one mount. `has_bind_recursive` allows `bind-recursive`, which needs Docker 25.
/// A setting that the option cannot express is recorded in `spec` as a loss.
pub(super) fn emit(mount: &Value, has_bind_recursive: bool, spec: &mut RunSpec) {
    let target = text(&mount["Target"]);
    for key in unknown_keys(mount) {
        spec.add_loss(FIELD, format!("--mount has no key for {key} (of {target})"));
    }
    if is_true(&mount["BindOptions"]["CreateMountpoint"]) {
        // Compose sets `CreateMountpoint` for a short-syntax bind with a propagation, such as `/a:/b:rslave`.
        // `--mount` can create a missing source only from client 29.3 on, but `--volume` always does.
        if let Some(bind) = as_volume(mount) {
            spec.add_harmless_loss(
                FIELD,
                format!(
                    "{target} is printed as --volume, which also creates a missing source directory"
                ),
            );
            spec.add_option("--volume", bind, FIELD);
            return;
        }
        let why = format!("bind-create-src (of {target}) needs Docker client 29.3 or later");
        spec.add_harmless_loss(FIELD, why);
    }
    let fields = fields(mount, has_bind_recursive);
    for field in &fields {
        let (_, value) = field.split_once('=').unwrap_or_default();
        if value.trim() != value || (value.is_empty() && field.ends_with('=')) {
            let why =
                format!("--mount does not accept empty values or surrounding spaces (in {target})");
            spec.add_loss(FIELD, why);
            return;
        }
    }
    match csv::record(fields.iter().map(String::as_str)) {
        Ok(record) => spec.add_option("--mount", record, FIELD),
        Err(why) => spec.add_loss(FIELD, why),
    }
}

/// A bind mount as `SOURCE:TARGET:OPTIONS`, if that form can express all of it.
fn as_volume(mount: &Value) -> Option<String> {
    let bind = &mount["BindOptions"];
    let (source, target) = (text(&mount["Source"]), text(&mount["Target"]));
    let has_other_options = pairs(bind)
        .into_iter()
        .any(|(key, value)| !matches!(key, "Propagation" | "CreateMountpoint") && !is_empty(value));
    let has_colon = source.contains(':') || target.contains(':');
    if has_other_options || !source.starts_with('/') || has_colon {
        return None;
    }
    let is_read_only = is_true(&mount["ReadOnly"]);
    let mut options = vec![
        if is_read_only { "ro" } else { "rw" },
        text(&bind["Propagation"]),
        text(&mount["Consistency"]),
    ];
    options.retain(|option| !matches!(*option, "" | "default"));
    Some(format!("{source}:{target}:{}", options.join(",")))
}

/// Lists the settings of a mount that `--mount` cannot express.
pub(in crate::inspect) fn unknown_keys(mount: &Value) -> Vec<String> {
    let mut unknown = Vec::new();
    for (key, value) in pairs(mount) {
        match SECTION_KEYS.iter().find(|(name, _)| *name == key) {
            Some((_, keys)) => {
                for (inner, value) in pairs(value) {
                    if !keys.contains(&inner) && !is_empty(value) {
                        unknown.push(format!("{key}.{inner}"));
                    }
                }
            }
            None if TOP_LEVEL_KEYS.contains(&key) || is_empty(value) => {}
            None => unknown.push(key.to_owned()),
        }
    }
    unknown
}

/// Returns the `key=value` fields of the mount's `--mount` value.
fn fields(mount: &Value, has_bind_recursive: bool) -> Vec<String> {
    let mut fields = vec![format!("type={}", text(&mount["Type"]))];
    let mut add = |key: &str, value: &str| {
        if !value.is_empty() {
            fields.push(format!("{key}={value}"));
        }
    };
    add("source", text(&mount["Source"]));
    add("target", text(&mount["Target"]));
    if is_true(&mount["ReadOnly"]) {
        add("readonly", "true");
    }
    add("consistency", text(&mount["Consistency"]));
    let bind = &mount["BindOptions"];
    add("bind-propagation", text(&bind["Propagation"]));
    if is_true(&bind["CreateMountpoint"]) {
        add("bind-create-src", "true");
    }
    if is_true(&bind["NonRecursive"]) {
        // Client 29 removed `bind-nonrecursive`.
        match has_bind_recursive {
            true => add("bind-recursive", "disabled"),
            false => add("bind-nonrecursive", "true"),
        }
    }
    if is_true(&bind["ReadOnlyNonRecursive"]) {
        add("bind-recursive", "writable");
    }
    if is_true(&bind["ReadOnlyForceRecursive"]) {
        add("bind-recursive", "readonly");
    }
    let volume = &mount["VolumeOptions"];
    add("volume-subpath", text(&volume["Subpath"]));
    if is_true(&volume["NoCopy"]) {
        add("volume-nocopy", "true");
    }
    for (key, value) in pairs(&volume["Labels"]) {
        add("volume-label", &format!("{key}={}", text(value)));
    }
    let driver = &volume["DriverConfig"];
    add("volume-driver", text(&driver["Name"]));
    for (key, value) in pairs(&driver["Options"]) {
        add("volume-opt", &format!("{key}={}", text(value)));
    }
    add("image-subpath", text(&mount["ImageOptions"]["Subpath"]));
    let tmpfs = &mount["TmpfsOptions"];
    let size = int(&tmpfs["SizeBytes"]);
    if size != 0 {
        add("tmpfs-size", &size.to_string());
    }
    let mode = int(&tmpfs["Mode"]);
    if mode != 0 {
        add("tmpfs-mode", &format!("{mode:o}"));
    }
    fields
}
