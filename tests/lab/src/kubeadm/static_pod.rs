// SPDX-License-Identifier: Apache-2.0

use std::fs;
use std::path::{Path, PathBuf};

use super::runtime::Runtime;
use crate::error::{LabError, Result};
use crate::etcd::ContainerState;
use crate::files;
use crate::node::Node;
use crate::process;
use crate::wait::{self, PATIENCE};

/// A static pod of a node: its manifest, and the containers that the kubelet makes of it.
#[derive(Debug)]
pub(crate) struct StaticPod<'a> {
    node: &'a Node,
    component: &'a str,
}

impl<'a> StaticPod<'a> {
    /// `etcd`, `kube-apiserver`, …
    pub(crate) fn of(node: &'a Node, component: &'a str) -> Self {
        Self { node, component }
    }

    /// The manifest in the kubelet's folder, on the host.
    pub(super) fn manifest(&self) -> PathBuf {
        let path = format!("/etc/kubernetes/manifests/{}.yaml", self.component);
        self.node.host_path(&path)
    }

    /// Where it lies while the pod is kept from running: the same file system, another folder.
    pub(super) fn parked(&self) -> PathBuf {
        let path = format!("/etc/kubernetes/lab-stopped/{}.yaml", self.component);
        self.node.host_path(&path)
    }

    /// The name of the pod and of its mirror pod.
    pub(super) fn name(&self) -> String {
        format!("{}-{}", self.component, self.node.name)
    }

    /// The host's id of the container's process. Looking for the process works with any runtime.
    fn pid(&self) -> Option<u32> {
        let cgroup = format!("{}/", self.node.cgroup());
        fs::read_dir("/proc").ok()?.flatten().find_map(|entry| {
            let pid = entry.file_name().to_str()?.parse().ok()?;
            let read = |file| fs::read_to_string(entry.path().join(file)).ok();
            let found =
                read("comm")?.trim_end() == self.component && read("cgroup")?.contains(&cgroup);
            (found && process::started_at(pid).is_some()).then_some(pid)
        })
    }

    /// Whether the running container has this id.
    pub(super) fn runs_container(&self, id: &str) -> bool {
        let cgroup = self
            .pid()
            .and_then(|pid| fs::read_to_string(format!("/proc/{pid}/cgroup")).ok());
        cgroup.is_some_and(|cgroup| cgroup.contains(id))
    }

    /// Sends a signal, such as `STOP`, to the container's process.
    pub(crate) fn signal(&self, signal: &str) -> Result<()> {
        match self.pid() {
            Some(pid) if process::signal(pid, signal) => Ok(()),
            _ => Err(LabError::value(format!(
                "pod {} is not running",
                self.name()
            ))),
        }
    }

    /// The log file of each container, oldest first. The kubelet names them by restart count.
    fn logs(&self) -> Vec<PathBuf> {
        let list = |path: PathBuf| fs::read_dir(path).into_iter().flatten().flatten();
        let prefix = format!("kube-system_{}_", self.name());
        let mut logs: Vec<PathBuf> = list(self.node.host_path("/var/log/pods"))
            .filter(|pod| pod.file_name().to_string_lossy().starts_with(&prefix))
            .flat_map(|pod| list(pod.path().join(self.component)))
            .map(|file| file.path())
            .collect();
        logs.sort_by_cached_key(|path| {
            fs::symlink_metadata(path)
                .and_then(|file| file.modified())
                .ok()
        });
        logs
    }

    /// The state of the newest container. The exit code is not known and is reported as -1.
    pub(crate) fn state(&self) -> Result<ContainerState> {
        let newest = self.logs().pop();
        let newest = newest
            .ok_or_else(|| LabError::value(format!("pod {} has no container", self.name())))?;
        let restarts = newest
            .file_stem()
            .and_then(|stem| stem.to_str()?.parse().ok());
        let process = self
            .pid()
            .and_then(|pid| fs::read_to_string(format!("/proc/{pid}/status")).ok());
        let status = match &process {
            Some(status) if status.contains("State:\tT") => "paused",
            Some(_) => "running",
            None if self.read_log(&newest).is_empty() => "created",
            None => "exited",
        };
        let pid_on_node = process.and_then(|status| {
            status
                .split_once("NSpid:")?
                .1
                .split_whitespace()
                .nth(1)?
                .parse()
                .ok()
        });
        Ok(ContainerState {
            status: status.to_owned(),
            exit_code: -1,
            pid: pid_on_node.unwrap_or_default(),
            restart_count: restarts.unwrap_or_default(),
        })
    }

    /// The last lines of the last two containers.
    pub(crate) fn log(&self, lines: usize) -> String {
        let logs = self.logs();
        let tail = |path: &PathBuf| {
            let all = self.read_log(path);
            all[all.len().saturating_sub(lines)..].concat()
        };
        logs[logs.len().saturating_sub(2)..]
            .iter()
            .map(tail)
            .collect()
    }

    fn read_log(&self, path: &Path) -> Vec<String> {
        // dockershim links to Docker's own log file.
        let path = fs::read_link(path).map_or_else(
            |_| path.to_owned(),
            |target| self.node.host_path(&target.to_string_lossy()),
        );
        let text = fs::read_to_string(path).unwrap_or_default();
        let message = |line: &str| match serde_json::from_str::<serde_json::Value>(line) {
            Ok(entry) => entry["log"].as_str().map(str::to_owned),
            Err(_) => line.splitn(4, ' ').nth(3).map(|text| format!("{text}\n")),
        };
        text.lines().filter_map(message).collect()
    }

    /// Moves the manifest out of the kubelet's directory and kills the container.
    pub(crate) fn stop(&self) -> Result<()> {
        let (manifest, parked) = (self.manifest(), self.parked());
        if manifest.exists() {
            files::create_parent(&parked)?;
            fs::rename(&manifest, &parked).map_err(LabError::file("rename", &manifest))?;
        }
        // Until the kubelet has stopped the sandbox, it may still start another container.
        wait::until(&format!("pod {} to stop", self.name()), PATIENCE, || {
            let _ = self.signal("KILL");
            match Runtime::of(self.node).runs_pod(self.node, &self.name()) {
                Ok(false) => Ok(()),
                Ok(true) => Err("its sandbox is running".to_owned()),
                Err(error) => Err(error.to_string()),
            }
        })?;
        // They would be mistaken for restarts of the next pod.
        for log in self.logs() {
            let _ = fs::remove_file(log);
        }
        Ok(())
    }

    /// Moves the manifest back and waits until the kubelet has started a container.
    pub(crate) fn start(&self) -> Result<()> {
        let parked = self.parked();
        if parked.exists() {
            fs::rename(&parked, self.manifest()).map_err(LabError::file("rename", &parked))?;
        }
        self.wait_container(None)
    }

    /// Kills the container and waits until the kubelet has started another.
    pub(crate) fn kill(&self) -> Result<()> {
        let old = self.logs().pop();
        self.signal("KILL")?;
        self.wait_container(old.as_ref())
    }

    fn wait_container(&self, old_log: Option<&PathBuf>) -> Result<()> {
        wait::until(
            &format!("a new container in pod {}", self.name()),
            PATIENCE,
            || match self.logs().last() {
                Some(log) if Some(log) != old_log => Ok(()),
                _ => Err("the kubelet has not started one".to_owned()),
            },
        )
    }
}
