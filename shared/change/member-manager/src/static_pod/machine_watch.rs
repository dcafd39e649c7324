// SPDX-License-Identifier: Apache-2.0

//! Implements [`PodObserver`] without the Kubernetes API, for a node that is reached over ssh or locally.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use cluster::access::{PodLog, file_tail, kubelet_break, pod_logs, running_servers};
use docker_client::ListFilter;
use kubernetes::EtcdPod;
use machine::{Machine, cri};
use model::ProcessState;
use planner::RefusalId;

use super::control_plane::{ControlPlane, container_labels};
use super::manifest::Manifest;
use super::names;
use super::own_api_server::ApiServers;
use super::pod_watch::PodObserver;
use crate::view::Obstacle;
use crate::{NodeError, WaitFor};

const DOCKER_TIMEOUT: Duration = Duration::from_secs(5);
/// etcd logs its version within this many bytes of its start.
const LOG_HEAD_BYTES: u64 = 64 << 10;

/// Watches the pod through the node's own processes, files and logs.
pub struct MachinePodObserver {
    pub machine: Arc<dyn Machine>,
    /// kubeadm names the member, and its pod, after the node.
    pub member: String,
    pub kubelet_check: Cell<KubeletCheck>,
}

/// The state of the check that the kubelet could start the pod.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum KubeletCheck {
    #[default]
    Due,
    /// Valid until the cache is cleared, because the kubelet can fail between the plan and the stop.
    Passed,
    /// The run may have restarted the kubelet since the check passed, which would look like a fault.
    Final,
}

impl MachinePodObserver {
    /// Returns the control plane for a change that may restart the kubelet.
    fn begin_change<'a>(&'a self, servers: &'a ApiServers) -> ControlPlane<'a> {
        if self.kubelet_check.get() == KubeletCheck::Passed {
            self.kubelet_check.set(KubeletCheck::Final);
        }
        self.control_plane(servers)
    }

    fn control_plane<'a>(&'a self, servers: &'a ApiServers) -> ControlPlane<'a> {
        ControlPlane {
            machine: &self.machine,
            node: &self.member,
            servers,
        }
    }

    async fn manifest(&self, path: &str) -> Option<Manifest> {
        Manifest::parse(&self.machine.read_text(path).await.ok()?)
    }

    /// Lists the pod's logs, oldest first. Those older than the manifest belong to an earlier pod.
    async fn logs(&self) -> Vec<PodLog> {
        let mut logs = pod_logs(self.machine.as_ref()).await;
        let path = names::active_manifest_path(names::MANIFEST_FILE);
        if let Ok(manifest) = self.machine.metadata(&path).await {
            logs.retain(|log| log.modified >= manifest.changed());
        }
        logs
    }

    async fn is_running(&self) -> Result<bool, NodeError> {
        let servers = running_servers(self.machine.as_ref())
            .await
            .map_err(NodeError::from_machine)?;
        let mut names = servers
            .iter()
            .filter_map(|server| server.config.get("name"));
        Ok(names.any(|name| name == self.member) || self.has_running_container().await)
    }

    /// Whether CRI or Docker reports a running etcd container. False if neither answers.
    async fn has_running_container(&self) -> bool {
        let pod = format!("etcd-{}", self.member);
        let labels = container_labels(&pod, "etcd");
        for socket in cri::SOCKETS {
            if cri::is_running(self.machine.as_ref(), socket, &labels).await == Some(true) {
                return true;
            }
        }
        let Some(engine) = self.machine.docker_engine().await else {
            return false;
        };
        let label = |(name, value)| ("label".to_owned(), format!("{name}={value}"));
        let filter = ListFilter {
            all: false,
            filters: labels.map(label).to_vec(),
        };
        let engine = engine.with_call_timeout(DOCKER_TIMEOUT);
        let listed = engine.list_containers(&filter).await;
        listed.is_ok_and(|containers| !containers.is_empty())
    }
}

#[async_trait(?Send)]
impl PodObserver for MachinePodObserver {
    /// Derives the pod's state from its manifest, its process and its log files. Returns `None`
    /// once the manifest has left the kubelet's directory and etcd has exited.
    async fn pod(&self) -> Result<Option<EtcdPod>, NodeError> {
        let is_running = self.is_running().await?;
        let path = names::active_manifest_path(names::MANIFEST_FILE);
        let (mut manifest, logs) = tokio::join!(self.manifest(&path), self.logs());
        // etcd keeps running for a while after its manifest was moved away to stop it.
        if manifest.is_none() && is_running {
            manifest = self.manifest(&names::stopped_manifest_path()).await;
        }
        self.machine
            .check_connection()
            .map_err(NodeError::from_machine)?;
        let Some(manifest) = manifest else {
            return Ok(None);
        };
        let mut pod = manifest.etcd().clone();
        let process = &mut pod.process;
        process.restart_count = logs.last().map(|log| log.restarts);
        // Each start of etcd has its own log. If etcd is running, the newest one is unfinished, so skip it.
        let last_finished = logs.iter().rev().nth(usize::from(is_running));
        process.finished_at = last_finished.map(|log| log.modified);
        (process.state, process.state_text) = if is_running {
            (ProcessState::Running, "running".to_owned())
        } else if process.restart_count.unwrap_or(0) > 0 {
            (ProcessState::Restarting, "restarting".to_owned())
        } else {
            (ProcessState::Exited, "not running".to_owned())
        };
        Ok(Some(pod))
    }

