// SPDX-License-Identifier: Apache-2.0

//! Implements [`MemberManager`] for a Docker container. Docker cannot change a container's command,
//! so the old container is renamed (set aside) and a copy with the new settings takes its name.
//!
//! The *template* is the current container, or else the newest one that was set aside. The *runner*
//! runs the node helper on the data. There is none if the data is in the container's own layer.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use cluster::access::process_from_inspect;
use containers::inspect::InspectSource;
use containers::recreate::{
    connect_missing_networks, create, ensure_restart_policy, is_auto_restart, restart_policy,
};
use docker_client::{EngineError, ListFilter, if_exists};
use jiff::Timestamp;
use machine::Machine;
use machine::container::{cleanup, names as helper_names};
use model::ProcessState;
use planner::{Refusal, RefusalId};
use serde_json::Value;

use super::containers::{MemberContainers, strings};
use super::node::{DockerNode, Template};
use super::{definition, mounts, names, script};
use crate::data::{self, DataInspection};
use crate::quota::{Direction, QuotaChange, QuotaPlan};

use crate::view::NodeView;
use crate::{
    DataAccess, JoinSettings, Leftover, LeftoverKind, MemberData, MemberDefinition, MemberManager,
    NodeError, NodeStep, command_line,
};

/// How long a container may take to exit after it was killed.
const STOP_DEADLINE: Duration = Duration::from_secs(120);

/// A helper container that has not started this long after its creation is abandoned.
const ABANDONED_SECONDS: i64 = 3600;

#[async_trait(?Send)]
impl MemberManager for DockerNode {
    fn description(&self) -> String {
        format!("container \"{}\" on {}", self.container, self.engine.host())
    }

    fn set_run_id(&mut self, run: &str) {
        run.clone_into(&mut self.run_id);
    }

    async fn observe(&self) -> Result<NodeView, NodeError> {
        self.view().await
    }

    fn clear_cache(&self) {
        self.invalidate_data_cache();
        self.cache.borrow_mut().dependents = None;
    }

    /// Records the container for a rollback, with scripts that create it with and without `join`.
    async fn definition(&self, join: &JoinSettings) -> Result<MemberDefinition, NodeError> {
        let template = self.template().await?;
        let has_settings_file = template.settings_file.is_some();
        let inspect = template.inspect;
        let process = process_from_inspect(&inspect, self.engine.host());
        let policy = &inspect["HostConfig"]["RestartPolicy"];
        let source = self.fetch_source(&inspect).await?;
        let unchanged = definition::request_unchanged(&source);
        let before = unchanged.map_err(|error| self.unexpected(error))?;
        let after = if has_settings_file {
            // The settings are in the config file, so the container does not change.
            before.clone()
        } else {
            definition::request_to_join(&source, join).map_err(|error| self.unexpected(error))?
        };
        let all_networks = source.engine.can_create_with_all_networks();
        Ok(MemberDefinition {
            name: self.container.clone(),
            id: process.id.clone(),
            rescue_before: script::rescue_script(&self.container, &before, all_networks),
            rescue_after: script::rescue_script(&self.container, &after, all_networks),
            restart_policy: policy["Name"].as_str().unwrap_or("no").to_owned(),
            restart_maximum: policy["MaximumRetryCount"].as_i64().unwrap_or(0),
            was_running: matches!(
                process.state,
                ProcessState::Running | ProcessState::Restarting | ProcessState::Paused
            ),
            definition: inspect,
            ..MemberDefinition::default()
        })
    }

