// SPDX-License-Identifier: Apache-2.0
//! Finds the data in a container's writable layer, which a re-creation does not carry over.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::inspect::json::list;

/// Directories that hold no persistent data.
const TRANSIENT_DIRECTORIES: [&str; 6] = ["/tmp", "/run", "/var/run", "/dev", "/proc", "/sys"];

// The values of `Kind` in the engine's response. 0 means modified.
const ADDED: u64 = 1;
const REMOVED: u64 = 2;

/// Lists the paths in `docker diff` that would be lost with the container, because they are outside
/// its volumes. A new directory is listed without its contents.
pub fn files_outside_volumes(changes: &Value, container: &Value) -> Vec<String> {
    let mounts = list(&container["Mounts"]).iter();
    let mount_points = Vec::from_iter(mounts.filter_map(|mount| mount["Destination"].as_str()));
    let is_mount_parent = |path: &str| mount_points.iter().any(|mount| is_inside(mount, path));
    let mut changed_parents: BTreeSet<&str> = BTreeSet::new();
    let mut added: BTreeSet<&str> = BTreeSet::new();
    for change in list(changes) {
        if let Some(path) = change["Path"].as_str() {
            changed_parents.extend(ancestors(path));
            // The result omits a mount's parent directory, so its files must be listed themselves.
            if change["Kind"] == ADDED && !is_mount_parent(path) {
                added.insert(path);
            }
        }
    }
    let mut lost = Vec::new();
    for change in list(changes) {
        let (Some(kind), Some(path)) = (change["Kind"].as_u64(), change["Path"].as_str()) else {
            continue;
        };
        // A directory is reported as modified whenever its contents change.
        let is_written = kind == ADDED || (kind != REMOVED && !changed_parents.contains(path));
        let is_in_new_directory = ancestors(path).any(|ancestor| added.contains(ancestor));
        let is_created_by_engine = mount_points.contains(&path) || is_mount_parent(path);
        let is_transient = TRANSIENT_DIRECTORIES
            .iter()
            .any(|directory| path == *directory || is_inside(path, directory));
        if is_written && !is_in_new_directory && !is_created_by_engine && !is_transient {
            lost.push(path.to_owned());
        }
    }
    lost
}

/// For `/a/b/c`, returns the root as an empty string, `/a` and `/a/b`.
fn ancestors(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').map(move |(end, _)| &path[..end])
}

fn is_inside(path: &str, directory: &str) -> bool {
    ancestors(path).any(|ancestor| ancestor == directory)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_persistent_files_outside_volumes_are_listed() {
        let change = |kind: u8, path: &str| json!({ "Kind": kind, "Path": path });
        let changes = json!([
            change(0, "/var"),
            change(0, "/var/lib"),
            change(1, "/var/lib/etcd"),
            change(1, "/var/lib/etcd/member"),
            change(0, "/etc"),
            change(0, "/etc/app.conf"),
            change(2, "/etc/old"),
            change(1, "/data"),
            change(1, "/mnt"),
            change(1, "/mnt/one"),
            change(1, "/mnt/data.db"),
            change(0, "/tmp"),
            change(1, "/tmp/x"),
            change(1, "/run"),
        ]);
        let container =
            json!({ "Mounts": [{ "Destination": "/data" }, { "Destination": "/mnt/one" }] });
        let found = files_outside_volumes(&changes, &container);
        assert_eq!(found, ["/var/lib/etcd", "/etc/app.conf", "/mnt/data.db"]);
        assert_eq!(
            files_outside_volumes(&Value::Null, &container),
            Vec::<String>::new()
        );
    }
}
