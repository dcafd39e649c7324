// SPDX-License-Identifier: Apache-2.0

use cluster::access::process_from_inspect;
use diagnosis::model::{EtcdConfig, RefusalId, Version};
use jiff::Timestamp;
use serde_json::Value;

use super::node::{DockerNode, Template};
use super::{mounts, settings_file, view};
use crate::NodeError;
use crate::command_line::forbidden;
use crate::data::{self, DataInspection, Places};
use crate::fatal_line::{exit_log_line, fatal_line};
use crate::runtime::{restarted_recently, runtime, runtime_text};
use crate::view::{DataView, NodeView, Obstacle, RuntimeState};

/// The number of log lines that are searched for the reason of an exit.
const LOG_LINES: u32 = 600;

/// Enough log lines to include the previous exit of a process that has just restarted.
const TWO_RUNS_LINES: u32 = 1000;

/// Inspection. It writes only a temporary file.
impl DockerNode {
    pub(super) async fn view(&self) -> Result<NodeView, NodeError> {
        let found = self.containers().await?;
        let mut seen = NodeView {
            place: self.name(),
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
            set_aside_definition: found.kept_name.clone(),
            has_current_definition: found.current.is_some(),
            restart_policy: String::new(),
            forbidden_flags: Vec::new(),
            record: None,
            joins_itself: false,
            dependent_api_server: None,
            notes: Vec::new(),
        };
        let Some(inspect) = found.template().cloned() else {
            return Ok(seen);
        };
        let process = process_from_inspect(&inspect, self.engine.host());
        let found_current = found.current.is_some();
        if found_current {
            seen.runtime = runtime(&process, Timestamp::now());
            seen.runtime_text = runtime_text(&process);
        }
        let policy = process.restart_policy.clone().unwrap_or_default();
        seen.restarts_by_itself = found_current && !matches!(policy.as_str(), "" | "no");
        if seen.restarts_by_itself {
            self.cache.borrow_mut().restart = Some(view::restart(&inspect));
        }
        seen.restart_policy = policy;
        seen.obstacles = view::obstacles(&found, &seen.place);
        let template = self.template_of(found, inspect).await;
        seen.forbidden_flags = forbidden(&template.config);
        let data = self.data(&template).await?;
        if let (Some(file), Some(path)) = (&template.file, &template.config.config_file) {
            let in_layer = data.view.in_container_layer;
            let obstacle = settings_file::obstacle(file, path, in_layer, &seen.place);
            seen.obstacles.extend(obstacle);
        }
        seen.etcd_version = self.etcd_version(&template.inspect).await;
        if matches!(
            seen.runtime,
            RuntimeState::CrashLooping | RuntimeState::Stopped
        ) {
            // How an earlier run ended does not explain a clean stop.
            let since = process
                .started_at
                .filter(|_| seen.runtime == RuntimeState::Stopped);
            seen.exit_log_line = self.exit_log_line(&template.inspect, since).await;
        } else if found_current && restarted_recently(&process, Timestamp::now()) {
            seen.exit_log_line = self
                .fatal_line(&template.inspect, process.finished_at)
                .await;
        }
        seen.settings = template.config;
        seen.data = data.view;
        seen.data.locked_by_us = template.containers.holder.is_some();
        seen.lock = data.lock;
        seen.record = data.record;
        seen.obstacles.extend(data.obstacles);
        Ok(seen)
    }