    async fn member_data(&self, access: DataAccess) -> Result<Option<MemberData<'_>>, NodeError> {
        let template = self.template().await?;
        self.invalidate_data_cache();
        let runner = self.runner(&template).await?;
        if access == DataAccess::Lock
            && let Some(runner) = &runner
        {
            data::create_data_dir(runner, &template.paths).await?;
        }
        Ok(runner.map(|runner| MemberData {
            runner: Rc::new(runner),
            paths: template.paths,
        }))
    }

    /// Unlocks the database, and removes leftover helper containers, the lock file and the run record.
    async fn release(&self) -> Result<(), NodeError> {
        let containers = self.containers().await?;
        self.unlock_database(&containers).await?;
        // Remove helper containers that killed processes left behind. Those of other runs may be in use, so
        // they are removed only if they were created long ago and never started.
        let filter = ListFilter {
            all: true,
            filters: vec![("label".to_owned(), helper_names::LABEL.to_owned())],
        };
        let now = Timestamp::now().as_second();
        for helper in self.engine.list_containers(&filter).await? {
            let is_of_this_run = helper["Labels"][helper_names::LABEL] == self.run_id.as_str();
            let age_seconds = now - helper["Created"].as_i64().unwrap_or(now);
            let is_abandoned = helper["State"] == "created" && age_seconds > ABANDONED_SECONDS;
            if !is_of_this_run && !is_abandoned {
                continue;
            }
            let is_used_by_this_process = strings(&helper["Names"])
                .any(|name| cleanup::is_tracked(name.trim_start_matches('/')));
            if !is_used_by_this_process && let Some(id) = helper["Id"].as_str() {
                cleanup::remove_and_wait(&self.engine, id).await?;
            }
        }
        let Some(inspect) = containers.template().cloned() else {
            return Ok(());
        };
        let template = self.build_template(containers, inspect).await;
        self.invalidate_data_cache();
        match self.runner(&template).await? {
            Some(runner) => data::remove_run_files(&runner, &template.paths).await,
            None => Ok(()),
        }
    }

    /// Stops the container, and locks the database so that no etcd can open it.
    async fn stop(&self) -> Result<(), NodeError> {
        let template = self.template().await?;
        self.invalidate_data_cache();
        // Replace the helper container, because only a new one sees what was mounted or moved since
        // the first inspection. The new one starts while etcd is stopping.
        self.connections.close_all();
        let runner = self.runner(&template).await?;
        let start_helper = async {
            if let Some(runner) = &runner {
                // Ignore a failure here, because `lock_database` below reports it.
                let _ = runner.prepare().await;
            }
        };
        let (stopped, ()) = tokio::join!(self.stop_container(&template), start_helper);
        stopped?;
        match &runner {
            Some(runner) => data::lock_database(runner, &template.paths).await,
            None => Ok(()),
        }
    }

    /// Unlocks the database. Then edits etcd's config file, or else sets the container aside and creates a
    /// copy with the `join` settings. `stamp` is the timestamp in the backup's name. A container that already
    /// has these settings is kept, unless its own layer holds the old data.
    async fn write_join_settings(&self, join: &JoinSettings, stamp: &str) -> Result<(), NodeError> {
        let template = self.template().await?;
        let containers = &template.containers;
        self.unlock_database(containers).await?;
        if template.settings_file.is_some() && containers.current.is_some() {
            self.invalidate_data_cache();
            return self.write_settings(&template, join, stamp).await;
        }
        let inspect = &template.inspect;
        let process = process_from_inspect(inspect, self.engine.host());
        // If the data is in the container's own layer, the right settings are not enough. The old data is
        // gone only after this run has replaced the container.
        let aside_name = names::set_aside_name(&self.container, stamp);
        let holds_old_data =
            template.is_data_in_layer() && !containers.set_aside_names.contains(&aside_name);
        let would_join = command_line::has_join_settings(&process.config.flags, join);
        if containers.current.is_some() && !holds_old_data && would_join {
            return Ok(());
        }
        if containers.current.is_some() && inspect["State"]["Running"].as_bool() == Some(true) {
            // After a rename the old container would keep running, on the same ports as the new one.
            return Err(self.unexpected("someone has started the stopped container again"));
        }
        // Build the request first, so that nothing has changed if that fails.
        let source = self.fetch_source(inspect).await?;
        let request =
            definition::request_to_join(&source, join).map_err(|error| self.unexpected(error))?;
        if let Some(current) = &containers.current {
            let id = current["Id"].as_str().unwrap_or_default();
            let now = base::stamp::stamp(Timestamp::now());
            let taken = &containers.set_aside_names;
            let backup_name = names::unused_set_aside_name(&self.container, stamp, taken, &now);
            self.engine.rename_container(id, &backup_name).await?;
        }
        let all_networks = source.engine.can_create_with_all_networks();
        let created = create(&self.engine, &self.container, &request, all_networks).await;
        self.invalidate_data_cache();
        created.map(drop).map_err(NodeError::from)
    }

    /// Unlocks the database, and starts the current container with the saved restart policy.
    async fn start(&self, saved: &MemberDefinition) -> Result<(), NodeError> {
        let containers = self.containers().await?;
        self.unlock_database(&containers).await?;
        let current = containers
            .current
            .ok_or_else(|| self.unexpected("the container is gone"))?;
        let id = current["Id"].as_str().unwrap_or_default();
        // An interrupted run may have created the container without connecting all its networks.
        let saved_source = InspectSource::new(saved.definition.clone());
        if saved.id.as_deref() != Some(id)
            && let Ok(request) = definition::request_unchanged(&saved_source)
        {
            connect_missing_networks(&self.engine, id, &request).await?;
        }
        let wanted = (&*saved.restart_policy, saved.restart_maximum);
        ensure_restart_policy(&self.engine, &current, wanted).await?;
        self.invalidate_data_cache();
        Ok(self.engine.start_container(id).await?)
    }

    async fn undo_join_settings(
        &self,
        saved: &MemberDefinition,
        stamp: &str,
    ) -> Result<(), NodeError> {
        self.undo_definition(saved, stamp).await
    }

    /// Gives the saved container its name and restart policy back, and starts it if it was running.
    async fn restore(&self, saved: &MemberDefinition) -> Result<(), NodeError> {
        let containers = self.containers().await?;
        self.unlock_database(&containers).await?;
        let id = saved.id.as_deref().unwrap_or_default();
        let is_saved = |inspect: &Option<Value>| inspect.iter().any(|json| json["Id"] == id);
        // If the run has renamed the saved container, its old name must still be free.
        if !is_saved(&containers.current) {
            if containers.current.is_some() || !is_saved(&containers.newest_set_aside) {
                return Err(self.unexpected("another container now has its name"));
            }
            self.engine.rename_container(id, &self.container).await?;
        }
        self.invalidate_data_cache();
        if saved.was_running {
            if let Some(current) = &containers.current
                && may_be_stopping(current, saved)
            {
                self.engine.stop_container(id, /* grace */ None).await?;
            }
            self.start(saved).await
        } else {
            // Restore the policy that the container had when this run began. `saved.restart_policy` can be
            // older: if an earlier run left the container stopped, it is the policy from before that run.
            let current = self.engine.inspect_container(id).await?;
            let policy = restart_policy(&saved.definition);
            Ok(ensure_restart_policy(&self.engine, &current, policy).await?)
        }
    }

    async fn halt(&self) -> Result<(), NodeError> {
        let template = self.template().await?;
        let id = template
            .current_id()
            .ok_or_else(|| self.unexpected("the container is gone"))?;
        let state = &template.inspect["State"];
        let mut data_mounts =
            mounts::data_mounts(template.mounted.mounts(), &template.paths).into_iter();
        if state["Pid"] != 0 && data_mounts.any(|it| !it.volume.is_lasting()) {
            let sentence = format!(
                "a stop would delete the tmpfs with the data of {}",
                self.description()
            );
            let remedy = "If you do not need that data, end the container with `docker kill`.";
            return Err(Refusal::new(RefusalId::DataMountPoint, sentence, remedy).into());
        }
        if state["Paused"] == true {
            self.engine.kill_container(id).await?;
        }
        // The engine ignores the restart policy of a container that was stopped on request.
        self.engine.stop_container(id, /* grace */ None).await?;
        self.engine
            .wait_container(id, /* until_removed */ false, STOP_DEADLINE)
            .await?;
        Ok(())
    }

    async fn restart(&self) -> Result<(), NodeError> {
        let current = self.containers().await?.current;
        let current = current.ok_or_else(|| self.unexpected("the container is gone"))?;
        let id = current["Id"].as_str().unwrap_or_default();
        self.invalidate_data_cache();
        match current["State"]["Paused"].as_bool() {
            Some(true) => Ok(self.engine.unpause_container(id).await?),
            _ => Ok(self.engine.restart_container(id).await?),
        }
    }

    async fn plan_quota(&self, bytes: u64) -> Result<QuotaPlan, NodeError> {
        self.quota_plan(bytes).await
    }

    async fn change_quota(
        &self,
        change: &QuotaChange,
        direction: Direction,
    ) -> Result<(), NodeError> {
        self.restart_with_quota(change, direction).await
    }

    async fn log(&self, lines: u32) -> Result<Vec<String>, NodeError> {
        let lines = if_exists(self.engine.logs_tail(&self.container, lines, None).await)?;
        Ok(lines.into_iter().flatten().map(|line| line.text).collect())
    }

    /// Lists the containers and data that runs have set aside, and the copies in `--aside-dir`.
    async fn leftovers(&self) -> Result<Vec<Leftover>, NodeError> {
        let template = self.template().await?;
        let what = if template.is_data_in_layer() {
            "the stopped container, with the old data in it,"
        } else {
            "the stopped container"
        };
        let old_containers = template.containers.set_aside_names.iter();
        let mut leftovers = Vec::from_iter(old_containers.map(|name| Leftover {
            kind: LeftoverKind::Definition,
            what: what.to_owned(),
            name: name.clone(),
            inner_path: String::new(),
        }));
        self.invalidate_data_cache();
        let DataInspection { view, .. } = self.inspect_data(&template).await?;
        for path in view.set_aside {
            let on_node = template.mounted.on_node(&path);
            leftovers.push(Leftover {
                kind: LeftoverKind::Data,
                what: "the data in".to_owned(),
                name: on_node.unwrap_or_else(|_| path.clone()),
                inner_path: path,
            });
        }
        if let Some(runner) = self.runner(&template).await? {
            leftovers.extend(data::list_copies(&runner, &template.paths).await?);
        }
        Ok(leftovers)
    }

    async fn remove_leftover(&self, leftover: &Leftover) -> Result<(), NodeError> {
        if leftover.kind == LeftoverKind::Definition {
            // The old container's anonymous volumes stay, because the new container uses them by name.
            let (name, volumes, force) = (&leftover.name, false, false);
            self.engine.remove_container(name, volumes, force).await?;
        } else if let Some(files) = self.member_data(DataAccess::OwnFiles).await? {
            data::remove_aside(&*files.runner, &leftover.inner_path).await?;
        }
        Ok(())
    }

    async fn helper_container(&self) -> Result<Option<Arc<dyn Machine>>, NodeError> {
        match self.runner(&self.template().await?).await? {
            Some(runner) => runner.start_dedicated_helper().await.map(Some),
            None => Ok(None),
        }
    }

    fn manual_commands(&self, step: NodeStep<'_>) -> Vec<String> {
        let cache = self.cache.borrow();
        let manual = script::ManualCommands {
            container: &self.container,
            host: self.engine.host(),
            settings_file: cache.settings_path.as_deref(),
            restart_policy: cache.restart_policy.as_deref(),
            flags: &cache.flags,
            has_data_mount: cache
                .data
                .as_ref()
                .is_some_and(|it| !it.view.in_container_layer),
        };
        manual.commands(step)
    }
}

