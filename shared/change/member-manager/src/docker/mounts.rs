// SPDX-License-Identifier: Apache-2.0

//! Reads the mounts of a member's container, and derives the mounts that a helper container needs to
//! reach the same files.

use serde_json::{Value, json};

use crate::data::DataPaths;
use crate::paths::is_at_or_below;

/// An entry of `Mounts` in a container's inspect data.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mount {
    /// `bind`, `volume`, `tmpfs`.
    pub kind: String,
    /// Volume name, empty for others.
    pub name: String,
    /// Path on the node.
    pub source: String,
    /// Path in the container.
    pub destination: String,
    /// The mounted subdirectory of a volume (Docker 26 and later), or empty.
    pub subpath: String,
}

pub fn from_inspect(inspect: &Value) -> Vec<Mount> {
    let list = inspect["Mounts"].as_array().into_iter().flatten();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let listed = list.map(|mount| Mount {
        kind: text(&mount["Type"]),
        name: text(&mount["Name"]),
        source: text(&mount["Source"]),
        destination: text(&mount["Destination"]),
        subpath: subpath(inspect, &mount["Destination"]),
    });
    // `--tmpfs` appears only in `HostConfig` (moby, daemon/inspect.go).
    let in_memory = inspect["HostConfig"]["Tmpfs"].as_object();
    let in_memory = in_memory.into_iter().flatten().map(|(folder, _)| Mount {
        kind: "tmpfs".to_owned(),
        destination: folder.clone(),
        ..Mount::default()
    });
    listed.chain(in_memory).collect()
}

/// Reads the subpath of the volume at `target`, which only `HostConfig` has.
fn subpath(inspect: &Value, target: &Value) -> String {
    let requested = inspect["HostConfig"]["Mounts"].as_array();
    let mut requested_mounts = requested.into_iter().flatten();
    let requested_mount = requested_mounts.find(|mount| mount["Target"] == *target);
    let subpath = requested_mount.and_then(|mount| mount["VolumeOptions"]["Subpath"].as_str());
    subpath.unwrap_or_default().trim_matches('/').to_owned()
}

/// The innermost mount that contains `path`.
pub fn containing<'a>(mounts: &'a [Mount], path: &str) -> Option<&'a Mount> {
    mounts
        .iter()
        .filter(|mount| is_at_or_below(path, &mount.destination))
        .max_by_key(|mount| mount.destination.len())
}

/// The distinct mounts that contain the member's data. Empty if it is in the container's own layer.
pub(crate) fn data_mounts<'a>(mounts: &'a [Mount], paths: &DataPaths) -> Vec<&'a Mount> {
    let mut distinct: Vec<&Mount> = Vec::new();
    for path in paths.dirs_to_set_aside() {
        // Include the data directory's mount, so that the helper can tell whether `path` is a mount point.
        for candidate in [paths.data_dir.clone(), path] {
            if let Some(mount) = containing(mounts, &candidate)
                && !distinct.contains(&mount)
            {
                distinct.push(mount);
            }
        }
    }
    distinct
}

/// The mount point of `--aside-dir` in the helper container.
pub(crate) const ASIDE_DIR_TARGET: &str = "/.kubectl-etcd-aside";

/// The mount through which the helper sees a file of the container, if there is one.
pub(super) fn for_helper<'a>(mounts: &'a [Mount], path: &str, data_dir: &str) -> Option<&'a Mount> {
    containing(mounts, path)
        .filter(|mount| matches!(mount.kind.as_str(), "bind" | "volume"))
        // A mount inside the data directory would look like data on another file system.
        .filter(|mount| !mount.is_inside(data_dir))
}

/// The helper's mounts: the data, the TLS files (read-only) and `--aside-dir`. They are the same for
/// every request, so that one helper container is enough.
pub fn helper_mount_specs(mounts: &[Mount], data: &[&Mount], paths: &DataPaths) -> Vec<Value> {
    let mut included = data.to_vec();
    let mut specs: Vec<Value> = data.iter().map(|mount| mount.to_spec()).collect();
    let certificates = paths.certificates.iter().map(|(_, path)| path);
    for path in certificates.chain(&paths.tls_files) {
        if let Some(mount) = for_helper(mounts, path, &paths.data_dir)
            && !included.contains(&mount)
        {
            included.push(mount);
            let mut spec = mount.to_spec();
            spec["ReadOnly"] = json!(true);
            specs.push(spec);
        }
    }
    if let Some(aside) = &paths.aside_dir {
        // The engine rejects this mount if the directory is missing, and does not create it.
        let (from, to) = (&aside.node_path, &aside.helper_path);
        specs.push(json!({ "Type": "bind", "Source": from, "Target": to }));
    }
    specs
}

