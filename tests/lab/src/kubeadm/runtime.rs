// SPDX-License-Identifier: Apache-2.0

use std::fs;
use std::path::Path;

use super::images::PAUSE;
use crate::error::Result;
use crate::files;
use crate::node::{Node, write_program};
use crate::run::{Run, search_path};
use crate::setup::docker_engine;
use crate::wait::{self, PATIENCE};

/// Runs a command without the capabilities that act on the whole machine.
pub(super) const UNPRIVILEGED: &str =
    "setpriv --bounding-set=-sys_module,-sys_boot,-sys_time,-sys_rawio,-sys_nice";

pub(super) const CONFIG: &str = "/etc/containerd/config.toml";
const CTR: &str = "/etc/lab/ctr";

/// A node is Ready only with a pod network. This one suffices for pods on the host network.
const NETWORK: &str = r#"{"cniVersion":"1.0.0","name":"lab","plugins":[{"type":"loopback"}]}"#;

/// The container runtime of a kubeadm node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Runtime {
    Containerd,
    Docker,
}

impl Runtime {
    pub(super) fn of(node: &Node) -> Self {
        if node.host_path(CONFIG).exists() {
            Self::Containerd
        } else {
            Self::Docker
        }
    }

    pub(super) fn socket(self) -> &'static str {
        match self {
            Self::Containerd => "unix:///run/containerd/containerd.sock",
            Self::Docker => "/var/run/dockershim.sock",
        }
    }

    /// The directory with its images and containers.
    pub(super) fn data_dir(self) -> &'static str {
        match self {
            Self::Containerd => "/var/lib/containerd",
            Self::Docker => "/var/lib/docker",
        }
    }

    /// Makes this runtime the `engine` service of a prepared node, which has Docker by default.
    pub(super) fn install(self, node: &Node, storage_driver: &str) -> Result<()> {
        if self == Self::Docker {
            return Ok(());
        }
        let snapshotter = if storage_driver == "overlay2" {
            "overlayfs"
        } else {
            "native"
        };
        let config = format!(
            r#"version = 3
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.nri.v1.nri"]
disable = true
[plugins."io.containerd.cri.v1.images"]
snapshotter = "{snapshotter}"
pinned_images = {{ sandbox = "{PAUSE}" }}
[plugins."io.containerd.cri.v1.runtime"]
restrict_oom_score_adj = true
disable_apparmor = true
enable_cdi = false
"#
        );
        for (path, text) in [
            (CONFIG, config.as_str()),
            ("/etc/cni/net.d/lab.conflist", NETWORK),
        ] {
            let path = node.host_path(path);
            files::create_parent(&path)?;
            files::write(&path, text)?;
        }
        let directories = docker_engine("sid")?.path;
        let own: String = directories
            .iter()
            .map(|path| format!("{}:", path.display()))
            .collect();
        let path = own + &search_path();
        let start = format!("#!/bin/sh\nexport PATH={}\n", base::shell::quote(&path));
        write_program(
            &node.host_path(CTR),
            &format!("{start}CONTAINERD_SNAPSHOTTER={snapshotter} exec ctr -n k8s.io \"$@\"\n"),
        )?;
        write_program(
            &node.host_path("/etc/lab/services/engine"),
            &format!("{start}exec {UNPRIVILEGED} containerd\n"),
        )
    }

    /// Waits until the runtime answers, and returns its version.
    pub(super) fn wait(self, node: &Node) -> Result<String> {
        if self == Self::Docker {
            return node.wait_engine();
        }
        wait::until(&format!("containerd on {}", node.name), PATIENCE, || {
            let output = node.run(["sh", CTR, "version"]).and_then(Run::ok);
            let output = output.map_err(|error| format!("{error} {}", node.log_tail("engine")))?;
            let version = output
                .lines()
                .find_map(|line| line.trim().strip_prefix("Version:"));
            Ok(version.unwrap_or_default().trim().to_owned())
        })
    }

    /// Loads an image archive. The image replaces any other of the same name.
    pub(super) fn load(self, node: &Node, archive: &Path) -> Result<()> {
        let command = match self {
            Self::Containerd => node.run(["sh", CTR, "images", "import", "--local"])?,
            Self::Docker => node.docker(["load", "--input"]),
        };
        command.arg(archive).ok().map(|_| ())
    }

    /// Whether the sandbox or any container of a pod is running.
    pub(super) fn runs_pod(self, node: &Node, pod: &str) -> Result<bool> {
        if self == Self::Docker {
            let filter = format!("label=io.kubernetes.pod.name={pod}");
            return Ok(!node
                .docker(["ps", "--quiet", "--filter", &filter])
                .ok()?
                .is_empty());
        }
        // This is polled, and reading the bundles is much cheaper than running ctr.
        let tasks = node.host_path("/run/containerd/io.containerd.runtime.v2.task/k8s.io");
        let annotation = format!("\"io.kubernetes.cri.sandbox-name\":\"{pod}\"");
        Ok(fs::read_dir(tasks)
            .into_iter()
            .flatten()
            .flatten()
            .any(|task| {
                fs::read_to_string(task.path().join("config.json"))
                    .is_ok_and(|spec| spec.contains(&annotation))
            }))
    }
}
