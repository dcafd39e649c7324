// SPDX-License-Identifier: Apache-2.0

//! Converts a container's mounts for `-o compose`. A *loss* is a setting that Compose cannot express.

use serde_json::{Value, json};

use super::compose_file::ComposeFile;
use crate::inspect::CreateRequest;
use crate::inspect::json::{
    int, is_empty, is_true, list, map_get, non_empty_entries, pairs, text, texts,
};
use crate::inspect::options::unknown_keys;
use crate::inspect::paths::same_path;

/// Adds the container's mounts. Named volumes are marked external, so that Compose reuses them.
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
        let binds = texts(host("Binds"));
        let mut targets = binds.iter().filter_map(|bind| bind.split(':').nth(1));
        if !targets.any(|target| same_path(target, path)) {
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
    let volumes_from: Vec<String> = texts(host("VolumesFrom"))
        .iter()
        .map(|container| format!("container:{container}"))
        .collect();
    file.set("volumes_from", json!(volumes_from));
    if !is_empty(host("VolumeDriver")) {
        let why = "compose sets the driver per volume";
        file.add_loss("HostConfig.VolumeDriver", why);
    }
}

/// Converts an element of `HostConfig.Mounts` to Compose's long volume syntax, and declares its
/// named volume as external.
fn long_form(mount: &Value, file: &mut ComposeFile) -> Value {
    for key in unknown_keys(mount) {
        let target = text(&mount["Target"]);
        let why = format!("compose has no key for {key} (of {target})");
        file.add_loss("HostConfig.Mounts", why);
    }
    let (kind, source) = (text(&mount["Type"]), text(&mount["Source"]));
    let bind = &mount["BindOptions"];
    let recursive = if is_true(&bind["NonRecursive"]) {
        "disabled"
    } else if is_true(&bind["ReadOnlyNonRecursive"]) {
        "writable"
    } else if is_true(&bind["ReadOnlyForceRecursive"]) {
        "readonly"
    } else {
        ""
    };
    let bind_options = non_empty_entries(&[
        ("propagation", &bind["Propagation"]),
        ("create_host_path", &bind["CreateMountpoint"]),
        ("recursive", &json!(recursive)),
    ]);
    let volume = &mount["VolumeOptions"];
    let volume_options = non_empty_entries(&[
        ("nocopy", &volume["NoCopy"]),
        ("subpath", &volume["Subpath"]),
    ]);
    let image_options = non_empty_entries(&[("subpath", &mount["ImageOptions"]["Subpath"])]);
    let tmpfs_options = non_empty_entries(&[
        ("size", &json!(int(&mount["TmpfsOptions"]["SizeBytes"]))),
        ("mode", &json!(int(&mount["TmpfsOptions"]["Mode"]))),
    ]);
    if kind == "volume" && !source.is_empty() {
        let external = json!({ "name": source, "external": true });
        file.volumes.insert(source.to_owned(), external);
    }
    if !is_empty(&volume["DriverConfig"]) || !is_empty(&volume["Labels"]) {
        let why = "the driver and labels belong to the volume, which is external here";
        file.add_loss("HostConfig.Mounts", why);
    }
    Value::Object(non_empty_entries(&[
        ("type", &json!(kind)),
        ("source", &json!(source)),
        ("target", &mount["Target"]),
        ("read_only", &mount["ReadOnly"]),
        ("consistency", &mount["Consistency"]),
        ("bind", &Value::Object(bind_options)),
        ("volume", &Value::Object(volume_options)),
        ("image", &Value::Object(image_options)),
        ("tmpfs", &Value::Object(tmpfs_options)),
    ]))
}
