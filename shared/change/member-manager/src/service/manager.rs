// SPDX-License-Identifier: Apache-2.0

//! Implements [`MemberManager`] for a systemd unit. While the member is stopped, a *guard* drop-in
//! keeps the unit from starting. A *join* drop-in then holds the settings for joining the cluster.
//! The *lock holder* is a helper process that locks the stopped member's database, so that no etcd opens it.

use std::rc::Rc;

use async_trait::async_trait;
use base::shell::{join, quote};
use base::stop_flag::StopFlag;
use cluster::access::{file_tail, pod_logs};
use machine::systemd::{GUARD_DROP_IN, PRIVATE_STATE};
use model::Distribution;
use planner::{Refusal, RefusalId};
use serde_json::json;

use super::drop_ins::{self, NewFile};
use super::rancher::{MANIFEST, backup_manifest_path};
use super::state::{Program, Service, ServiceManager};
use crate::command_line::has_join_settings;
use crate::quota::{Direction, QuotaChange, QuotaPlan};
use crate::transport::HelperRunner as _;
use crate::view::{MemberDefinition, NodeView};
use crate::{
    DataAccess, JoinSettings, Leftover, LeftoverKind, MemberData, MemberManager, NodeError,
    NodeStep, data,
};

#[async_trait(?Send)]
impl MemberManager for ServiceManager {
    fn description(&self) -> String {
        self.control.runner.description.clone()
    }

    async fn observe(&self) -> Result<NodeView, NodeError> {
        self.view().await
    }

    /// Does nothing, because `observe` always reads the unit and the data again.
    fn clear_cache(&self) {}

    /// Returns the unit's text and two rescue scripts. One starts etcd with its old data, and the
    /// other makes it join without data. Each first tests whether the write-ahead log exists.
    async fn definition(&self, settings: &JoinSettings) -> Result<MemberDefinition, NodeError> {
        let (service, name) = (self.load().await?, &self.control.name);
        // `rancher` is set for RKE2 and k3s, whose unit can contain the secret join token.
        let text = match self.rancher {
            Some(_) => None,
            None => Some(self.control.run(&["systemctl", "cat", name]).await?),
        };
        let wal = quote(&service.paths.wal());
        let script = |wal_test: &str, problem: &str, commands: Vec<String>| {
            let start = vec![
                join(["rm", "-f", &self.guard_path()]),
                "systemctl daemon-reload".to_owned(),
                join(["systemctl", "start", "--no-block", &self.control.name]),
            ];
            let commands = [commands, start].concat().join("\n");
            format!(
                "#!/bin/sh\nset -e\n[ {wal_test} {wal} ] || {{ echo '{problem}' >&2; exit 1; }}\n{commands}\n"
            )
        };
        let mut join_commands: Vec<_> = match self.join_files(&service, settings).await {
            // A recovery or a removal saves this even if no server can be joined.
            Err(NodeError::Refused(it)) if it.id == RefusalId::JoinServer => {
                vec![
                    "echo 'No server to join was known. Check the cluster instead.' >&2; exit 1"
                        .to_owned(),
                ]
            }
            files => files?.iter().flat_map(NewFile::write_commands).collect(),
        };
        join_commands
            .extend(self.move_manifest_command(&base::stamp::stamp(jiff::Timestamp::now())));
        Ok(MemberDefinition {
            name: name.clone(),
            definition: json!({ "unit": text, "guarded": service.has_guard_drop_in() }),
            rescue_before: script("-d", "The old data is not in place.", Vec::new()),
            rescue_after: script("! -d", "The old data is still in place.", join_commands),
            was_running: !service.unit.is_down() || self.etcd_process(&service).await?.is_some(),
            ..MemberDefinition::default()
        })
    }

