// SPDX-License-Identifier: Apache-2.0

//! Inspects a member's Docker container, data and log to build a [`NodeView`]. The inspection writes
//! only a temporary file.
//!
//! The data is read by the *node helper*, a static binary that runs in a temporary container with the
//! member's mounts. An *obstacle* is a finding that makes the tool refuse an operation. A replacement
//! *sets aside* (renames) the old container and data, and `--aside-dir` moves that data to another disk.

use base::error::Explain as _;
use cluster::access::process_from_inspect;
use jiff::Timestamp;
use model::{Mount, Storage};
use model::{ProcessObservation, Version};
use planner::RefusalId;
use serde_json::Value;

use super::mounts;
use super::node::{DockerNode, Template};
use super::{settings_file, view};
use crate::MemberManager;
use crate::NodeError;
use crate::command_line::flags_to_remove;
use crate::data::{self, DataInspection, DataPaths};
use crate::runtime::{restarted_recently, runtime_state, runtime_text};
use crate::view::{NodeView, Obstacle, RuntimeState};
use etcd_logs::{exit_log_line, fatal_line};

/// The number of log lines that are searched for the reason of an exit.
const LOG_LINES: u32 = 600;

/// Enough log lines to include the previous exit of a process that has just restarted.
const RESTART_LOG_LINES: u32 = 1000;

impl DockerNode {
    /// Inspects the container, its settings and its data. Without a container, it reports `Absent`.
    pub(super) async fn view(&self) -> Result<NodeView, NodeError> {
        let containers = self.containers().await?;
        let mut view = NodeView {
            place: self.description(),
            wording: view::wording(&self.container),
            runtime: RuntimeState::Absent,
            runtime_text: "there is no such container".to_owned(),
            set_aside_definition: containers.newest_set_aside_name.clone(),
            has_current_definition: containers.current.is_some(),
            ..NodeView::default()
        };
        // The template is the current container, or else the newest one that was set aside.
        let Some(inspect) = containers.template().cloned() else {
            return Ok(view);
        };

        let process = process_from_inspect(&inspect, self.engine.host());
        let has_current = view.has_current_definition;
        if has_current {
            view.runtime = runtime_state(&process, Timestamp::now());
            view.runtime_text = runtime_text(&process);
        }
        // A shell can ignore the signal, and a private network would end with the container.
        let program = inspect["Path"].as_str().unwrap_or_default();
        view.restarts_quickly = program.rsplit('/').next() == Some("etcd")
            && inspect["HostConfig"]["NetworkMode"] == "host";
        let policy = process.restart_policy.clone().unwrap_or_default();
        view.restarts_by_itself = has_current && !matches!(policy.as_str(), "" | "no");
        if view.restarts_by_itself {
            // The plan's manual commands restore this policy, because stopping the member disables it.
            self.cache.borrow_mut().restart_policy = Some(view::restart_policy_argument(&inspect));
        }
        view.restart_policy = policy;

        // The member's settings and data, and what would prevent changing them.
        view.obstacles = view::obstacles(&containers, &view.place);
        let template = self.build_template(containers, inspect).await;
        view.forbidden_flags = flags_to_remove(&template.config);
        let data = self.inspect_data(&template).await?;
        if let (Some(file), Some(path)) = (&template.settings_file, &template.config.config_file) {
            let in_layer = data.view.in_container_layer;
            let obstacle = settings_file::edit_obstacle(file, path, in_layer, &view.place);
            view.obstacles.extend(obstacle);
        }
        view.etcd_version = self.etcd_version(&template).await;
        if has_current {
            let reason = self.exit_reason(&template.inspect, &process, view.runtime);
            view.exit_log_line = reason.await;
        }
        view.settings = template.config;
        view.data = data.view;
        view.data.locked_by_us = template.containers.lock_holder.is_some();
        view.lock = data.lock;
        view.record = data.record;
        view.obstacles.extend(data.obstacles);
        Ok(view)
    }

    pub(super) async fn inspect_data(
        &self,
        template: &Template,
    ) -> Result<DataInspection, NodeError> {
        if let Some(inspection) = &self.cache.borrow().data {
            return Ok(inspection.clone());
        }
        let paths = &template.paths;
        let all_mounts = template.mounted.mounts();
        let data_mounts = mounts::data_mounts(all_mounts, paths);
        let member_label = self.description();
        let mut inspection = DataInspection::new(paths);
        if data_mounts.is_empty() {
            // The helper cannot see data in the container's own layer, so assume that it exists.
            inspection.view.in_container_layer = true;
            inspection.view.member_present = true;
            if let Some(aside) = &paths.aside_dir {
                let what = "cannot take the data, which is in the container's own layer and stays with \
                            the old container";
                let remedy = "leave `--aside-dir` out";
                let obstacle = data::aside_dir_unfit(&member_label, &aside.node_path, what, remedy);
                inspection.obstacles.push(obstacle);
            }
        } else if let Some(Storage::Other(kind)) = data_mounts
            .iter()
            .map(|it| &it.volume)
            .find(|it| !it.is_lasting())
        {
            let sentence = format!(
                "{member_label}: its data is on a mount of type {kind}, which is lost when the container stops"
            );
            let remedy = "move the data to a host directory or a volume first";
            let obstacle = Obstacle::new(RefusalId::DataMountPoint, sentence, remedy);
            inspection.obstacles.push(obstacle);
        } else {
            match self.inspect_with_helper(template, all_mounts).await {
                Ok(result) => inspection = result,
                Err(obstacle) => inspection.obstacles.push(obstacle),
            }
            add_mount_obstacles(&mut inspection.obstacles, all_mounts, paths, &member_label);
        }
        inspection.view.paths_on_node = paths
            .dirs_to_set_aside()
            .iter()
            .filter_map(|path| template.mounted.on_node(path).ok())
            .collect();
        self.cache.borrow_mut().data = Some(inspection.clone());
        Ok(inspection)
    }

