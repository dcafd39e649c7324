// SPDX-License-Identifier: Apache-2.0

//! Derives the mounts that a helper container needs to reach the files of a member's container.

use cluster::access::mount_request;
use model::Mount;
use serde_json::{Value, json};

use crate::data::DataPaths;

/// The distinct mounts that contain the member's data. Empty if it is in the container's own layer.
pub(crate) fn data_mounts<'a>(mounts: &'a [Mount], paths: &DataPaths) -> Vec<&'a Mount> {
    let mut distinct: Vec<&Mount> = Vec::new();
    for path in paths.dirs_to_set_aside() {
        // Include the data directory's mount, so that the helper can tell whether `path` is a mount point.
        for candidate in [paths.data_dir.clone(), path] {
            if let Some((mount, _)) = Mount::holding(mounts, &candidate)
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
    let (mount, _) = Mount::holding(mounts, path)?;
    // A mount inside the data directory would look like data on another file system.
    (mount.volume.is_lasting() && !mount.is_inside(data_dir)).then_some(mount)
}

/// The mounts that may replace the image's `program`, which is a path or a name.
pub(super) fn over_program(mounts: &[Mount], program: &str) -> Vec<Value> {
    let holder = Mount::holding(mounts, program).map(|(mount, _)| mount);
    let is_in_path = |it: &Mount| it.target.ends_with("bin") || it.target.ends_with("bin/etcd");
    let mut requests = Vec::new();
    for mount in mounts {
        if holder == Some(mount) || !program.contains('/') && is_in_path(mount) {
            requests.extend(mount_request(mount, /* is_read_only */ true));
        }
    }
    requests
}

/// The helper's mounts: the data, the TLS files (read-only) and `--aside-dir`. They are the same for
/// every request, so that one helper container is enough.
pub fn helper_mount_specs(mounts: &[Mount], data: &[&Mount], paths: &DataPaths) -> Vec<Value> {
    let mut included = data.to_vec();
    let mut specs: Vec<Value> = data
        .iter()
        .filter_map(|it| mount_request(it, /* is_read_only */ false))
        .collect();
    let certificates = paths.certificates.iter().map(|(_, path)| path);
    for path in certificates.chain(&paths.tls_files) {
        if let Some(mount) = for_helper(mounts, path, &paths.data_dir)
            && !included.contains(&mount)
        {
            included.push(mount);
            specs.extend(mount_request(mount, /* is_read_only */ true));
        }
    }
    if let Some(aside) = &paths.aside_dir {
        // The engine rejects this mount if the directory is missing, and does not create it.
        let (from, to) = (&aside.node_path, &aside.helper_path);
        specs.push(json!({ "Type": "bind", "Source": from, "Target": to }));
    }
    specs
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_is_read_from_a_program_that_is_mounted_over_the_image() {
        let mount = |target: &str| Mount::new(target, "", model::Storage::Bind("/host".to_owned()));
        let all = [mount("/var/lib/etcd"), mount("/usr/local/bin/etcd")];
        for program in ["/usr/local/bin/etcd", "etcd"] {
            let requests = over_program(&all, program);
            let targets = Vec::from_iter(requests.iter().map(|it| it["Target"].clone()));
            assert_eq!(targets, ["/usr/local/bin/etcd"]);
        }
        assert!(over_program(&all, "/opt/etcd").is_empty());
    }

    #[test]
    fn certificates_on_a_mount_inside_the_data_are_not_looked_at() {
        let mount =
            |source: &str, target| Mount::new(target, "", model::Storage::Bind(source.to_owned()));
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
