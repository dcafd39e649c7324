// SPDX-License-Identifier: Apache-2.0

//! Implements [`MemberManager`] for a pod of a StatefulSet.

use node_helper::Command;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use base::stop_flag::StopFlag;
use kubernetes::stateful_set::PodState;
use machine::Machine;
use model::PodControl;
use planner::{Refusal, RefusalId};
use serde_json::json;

use super::replica::{Replica, settings};
use crate::quota::{Direction, QuotaChange, QuotaPlan};
use crate::transport::HelperRunner as _;
use crate::view::NodeView;
use crate::{
    DataAccess, JoinSettings, Leftover, LeftoverKind, MemberData, MemberDefinition, MemberManager,
    NodeError, NodeStep, WaitFor, data, log_message,
};
use etcd_logs::exit_log_line;

/// The user may have been slow to confirm the plan, so an older trial is repeated before a stop.
const MAX_TRIAL_AGE: Duration = Duration::from_secs(15);

impl Replica {
    /// A pod that was created again has its own image, and may have started etcd.
    fn check_stopped(&self, state: &PodState) -> Result<(), NodeError> {
        match state.etcd.control() == PodControl::Stopped && !state.etcd.is_running() {
            true => Ok(()),
            false => Err(NodeError::unexpected(
                &self.description(),
                "it was started or created again meanwhile",
            )),
        }
    }

    async fn start_container(&self) -> Result<(), NodeError> {
        let state = self.state().await?;
        if state.etcd.control() != PodControl::Stopped {
            return Ok(());
        }
        self.runner.stop_lock_holder().await?;
        self.set_removal_log_aside().await?;
        self.runner
            .pod
            .start(&state)
            .await
            .map_err(|error| self.runner.error(error))
    }

    /// Deleting a pod ends its back-off. One that is ready keeps its place, even if its start then takes longer.
    async fn should_recreate(&self, state: &PodState) -> bool {
        let is_ready = state.etcd.process.pod.as_ref().and_then(|it| it.ready) == Some(true);
        if is_ready || !state.has_back_off() || !self.may_recreate {
            return false;
        }
        let check = self.runner.pod.check_recreation(state).await;
        if let Err(why) = &check {
            base::log::event(format!(
                "{} is not deleted to end its back-off: {why}",
                self.description()
            ));
        }
        check.is_ok()
    }

    fn quota_refusal(&self) -> NodeError {
        let sentence = format!(
            "the quota of {} is set by its StatefulSet",
            self.description()
        );
        Refusal::new(RefusalId::NotOursToChange, sentence, "Set `--quota-backend-bytes` there or in its chart, and then run `defrag` without `--quota`.").into()
    }
}

#[async_trait(?Send)]
impl MemberManager for Replica {
    fn description(&self) -> String {
        self.runner.description().to_owned()
    }

    async fn observe(&self) -> Result<NodeView, NodeError> {
        self.view().await
    }

    fn clear_cache(&self) {}

    async fn definition(&self, _: &JoinSettings) -> Result<MemberDefinition, NodeError> {
        let state = self.state().await?;
        let script = "#!/bin/sh\necho 'The StatefulSet creates this pod again. Wait for that, and resume the run.'\n";
        Ok(MemberDefinition {
            name: state.etcd.name.clone(),
            id: Some(state.uid().to_owned()),
            definition: json!({"image": state.etcd.process.image}),
            rescue_before: script.to_owned(),
            rescue_after: script.to_owned(),
            was_running: state.etcd.control() != PodControl::Stopped,
            ..MemberDefinition::default()
        })
    }

