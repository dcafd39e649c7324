// SPDX-License-Identifier: Apache-2.0

//! Gives an RKE2 or k3s server a peer and a token to join with, and stops RKE2's etcd pod.
//!
//! A server without etcd data joins the cluster that its `server` setting names. Without that setting it
//! creates a new, empty cluster. If the setting names a load balancer that leads back to the same server,
//! that server never joins (k3s#9661).

use node_helper::Command;
use std::time::{Duration, Instant};

use etcd_api::Endpoint;
use machine::Socket;
use machine::systemd::{RancherServer, SettingSource};
use planner::RefusalId;
use serde_json::json;

use super::drop_ins::{JOIN_CONFIG, NewFile};
use super::state::{Service, ServiceManager};
use crate::transport::HelperRunner as _;
use crate::view::Obstacle;
use crate::{NodeError, data};

/// The file that supplies a missing `server` setting. It is kept after the replacement, because the node
/// would otherwise create a new cluster the next time that it loses its data.
pub(super) const PERMANENT_CONFIG: &str = "99-kubectl-etcd.yaml";
const RESET_WARNING: &str = "While `server` is set, `--cluster-reset` fails on this node. To reset \
                            the cluster or restore a snapshot here, add `--server=` to that command.";
/// The static pod manifest of RKE2's etcd, relative to RKE2's data directory.
pub(super) const MANIFEST: &str = "agent/pod-manifests/etcd.yaml";

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The kubelet's default grace period.
const GRACE_PERIOD: Duration = Duration::from_secs(30);

impl ServiceManager {
    /// Builds the config file that gives the server a healthy peer and a token to join with.
    /// Returns `None` if its settings already have both.
    pub(super) async fn missing_join_config(
        &self,
        server: &RancherServer,
    ) -> Result<Option<NewFile>, Obstacle> {
        let member_label = &self.control.runner.description;
        let obstacle = |problem: String, remedy: String| Obstacle {
            refusal: RefusalId::JoinServer,
            sentence: format!("{member_label} could not rejoin the cluster: {problem}"),
            remedy,
        };
        let temporary_path = format!("{}/{JOIN_CONFIG}", server.drop_in_directory);
        let mut added_yaml = String::new();
        let configured_url = server.get("server").unwrap_or_default();
        let needs_peer = self.resolve_healthy_peers(configured_url).await.is_none();
        if needs_peer {
            let (url, _) = self.find_peer(server).await.ok_or_else(|| {
                obstacle(
                    format!("no healthy server accepts connections from it on port {}", server.join_port()),
                    format!("Check that {} is running on the other servers, and that no firewall blocks that port.", self.control.name),
                )
            })?;
            // Sources are ordered by precedence. The tool's file cannot override a higher one.
            if let Some((_, source)) = server.setting("server")
                && *source > SettingSource::File(temporary_path.clone())
            {
                return Err(obstacle(
                    format!("--server in {source} does not name another healthy server"),
                    format!(
                        "Change it to {url} or remove it, reload systemd, and try again. A load balancer is not accepted, because it can lead back to this node."
                    ),
                ));
            }
            added_yaml += &format!("server: {}\n", json!(url));
        }
        if server.get("token").is_none() {
            let file = server
                .get("token-file")
                .map_or_else(|| server.data_path("server/token"), str::to_owned);
            let metadata = self.control.machine().metadata(&file).await;
            if !metadata.is_ok_and(|file| file.size_bytes > 0) {
                return Err(obstacle(
                    format!("no token is configured, and {file} is missing or empty"),
                    "Copy server/token from the data directory of a healthy server to that path."
                        .to_owned(),
                ));
            }
            // Repeat a configured `token-file`: it may come from this tool's file, which is being rewritten.
            if server.get("token-file").is_none() || needs_peer {
                added_yaml += &format!("token-file: {}\n", json!(file));
            }
        }
        let file = match needs_permanent_config(server) {
            true => NewFile::new(
                permanent_path(server),
                &format!("# {RESET_WARNING}\n{added_yaml}"),
            ),
            false => NewFile::new(temporary_path, &added_yaml),
        };
        Ok((!added_yaml.is_empty()).then_some(file))
    }

    /// Returns the hosts through which `server` would join. The list is empty if no healthy peer answers.
    pub(super) async fn join_peers(&self, server: &RancherServer) -> Vec<String> {
        let configured_url = server.get("server").unwrap_or_default();
        if let Some(hosts) = self.resolve_healthy_peers(configured_url).await {
            return hosts;
        }
        let (_url, hosts) = self.find_peer(server).await.unwrap_or_default();
        hosts
    }

    /// Returns the join URL and the hosts of the first healthy peer that the node can connect to.
    async fn find_peer(&self, server: &RancherServer) -> Option<(String, Vec<String>)> {
        for host in &self.healthy_peers {
            let url = Endpoint {
                tls: true,
                host: host.clone(),
                port: server.join_port(),
            }
            .to_string();
            if let Some(hosts) = self.resolve_healthy_peers(&url).await {
                return Some((url, hosts));
            }
        }
        None
    }

