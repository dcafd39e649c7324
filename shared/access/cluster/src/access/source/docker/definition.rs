// SPDX-License-Identifier: Apache-2.0

//! Reads a container's user and mounts from inspect data, or from Docker's stored configuration (moby
//! container/container.go).

use model::{Definition, EtcdConfig, Mount, Paths, Storage};
use serde_json::{Value, json};

pub(crate) fn container_definition(container: &Value, config: EtcdConfig) -> Definition {
    // A user name only has a meaning inside the image, and so does a user id under `userns-remap`. Remapping
    // shows in the engine's paths, which contain a directory `UID.GID` such as `100000.100000`.
    let mut directories = text(&container["HostnamePath"]).split('/');
    let is_non_root_id = |text: &str| text.parse::<u32>().is_ok_and(|id| id != 0);
    let is_remapped =
        directories.any(|name| name.contains('.') && name.split('.').all(is_non_root_id));
    let user = text(&container["Config"]["User"]).split(':').next();
    Definition {
        user: user
            .filter(|it| is_non_root_id(it) && !is_remapped)
            .map(str::to_owned),
        config,
        paths: container_paths(container),
    }
}

pub fn container_paths(container: &Value) -> Paths {
    let inspected = container["Mounts"].as_array().into_iter().flatten();
    let stored = container["MountPoints"].as_object().into_iter().flatten();
    let mut mounts = Vec::new();
    for mount in inspected.chain(stored.map(|(_, mount)| mount)) {
        // Only the request for a mount has its subpath (Docker 26 and later).
        let mut requests = container["HostConfig"]["Mounts"]
            .as_array()
            .into_iter()
            .flatten();
        let request = requests.find(|it| it["Target"] == mount["Destination"]);
        let subpath = text(&request.unwrap_or(&mount["Spec"])["VolumeOptions"]["Subpath"]);
        let name = text(&mount["Name"]).to_owned();
        let path = text(&mount["Source"]).to_owned();
        let storage = match mount["Type"].as_str() {
            Some("bind") | None => Storage::Bind(path),
            Some("volume") => Storage::Volume { name, path },
            Some(other) => Storage::Other(other.to_owned()),
        };
        mounts.push(Mount::new(text(&mount["Destination"]), subpath, storage));
    }
    // `--tmpfs` appears only in `HostConfig` (moby daemon/inspect.go).
    for (target, _) in container["HostConfig"]["Tmpfs"]
        .as_object()
        .into_iter()
        .flatten()
    {
        mounts.push(Mount::new(target, "", Storage::Other("tmpfs".to_owned())));
    }
    Paths::Mounted(mounts)
}

/// The entry of `HostConfig.Mounts` that gives another container the same files. Unlike `Binds`, it never
/// creates a missing directory.
pub fn mount_request(mount: &Mount, is_read_only: bool) -> Option<Value> {
    let mut request = match &mount.volume {
        Storage::Bind(path) => json!({ "Type": "bind", "Source": path }),
        // An empty volume must not be filled from the image.
        Storage::Volume { name, .. } => {
            json!({ "Type": "volume", "Source": name, "VolumeOptions": { "NoCopy": true } })
        }
        Storage::Other(_) | Storage::Unknown(_) => return None,
    };
    request["Target"] = json!(mount.target);
    if !mount.subpath.is_empty() {
        request["VolumeOptions"]["Subpath"] = json!(mount.subpath);
    }
    if is_read_only {
        request["ReadOnly"] = json!(true);
    }
    Some(request)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

#[test]
fn a_subpath_applies_on_the_node_and_in_a_helper() {
    let request = json!({ "Type": "volume", "Source": "v", "Target": "/a", "VolumeOptions": { "Subpath": "n1/etcd" } });
    let mount = json!({ "Type": "volume", "Name": "v", "Source": "/x/_data", "Destination": "/a", "Spec": request });
    let mut inspected = json!({ "Mounts": [mount], "HostConfig": { "Mounts": [request], "Tmpfs": { "/a/b": "" } } });
    inspected["Mounts"][0]["Spec"].take();
    let is_in_memory = container_paths(&inspected).on_node("/a/b/member").is_err();
    assert!(is_in_memory);
    for container in [inspected, json!({ "MountPoints": { "/a": mount } })] {
        let config = EtcdConfig::from_command(["--data-dir=/a/"], []);
        let definition = container_definition(&container, config);
        assert_eq!(
            definition.data_on_node().unwrap().log(),
            "/x/_data/n1/etcd/member/wal"
        );
        let request = mount_request(&definition.paths.mounts()[0], true).unwrap();
        assert_eq!(request["VolumeOptions"]["Subpath"], "n1/etcd");
    }
}
