// SPDX-License-Identifier: Apache-2.0

//! Inspects a member's systemd unit, process and data to build a [`NodeView`].
//!
//! During a replacement, the tool's *guard* drop-in keeps the unit from starting, and its *join* drop-in
//! holds the settings for joining. An *obstacle* is a finding that makes the tool refuse an operation.

use base::shell::join;
use cluster::access::{RunningServer, running_servers};
use jiff::Timestamp;
use machine::systemd::{RancherServer, UnitError};
use model::Version;

use super::rancher::permanent_config_note;
use super::state::{Program, Service, ServiceManager};
use super::{checks, drop_ins};
use crate::command_line::flags_to_remove;
use crate::runtime::{restarted_recently, runtime_state, runtime_text};
use crate::transport::HelperRunner as _;
use crate::view::{NodeView, NodeWording, RuntimeState};
use crate::{MemberManager as _, NodeError, data, fatal_line};

/// Enough log lines for etcd's start-up messages and a long stack trace.
const LOG_LINES: u32 = 1000;

impl ServiceManager {
    pub(super) async fn view(&self) -> Result<NodeView, NodeError> {
        self.view_reads
            .run(&self.control.runner.machine, async |machine| {
                Box::pin(self.view_with(&self.control.on(machine))).await
            })
            .await
    }

    async fn view_with(
        &self,
        control: &super::control::UnitControl,
    ) -> Result<NodeView, NodeError> {
        let runner = &control.runner;
        // A later load fails if the data has moved, so the data can be inspected meanwhile.
        let known_paths = self.initial_service.get().map(|it| &it.paths);
        let early = futures_util::future::OptionFuture::from(
            known_paths.map(|paths| data::inspect(runner, paths)),
        );
        let (service, early, locked_by_us, servers) = tokio::join!(
            self.load_reads.run(&runner.machine, async |machine| self
                .load_with(&control.on(machine))
                .await),
            early,
            runner.is_database_locked_by_us(),
            running_servers(control.machine())
        );
        let (service, locked_by_us) = (service?, locked_by_us?);
        let running_etcd = own_process(&service, servers.map_err(NodeError::from_machine)?);
        let inspect = async {
            match early.filter(|_| known_paths == Some(&service.paths)) {
                Some(inspection) => inspection,
                None => data::inspect(runner, &service.paths).await,
            }
        };
        // `check_unit` then finds the unit's files already read.
        let (inspection, etcd_version, _) = tokio::join!(
            inspect,
            self.etcd_version(&service),
            service.unit.unloaded_files(control.machine())
        );
        let inspection = inspection?;
        let unit_process = service.unit.to_process_observation(/* seen_on */ "");
        let now = Timestamp::now();
        // RKE2 runs etcd in a pod, which can outlive the unit, or crash while the unit stays active.
        let is_pod = self.runs_etcd_in_pod();
        let mut view = NodeView {
            place: self.description(),
            wording: self.wording(),
            runtime: match &running_etcd {
                Some(etcd) if etcd.is_suspended => RuntimeState::Paused,
                Some(_) if is_pod && service.unit.is_down() => RuntimeState::Running,
                // During a join, a missing etcd is no crash: RKE2 may not have started it yet.
                None if is_pod && !service.unit.is_down() && !service.has_join_drop_in() => {
                    RuntimeState::CrashLooping
                }
                _ => runtime_state(&unit_process, now),
            },
            runtime_text: runtime_text(&unit_process),
            restarts_by_itself: !service.has_guard_drop_in(),
            settings: service.config.clone(),
            etcd_version,
            data: inspection.view,
            lock: inspection.lock,
            obstacles: inspection.obstacles,
            // A replacement renames a container or a manifest, but only adds drop-ins to a unit.
            has_current_definition: true,
            record: inspection.record,
            // RKE2 and k3s add their own member to the cluster when they start.
            joins_itself: self.rancher.is_some(),
            restarts_quickly: self.rancher.is_none(),
            ..NodeView::default()
        };
        view.data.paths_on_node = service.paths.dirs_to_set_aside();
        view.data.locked_by_us = locked_by_us;
        // Look for the cause of a crash. A unit with the guard drop-in was stopped on purpose.
        let has_failed =
            service.unit.get("Result") != "success" || view.runtime == RuntimeState::CrashLooping;
        if (has_failed && !service.has_guard_drop_in()) || restarted_recently(&unit_process, now) {
            view.exit_log_line = self.exit_log_line(&service).await;
        }

        self.check_unit(control.machine(), &service, running_etcd, &mut view)
            .await;
        match &service.program {
            Program::Etcd(_) => view.forbidden_flags = flags_to_remove(&service.config),
            Program::Rancher(server) => self.inspect_rancher(&service, server, &mut view).await?,
        }
        Ok(view)
    }