    /// Prepares for `access`: stops the unit before data is moved or copied, gives RKE2 or k3s a peer before
    /// data is set aside, and creates a missing data directory for the lock file. Never returns `None`.
    async fn member_data(&self, access: DataAccess) -> Result<Option<MemberData<'_>>, NodeError> {
        let paths = match access {
            DataAccess::Lock | DataAccess::OwnFiles => self.data_paths().await?,
            DataAccess::Archive => self.ensure_stopped().await?.paths,
            DataAccess::SetAside => {
                let service = self.ensure_stopped().await?;
                // Configure a peer first. A server with no data and no peer creates a new cluster.
                if let Program::Rancher(server) = &service.program {
                    // A removal needs no peer. The guard blocks the unit, and a join checks the settings before it
                    // lifts that.
                    let file = self.missing_join_config(server).await.unwrap_or_default();
                    self.control.write(file.as_slice()).await?;
                }
                service.paths
            }
        };
        if access == DataAccess::Lock && !self.control.exists(&paths.data_dir).await? {
            self.create_data_dir(&paths.data_dir).await?;
        }
        let runner = Rc::new(self.control.runner.clone());
        Ok(Some(MemberData { runner, paths }))
    }

    /// Unlocks the database and removes the operation's files, except the guard drop-in. A guard remains only
    /// if a rollback left this node outside the member list, where a start could create a new cluster.
    async fn release(&self) -> Result<(), NodeError> {
        let (service, ()) = tokio::try_join!(self.load(), self.control.runner.stop_lock_holder())?;
        // Once etcd has a write-ahead log, it no longer needs the settings for joining.
        if service.has_join_drop_in() && self.control.exists(&service.paths.wal()).await? {
            self.control
                .remove_and_reload(&service.join_paths())
                .await?;
        }
        data::remove_run_files(&self.control.runner, &service.paths).await
    }

    async fn stop(&self) -> Result<(), NodeError> {
        let (service, control) = (self.load().await?, &self.control);
        let guard = drop_ins::guard_drop_in(&control.name);
        control.write(&[guard]).await?;
        control.remove_and_reload(&service.join_paths()).await?;
        control.run(&control.stop_command()).await?;
        // The pod outlives the unit.
        if self.runs_etcd_in_pod() {
            self.stop_pod(&service).await?;
        }
        data::lock_database(&self.control.runner, &service.paths).await
    }

    /// Writes the join files and checks that they took effect. The guard stays until `start`.
    async fn write_join_settings(&self, settings: &JoinSettings, _: &str) -> Result<(), NodeError> {
        let service = self.ensure_stopped().await?;
        if let Program::Rancher(server) = &service.program {
            self.set_manifest_aside(server).await?;
        }
        self.control
            .write(&self.join_files(&service, settings).await?)
            .await?;
        self.control.reload().await?;
        // Read the settings back, as systemd now sees them.
        let service = self.load().await?;
        let would_join = match &service.program {
            Program::Etcd(etcd) => has_join_settings(&etcd.config.flags, settings),
            Program::Rancher(server) => matches!(self.missing_join_config(server).await, Ok(None)),
        };
        if !would_join || !service.has_join_drop_in() {
            return Err(self.control.error("the settings for joining the cluster did not take effect, so the unit stays blocked"));
        }
        Ok(())
    }

    async fn start(&self, _: &MemberDefinition) -> Result<(), NodeError> {
        self.control.runner.stop_lock_holder().await?;
        self.control.remove_and_reload(&[self.guard_path()]).await?;
        self.control.start().await
    }

    async fn restore(&self, saved: &MemberDefinition) -> Result<(), NodeError> {
        self.control.runner.stop_lock_holder().await?;
        // A unit that was blocked before this run stays blocked.
        if saved.definition["guarded"] == true {
            return Ok(());
        }
        self.control.remove_and_reload(&[self.guard_path()]).await?;
        if saved.was_running {
            self.control.start().await?;
        }
        Ok(())
    }

    async fn halt(&self) -> Result<(), NodeError> {
        let (service, control) = (self.load().await?, &self.control);
        let stop = join(control.stop_command());
        if service.unit.get("Transient") == "yes"
            || !service.unit.get("TemporaryFileSystem").is_empty()
        {
            let sentence = format!(
                "a stop could delete the unit or the files of {}",
                self.description()
            );
            let remedy = "It has `Transient=` or `TemporaryFileSystem=`. Save what you need, and stop it yourself.";
            let refusal = Refusal::new(RefusalId::UnitNotUnderstood, sentence, remedy);
            return Err(refusal
                .with_commands([control.manual_command(&stop)])
                .into());
        }
        let pid = match self.etcd_process(&service).await? {
            Some(etcd) if !self.runs_etcd_in_pod() => etcd.pid,
            _ => service.unit.get("MainPID").parse().unwrap_or(0),
        };
        // systemd would continue a suspended process. One script does both, so that the stop precedes
        // `Restart=` even if the connection is slow or lost.
        let script = format!(
            "(grep -qs '^State:.T' /proc/{pid}/status && kill -KILL {pid}; {stop}) & wait $!"
        );
        control.run(&["sh", "-c", &script]).await?;
        // RKE2's pod outlives the unit.
        self.stop_pod(&service).await
    }

    async fn restart(&self) -> Result<(), NodeError> {
        let (service, control) = (self.load().await?, &self.control);
        self.check_hidden_settings(&service).await?;
        let process = self.etcd_process(&service).await?;
        if let Some(paused) = process.as_ref().filter(|it| it.is_suspended) {
            let signal = format!("kill -CONT {}", paused.pid);
            return control.run(&["sh", "-c", &signal]).await.map(drop);
        }
        if service.unit.get("ActiveState") == "active" && !self.runs_etcd_in_pod() {
            return control.restart().await;
        }
        // A restart would wait for a unit that may never become ready, and would leave RKE2's pod running.
        control.run(&control.stop_command()).await?;
        if self.runs_etcd_in_pod() {
            self.stop_pod(&service).await?;
        }
        control.start().await
    }

    async fn plan_quota(&self, bytes: u64) -> Result<QuotaPlan, NodeError> {
        self.quota_plan(bytes).await
    }

    async fn change_quota(
        &self,
        change: &QuotaChange,
        direction: Direction,
    ) -> Result<(), NodeError> {
        self.restart_with_quota(change.as_file_edit(&self.description())?, direction)
            .await
    }

    async fn log(&self, lines: u32) -> Result<Vec<String>, NodeError> {
        if !self.runs_etcd_in_pod() {
            return self.control.journal(lines, /* since */ None).await;
        }
        let (machine, mut messages) = (self.control.machine(), Vec::new());
        // RKE2's etcd pod has one log for each start. Read the last two, as the newest may be nearly empty.
        let logs = pod_logs(machine).await;
        for log in logs.iter().rev().take(2).rev() {
            let tail = file_tail(machine, &log.path).await.unwrap_or_default();
            // Each line begins with a time, a stream and a tag.
            for line in &tail.lines {
                messages.extend(line.splitn(4, ' ').last().map(str::to_owned));
            }
        }
        messages.drain(..messages.len().saturating_sub(lines as usize));
        // RKE2 itself can panic on the database, before it starts the pod.
        let since = logs.last().map(|it| it.modified);
        messages.extend(self.control.journal(lines, since).await.unwrap_or_default());
        Ok(messages)
    }

    async fn leftovers(&self) -> Result<Vec<Leftover>, NodeError> {
        let (service, runner) = (self.load().await?, &self.control.runner);
        let mut leftovers = data::list_copies(runner, &service.paths).await?;
        for path in data::inspect(runner, &service.paths).await?.view.set_aside {
            leftovers.push(Leftover::at_path(LeftoverKind::Data, "the data in", path));
        }
        if let Program::Rancher(server) = &service.program {
            let names = runner.machine.list(&server.data_path("agent")).await;
            for name in names.unwrap_or_default() {
                if let Some(stamp) = data::names::set_aside_stamp(&name, "etcd.yaml") {
                    let path = backup_manifest_path(server, stamp);
                    let manifest =
                        Leftover::at_path(LeftoverKind::Definition, "the manifest", path);
                    leftovers.push(manifest);
                }
            }
        }
        Ok(leftovers)
    }

    /// Waits for an RKE2 or k3s server. `None` for a plain etcd unit, which needs no further wait.
    async fn has_working_api_server(&self) -> bool {
        self.rancher.is_some()
            && self
                .control
                .unit()
                .await
                .is_ok_and(|unit| unit.get("ActiveState") == "active")
    }

    async fn pending_start(&self) -> Result<Option<String>, NodeError> {
        if !self.runs_etcd_in_pod() {
            return Ok(None);
        }
        // RKE2 imports its image archives before it starts the kubelet, which can take many minutes (rke2#797).
        let service = self.load().await?;
        let is_first_start =
            service.unit.get("SubState") == "start" && service.unit.get("NRestarts") == "0";
        Ok(
            (is_first_start && self.etcd_process(&service).await?.is_none())
                .then(|| format!("waiting for {} to start etcd", self.control.name)),
        )
    }

    async fn updated_program(&self) -> Result<Option<String>, NodeError> {
        if self.rancher.is_none() {
            return Ok(None);
        }
        let service = self.load().await?;
        let (Program::Rancher(server), Some(started)) = (
            &service.program,
            service.unit.to_process_observation("").started_at,
        ) else {
            return Ok(None);
        };
        // k3s runs from an unpacked copy, so its process does not show that the file was replaced.
        let file = self.control.machine().metadata(&server.binary).await;
        Ok(file
            .is_ok_and(|it| it.changed() > started)
            .then(|| server.binary.clone()))
    }

    async fn wait_ready(
        &self,
        goal: crate::WaitFor,
        stop: &StopFlag,
    ) -> Option<Result<String, String>> {
        // The unit does not become active while etcd rejects writes.
        match (self.rancher, goal) {
            (Some(_), crate::WaitFor::Node) => Some(self.wait_until_active(stop).await),
            _ => None,
        }
    }

    async fn stop_dependents(&self) -> Result<(), NodeError> {
        match &self.load().await?.program {
            Program::Rancher(server) if self.runs_etcd_in_pod() => {
                self.stop_control_plane(server).await
            }
            _ => Ok(()),
        }
    }

    /// Returns the commands for `step`, each wrapped in `sudo` and, for a remote node, in `ssh`.
    fn manual_commands(&self, step: NodeStep<'_>) -> Vec<String> {
        let name = self.control.name.as_str();
        let mut commands = Vec::new();
        match step {
            // The unit of an RKE2 or k3s server can contain the token.
            NodeStep::Save if self.rancher.is_some() => {}
            NodeStep::Save => commands.push(join(["systemctl", "cat", name])),
            NodeStep::Stop => {
                commands = drop_ins::guard_drop_in(name).write_commands();
                commands.push("systemctl daemon-reload".to_owned());
                commands.push(join(self.control.stop_command()));
                if self.runs_etcd_in_pod()
                    && let Some(service) = self.initial_service.get()
                {
                    commands.push(join(["fuser", "-k", "-TERM", &service.paths.database()]));
                }
            }
            NodeStep::SetAside { view, stamp } => {
                commands = data::set_aside_commands(&view.data, stamp)
            }
            // The join files can contain secrets from the unit's settings, so they are not printed.
            NodeStep::Recreate { .. } => {
                let (shell, script) = (self.control.manual_command("sh"), crate::RESCUE_AFTER);
                return vec![format!("{shell} <{script}  # in the journal of this run")];
            }
        }
        commands
            .iter()
            .map(|command| self.control.manual_command(command))
            .collect()
    }
}

