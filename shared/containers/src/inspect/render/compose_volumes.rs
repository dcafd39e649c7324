// SPDX-License-Identifier: Apache-2.0

//! Volumes and mounts of a Compose service.

use serde_json::{Map, Value, json};

use super::compose_file::ComposeFile;
use crate::inspect::CreateRequest;
use crate::inspect::json::{int, is_empty, is_true, list, lookup, map_get, pairs, text, texts};
use crate::inspect::options::unknown_keys;
use crate::inspect::paths::same_path;

pub(super) fn add(request: &CreateRequest, file: &mut ComposeFile) {
    let host = |key: &str| map_get(&request.host_config, key);
    let mut volumes = Vec::new();
    for bind in texts(host("Binds")) {
        let source = bind.split(':').next().unwrap_or_default();
        let is_named_volume = !source.starts_with('/') && bind.contains(':');
        if is_named_volume {
            let external = json!({ "name": source, "external": true });
            file.volumes.insert(source.to_owned(), external);
        }
        volumes.push(json!(bind));
    }
    for (path, _) in pairs(map_get(&request.config, "Volumes")) {
        // A bind (`SOURCE:TARGET`) at the same path replaces the anonymous volume.
        let mounted = texts(host("Binds")).iter().any(|bind| {
            bind.split(':')
                .nth(1)
                .is_some_and(|target| same_path(target, path))
        });
        if !mounted {
            volumes.push(json!(path));
        }
    }
    for mount in list(host("Mounts")) {
        volumes.push(long_form(mount, file));
    }
    file.set("volumes", Value::Array(volumes));
    let mut tmpfs = Vec::new();
    for (path, options) in pairs(host("Tmpfs")) {
        if path.contains(':') {
            let why = format!("the path {path:?} has a colon, which compose treats as a separator");
            file.add_loss("HostConfig.Tmpfs", why);
            continue;
        }
        tmpfs.push(match text(options) {
            "" => path.to_owned(),
            options => format!("{path}:{options}"),
        });
    }
    file.set("tmpfs", json!(tmpfs));
    let from: Vec<String> = texts(host("VolumesFrom"))
        .iter()
        .map(|container| format!("container:{container}"))
        .collect();
    file.set("volumes_from", json!(from));
    if !is_empty(host("VolumeDriver")) {
        file.add_loss(
            "HostConfig.VolumeDriver",
            "compose sets the driver per volume",
        );
    }
}

/// Converts an element of `HostConfig.Mounts` to Compose's long volume syntax, and declares its
/// named volume as external.
fn long_form(mount: &Value, file: &mut ComposeFile) -> Value {
    for key in unknown_keys(mount) {
        let why = format!(
            "compose has no key for {key} (of {})",
            text(lookup(mount, "Target"))
        );
        file.add_loss("HostConfig.Mounts", why);
    }
    let mut entry = Map::new();
    let mut add = |key: &str, value: Value| {
        if !is_empty(&value) {
            entry.insert(key.to_owned(), value);
        }
    };
    let (kind, source) = (text(lookup(mount, "Type")), text(lookup(mount, "Source")));
    add("type", json!(kind));
    add("source", json!(source));
    add("target", lookup(mount, "Target").clone());
    add("read_only", lookup(mount, "ReadOnly").clone());
    add("consistency", lookup(mount, "Consistency").clone());
    let bind = lookup(mount, "BindOptions");
    let recursive = match (
        is_true(lookup(bind, "NonRecursive")),
        is_true(lookup(bind, "ReadOnlyNonRecursive")),
        is_true(lookup(bind, "ReadOnlyForceRecursive")),
    ) {
        (true, _, _) => "disabled",
        (_, true, _) => "writable",
        (_, _, true) => "readonly",
        _ => "",
    };
    let mut options = Map::new();
    for (key, value) in [
        ("propagation", lookup(bind, "Propagation").clone()),
        ("create_host_path", lookup(bind, "CreateMountpoint").clone()),
        ("recursive", json!(recursive)),
    ] {
        if !is_empty(&value) {
            options.insert(key.to_owned(), value);
        }
    }
    add("bind", Value::Object(options));
    let volume = lookup(mount, "VolumeOptions");
    let mut options = Map::new();
    for (key, field) in [("nocopy", "NoCopy"), ("subpath", "Subpath")] {
        if !is_empty(lookup(volume, field)) {
            options.insert(key.to_owned(), lookup(volume, field).clone());
        }
    }
    add("volume", Value::Object(options));
    let subpath = lookup(lookup(mount, "ImageOptions"), "Subpath");
    if !is_empty(subpath) {
        add("image", json!({ "subpath": subpath }));
    }
    let tmpfs = lookup(mount, "TmpfsOptions");
    let mut options = Map::new();
    for (key, field) in [("size", "SizeBytes"), ("mode", "Mode")] {
        if int(lookup(tmpfs, field)) != 0 {
            options.insert(key.to_owned(), lookup(tmpfs, field).clone());
        }
    }
    add("tmpfs", Value::Object(options));
    if kind == "volume" && !source.is_empty() {
        let external = json!({ "name": source, "external": true });
        file.volumes.insert(source.to_owned(), external);
    }
    if !is_empty(lookup(volume, "DriverConfig")) || !is_empty(lookup(volume, "Labels")) {
        let why = "the driver and labels belong to the volume, which is external here";
        file.add_loss("HostConfig.Mounts", why);
    }
    Value::Object(entry)
}
