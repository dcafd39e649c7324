// SPDX-License-Identifier: Apache-2.0
//! Finds the data in a container's writable layer, which a re-creation does not carry over.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::inspect::json::list;

/// Directories that hold no persistent data.
const TRANSIENT_DIRECTORIES: [&str; 6] = ["/tmp", "/run", "/var/run", "/dev", "/proc", "/sys"];

/// Lists the paths in `docker diff` that would be lost with the container, because they are outside
/// its volumes. A new directory is listed without its contents.
pub fn files_outside_volumes(changes: &Value, container: &Value) -> Vec<String> {
    // The values of `Kind` in the engine's response. 0 means modified.
    const ADDED: u64 = 1;
    const REMOVED: u64 = 2;
    let kind = |change: &Value| change.get("Kind").and_then(Value::as_u64);
    let path = |change: &Value| change.get("Path")?.as_str().map(str::to_owned);
    let all_changes = || list(changes).iter();
    let mount_points: Vec<&str> = list(&container["Mounts"])
        .iter()
        .filter_map(|mount| mount.get("Destination")?.as_str())
        .collect();
    let added: BTreeSet<String> = all_changes()
        .filter(|change| kind(change) == Some(ADDED))
        .filter_map(path)
        .collect();
    let changed_paths: BTreeSet<String> = all_changes().filter_map(path).collect();
    let is_ancestor = |path: &str, descendant: &str| descendant.starts_with(&format!("{path}/"));
    let is_transient = |path: &str| {
        let mut directories = TRANSIENT_DIRECTORIES.iter();
        directories.any(|dir| *dir == path || is_ancestor(dir, path))
    };
    let has_changed_child = |path: &str| {
        // The set is sorted, so if there is a child, it is the first entry from `path/` on.
        let child_prefix = format!("{path}/");
        changed_paths
            .range(child_prefix.clone()..)
            .next()
            .is_some_and(|next| next.starts_with(&child_prefix))
    };
    let is_mount_parent = |path: &str| mount_points.iter().any(|dir| is_ancestor(path, dir));
    let has_added_ancestor = |path: &str| {
        let mut parent = path;
        while let Some((ancestor, _)) = parent.rsplit_once('/') {
            // The result omits a mount's parent directory, so its files must be listed themselves.
            if added.contains(ancestor) && !is_mount_parent(ancestor) {
                return true;
            }
            parent = ancestor;
        }
        false
    };
    all_changes()
        .filter(|change| kind(change) != Some(REMOVED))
        .filter_map(|change| Some((kind(change)?, path(change)?)))
        // A directory is reported as changed whenever its contents change.
        .filter(|(kind, path)| *kind == ADDED || !has_changed_child(path))
        .map(|(_, path)| path)
        .filter(|path| !has_added_ancestor(path))
        // The engine itself creates mount points and their parents.
        .filter(|path| !mount_points.contains(&path.as_str()) && !is_mount_parent(path))
        .filter(|path| !is_transient(path))
        .collect()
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
