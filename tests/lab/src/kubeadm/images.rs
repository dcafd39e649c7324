// SPDX-License-Identifier: Apache-2.0

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use serde_json::json;

use super::release::Release;
use super::runtime::Runtime;
use crate::error::{LabError, Result};
use crate::etcd::{Image, image_tar, tar_of};
use crate::files;
use crate::lock::FileLock;
use crate::node::Node;
use crate::run::Run;
use crate::setup::{EtcdBinaries, cache_root};

/// The registry in all image names. An accidental pull stays on the node's loopback interface.
pub(super) const REPOSITORY: &str = "localhost";
pub(super) const PAUSE: &str = "localhost/pause:lab";

/// Holds the namespaces of a pod until it is told to stop.
const PAUSE_PROGRAM: &str =
    "#!/bin/sh\ntrap 'exit 0' TERM INT\nwhile :; do\n    sleep 86400 &\n    wait\ndone\n";

/// The name of the etcd image. kubeadm chooses etcd's flags by its tag.
pub(crate) fn etcd_image(etcd: &EtcdBinaries) -> String {
    format!("{REPOSITORY}/etcd:{}-0", etcd.version)
}

/// Loads the pause image, which also stands in for the control-plane images. Their binaries are
/// mounted from the host, which saves importing 200 MB into each node.
pub(super) fn load_control_plane(node: &Node, release: &Release) -> Result<()> {
    let mut names = vec![PAUSE.to_owned()];
    for component in ["apiserver", "controller-manager", "scheduler"] {
        names.push(format!("{REPOSITORY}/kube-{component}:{}", release.version));
    }
    let archive = archive(&pause_tar()?, &release.version, &names, "/pause")?;
    Runtime::of(node).load(node, &archive)
}

/// Loads a variant of the etcd image. It takes effect when the container next starts.
pub(crate) fn use_etcd(node: &Node, etcd: &EtcdBinaries, image: Image) -> Result<()> {
    let archive = archive(
        &image_tar(etcd, image)?,
        "image",
        &[etcd_image(etcd)],
        "etcd",
    )?;
    Runtime::of(node).load(node, &archive)
}

/// Loads an image that consists of one layer.
pub(crate) fn load_image(node: &Node, layer: &Path, name: &str, entrypoint: &str) -> Result<()> {
    Runtime::of(node).load(
        node,
        &archive(layer, "image", &[name.to_owned()], entrypoint)?,
    )
}

/// Wraps one layer in the format of `docker save`, and caches the result next to the layer.
fn archive(layer: &Path, suffix: &str, names: &[String], entrypoint: &str) -> Result<PathBuf> {
    let path = layer.with_extension(format!("{suffix}.tar"));
    let _lock = FileLock::take(&cache_root().join("locks/images"))?;
    if path.is_file() {
        return Ok(path);
    }
    let checksum = Run::new("sha256sum").arg(layer).ok()?;
    let digest = checksum.split(' ').next().unwrap_or_default();
    let config = json!({
        "architecture": if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" },
        "os": "linux",
        // Collecting garbage less often makes the control plane cheaper to start.
        "config": {"Env": ["PATH=/usr/local/bin:/bin", "GOGC=300"], "Entrypoint": [entrypoint]},
        "rootfs": {"type": "layers", "diff_ids": [format!("sha256:{digest}")]},
    });
    let manifest = json!([{"Config": "config.json", "RepoTags": names, "Layers": ["layer.tar"]}]);
    let write = || {
        let unfinished = path.with_extension("unfinished");
        let mut tar = tar::Builder::new(File::create(&unfinished)?);
        tar.append_path_with_name(layer, "layer.tar")?;
        for (name, document) in [("config.json", &config), ("manifest.json", &manifest)] {
            let text = document.to_string();
            let mut header = tar::Header::new_gnu();
            header.set_mode(0o644);
            header.set_size(text.len() as u64);
            tar.append_data(&mut header, name, text.as_bytes())?;
        }
        tar.finish()?;
        fs::rename(&unfinished, &path)
    };
    write().map_err(LabError::file("write", &path))?;
    Ok(path)
}

/// The files of an image whose program `/pause` only waits.
///
/// # Errors
/// They cannot be written.
pub fn pause_tar() -> Result<PathBuf> {
    let _lock = FileLock::take(&cache_root().join("locks/pause"))?;
    let program = cache_root().join("images/pause");
    files::create_parent(&program)?;
    files::write(&program, PAUSE_PROGRAM)?;
    let real = |path: &str| fs::canonicalize(path).map_err(LabError::file("read", path));
    tar_of(
        "pause",
        &[
            (program, "pause".to_owned()),
            (real("/bin/sh")?, "bin/sh".to_owned()),
            (real("/bin/sleep")?, "bin/sleep".to_owned()),
        ],
    )
}
