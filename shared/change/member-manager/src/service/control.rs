// SPDX-License-Identifier: Apache-2.0

//! Runs `systemctl` and `journalctl` for one systemd unit, and writes and removes its files.

use node_helper::Command;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use base::shell::{join, quote};
use machine::Machine;
use machine::systemd::Unit;

use super::drop_ins::NewFile;
use crate::NodeError;
use crate::transport::{HelperRunner as _, MachineRunner};

/// By default, systemd waits 90 s before it kills a service, and 90 s more for it to exit.
const TIMEOUT: Duration = Duration::from_secs(240);
/// Keeps dependent units running, such as a kube-apiserver unit with `Requires=etcd.service`.
const ONLY_THIS_UNIT: &str = "--job-mode=ignore-dependencies";

pub(super) struct UnitControl {
    pub runner: MachineRunner,
    pub name: String,
}

impl UnitControl {
    pub fn new(machine: Arc<dyn Machine>, name: String) -> Self {
        let description = format!("{name} on {}", machine.name());
        let runner = MachineRunner::new(description, machine);
        Self { runner, name }
    }

    pub fn on(&self, machine: &Arc<dyn Machine>) -> Self {
        Self::new(Arc::clone(machine), self.name.clone())
    }

    pub fn machine(&self) -> &dyn Machine {
        self.runner.machine.as_ref()
    }

    /// Builds an error from `why`. If the connection to the node is lost, reports that instead.
    pub fn error(&self, why: impl std::fmt::Display) -> NodeError {
        match self.machine().check_connection() {
            Err(lost) => NodeError::from_machine(lost),
            Ok(()) => NodeError::unexpected(&self.runner.description, why),
        }
    }

    pub async fn unit(&self) -> Result<Unit, NodeError> {
        let units = Unit::list(self.machine(), &[&self.name]).await;
        let mut units =
            units.map_err(|error| self.error(format!("`systemctl show` failed: {error}")))?;
        units
            .pop()
            .ok_or_else(|| self.error("the unit no longer exists"))
    }

    /// Runs a command that must succeed, and returns its output.
    pub async fn run(&self, command: &[&str]) -> Result<String, NodeError> {
        let why = match tokio::time::timeout(TIMEOUT, self.machine().run(command)).await {
            Ok(Ok(output)) if output.code == Some(0) => {
                return Ok(String::from_utf8_lossy_owned(output.stdout));
            }
            Ok(Ok(output)) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("it did not finish within {} s", TIMEOUT.as_secs()),
        };
        Err(self.error(format!("`{}` failed: {why}", join(command.iter().copied()))))
    }

    /// The last messages of the unit's journal.
    pub async fn journal(
        &self,
        lines: u32,
        since: Option<jiff::Timestamp>,
    ) -> Result<Vec<String>, NodeError> {
        let lines = lines.to_string();
        let since = since.map(|time| format!("--since=@{}", time.as_second()));
        let mut command = vec!["journalctl", "--quiet", "--output=cat"];
        command.extend(["--lines", lines.as_str(), "--unit", self.name.as_str()]);
        command.extend(since.as_deref());
        let output = self.run(&command).await?;
        Ok(output.lines().map(str::to_owned).collect())
    }

    /// Wraps `command` in sudo, and in ssh for a remote node, for the user to run from here.
    pub(crate) fn manual_command(&self, command: &str) -> String {
        let sudo = match self.machine().is_local() {
            true => "sudo".to_owned(),
            false => join(["ssh", self.machine().name(), "sudo"]),
        };
        // With a plain prefix, the user's own shell would interpret these, outside sudo and ssh.
        let needs_shell = command.contains(['\'', '>', '&']);
        if !needs_shell {
            return format!("{sudo} {command}");
        }
        // Turn `SOURCE >PATH` into `SOURCE | sudo tee PATH`, unless the `>` may be inside quotes.
        match command.rsplit_once(" >") {
            Some((source, path)) if !path.contains('\'') => format!("{source} | {sudo} tee {path}"),
            _ => format!("printf %s {} | {sudo} sh", quote(command)),
        }
    }

    pub async fn exists(&self, path: &str) -> Result<bool, NodeError> {
        match self.machine().metadata(path).await {
            Ok(_) => Ok(true),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
            Err(error) => Err(self.error(format!("cannot read {path}: {error}"))),
        }
    }

    /// Writes each file atomically and durably, in order.
    pub async fn write(&self, files: &[NewFile]) -> Result<(), NodeError> {
        let directories =
            std::collections::BTreeSet::from_iter(files.iter().map(NewFile::directory));
        if !files.is_empty() {
            self.run(&Vec::from_iter(
                ["mkdir", "-p", "-m", "755"].into_iter().chain(directories),
            ))
            .await?;
        }
        for file in files {
            let write = Command::write(&file.path, file.text.as_bytes());
            let write = match &file.permissions_from {
                Some(reference_file) => write.like(reference_file),
                None => write.with_mode(0o644),
            };
            self.runner.execute(write).await?;
        }
        Ok(())
    }

    pub async fn reload(&self) -> Result<(), NodeError> {
        self.run(&["systemctl", "daemon-reload"]).await.map(drop)
    }

    /// Removes files that the tool wrote, and their directory if it is then empty, and reloads systemd.
    pub async fn remove_and_reload(&self, paths: &[String]) -> Result<(), NodeError> {
        let directory = quote(&super::drop_ins::directory(&self.name));
        let paths = join(paths.iter().map(String::as_str));
        // The subshell reloads systemd even if this command is killed. Otherwise systemd could keep using the
        // settings of deleted files.
        let script = format!(
            "(rm -f {paths} || exit; rmdir {directory} 2>/dev/null; systemctl daemon-reload) & wait $!"
        );
        self.run(&["sh", "-c", &script]).await.map(drop)
    }

    /// Starts the unit without waiting, because etcd is ready only after it has received all data.
    pub async fn start(&self) -> Result<(), NodeError> {
        self.reset_failed().await;
        let start = ["systemctl", "start", "--no-block", &self.name];
        self.run(&start).await.map(drop)
    }

    /// Restarts the unit. systemd finishes the job even if this process is killed.
    pub async fn restart(&self) -> Result<(), NodeError> {
        self.reset_failed().await;
        let restart = ["systemctl", "restart", ONLY_THIS_UNIT, &self.name];
        self.run(&restart).await.map(drop)
    }

    /// Clears the start rate limit. Ignores errors: this fails for an unloaded unit, which needs no reset.
    async fn reset_failed(&self) {
        let _ = self.run(&["systemctl", "reset-failed", &self.name]).await;
    }

    pub(crate) fn stop_command(&self) -> [&str; 4] {
        ["systemctl", "stop", ONLY_THIS_UNIT, &self.name]
    }
}
