// SPDX-License-Identifier: Apache-2.0

//! Volumes and mounts of a Compose service.

use serde_json::{Map, Value, json};

use super::compose_file::File;
use crate::inspect::Request;
use crate::inspect::json::{at, flag, int, is_empty, list, of, pairs, text, texts};
use crate::inspect::options::unknown_keys;
use crate::inspect::paths::same_path;

pub(super) fn add(request: &Request, file: &mut File) {
    let host = |key: &str| of(&request.host_config, key);
    let mut volumes = Vec::new();
    for bind in texts(host("Binds")) {
        let source = bind.split(':').next().unwrap_or_default();
        if !source.starts_with('/') && bind.contains(':') {
            file.volumes.insert(
                source.to_owned(),
                json!({ "name": source, "external": true }),
            );
        }
        volumes.push(json!(bind));
    }
    for (path, _) in pairs(of(&request.config, "Volumes")) {
        // A bind at the same path replaces the anonymous volume.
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
            file.loss("HostConfig.Tmpfs", why);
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
        file.loss(
            "HostConfig.VolumeDriver",
            "compose sets the driver per volume",
        );
    }
}

/// Converts an element of `HostConfig.Mounts` to Compose's long volume syntax, and declares its
/// named volume as external.
fn long_form(mount: &Value, file: &mut File) -> Value {
    for key in unknown_keys(mount) {
        let why = format!(
            "compose has no key for {key} (of {})",
            text(at(mount, "Target"))
        );
        file.loss("HostConfig.Mounts", why);
    }
    let mut entry = Map::new();
    let mut add = |key: &str, value: Value| {
        if !is_empty(&value) {
            entry.insert(key.to_owned(), value);
        }
    };
    let (kind, source) = (text(at(mount, "Type")), text(at(mount, "Source")));
    add("type", json!(kind));
    add("source", json!(source));
    add("target", at(mount, "Target").clone());
    add("read_only", at(mount, "ReadOnly").clone());
    add("consistency", at(mount, "Consistency").clone());
    let bind = at(mount, "BindOptions");
    let recursive = match (
        flag(at(bind, "NonRecursive")),
        flag(at(bind, "ReadOnlyNonRecursive")),
        flag(at(bind, "ReadOnlyForceRecursive")),
    ) {
        (true, _, _) => "disabled",
        (_, true, _) => "writable",
        (_, _, true) => "readonly",
        _ => "",
    };
    let mut options = Map::new();
    for (key, value) in [
        ("propagation", at(bind, "Propagation").clone()),
        ("create_host_path", at(bind, "CreateMountpoint").clone()),
        ("recursive", json!(recursive)),
    ] {
        if !is_empty(&value) {
            options.insert(key.to_owned(), value);
        }
    }
    add("bind", Value::Object(options));
    let volume = at(mount, "VolumeOptions");
    let mut options = Map::new();
    for (key, field) in [("nocopy", "NoCopy"), ("subpath", "Subpath")] {
        if !is_empty(at(volume, field)) {
            options.insert(key.to_owned(), at(volume, field).clone());
        }
    }
    add("volume", Value::Object(options));
    let subpath = at(at(mount, "ImageOptions"), "Subpath");
    if !is_empty(subpath) {
        add("image", json!({ "subpath": subpath }));
    }
    let tmpfs = at(mount, "TmpfsOptions");
    let mut options = Map::new();
    for (key, field) in [("size", "SizeBytes"), ("mode", "Mode")] {
        if int(at(tmpfs, field)) != 0 {
            options.insert(key.to_owned(), at(tmpfs, field).clone());
        }
    }
    add("tmpfs", Value::Object(options));
    if kind == "volume" && !source.is_empty() {
        let external = json!({ "name": source, "external": true });
        file.volumes.insert(source.to_owned(), external);
    }
    if !is_empty(at(volume, "DriverConfig")) || !is_empty(at(volume, "Labels")) {
        let why = "the driver and labels belong to the volume, which is external here";
        file.loss("HostConfig.Mounts", why);
    }
    Value::Object(entry)
}