    /// Reports a fault of the kubelet or its runtime, also while etcd still runs.
    /// No API server is needed to run a static pod.
    async fn obstacle(&self, _: &ApiServers) -> Option<Obstacle> {
        if self.kubelet_check.get() != KubeletCheck::Due {
            return None;
        }
        // A check that failed has not passed, so it stays due.
        let broken = kubelet_break(self.machine.as_ref()).await.ok()?;
        if broken.is_none() {
            self.kubelet_check.set(KubeletCheck::Passed);
        }
        broken.map(|found| Obstacle {
            refusal: RefusalId::NodeNotReady,
            sentence: diagnosis::rules::describe_break(&found),
            remedy: diagnosis::rules::repair_of_break(&found),
        })
    }

    fn clear_cache(&self) {
        if self.kubelet_check.get() == KubeletCheck::Passed {
            self.kubelet_check.set(KubeletCheck::Due);
        }
    }

    async fn stop(&self, servers: &ApiServers) {
        self.begin_change(servers).stop_etcd().await;
    }

    async fn kill(&self, servers: &ApiServers) {
        // A kubelet that hangs on its API server does not notice the move, and would start etcd again.
        let control_plane = self.begin_change(servers);
        control_plane.restart_kubelet().await;
        // A separate etcd for events can have the same name.
        let manifest = self.manifest(&names::stopped_manifest_path()).await;
        let data_dir = manifest.as_ref().and_then(|it| it.config().get("data-dir"));
        for etcd in running_servers(self.machine.as_ref())
            .await
            .unwrap_or_default()
        {
            if etcd.config.get("name") == Some(&self.member)
                && etcd.config.get("data-dir") == data_dir
            {
                // This fails if etcd has just exited. The caller verifies that the pod is gone.
                let kill = format!("kill -KILL {}", etcd.pid);
                let _ = self.machine.run(&["sh", "-c", &kill]).await;
            }
        }
        // The old kubelet may have created a container in which etcd did not run yet.
        control_plane.stop("etcd", Duration::ZERO).await;
    }

    async fn restarts_kubelet(&self, servers: &ApiServers) -> bool {
        servers.kubelet_depends_on_member(&self.member).await
    }

    async fn readiness(
        &self,
        servers: &ApiServers,
        address: &str,
        goal: WaitFor,
    ) -> Result<(), String> {
        self.control_plane(servers).readiness(address, goal).await
    }

    async fn announce_manifest(&self, servers: &ApiServers) {
        self.begin_change(servers).restart_kubelet().await;
    }

    async fn end_back_off(&self, servers: &ApiServers) {
        self.begin_change(servers).end_back_off().await;
    }

    async fn log(&self, lines: u32) -> Result<Vec<String>, NodeError> {
        let mut messages = Vec::new();
        // Read the logs of the last two starts, the older one first.
        for log in self.logs().await.iter().rev().take(2).rev() {
            let tail = file_tail(self.machine.as_ref(), &log.path).await;
            let wrapped = tail.iter().flat_map(|tail| &tail.lines);
            messages.extend(wrapped.map(|line| strip_log_wrapper(line)));
        }
        self.machine
            .check_connection()
            .map_err(NodeError::from_machine)?;
        Ok(messages.split_off(messages.len().saturating_sub(lines as usize)))
    }

    async fn version_lines(&self) -> Vec<String> {
        let mut messages = Vec::new();
        for log in self.logs().await {
            let head = self.machine.read_range(&log.path, 0, LOG_HEAD_BYTES).await;
            let text = String::from_utf8_lossy(head.as_deref().unwrap_or_default());
            messages.extend(text.lines().map(strip_log_wrapper));
        }
        messages
    }
}

/// A log line without the container runtime's prefix or JSON wrapper.
fn strip_log_wrapper(line: &str) -> String {
    if let Ok(docker) = serde_json::from_str::<serde_json::Value>(line)
        && let Some(log) = docker["log"].as_str()
    {
        return log.trim_end().to_owned();
    }
    // CRI: time, stream, flag, text.
    let mut parts = line.splitn(4, ' ');
    match (parts.next(), parts.next(), parts.next(), parts.next()) {
        (Some(_), Some("stdout" | "stderr"), Some(_), Some(text)) => text.to_owned(),
        _ => line.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrappers_of_both_runtimes_are_taken_off() {
        assert_eq!(
            strip_log_wrapper("{\"log\":\"a b\\n\",\"stream\":\"stderr\",\"time\":\"t\"}"),
            "a b"
        );
        assert_eq!(
            strip_log_wrapper("2026-11-22T09:05:49Z stderr F a b"),
            "a b"
        );
        assert_eq!(strip_log_wrapper("as it is"), "as it is");
    }
}
