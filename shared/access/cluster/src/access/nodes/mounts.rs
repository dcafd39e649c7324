// SPDX-License-Identifier: Apache-2.0

//! Maps paths in a Docker container to paths on its node.

use std::path::Path;

use serde_json::Value;

/// Returns a container's mounts: `Mounts` in inspect data, or `MountPoints` in Docker's stored
/// configuration (moby container/container.go).
pub(crate) fn mounts(container: &Value) -> Vec<&Value> {
    let from_inspect = container["Mounts"].as_array().into_iter().flatten();
    let from_config = container["MountPoints"].as_object().into_iter().flatten();
    from_inspect
        .chain(from_config.map(|(_, mount)| mount))
        .collect()
}

/// Maps a container path to its path on the node. Returns `None` if it is not in a mount.
pub(crate) fn host_path(mounts: &[&Value], path: &str) -> Option<String> {
    let covering = mounts.iter().filter_map(|mount| {
        let rest = Path::new(path)
            .strip_prefix(mount["Destination"].as_str()?)
            .ok()?;
        let source = mount["Source"].as_str().filter(|source| !source.is_empty());
        Some((rest, source?))
    });
    // The innermost mount applies, which is the one that leaves the shortest rest of the path.
    let (rest, source) = covering.min_by_key(|(rest, _)| rest.components().count())?;
    let joined = format!("{source}/{}", rest.display());
    Some(joined.trim_end_matches('/').to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_longest_matching_mount_maps_the_path() {
        let from_config = json!({ "MountPoints": {
            "/var/lib/rancher/etcd": { "Source": "/var/lib/etcd", "Destination": "/var/lib/rancher/etcd" },
            "/var/lib/rancher": { "Source": "/other", "Destination": "/var/lib/rancher/" },
        }});
        let from_inspect = json!({ "Mounts": [
            { "Source": "/other", "Destination": "/var/lib/rancher" },
            { "Source": "/var/lib/etcd", "Destination": "/var/lib/rancher/etcd/" },
        ]});
        for container in [from_config, from_inspect] {
            let found = host_path(&mounts(&container), "/var/lib/rancher/etcd/");
            assert_eq!(found, Some("/var/lib/etcd".to_owned()));
            assert_eq!(host_path(&mounts(&container), "/data"), None);
        }
    }
}
