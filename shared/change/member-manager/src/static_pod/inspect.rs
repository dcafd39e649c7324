// SPDX-License-Identifier: Apache-2.0

//! Inspects a static pod's manifest, data and log to build a [`NodeView`]. The inspection writes only
//! a temporary file. An *obstacle* is a finding that makes the tool refuse an operation.

use jiff::Timestamp;
use kubernetes::EtcdPod;
use model::{ProcessState, Version};
use planner::RefusalId;

use super::manifest::Manifest;
use super::manifest_edit::edit_manifest;
use super::manifest_files::Manifests;
use super::names;
use super::node::StaticPodNode;
use crate::MemberManager;
use crate::command_line::flags_to_remove;
use crate::data::{self, DataInspection};
use crate::runtime::{restarted_recently, runtime_state, runtime_text};
use crate::view::{NodeView, NodeWording, Obstacle, RuntimeState};
use crate::{JoinSettings, NodeError};
use etcd_logs::{exit_log_line, fatal_line};

/// Enough log lines to include the previous exit of a process that has just restarted.
const LONG_LOG_LINES: u32 = 1000;
/// The number of log lines that are searched for the reason of an exit.
const LOG_LINES: u32 = 60;

impl StaticPodNode {
    /// Reads the member's state. Without any manifest, the view has no settings and no data.
    pub(super) async fn view(&self) -> Result<NodeView, NodeError> {
        let manifests = self.manifests().await?;
        let (pod, obstacle) = tokio::join!(
            self.observer.pod(),
            self.observer.obstacle(&manifests.api_servers)
        );
        let pod = pod?;
        let (runtime, runtime_text) = state(&manifests, pod.as_ref());
        let mut view = NodeView {
            place: self.description(),
            wording: wording(),
            runtime,
            runtime_text,
            restarts_by_itself: !manifests.active.is_empty(),
            obstacles: manifests.obstacles.clone(),
            // A backup from an earlier replacement may be years old, so it is not reported as set aside.
            set_aside_definition: None,
            has_current_definition: manifests.current().is_some(),
            dependent_api_server: manifests.api_servers.dependent_address(&self.host_name),
            ..NodeView::default()
        };
        if self.cache.borrow().restarts_kubelet == Some(true) {
            let note =
                "Stopping the member also restarts the kubelet and the API server on its node.";
            view.notes.push(note.to_owned());
        }
        view.obstacles.extend(obstacle);
        let Some(manifest) = manifests.current().or(manifests.newest_backup.as_ref()) else {
            return Ok(view);
        };
        // The operation is planned from the first manifest that is read. `stop` refuses if it has changed.
        if self.cache.borrow().initial_manifest.is_none() {
            self.cache.borrow_mut().initial_manifest = Some(manifest.text.clone());
        }
        view.settings = manifest.config().clone();
        view.forbidden_flags = flags_to_remove(manifest.config());
        view.obstacles.extend(edit_obstacle(manifest, &view.place));
        match manifest.data_paths() {
            Ok(paths) => {
                let paths = self.mount_paths(paths).await?;
                let inspection = self.inspect_data(&paths).await?;
                view.data = inspection.view;
                view.data.paths_on_node = paths.dirs_to_set_aside();
                view.lock = inspection.lock;
                view.record = inspection.record;
                view.obstacles.extend(inspection.obstacles);
                view.data.locked_by_us = manifests.is_database_locked_by_us;
            }
            Err(error) => view.obstacles.push(Obstacle {
                refusal: RefusalId::DataMountPoint,
                sentence: format!("{}: {error}", view.place),
                remedy: match error {
                    model::Unmapped::NotOnNode(_) => "move it to a hostPath volume first",
                    model::Unmapped::Unknown { .. } => {
                        "write the same directory as a `subPath` in the manifest first"
                    }
                }
                .to_owned(),
            }),
        }
        view.etcd_version = self.version(manifest).await;
        if let Some(pod) = &pod {
            view.exit_log_line = self.exit_reason(pod, view.runtime).await;
        }
        Ok(view)
    }

    /// Finds the log line that explains why etcd is down, or why it has just restarted.
    async fn exit_reason(&self, pod: &EtcdPod, state: RuntimeState) -> Option<String> {
        let is_crash_looping = state == RuntimeState::CrashLooping;
        // A crash such as SIGBUS prints a long stack trace after its cause.
        let line_count = match is_crash_looping {
            true => LONG_LOG_LINES,
            false => LOG_LINES,
        };
        let is_down = is_crash_looping || state == RuntimeState::Stopped;
        if is_down && let Ok(lines) = self.observer.log(line_count).await {
            return exit_log_line(lines.iter().map(String::as_str));
        }
        if !restarted_recently(&pod.process, Timestamp::now()) {
            return None;
        }
        // Unlike `exit_log_line`, `fatal_line` does not fall back to the last line, which may be routine.
        let lines = self.observer.log(LONG_LOG_LINES).await.ok()?;
        fatal_line(lines.iter().map(String::as_str))
    }

    pub(super) async fn inspect_data(
        &self,
        paths: &data::DataPaths,
    ) -> Result<DataInspection, NodeError> {
        if let Some(inspection) = &self.cache.borrow().data {
            return Ok(inspection.clone());
        }
        let inspection = data::inspect(self.runner.as_ref(), paths).await?;
        self.cache.borrow_mut().data = Some(inspection.clone());
        Ok(inspection)
    }