    /// Resolves the host of `url` on the node. Returns `None` unless the URL uses TLS, leads only
    /// to healthy peers, and accepts a connection.
    async fn resolve_healthy_peers(&self, url: &str) -> Option<Vec<String>> {
        let endpoint = Endpoint::parse(url, /* default_tls */ false).ok();
        let Endpoint { host, port, .. } = endpoint.filter(|endpoint| endpoint.tls)?;
        let mut hosts = vec![host.clone()];
        if !self.healthy_peers.contains(&host) {
            let resolved = self.control.run(&["getent", "ahosts", "--", &host]).await;
            let first_word = |line: &str| line.split(' ').next().unwrap_or_default().to_owned();
            hosts = resolved.ok()?.lines().map(first_word).collect();
            hosts.dedup();
        }
        if !hosts.iter().all(|host| self.healthy_peers.contains(host)) {
            return None;
        }
        let connection = self.control.machine().connect(Socket::Tcp(&host, port));
        let connection = tokio::time::timeout(CONNECT_TIMEOUT, connection).await;
        matches!(connection, Ok(Ok(_))).then_some(hosts)
    }

    /// Stops RKE2's etcd, which outlives the unit. The kubelet has stopped, so nothing restarts it.
    /// etcd gets one grace period to exit after SIGTERM, and a second one after SIGKILL.
    pub(super) async fn stop_pod(&self, service: &Service) -> Result<(), NodeError> {
        let began = Instant::now();
        while let Some(process) = self.etcd_process(service).await? {
            if began.elapsed() > 2 * GRACE_PERIOD {
                let why = format!("etcd (pid {}) does not exit", process.pid);
                return Err(self.control.error(why));
            }
            // A suspended process cannot handle SIGTERM.
            let needs_force = process.is_suspended || began.elapsed() > GRACE_PERIOD;
            let signal = if needs_force { "KILL" } else { "TERM" };
            // `kill` fails if etcd has just exited, which the next iteration detects.
            let kill = format!("kill -{signal} {}", process.pid);
            let _ = self.control.run(&["sh", "-c", &kill]).await;
            tokio::time::sleep(Duration::from_millis(250)).await;
        }
        Ok(())
    }

    /// Ends RKE2's other static pods. Its own cleanup needs the running service (rke2 `pkg/rke2/spc.go`).
    pub(super) async fn stop_control_plane(&self, server: &RancherServer) -> Result<(), NodeError> {
        let (machine, own_files) = (self.control.machine(), server.data_path("server/"));
        let programs = [
            "kube-apiserver",
            "kube-controller-manager",
            "kube-scheduler",
        ];
        for pid in machine
            .process_ids(&programs)
            .await
            .map_err(NodeError::from_machine)?
        {
            // A workload can run the control plane of another cluster.
            if machine
                .process_strings(pid, "cmdline")
                .await
                .iter()
                .any(|word| word.contains(&own_files))
            {
                // They have no state, and a graceful exit would wait for etcd.
                self.control
                    .run(&[
                        "sh",
                        "-c",
                        &format!("kill -KILL {pid} || test ! -e /proc/{pid}"),
                    ])
                    .await?;
            }
        }
        Ok(())
    }

    /// Sets RKE2's manifest aside, or the next kubelet would start the old pod before RKE2 has joined.
    pub(super) async fn set_manifest_aside(&self, server: &RancherServer) -> Result<(), NodeError> {
        let manifest = server.data_path(MANIFEST);
        if !self.runs_etcd_in_pod() || !self.control.exists(&manifest).await? {
            return Ok(());
        }
        let backup = backup_manifest_path(server, &base::stamp::stamp(jiff::Timestamp::now()));
        self.control
            .runner
            .execute(Command::rename(&manifest, &backup))
            .await
    }
}

fn permanent_path(server: &RancherServer) -> String {
    format!("{}/{PERMANENT_CONFIG}", server.drop_in_directory)
}

/// Whether the setting `server` is missing, or is empty in a source that [`PERMANENT_CONFIG`] overrides.
///
/// Nodes that Rancher provisions never get that file. Rancher omits `server` on the node on which it
/// restores a snapshot, and that restore fails if another file sets it.
fn needs_permanent_config(server: &RancherServer) -> bool {
    !server.is_provisioned_by_rancher
        && server.setting("server").is_none_or(|(value, source)| {
            value.is_empty() && *source < SettingSource::File(permanent_path(server))
        })
}

/// The plan's note about [`PERMANENT_CONFIG`], if the node has it or will get it.
pub(super) fn permanent_config_note(server: &RancherServer) -> Option<String> {
    let path = permanent_path(server);
    let source = server.setting("server").map(|(_, source)| source);
    let has_file = source == Some(&SettingSource::File(path.clone()));
    (has_file || needs_permanent_config(server)).then(|| {
        format!(
            "This node gets its `server` setting from {path}, which stays after the replacement. \
             Without it, the node would create a new, empty cluster if it lost its data. \
             {RESET_WARNING}"
        )
    })
}

/// The backup is outside `pod-manifests`, so that the kubelet does not run it.
pub(super) fn backup_manifest_path(server: &RancherServer, stamp: &str) -> String {
    data::names::set_aside_path(&server.data_path("agent/etcd.yaml"), stamp)
}