impl DockerNode {
    /// Inspects the container again by its ID, and adds what is available about its image and the engine.
    pub(super) async fn fetch_source(&self, inspect: &Value) -> Result<InspectSource, NodeError> {
        let id = inspect["Id"].as_str().unwrap_or_default();
        Ok(InspectSource::fetch(&self.engine, id).await?)
    }

    /// Disables restarts, stops the container and waits until it has exited.
    pub(super) async fn stop_container(&self, template: &Template) -> Result<(), NodeError> {
        let Some(current) = &template.containers.current else {
            return Ok(());
        };
        let id = template.current_id().unwrap_or_default();
        let has_restart_policy = is_auto_restart(restart_policy(current).0);
        if has_restart_policy {
            // An engine rejects the update between two restarts (moby: "cannot update a stopped
            // container"), so the update is repeated after the stop.
            let updated = self.engine.disable_restarts(id).await;
            // podman 4 lacks the update call, and responds with one of these errors.
            if let Err(EngineError::NotFound { .. } | EngineError::NotAnEngine { .. }) = updated {
                let why = "this engine cannot change a restart policy, so a stopped container \
                           could come back (podman 5 can)";
                return Err(self.unexpected(why));
            }
        }
        if current["State"]["Paused"].as_bool() == Some(true) {
            self.engine.unpause_container(id).await?;
        }
        self.engine.stop_container(id, /* grace */ None).await?;
        self.engine
            .wait_container(id, /* until_removed */ false, STOP_DEADLINE)
            .await?;
        if has_restart_policy {
            self.engine.disable_restarts(id).await?;
        }
        Ok(())
    }