    async fn check_unit(
        &self,
        machine: &dyn machine::Machine,
        service: &Service,
        etcd: Option<RunningServer>,
        view: &mut NodeView,
    ) {
        // The settings of the running process are unknown if its config file is gone. Only then is
        // `config-file` still among its flags.
        let running_config = etcd
            .map(|etcd| etcd.config)
            .filter(|config| config.get("config-file").is_none());
        let mut problems = Vec::from_iter(checks::check(service, running_config.as_ref()).err());
        let advertised = service.config.urls("initial-advertise-peer-urls");
        if self.rancher.is_none() && !self.peer_urls.iter().all(|url| advertised.contains(url)) {
            let problem = format!("is not {}", self.peer_urls.join(","));
            problems.push(UnitError::new("initial-advertise-peer-urls", problem));
        }
        // An unfinished operation may have written a drop-in without a reload.
        if view.lock.is_none() {
            problems.extend(service.unit.unloaded_change(machine).await);
        }
        view.obstacles
            .extend(problems.iter().map(|problem| self.unit_obstacle(problem)));
    }

    /// Adds the notes for an RKE2 or k3s server, and whether it can join or is already joining.
    async fn inspect_rancher(
        &self,
        service: &Service,
        server: &RancherServer,
        view: &mut NodeView,
    ) -> Result<(), NodeError> {
        view.notes
            .extend(server.distribution.test_note().map(str::to_owned));
        view.notes.extend(permanent_config_note(server));
        // These flags come from the etcd config file that RKE2 or k3s wrote at its last start. Only
        // the join drop-in shows whether the next start joins the cluster.
        let flags = &mut view.settings.flags;
        flags.remove("initial-cluster-state");
        if service.has_join_drop_in() {
            flags.insert("initial-cluster-state".to_owned(), "existing".to_owned());
            // The server recreates `member/` long before etcd writes to it, so require a WAL.
            view.data.member_present &= self.control.exists(&service.paths.wal()).await?;
        } else {
            match self.missing_join_config(server).await {
                Ok(_) => self.compare_with_peers(server, view).await,
                Err(obstacle) => view.obstacles.push(obstacle),
            }
        }
        Ok(())
    }

    /// Finds the log line that says why the service exited. Lines older than the join drop-in are
    /// skipped, because the replaced member wrote them.
    async fn exit_log_line(&self, service: &Service) -> Option<String> {
        let drop_in = drop_ins::path(&self.control.name, drop_ins::JOIN_DROP_IN);
        let log = match self.control.machine().metadata(&drop_in).await {
            Ok(file) => self.control.journal(LOG_LINES, Some(file.modified())).await,
            Err(_) => self.log(LOG_LINES).await,
        };
        let lines = log.ok()?;
        let Program::Rancher(server) = &service.program else {
            return fatal_line(lines.iter().map(String::as_str));
        };
        // RKE2 and k3s log their own errors in another format. `etcd stopped` only follows the line with the cause.
        let is_own = |line: &str| {
            (line.contains("level=fatal") || line.contains("Shutdown request received: "))
                && !line.contains("etcd stopped")
        };
        let line = lines
            .iter()
            .rfind(|it| is_own(it) || fatal_line([it.as_str()]).is_some())?;
        let line = server.without_tokens(line);
        Some(if is_own(&line) {
            etcd_logs::sanitize(&line)
        } else {
            line
        })
    }

    /// The unit's etcd process. k3s has none, because it embeds etcd.
    pub(super) async fn etcd_process(
        &self,
        service: &Service,
    ) -> Result<Option<RunningServer>, NodeError> {
        let servers = running_servers(self.control.machine())
            .await
            .map_err(NodeError::from_machine)?;
        Ok(own_process(service, servers))
    }

    async fn etcd_version(&self, service: &Service) -> Option<Version> {
        if self.version.get().is_none() {
            let lines = match &service.program {
                Program::Etcd(etcd) => {
                    let in_empty_env = ["env", "-i", &etcd.binary, "--version"];
                    vec![self.control.run(&in_empty_env).await.ok()?]
                }
                // etcd logs its version when it starts, which can be far back in the log.
                Program::Rancher(_) => self.log(10 * LOG_LINES).await.ok()?,
            };
            self.version.set(data::version_from_log(&lines));
        }
        self.version.get()
    }

    fn wording(&self) -> NodeWording {
        let unit = self.control.name.as_str();
        let recreate = match self.rancher {
            Some(distribution) => format!(
                "Make sure that `server` names a healthy peer, and start {unit}. {} then adds itself as a learner under a new name.",
                distribution.name()
            ),
            None => format!(
                "Start {unit} with a temporary drop-in in {} that makes it join the existing cluster and lifts its start timeout. Your own files are not changed.",
                drop_ins::directory(unit)
            ),
        };
        NodeWording {
            process: "service".to_owned(),
            change_image: format!("install that release for {unit}"),

            rejoin_advice: "run the installer for that node again".to_owned(),
            certificates: "Issue a new certificate with the tool that installed etcd.".to_owned(),
            not_started_advice: format!(
                "read its log on the node with `{}`",
                join(["journalctl", "--unit", unit])
            ),
            recreate: Some(recreate),
        }
    }
}

fn own_process(service: &Service, servers: Vec<RunningServer>) -> Option<RunningServer> {
    servers.into_iter().find(|process| match &service.program {
        Program::Etcd(_) => process.unit.as_deref() == service.unit.name().strip_suffix(".service"),
        Program::Rancher(server) => {
            process.config.config_file == Some(server.data_path("server/db/etcd/config"))
        }
    })
}