    /// Inspects data that is on a bind mount or a volume. Fails if the helper cannot run.
    async fn inspect_with_helper(
        &self,
        template: &Template,
        all_mounts: &[Mount],
    ) -> Result<DataInspection, Obstacle> {
        let helper = self.helper_binary().await.map_err(|why| {
            let remedy = "pass a helper for that architecture with `--helper-binary FILE`";
            Obstacle::new(RefusalId::NoHelper, why, remedy)
        })?;
        let data_mounts = mounts::data_mounts(all_mounts, &template.paths);
        let inspect_paths = async |paths: &DataPaths| {
            let mounts = mounts::helper_mount_specs(all_mounts, &data_mounts, paths);
            let runner = self.runner_with_binary(&template.inspect, helper.clone(), mounts);
            data::inspect(&runner, paths).await
        };
        let error = match inspect_paths(&template.paths).await {
            Ok(inspection) => return Ok(inspection),
            Err(error) => error,
        };
        // An engine does not create a container that mounts a missing directory. If the inspection
        // works without `--aside-dir`, that directory is the cause.
        let mut paths = template.paths.clone();
        if let Some(aside) = paths.aside_dir.take()
            && let Ok(mut inspection) = inspect_paths(&paths).await
        {
            let obstacle = data::aside_dir_missing(&self.description(), &aside.node_path);
            inspection.obstacles.push(obstacle);
            return Ok(inspection);
        }
        let hint = error.hint();
        let remedy = hint.as_deref().unwrap_or(
            "check the engine's error, and that the directories which the container mounts exist",
        );
        Err(Obstacle::new(
            RefusalId::HelperFailed,
            error.to_string(),
            remedy,
        ))
    }

    /// Runs `etcd --version` in the member's image. The result is cached, even if it is `None`.
    async fn etcd_version(&self, template: &Template) -> Option<Version> {
        if let Some(cached) = self.cache.borrow().version {
            return cached;
        }
        let helper = self.helper_binary().await.ok()?;
        let (inspect, program) = (&template.inspect, view::etcd_program(&template.inspect));
        let mounts = mounts::over_program(template.mounted.mounts(), &program);
        let runner = self.runner_with_binary(inspect, helper, mounts);
        let version = data::etcd_version(&runner, &program).await;
        self.cache.borrow_mut().version = Some(version);
        version
    }

    /// Finds the log line that explains why etcd is down, or why it has just restarted.
    async fn exit_reason(
        &self,
        inspect: &Value,
        process: &ProcessObservation,
        state: RuntimeState,
    ) -> Option<String> {
        let id = inspect["Id"].as_str()?;
        let log = async |lines: u32| self.engine.logs_tail(id, lines, None).await.ok();
        let is_stopped = state == RuntimeState::Stopped;
        if is_stopped || state == RuntimeState::CrashLooping {
            // If it is stopped, skip the lines before its last start. An older crash is not the reason.
            let since = process.started_at.filter(|_| is_stopped);
            let lines = log(LOG_LINES).await?;
            let recent = lines.iter().filter(|line| line.time >= since);
            exit_log_line(recent.map(|line| line.text.as_str()))
        } else if restarted_recently(process, Timestamp::now()) {
            let lines = log(RESTART_LOG_LINES).await?;
            let earlier = lines.iter().filter(|line| line.time <= process.finished_at);
            fatal_line(earlier.map(|line| line.text.as_str()))
        } else {
            None
        }
    }
}

/// Reports the container's mounts that are at or inside a directory that has to be renamed.
fn add_mount_obstacles(
    obstacles: &mut Vec<Obstacle>,
    mounts: &[Mount],
    paths: &DataPaths,
    member_label: &str,
) {
    let dirs = paths.dirs_to_set_aside();
    let contains_mount = |dir: &&String| mounts.iter().any(|mount| mount.is_inside(dir));
    if let Some(path) = dirs.iter().find(contains_mount) {
        obstacles.push(data::nested_mount_obstacle(member_label, path));
    }
    // Before Linux 5.8, the helper cannot detect a mount point, so check Docker's list too.
    let is_mount_point = |dir: &&String| mounts.iter().any(|mount| mount.is_at(dir));
    let mut known = obstacles.iter();
    let is_reported = known.any(|obstacle| obstacle.refusal == RefusalId::DataMountPoint);
    if !is_reported && let Some(path) = dirs.iter().find(is_mount_point) {
        obstacles.push(data::mount_point_obstacle(member_label, path));
    }
}
