// SPDX-License-Identifier: Apache-2.0

//! Inspects one pod of a StatefulSet.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use jiff::Timestamp;
use kubernetes::model::Launcher;
use kubernetes::pods::{log_tail, log_with_previous};
use kubernetes::stateful_set::PodState;
use model::{EtcdConfig, PodControl, Version};
use planner::Refusal;

use crate::NodeError;
use crate::command_line::flags_to_remove;
use crate::data::{self, DataPaths};
use crate::runtime::{restarted_recently, runtime_state, runtime_text};
use crate::transport::HelperRunner as _;
use crate::transport::ephemeral::EphemeralRunner;
use crate::view::{NodeView, NodeWording, Obstacle, RuntimeState};
use etcd_logs::{exit_log_line, fatal_line};

const LOG_TIMEOUT: Duration = Duration::from_secs(10);
/// After this time, a start script is assumed to have ended even if the log does not show it.
const SCRIPT_SECONDS: i64 = 120;
/// Enough to reach the script's last message behind the log of an etcd that it runs.
const SCRIPT_LOG_LINES: u32 = 2000;

pub(super) struct Replica {
    pub runner: Rc<EphemeralRunner>,
    /// The pod as it was first seen, which gives the paths.
    pub initial: PodState,
    /// Whether a deleted pod would come back at once, and unchanged.
    pub may_recreate: bool,
    pub join_refusal: Option<Refusal>,
    pub version: Cell<Option<Version>>,
}

/// etcd's settings, with the paths of the ephemeral container.
pub(super) fn settings(state: &PodState) -> EtcdConfig {
    let mut config = state.etcd.process.config.clone();
    for value in config.flags.values_mut() {
        *value = state.path_for_helper(value);
    }
    config.with_defaults("/")
}

impl Replica {
    pub async fn state(&self) -> Result<PodState, NodeError> {
        self.runner
            .pod
            .state()
            .await
            .map_err(|error| self.runner.error(error))
    }

    pub fn program(&self) -> &str {
        match &self.initial.etcd.launcher {
            Launcher::Etcd(program) => program,
            Launcher::Bitnami | Launcher::Script(_) => "etcd",
        }
    }

    pub fn paths(&self) -> DataPaths {
        let mut paths = DataPaths::from_config(&settings(&self.initial), "/");
        // Bitnami's scripts can erase the whole data directory, so nothing is kept in it.
        if self.initial.etcd.launcher == Launcher::Bitnami
            && let Some(volume) = paths.data_dir.strip_suffix("/data")
        {
            (paths.data_dir, paths.nested_in) = (volume.to_owned(), Some("data"));
        }
        paths
    }

    pub async fn read_log(&self, lines: u32) -> Result<Vec<String>, NodeError> {
        let log = log_with_previous(
            &self.runner.pod.api,
            &self.initial.etcd.container_ref(),
            lines,
            LOG_TIMEOUT,
        )
        .await;
        log.map_err(|error| self.runner.error(error.into()))
    }

    pub async fn view(&self) -> Result<NodeView, NodeError> {
        let (runner, paths) = (&*self.runner, self.paths());
        let (state, mut inspection, is_locked) = tokio::try_join!(
            self.state(),
            data::inspect(runner, &paths),
            runner.is_database_locked_by_us()
        )?;
        (inspection.view.locked_by_us, inspection.view.paths_on_node) =
            (is_locked, paths.dirs_to_set_aside());
        inspection.obstacles.extend(
            self.join_refusal
                .iter()
                .map(|it| Obstacle::new(it.id, it.sentence.clone(), &it.hint())),
        );
        if self.version.get().is_none() {
            self.version
                .set(data::etcd_version(runner, self.program()).await);
        }
        let (process, now) = (&state.etcd.process, Timestamp::now());
        let runtime = runtime_state(process, now);
        let log = match runtime == RuntimeState::CrashLooping || restarted_recently(process, now) {
            true => self.read_log(1000).await.unwrap_or_default(),
            false => Vec::new(),
        };
        let log = log.iter().map(String::as_str);
        let pending_start = self.start_delay(&state).await;
        let note = "The files are read through an ephemeral container, which stays in the pod's specification.";
        Ok(NodeView {
            place: runner.description().to_owned(),
            wording: NodeWording {
                process: "pod".to_owned(),
                change_image: "set `image` in the StatefulSet or its chart".to_owned(),
                rejoin_advice: "let the StatefulSet create its pod".to_owned(),
                certificates: "Renew them in the Secret that the pod mounts.".to_owned(),
                not_started_advice: "check the events of the pod".to_owned(),
                recreate: Some(format!(
                    "Run a temporary etcd in {} until it has the data, and then start the pod's own container. The StatefulSet is not changed.",
                    runner.description()
                )),
            },
            runtime,
            runtime_text: match &pending_start {
                Some(text) if runtime == RuntimeState::Stopped => text.clone(),
                _ => runtime_text(process),
            },
            restarts_by_itself: state.etcd.control() != PodControl::Stopped,
            exit_log_line: if state.etcd.is_running() {
                fatal_line(log)
            } else {
                exit_log_line(log)
            },
            settings: settings(&state),
            forbidden_flags: flags_to_remove(&process.config),
            etcd_version: self.version.get(),
            data: inspection.view,
            lock: inspection.lock,
            record: inspection.record,
            obstacles: inspection.obstacles,
            has_current_definition: true,
            joins_separately: true,
            pending_start,
            notes: vec![note.to_owned()],
            ..NodeView::default()
        })
    }

    pub async fn start_delay(&self, PodState { etcd, .. }: &PodState) -> Option<String> {
        let now = Timestamp::now();
        if etcd.control() == PodControl::Starting {
            if let Some(error) = &etcd.process.error {
                return Some(format!("the kubelet cannot start the container: {error}"));
            }
            return Some(
                match etcd
                    .process
                    .replica()?
                    .starts_at
                    .map(|it| it.duration_since(now).as_secs())
                {
                    Some(seconds @ 1..) => {
                        // Without a terminal, each new text is a line of output.
                        format!(
                            "waiting for the kubelet, whose back-off ends within {} s",
                            seconds.unsigned_abs().next_multiple_of(10)
                        )
                    }
                    _ => "waiting for the kubelet to start the container".to_owned(),
                },
            );
        }
        if etcd.launcher != Launcher::Bitnami
            || now.duration_since(etcd.process.started_at?).as_secs() > SCRIPT_SECONDS
        {
            return None;
        }
        let log = log_tail(
            &self.runner.pod.api,
            &etcd.container_ref(),
            SCRIPT_LOG_LINES,
            /* previous */ false,
            LOG_TIMEOUT,
        )
        .await;
        (!etcd.launcher.has_reached_etcd(&log.unwrap_or_default()))
            .then(|| "waiting for the image's start script".to_owned())
    }
}
