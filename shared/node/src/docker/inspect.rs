// SPDX-License-Identifier: Apache-2.0

//! Inspects a member's Docker container, data and log to build a [`NodeView`]. The inspection writes
//! only a temporary file.

use cluster::access::process_from_inspect;
use diagnosis::model::{EtcdConfig, RefusalId, Version};
use jiff::Timestamp;
use serde_json::Value;

use super::node::{DockerNode, Template};
use super::{mounts, settings_file, view};
use crate::NodeError;
use crate::command_line::flags_to_remove;
use crate::data::{self, DataInspection, DataPaths};
use crate::fatal_line::{exit_log_line, fatal_line};
use crate::runtime::{restarted_recently, runtime_state, runtime_text};
use crate::view::{DataView, NodeView, Obstacle, RuntimeState};

/// The number of log lines that are searched for the reason of an exit.
const LOG_LINES: u32 = 600;

/// Enough log lines to include the previous exit of a process that has just restarted.
const RESTART_LOG_LINES: u32 = 1000;

impl DockerNode {
    pub(super) async fn view(&self) -> Result<NodeView, NodeError> {
        let containers = self.containers().await?;
        let mut view = NodeView {
            place: self.display_name(),
            terms: view::terms(&self.container),
            runtime: RuntimeState::Absent,
            runtime_text: "there is no such container".to_owned(),
            restarts_by_itself: false,
            settings: EtcdConfig::default(),
            etcd_version: None,
            data: DataView::default(),
            exit_log_line: None,
            lock: None,
            obstacles: Vec::new(),
            set_aside_definition: containers.newest_set_aside_name.clone(),
            has_current_definition: containers.current.is_some(),
            restart_policy: String::new(),
            forbidden_flags: Vec::new(),
            record: None,
            joins_itself: false,
            dependent_api_server: None,
            notes: Vec::new(),
        };
        // The template is the current container, or else the newest one that was set aside.
        let Some(inspect) = containers.template().cloned() else {
            return Ok(view);
        };
        let process = process_from_inspect(&inspect, self.engine.host());
        let has_current = containers.current.is_some();
        if has_current {
            view.runtime = runtime_state(&process, Timestamp::now());
            view.runtime_text = runtime_text(&process);
        }
        let policy = process.restart_policy.clone().unwrap_or_default();
        view.restarts_by_itself = has_current && !matches!(policy.as_str(), "" | "no");
        if view.restarts_by_itself {
            self.cache.borrow_mut().restart_policy = Some(view::restart_policy_argument(&inspect));
        }
        view.restart_policy = policy;
        view.obstacles = view::obstacles(&containers, &view.place);
        let template = self.build_template(containers, inspect).await;
        view.forbidden_flags = flags_to_remove(&template.config);
        let data = self.inspect_data(&template).await?;
        if let (Some(file), Some(path)) = (&template.settings_file, &template.config.config_file) {
            let in_layer = data.view.in_container_layer;
            let obstacle = settings_file::edit_obstacle(file, path, in_layer, &view.place);
            view.obstacles.extend(obstacle);
        }
        view.etcd_version = self.etcd_version(&template.inspect).await;
        if matches!(
            view.runtime,
            RuntimeState::CrashLooping | RuntimeState::Stopped
        ) {
            // If it is stopped, skip the lines before its last start. An older crash is not the reason.
            let since = process
                .started_at
                .filter(|_| view.runtime == RuntimeState::Stopped);
            view.exit_log_line = self.exit_log_line(&template.inspect, since).await;
        } else if has_current && restarted_recently(&process, Timestamp::now()) {
            view.exit_log_line = self
                .fatal_line(&template.inspect, process.finished_at)
                .await;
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
        let all_mounts = mounts::from_inspect(&template.inspect);
        let data_mounts = mounts::data_mounts(&all_mounts, paths);
        let mut inspection = DataInspection {
            view: DataView {
                data_dir: paths.data_dir.clone(),
                wal_dir: paths.wal_dir.clone(),
                ..DataView::default()
            },
            ..DataInspection::default()
        };
        if data_mounts.is_empty() {
            inspection.view.in_container_layer = true;
            inspection.view.member_present = true;
            inspection.obstacles.extend(paths.aside_dir.as_ref().map(|aside| {
                let what = "cannot take the data, which is in the container's own layer and stays with \
                            the old container";
                data::aside_dir_unfit(&self.display_name(), &aside.node_path, what, "leave `--aside-dir` out")
            }));
        } else if let Some(volatile) = data_mounts
            .iter()
            .find(|mount| mount.kind != "bind" && mount.kind != "volume")
        {
            inspection.obstacles.push(Obstacle {
                refusal: RefusalId::DataMountPoint,
                sentence: format!(
                    "{}: its data is on a mount of type {}, which is lost when the container stops",
                    self.display_name(),
                    volatile.kind
                ),
                remedy: "move the data to a host directory or a volume first".to_owned(),
            });
        } else {
            match self.helper_binary().await {
                Err(why) => inspection.obstacles.push(Obstacle {
                    refusal: RefusalId::NoHelper,
                    sentence: why,
                    remedy: "pass a helper for that architecture with `--helper-binary FILE`"
                        .to_owned(),
                }),
                Ok(program) => {
                    let inspect_paths = async |paths: &DataPaths| {
                        let mounts = mounts::helper_mount_specs(&all_mounts, &data_mounts, paths);
                        let runner = self.runner_with(&template.inspect, program.clone(), mounts);
                        data::inspect(&runner, paths).await
                    };
                    match self.inspect_or_blame_aside_dir(paths, inspect_paths).await {
                        Ok(result) => inspection = result,
                        Err(error) => inspection.obstacles.push(Obstacle {
                            refusal: RefusalId::HelperFailed,
                            sentence: error.to_string(),
                            remedy: "check the engine's error, and that the directories which the container mounts exist".to_owned(),
                        }),
                    }
                }
            }
            let dirs = paths.dirs_to_set_aside();
            let contains_mount = |dir: &&String| all_mounts.iter().any(|m| m.is_inside(dir));
            if let Some(path) = dirs.iter().find(contains_mount) {
                let obstacle = data::nested_mount_obstacle(&self.display_name(), path);
                inspection.obstacles.push(obstacle);
            }
            // Before Linux 5.8, the helper cannot detect a mount point, so check Docker's list too.
            let is_mount_point = |dir: &&String| all_mounts.iter().any(|m| m.is_at(dir));
            let mut obstacles = inspection.obstacles.iter();
            let is_reported = obstacles.any(|known| known.refusal == RefusalId::DataMountPoint);
            if !is_reported && let Some(path) = dirs.iter().find(is_mount_point) {
                let obstacle = data::mount_point_obstacle(&self.display_name(), path);
                inspection.obstacles.push(obstacle);
            }
        }
        inspection.view.paths_on_node = paths
            .dirs_to_set_aside()
            .iter()
            .filter_map(|path| Some(mounts::containing(&all_mounts, path)?.to_node_path(path)))
            .collect();
        self.cache.borrow_mut().data = Some(inspection.clone());
        Ok(inspection)
    }

    /// If the inspection fails, repeats it without `--aside-dir` to find out whether that is the cause.
    /// An engine does not create a container that mounts a missing directory.
    async fn inspect_or_blame_aside_dir(
        &self,
        paths: &DataPaths,
        inspect_paths: impl AsyncFn(&DataPaths) -> Result<DataInspection, NodeError>,
    ) -> Result<DataInspection, NodeError> {
        let result = inspect_paths(paths).await;
        let (Err(_), Some(aside)) = (&result, &paths.aside_dir) else {
            return result;
        };
        let without_aside_dir = DataPaths {
            aside_dir: None,
            ..paths.clone()
        };
        let Ok(mut inspection) = inspect_paths(&without_aside_dir).await else {
            return result;
        };
        let obstacle = data::aside_dir_missing(&self.display_name(), &aside.node_path);
        inspection.obstacles.push(obstacle);
        Ok(inspection)
    }

    async fn etcd_version(&self, inspect: &Value) -> Option<Version> {
        if let Some(cached) = self.cache.borrow().version {
            return cached;
        }
        let program = self.helper_binary().await.ok()?;
        let runner = self.runner_with(inspect, program, /* mounts */ Vec::new());
        let version = data::etcd_version(&runner, &view::etcd_program(inspect)).await;
        self.cache.borrow_mut().version = Some(version);
        version
    }

    /// The log line that explains the exit: a panic or fatal line, or else the last line.
    async fn exit_log_line(&self, inspect: &Value, since: Option<Timestamp>) -> Option<String> {
        let id = inspect["Id"].as_str()?;
        let lines = self.engine.logs_tail(id, LOG_LINES, None).await.ok()?;
        let lines = lines.iter().filter(|line| line.time >= since);
        exit_log_line(lines.map(|line| line.text.as_str()))
    }

    /// The fatal line before the latest restart, if there is one.
    async fn fatal_line(&self, inspect: &Value, ended: Option<Timestamp>) -> Option<String> {
        let id = inspect["Id"].as_str()?;
        let lines = self
            .engine
            .logs_tail(id, RESTART_LOG_LINES, None)
            .await
            .ok()?;
        let earlier = lines.iter().filter(|line| line.time <= ended);
        fatal_line(earlier.map(|line| line.text.as_str()))
    }
}