    pub(super) async fn data(&self, template: &Template) -> Result<DataInspection, NodeError> {
        if let Some(seen) = &self.cache.borrow().data {
            return Ok(seen.clone());
        }
        let places = &template.places;
        let all = mounts::mounts(&template.inspect);
        let needed = mounts::of_places(&all, places);
        let mut seen = DataInspection {
            view: DataView {
                data_dir: places.data_dir.clone(),
                wal_dir: places.wal_dir.clone(),
                ..DataView::default()
            },
            ..DataInspection::default()
        };
        if needed.is_empty() {
            seen.view.in_container_layer = true;
            seen.view.member_present = true;
            seen.obstacles.extend(places.aside.as_ref().map(|aside| {
                let what = "cannot take the data, which is in the container's own layer and stays with \
                            the old container";
                data::aside_dir_unfit(&self.name(), &aside.on_node, what, "leave `--aside-dir` out")
            }));
        } else if let Some(volatile) = needed
            .iter()
            .find(|mount| mount.kind != "bind" && mount.kind != "volume")
        {
            seen.obstacles.push(Obstacle {
                refusal: RefusalId::DataMountPoint,
                sentence: format!(
                    "{}: its data is on a mount of type {}, which is lost when the container stops",
                    self.name(),
                    volatile.kind
                ),
                remedy: "move the data to a host directory or a volume first".to_owned(),
            });
        } else {
            match self.program().await {
                Err(why) => seen.obstacles.push(Obstacle {
                    refusal: RefusalId::NoHelper,
                    sentence: why,
                    remedy: "pass a helper for that architecture with `--helper-binary FILE`"
                        .to_owned(),
                }),
                Ok(program) => {
                    let look = async |places: &Places| {
                        let mounts = mounts::requests(&all, &needed, places);
                        let runner = self.runner_with(&template.inspect, program.clone(), mounts);
                        data::inspect(&runner, places).await
                    };
                    match self.inspect_or_blame_aside_dir(places, look).await {
                        Ok(looked) => seen = looked,
                        Err(error) => seen.obstacles.push(Obstacle {
                            refusal: RefusalId::HelperFailed,
                            sentence: error.to_string(),
                            remedy: "check the engine's error, and that the directories which the container mounts exist".to_owned(),
                        }),
                    }
                }
            }
            let inside = places
                .to_set_aside()
                .into_iter()
                .find(|path| all.iter().any(|mount| mount.is_inside(path)));
            if let Some(path) = inside {
                seen.obstacles.push(data::mount_inside(&self.name(), &path));
            }
            // Before Linux 5.8, only Docker reports mount points.
            let mut renamed = places.to_set_aside().into_iter();
            let is_reported = |seen: &data::DataInspection| {
                let mut obstacles = seen.obstacles.iter();
                obstacles.any(|obstacle| obstacle.refusal == RefusalId::DataMountPoint)
            };
            if let Some(path) = renamed.find(|path| all.iter().any(|mount| mount.is_at(path)))
                && !is_reported(&seen)
            {
                seen.obstacles.push(data::mount_point(&self.name(), &path));
            }
        }
        seen.view.paths_on_node = places
            .to_set_aside()
            .iter()
            .filter_map(|path| Some(mounts::covering(&all, path)?.on_node(path)))
            .collect();
        self.cache.borrow_mut().data = Some(seen.clone());
        Ok(seen)
    }

    /// If the inspection fails, repeats it without `--aside-dir` to find out whether that is the cause.
    /// An engine does not create a container that mounts a missing directory.
    async fn inspect_or_blame_aside_dir(
        &self,
        places: &Places,
        look: impl AsyncFn(&Places) -> Result<DataInspection, NodeError>,
    ) -> Result<DataInspection, NodeError> {
        let looked = look(places).await;
        let (Err(_), Some(aside)) = (&looked, &places.aside) else {
            return looked;
        };
        let others = Places {
            aside: None,
            ..places.clone()
        };
        let Ok(mut seen) = look(&others).await else {
            return looked;
        };
        let obstacle = data::aside_dir_missing(&self.name(), &aside.on_node);
        seen.obstacles.push(obstacle);
        Ok(seen)
    }

    async fn etcd_version(&self, inspect: &Value) -> Option<Version> {
        if let Some(known) = self.cache.borrow().version {
            return known;
        }
        let program = self.program().await.ok()?;
        let runner = self.runner_with(inspect, program, Vec::new());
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
        let lines = self.engine.logs_tail(id, TWO_RUNS_LINES, None).await.ok()?;
        let earlier = lines.iter().filter(|line| line.time <= ended);
        fatal_line(earlier.map(|line| line.text.as_str()))
    }
}