    async fn member_data(&self, access: DataAccess) -> Result<Option<MemberData<'_>>, NodeError> {
        let paths = self.paths();
        match access {
            DataAccess::Lock => self.runner.execute(Command::mkdir(&paths.data_dir)).await?,
            DataAccess::SetAside | DataAccess::Archive => {
                self.check_stopped(&self.state().await?)?
            }
            DataAccess::OwnFiles => {}
        }
        Ok(Some(MemberData {
            runner: self.runner.clone(),
            paths,
        }))
    }

    async fn release(&self) -> Result<(), NodeError> {
        self.runner.stop_lock_holder().await?;
        data::remove_run_files(&*self.runner, &self.paths()).await
    }

    async fn stop(&self) -> Result<(), NodeError> {
        self.halt().await?;
        // This also ends a temporary etcd whose connection was lost.
        self.runner.stop_lock_holder().await?;
        data::lock_database(&*self.runner, &self.paths()).await
    }

    async fn write_join_settings(&self, _: &JoinSettings, _: &str) -> Result<(), NodeError> {
        self.runner.stop_lock_holder().await
    }

    async fn run_joining_etcd(&self, join: &JoinSettings) -> Result<(), NodeError> {
        // Connect first, because a connection ends with the pod whose state is checked below.
        let program = self.runner.find_program(self.program()).await?;
        let machine = self.runner.machine().await?;
        let state = self.state().await?;
        self.check_stopped(&state)?;
        let mut flags = settings(&state).flags;
        // Any `ETCD_` variable is among these. Those of a chart's own scripts may be secret, and the command is logged.
        flags.retain(|name, _| !join.removed.contains(name) && !etcd_logs::is_secret_setting(name));
        for (name, value) in [
            ("initial-cluster", join.initial_cluster.as_str()),
            ("initial-cluster-state", "existing"),
            ("log-level", "error"),
        ] {
            flags.insert(name.to_owned(), value.to_owned());
        }
        let variables = Vec::from_iter(flags.iter().map(|(name, value)| {
            format!("ETCD_{}={value}", name.to_uppercase().replace('-', "_"))
        }));
        let command = Command::join(
            &program,
            &Vec::from_iter(variables.iter().map(String::as_str)),
        );
        let output = machine
            .run_helper(&command)
            .await
            .map_err(NodeError::from_machine)?;
        let line = exit_log_line(
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).lines(),
        );
        let why = line
            .as_deref()
            .map_or_else(|| "it was killed".to_owned(), log_message);
        Err(NodeError::unexpected(
            &self.description(),
            format!("the temporary etcd has exited: {why}"),
        ))
    }

    async fn start(&self, _: &MemberDefinition) -> Result<(), NodeError> {
        self.start_container().await
    }

    async fn pending_start(&self) -> Result<Option<String>, NodeError> {
        Ok(self.start_delay(&self.state().await?).await)
    }

    async fn restore(&self, saved: &MemberDefinition) -> Result<(), NodeError> {
        if !saved.was_running {
            return Ok(());
        }
        self.enable_stop_hook().await?;
        self.start_container().await
    }

    async fn halt(&self) -> Result<(), NodeError> {
        let state = self.state().await?;
        let check = self.runner.pod.check_start(&state, MAX_TRIAL_AGE);
        check.await.map_err(|error| self.runner.error(error))?;
        self.disable_stop_hook().await?;
        self.runner
            .pod
            .stop(&state)
            .await
            .map_err(|error| self.runner.error(error))
    }

    async fn restart(&self) -> Result<(), NodeError> {
        let state = self.state().await?;
        // Members in different back-offs may never run at the same time. If the user may not delete pods, we wait.
        if self.should_recreate(&state).await {
            self.disable_stop_hook().await?;
            self.set_removal_log_aside().await?;
            if self.runner.pod.recreate(&state).await.is_ok() {
                return Ok(());
            }
        }
        self.halt().await?;
        self.start_container().await
    }

    async fn plan_quota(&self, _: u64) -> Result<QuotaPlan, NodeError> {
        Err(self.quota_refusal())
    }

    async fn change_quota(&self, _: &QuotaChange, _: Direction) -> Result<(), NodeError> {
        Err(self.quota_refusal())
    }

    async fn log(&self, lines: u32) -> Result<Vec<String>, NodeError> {
        self.read_log(lines).await
    }

    async fn leftovers(&self) -> Result<Vec<Leftover>, NodeError> {
        let paths = data::inspect(&*self.runner, &self.paths())
            .await?
            .view
            .set_aside;
        Ok(paths
            .into_iter()
            .map(|path| Leftover::at_path(LeftoverKind::Data, "the directory", path))
            .collect())
    }

    async fn helper_container(&self) -> Result<Option<Arc<dyn Machine>>, NodeError> {
        self.runner.machine().await.map(Some)
    }

    async fn pod_image(&self) -> Result<Option<String>, NodeError> {
        Ok(self.initial.etcd.process.image.clone())
    }

    /// The steps need the node helper, so no commands are equivalent to them.
    fn manual_commands(&self, _: NodeStep<'_>) -> Vec<String> {
        Vec::new()
    }

    async fn wait_ready(&self, _: WaitFor, _: &StopFlag) -> Option<Result<String, String>> {
        let error = self.enable_stop_hook().await.err()?;
        Some(Err(format!(
            "`member_id` was not written, so a scale-down will not remove this member: {error}"
        )))
    }
}