    /// Removes the helper container that holds the lock on the database, even if it has exited.
    pub(super) async fn unlock_database(
        &self,
        containers: &MemberContainers,
    ) -> Result<(), NodeError> {
        let holders = [&containers.lock_holder, &containers.exited_lock_holder];
        for id in holders.into_iter().flatten() {
            cleanup::remove_and_wait(&self.engine, id).await?;
        }
        Ok(())
    }
}

/// Whether an interrupted run may still be stopping the container: it is running, with restarts
/// disabled. Starting it would have no effect, and it would exit a moment later.
fn may_be_stopping(current: &Value, saved: &MemberDefinition) -> bool {
    // A paused container is unpaused before it is stopped.
    current["State"]["Running"].as_bool() == Some(true)
        && current["State"]["Paused"].as_bool() != Some(true)
        && !is_auto_restart(restart_policy(current).0)
        && is_auto_restart(&saved.restart_policy)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_running_container_with_restarts_disabled_may_be_stopping() {
        let saved = |policy: &str| MemberDefinition {
            restart_policy: policy.to_owned(),
            ..MemberDefinition::default()
        };
        let current = |running: bool, policy: &str| json!({ "State": { "Running": running }, "HostConfig": { "RestartPolicy": { "Name": policy } } });
        assert!(may_be_stopping(&current(true, "no"), &saved("always")));
        assert!(!may_be_stopping(&current(false, "no"), &saved("always")));
        assert!(!may_be_stopping(&current(true, "always"), &saved("always")));
        assert!(!may_be_stopping(&current(true, "no"), &saved("no")));
    }
}