impl ServiceManager {
    /// Re-creates a deleted data directory for the lock file, so that etcd can write to it.
    async fn create_data_dir(&self, path: &str) -> Result<(), NodeError> {
        let (unit, control) = (self.control.unit().await?, &self.control);
        let install = ["install", "-d", "-m", "700"];
        if let Some(private) = unit.private_path(path) {
            // systemd corrects the owners at a start only if the state directory itself has the wrong one.
            let reference = format!("--reference={}", private.state_directory);
            control
                .run(&[&install[..], &[PRIVATE_STATE, path]].concat())
                .await?;
            return control.run(&["chown", &reference, path]).await.map(drop);
        }
        let user = match unit.get("User") {
            "" => "root",
            user => user,
        };
        control
            .run(&[&install[..], &["-o", user, path]].concat())
            .await
            .map(drop)
    }

    fn guard_path(&self) -> String {
        drop_ins::path(&self.control.name, GUARD_DROP_IN)
    }

    /// Returns the service once it is stopped, guarded and without join files. It is stopped again
    /// if someone removed the guard, or if an interrupted run had already written the join files.
    async fn ensure_stopped(&self) -> Result<Service, NodeError> {
        let service = self.load().await?;
        if service.has_guard_drop_in() && service.unit.is_down() && !service.has_join_drop_in() {
            return Ok(service);
        }
        self.stop().await?;
        self.load().await
    }

    async fn join_files(
        &self,
        service: &Service,
        settings: &JoinSettings,
    ) -> Result<Vec<NewFile>, NodeError> {
        let name = &self.control.name;
        let files = match &service.program {
            Program::Etcd(etcd) => drop_ins::join_files(name, etcd, settings)
                .map_err(|error| self.unit_obstacle(&error)),
            Program::Rancher(server) => {
                let config = self.missing_join_config(server).await;
                let no_start_timeout = drop_ins::join_drop_in(name, /* directives */ "");
                config.map(|file| file.into_iter().chain([no_start_timeout]).collect())
            }
        };
        files.map_err(|obstacle| self.refuse(obstacle))
    }

    /// On RKE2, returns the command that moves etcd's old manifest away, so that no kubelet starts it.
    fn move_manifest_command(&self, stamp: &str) -> Option<String> {
        let Program::Rancher(server) = &self.initial_service.get()?.program else {
            return None;
        };
        let from = quote(&server.data_path(MANIFEST));
        let to = quote(&backup_manifest_path(server, stamp));
        (server.distribution == Distribution::Rke2)
            .then(|| format!("[ ! -e {from} ] || mv {from} {to}"))
    }
}
