// SPDX-License-Identifier: Apache-2.0
//! Finds the data in a container's writable layer, which a re-creation does not carry over.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use base::shell::quote;
use base::terminal::visible;
use docker_client::{Engine, EngineError};
use serde_json::Value;

use super::RecreateError;
use crate::inspect::json::{list, text};

/// The files that Docker and podman create in order to mount something on them. `/tmp` and the rest of
/// `/run` are not exempt, because a program can keep its data there.
const ENGINE_PATHS: [&str; 11] = [
    "/.dockerenv",
    "/dev",
    "/etc/hostname",
    "/etc/hosts",
    "/etc/mtab",
    "/etc/resolv.conf",
    "/proc",
    "/run/.containerenv",
    "/run/podman-init",
    "/sbin/docker-init",
    "/sys",
];

// The values of `Kind` in the engine's response. 0 means modified.
const ADDED: u64 = 1;
const REMOVED: u64 = 2;

const MAX_LISTED: usize = 10;

/// The paths that exist only in a container's own layer. A new directory stands for its contents.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FilesOutsideVolumes {
    /// It is never empty.
    paths: Vec<String>,
}

impl FilesOutsideVolumes {
    /// Returns `None` if the layer has only empty directories and what the engine has created.
    pub async fn find(engine: &Engine, container: &str) -> Result<Option<Self>, EngineError> {
        let inspected = engine.inspect_container(container).await?;
        let changes = engine.changed_files(container).await?;
        let mut paths = Vec::new();
        for (path, leaves) in written_paths(&changes, &inspected) {
            for leaf in leaves {
                // What cannot be examined may be data.
                if engine.is_directory(container, leaf).await != Ok(true) {
                    paths.push(path.to_owned());
                    break;
                }
            }
        }
        Ok((!paths.is_empty()).then_some(Self { paths }))
    }

    /// Refuses to go on without these files of the container `name`.
    pub fn refusal(self, name: &str) -> RecreateError {
        RecreateError::FilesOutsideVolumes {
            name: name.to_owned(),
            files: self,
        }
    }

    pub(super) fn hint(&self, name: &str) -> String {
        let first = self.paths.first().map_or("", String::as_str);
        format!(
            "copy each one out, as with `docker cp {} .`, and keep such data in a volume; to go on without them, add `--discard-files`",
            visible(&quote(&format!("{name}:{first}")))
        )
    }
}

impl fmt::Display for FilesOutsideVolumes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = self.paths.iter().take(MAX_LISTED).map(|it| visible(it));
        f.write_str(&Vec::from_iter(shown).join(", "))?;
        match self.paths.len().saturating_sub(MAX_LISTED) {
            0 => Ok(()),
            more => write!(f, " and {more} more, which `docker diff` lists"),
        }
    }
}

/// The paths in `docker diff` that have nothing below them, each under the outermost new directory that
/// holds it, or else under itself. The diff does not tell a file from an empty directory.
fn written_paths<'c>(changes: &'c Value, container: &Value) -> BTreeMap<&'c str, Vec<&'c str>> {
    let mounts = list(&container["Mounts"]).iter();
    let devices = list(&container["HostConfig"]["Devices"]).iter();
    let mount_points = mounts
        .map(|it| text(&it["Destination"]))
        .chain(devices.map(|it| text(&it["PathInContainer"])));
    let mount_points = Vec::from_iter(mount_points.map(without_usual_links));
    let is_created_by_engine = |path: &str| {
        let path = without_usual_links(path);
        mount_points.contains(&path)
            || ENGINE_PATHS
                .iter()
                .any(|it| path == *it || is_inside(path, it))
    };
    let (mut parents, mut added) = (BTreeSet::new(), BTreeSet::new());
    for change in list(changes) {
        let path = text(&change["Path"]);
        parents.extend(ancestors(path));
        // A mount's parent directory is not lost as a whole, so its files are listed themselves.
        if change["Kind"] == ADDED && !mount_points.iter().any(|it| is_inside(it, path)) {
            added.insert(path);
        }
    }
    let mut written = BTreeMap::<_, Vec<_>>::new();
    for change in list(changes) {
        let path = text(&change["Path"]);
        // A directory is reported as modified whenever its contents change.
        if change["Kind"] != REMOVED && !parents.contains(path) && !is_created_by_engine(path) {
            let outermost = ancestors(path).find(|it| added.contains(it));
            written
                .entry(outermost.unwrap_or(path))
                .or_default()
                .push(path);
        }
    }
    written
}

/// The engine creates a mount point at the end of an image's links, such as `/var/run` to `/run`.
fn without_usual_links(path: &str) -> &str {
    for (parent, directory) in [
        ("/var", "/var/run"),
        ("/usr", "/usr/bin"),
        ("/usr", "/usr/sbin"),
        ("/usr", "/usr/lib"),
        ("/usr", "/usr/lib64"),
    ] {
        if is_inside(path, directory) {
            return path.trim_prefix(parent);
        }
    }
    path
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
    fn everything_is_listed_that_the_engine_has_not_created() {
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
            change(1, "/tmp/etcd-data"),
            change(1, "/run"),
            change(1, "/run/docker.sock"),
            change(1, "/usr/sbin/docker-init"),
        ]);
        let mounts = ["/data", "/mnt/one", "/var/run/docker.sock"];
        let container = json!({ "Mounts": mounts.map(|it| json!({ "Destination": it })) });
        let found = written_paths(&changes, &container);
        assert_eq!(
            Vec::from_iter(found.keys().copied()),
            [
                "/etc/app.conf",
                "/mnt/data.db",
                "/tmp/etcd-data",
                "/var/lib/etcd"
            ]
        );
        assert_eq!(found["/var/lib/etcd"], ["/var/lib/etcd/member"]);
        assert!(written_paths(&Value::Null, &container).is_empty());
    }
}