impl Mount {
    /// An entry of `HostConfig.Mounts`. Unlike `Binds`, it never creates a missing directory.
    pub fn to_spec(&self) -> Value {
        let is_volume = self.kind == "volume";
        let source = if is_volume { &self.name } else { &self.source };
        let mut spec = json!({ "Type": self.kind, "Source": source, "Target": self.destination });
        if is_volume {
            // An empty volume must not be filled from the image.
            spec["VolumeOptions"] = json!({ "NoCopy": true });
            if !self.subpath.is_empty() {
                spec["VolumeOptions"]["Subpath"] = json!(self.subpath);
            }
        }
        spec
    }

    pub(crate) fn is_inside(&self, folder: &str) -> bool {
        is_at_or_below(&self.destination, folder) && !self.is_at(folder)
    }

    pub fn is_at(&self, path: &str) -> bool {
        self.destination.trim_end_matches('/') == path.trim_end_matches('/')
    }

    /// Converts a path in the container to the path on the node.
    pub fn to_node_path(&self, path: &str) -> String {
        let rest = path
            .strip_prefix(self.destination.trim_end_matches('/'))
            .unwrap_or_default();
        let source = self.source.trim_end_matches('/');
        if self.subpath.is_empty() {
            format!("{source}{rest}")
        } else {
            format!("{source}/{}{rest}", self.subpath)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_mount_above_a_path_is_found() {
        let inspect = json!({ "Mounts": [
            { "Type": "bind", "Source": "/var/lib/etcd", "Destination": "/var/lib/rancher/etcd", "RW": true },
            { "Type": "bind", "Source": "/wal", "Destination": "/var/lib/rancher/etcd/member/wal", "RW": true },
            { "Type": "volume", "Name": "v", "Source": "/x/_data", "Destination": "/var/lib/rancher2", "RW": true },
        ]});
        let all = from_inspect(&inspect);
        let mount_of = |path: &str| containing(&all, path).map(|m| m.source.as_str());
        assert_eq!(mount_of("/var/lib/rancher/etcd/"), Some("/var/lib/etcd"));
        assert_eq!(
            mount_of("/var/lib/rancher/etcd/member"),
            Some("/var/lib/etcd")
        );
        assert_eq!(
            mount_of("/var/lib/rancher/etcd/member/wal/0.wal"),
            Some("/wal")
        );
        assert_eq!(mount_of("/var/lib/rancher/etcd-other"), None);
        assert_eq!(
            all[0].to_node_path("/var/lib/rancher/etcd/member"),
            "/var/lib/etcd/member"
        );
        assert_eq!(all[2].to_spec()["Source"], "v");
    }

    #[test]
    fn tmpfs_mounts_and_volume_subpaths_are_recognized() {
        let inspect = json!({
            "Mounts": [{ "Type": "volume", "Name": "v", "Source": "/x/_data", "Destination": "/a", "RW": true }],
            "HostConfig": {
                "Tmpfs": { "/b": "size=64m" },
                "Mounts": [{
                    "Type": "volume", "Source": "v", "Target": "/a",
                    "VolumeOptions": { "Subpath": "n1/etcd" }
                }],
            },
        });
        let all = from_inspect(&inspect);
        let mount_of = |path: &str| containing(&all, path).unwrap();
        assert_eq!(mount_of("/b/member").kind, "tmpfs");
        assert_eq!(
            mount_of("/a/member").to_node_path("/a/member"),
            "/x/_data/n1/etcd/member"
        );
        assert_eq!(
            mount_of("/a").to_spec()["VolumeOptions"]["Subpath"],
            "n1/etcd"
        );
    }

    #[test]
    fn certificates_on_a_mount_inside_the_data_are_not_looked_at() {
        let mount = |source: &str, destination: &str| Mount {
            kind: "bind".to_owned(),
            source: source.to_owned(),
            destination: destination.to_owned(),
            ..Mount::default()
        };
        let paths = |certificate: &str| DataPaths {
            data_dir: "/etcd".to_owned(),
            certificates: vec![("cert-file".to_owned(), certificate.to_owned())],
            ..DataPaths::default()
        };
        let all = [
            mount("/data", "/etcd"),
            mount("/pki", "/etcd/pki"),
            mount("/ssl", "/ssl"),
        ];
        let mounted_sources = |certificate: &str| {
            let paths = paths(certificate);
            let specs = helper_mount_specs(&all, &data_mounts(&all, &paths), &paths);
            Vec::from_iter(specs.iter().map(|spec| spec["Source"].clone()))
        };
        assert_eq!(mounted_sources("/ssl/a.crt"), ["/data", "/ssl"]);
        assert_eq!(mounted_sources("/etcd/pki/a.crt"), ["/data"]);
    }
}