    /// Reads etcd's version from its binary, or else from its log, or else from the image's tag.
    async fn version(&self, manifest: &Manifest) -> Option<Version> {
        if let Some(cached) = self.cache.borrow().version {
            return Some(cached);
        }
        // With `--helper-image`, the helper's image may contain a different etcd.
        let helper_image = self.runner.image();
        let is_member_image = helper_image.is_none_or(|image| manifest.image() == Some(image));
        let mut version = None;
        if is_member_image {
            version = data::etcd_version(self.runner.as_ref(), &manifest.etcd_binary()).await;
        }
        if version.is_none() {
            version = data::version_from_log(&self.observer.version_lines().await);
        }
        // The start of the log may have been rotated away.
        let version = version.or_else(|| data::version_from_image_tag(manifest.image()?));
        // A new pod may not have logged its version yet, so a failure is not cached.
        self.cache.borrow_mut().version = version;
        version
    }
}

/// Returns the member's state and its description. An *active* manifest is one in the kubelet's directory.
fn state(manifests: &Manifests, pod: Option<&EtcdPod>) -> (RuntimeState, String) {
    let has_active_manifest = !manifests.active.is_empty();
    match pod.map(|pod| &pod.process) {
        Some(process) if has_active_manifest => (
            runtime_state(process, Timestamp::now()),
            runtime_text(process),
        ),
        // The pod exits within seconds, unless the kubelet is stuck.
        Some(process) if process.state == ProcessState::Running => (
            RuntimeState::Running,
            format!("{}, without a manifest", process.state_text),
        ),
        _ if has_active_manifest => (
            RuntimeState::Stopped,
            "the kubelet has not created a pod from its manifest".to_owned(),
        ),
        _ if manifests.current().is_some() => (
            RuntimeState::Stopped,
            format!("its manifest is kept in {}", names::BACKUP_DIR),
        ),
        _ => (
            RuntimeState::Absent,
            format!("there is no manifest of etcd in {}", names::MANIFEST_DIR),
        ),
    }
}

/// Returns the reason why the manifest's etcd settings cannot be edited, if there is one.
fn edit_obstacle(manifest: &Manifest, member_label: &str) -> Option<Obstacle> {
    let (sentence, remedy) = if let Some(file) = &manifest.config().config_file {
        (
            format!("{member_label} takes its settings from the config file \"{file}\""),
            "move `initial-cluster` and `initial-cluster-state` into flags: this version of the tool \
             changes flags and environment only",
        )
    } else {
        let error = edit_manifest(manifest, &JoinSettings::default()).err()?;
        (
            format!("{member_label}: {error}"),
            "write etcd's flags as separate arguments in its manifest first",
        )
    };
    Some(Obstacle::new(RefusalId::ConfigFile, sentence, remedy))
}

fn wording() -> NodeWording {
    NodeWording {
        process: "static pod".to_owned(),
        recreate: None,
        change_image: format!("edit `image` in {}", names::active_manifest_path(names::MANIFEST_FILE)),
        rejoin_advice: format!(
            "restore its manifest as {}, or run `kubeadm reset` and \
             `kubeadm join --control-plane`",
            names::active_manifest_path(names::MANIFEST_FILE)
        ),
        // `kubeadm certs renew` reuses the names in the old certificate, and `init phase certs` keeps
        // existing files (kubernetes cmd/kubeadm/app/phases/certs).
        certificates: "If the certificates have only expired, renew them on the node:\n  \
                kubeadm certs renew etcd-server\n  kubeadm certs renew etcd-peer\n\
                If their names are wrong, move server.* and peer.* out of /etc/kubernetes/pki/etcd and \
                issue new ones. If the member does not use the address of the default route, add \
                `--config FILE` and set `localAPIEndpoint.advertiseAddress` there.\n  \
                kubeadm init phase certs etcd-server\n  kubeadm init phase certs etcd-peer"
            .to_owned(),
        // Since 1.22, a kubelet starts a static pod only after it has cleaned up the old one, which it
        // does not do until it has reached its API server (kubernetes#116880).
        not_started_advice: "check that the node's kubelet is running; if it is waiting for its API server, run `systemctl restart kubelet`"
            .to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_config_file_or_a_shell_command_is_an_obstacle() {
        let obstacle_for = |command: &str| {
            let text = format!(
                "kind: Pod\nmetadata: {{name: etcd}}\nspec:\n  containers:\n  - name: etcd\n    \
                 command: {command}\n"
            );
            let obstacle = edit_obstacle(&Manifest::parse(&text).unwrap(), "it");
            obstacle.map(|obstacle| (obstacle.refusal, obstacle.sentence))
        };
        assert_eq!(obstacle_for("[etcd, --name=a]"), None);
        let (id, sentence) = obstacle_for("[etcd, --config-file=/etc/etcd.yml]").unwrap();
        assert_eq!(id, RefusalId::ConfigFile);
        assert!(sentence.contains("\"/etc/etcd.yml\""), "{sentence}");
        let (id, sentence) = obstacle_for("[sh, -c, exec etcd --name=a]").unwrap();
        assert_eq!(id, RefusalId::ConfigFile);
        assert!(sentence.contains("a shell command"), "{sentence}");
    }
}
