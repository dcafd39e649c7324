// SPDX-License-Identifier: Apache-2.0

//! Reads the properties and the state of systemd units from `systemctl show`.

use std::io;
use std::time::Duration;

use jiff::Timestamp;
use model::{ProcessKind, ProcessObservation, ProcessState};

use super::command::{UnitCommand, file_name};
use crate::Machine;

/// The drop-in that keeps a unit from starting during a replacement.
pub const GUARD_DROP_IN: &str = "zz-kubectl-etcd-guard.conf";

/// Longer than systemctl's own timeout for an unresponsive systemd, whose message is more useful.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Why a unit cannot be interpreted. It never quotes arguments or variables, which can hold a token.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{setting} {problem}")]
pub struct UnitError {
    setting: String,
    problem: String,
    is_in_wrapper: bool,
}

impl UnitError {
    /// `problem` continues the sentence that `setting` begins.
    pub fn new(setting: impl Into<String>, problem: impl Into<String>) -> Self {
        Self {
            setting: setting.into(),
            problem: problem.into(),
            is_in_wrapper: false,
        }
    }

    pub(super) fn in_wrapper(setting: impl Into<String>, problem: impl Into<String>) -> Self {
        Self {
            is_in_wrapper: true,
            ..Self::new(setting, problem)
        }
    }

    /// Whether the unit runs a program or a script that hides etcd's command line.
    pub fn is_in_wrapper(&self) -> bool {
        self.is_in_wrapper
    }

    pub(super) fn unreadable(file: impl Into<String>, error: &io::Error) -> Self {
        Self::new(file, format!("cannot be read: {error}"))
    }
}

/// A unit as `systemctl show` reports it. It has no `Debug`, because it can hold a token.
#[derive(Clone)]
pub struct Unit(pub(super) String);

impl Unit {
    /// Lists the existing units that match these names or patterns. Without systemd, the list is empty.
    pub async fn list(machine: &dyn Machine, patterns: &[&str]) -> io::Result<Vec<Self>> {
        let command = [&["env", "TZ=UTC", "systemctl", "show", "--"], patterns].concat();
        let show = tokio::time::timeout(machine.link().deadline(TIMEOUT), machine.run(&command));
        // This is how sd_booted(3) detects systemd.
        let (has_systemd, output) = tokio::join!(machine.exists("/run/systemd/system"), show);
        if !has_systemd {
            // `exists` is also false after a lost connection, which must be an error.
            return machine.check_connection().map(|()| Vec::new());
        }
        let output = output??;
        if output.code != Some(0) {
            return Err(io::Error::other(
                String::from_utf8_lossy(&output.stderr).trim(),
            ));
        }
        let text = String::from_utf8_lossy(&output.stdout);
        let mut units = Vec::from_iter(text.split("\n\n").map(|text| Self(text.to_owned())));
        units.retain(|unit| !matches!(unit.get("LoadState"), "" | "not-found"));
        units.sort_by(|a, b| a.name().cmp(b.name()));
        units.dedup_by(|a, b| a.name() == b.name());
        Ok(units)
    }

    /// Returns a unit even if systemd has no file for it. `None` if `systemctl` does not work.
    pub async fn show(machine: &dyn Machine, name: &str) -> Option<Self> {
        let command = ["env", "TZ=UTC", "systemctl", "show", "--", name];
        let output = tokio::time::timeout(TIMEOUT, machine.run(&command))
            .await
            .ok()?
            .ok()?;
        let unit = Self(String::from_utf8_lossy_owned(output.stdout));
        (output.code == Some(0) && !unit.name().is_empty()).then_some(unit)
    }

    /// The words and the variables of its next start.
    pub async fn command(
        &self,
        machine: &dyn Machine,
    ) -> Result<(Vec<String>, Vec<String>), UnitError> {
        let command = UnitCommand::load(machine, self).await?;
        Ok((command.words, command.environment))
    }

    /// The units that start this one when they start.
    pub fn wanted_by(&self) -> impl Iterator<Item = &str> {
        let properties = ["WantedBy", "RequiredBy", "BoundBy", "UpheldBy"].into_iter();
        properties.flat_map(|property| self.get(property).split_whitespace())
    }

    /// The programs of `ExecStartPre=` whose failure ends a start.
    pub fn required_prestarts(&self) -> impl Iterator<Item = &str> {
        let commands = self
            .programs("ExecStartPre")
            .zip(self.values("ExecStartPre"));
        commands
            .filter(|(_, text)| text.contains("ignore_errors=no"))
            .map(|(program, _)| program)
    }

    /// Whether a command that runs before the service has this word.
    pub fn prestart_mentions(&self, word: &str) -> bool {
        self.values("ExecStartPre").any(|text| text.contains(word))
    }

    /// The values of a property that can occur more than once.
    pub(super) fn values<'a>(&'a self, property: &'a str) -> impl Iterator<Item = &'a str> {
        let lines = self.0.lines();
        let values = lines.filter_map(move |line| line.strip_prefix(property)?.strip_prefix('='));
        values.filter(|value| !value.is_empty())
    }

    /// Returns a property, or the empty string.
    pub fn get(&self, property: &'static str) -> &str {
        self.values(property).next().unwrap_or_default()
    }

    /// Fails if the service sees other files than the node does, in general or at one of `paths`.
    pub fn check_paths<'a>(
        &self,
        paths: impl IntoIterator<Item = &'a str>,
    ) -> Result<(), UnitError> {
        let is_temporary = |path: &str| path.starts_with("/tmp/") || path.starts_with("/var/tmp/");
        let private_tmp = paths.into_iter().any(is_temporary).then_some("PrivateTmp");
        let sandboxes = [
            "RootDirectory",
            "RootImage",
            "BindPaths",
            "BindReadOnlyPaths",
            "TemporaryFileSystem",
        ];
        for property in sandboxes.into_iter().chain(private_tmp) {
            if !matches!(self.get(property), "" | "no") {
                let problem = "gives the service paths that differ from the node's";
                return Err(UnitError::new(format!("{property}="), problem));
            }
        }
        Ok(())
    }

    /// Returns the full name, such as `etcd.service`.
    pub fn name(&self) -> &str {
        self.get("Id")
    }

    /// The unit file and its drop-ins, in the order in which they apply.
    pub fn files(&self) -> impl Iterator<Item = &str> {
        self.values("FragmentPath")
            .chain(self.get("DropInPaths").split_whitespace())
    }

    /// The path of each environment file, and whether it may be missing.
    pub fn environment_files(&self) -> impl Iterator<Item = (&str, bool)> {
        // Older versions of systemctl print the singular.
        let values = self
            .values("EnvironmentFiles")
            .chain(self.values("EnvironmentFile"));
        values.map(|value| {
            // A value looks like `/etc/etcd.env (ignore_errors=yes)`.
            let (path, option) = value.rsplit_once(" (").unwrap_or((value, ""));
            (path, option.contains("=yes"))
        })
    }

    /// Whether systemd has loaded a drop-in with this file name.
    pub fn has_drop_in(&self, name: &str) -> bool {
        self.files().any(|path| file_name(path) == name)
    }

    /// The binaries that a property such as `ExecStartPre` runs.
    pub fn programs(&self, property: &'static str) -> impl Iterator<Item = &str> {
        self.values(property)
            .filter_map(|value| value.strip_prefix("{ path=")?.split(" ; ").next())
    }

    /// The program of `property`, such as `ExecStartPre`, that failed at the last start, and its status.
    pub fn failed_program(&self, property: &'static str) -> Option<(&str, &str)> {
        let mut commands = self.programs(property).zip(self.values(property));
        commands.find_map(|(program, text)| {
            let (_, result) = text.rsplit_once(" ; ignore_errors=no ")?;
            let status = result
                .rsplit_once("status=")?
                .1
                .trim_end_matches([' ', '}']);
            (!status.starts_with('0')).then_some((program, status))
        })
    }

    /// Whether the unit is neither running nor waiting for a restart.
    pub fn is_down(&self) -> bool {
        matches!(self.get("ActiveState"), "inactive" | "failed")
    }

    /// Describes the unit as a process on the machine `seen_on`, without etcd's configuration and log.
    pub fn to_process_observation(&self, seen_on: &str) -> ProcessObservation {
        let (active, detail) = (self.get("ActiveState"), self.get("SubState"));
        let state = match detail.contains("auto-restart") {
            true => ProcessState::Restarting,
            false if self.is_down() => ProcessState::Exited,
            false => ProcessState::Running,
        };
        let status: Option<i64> = self.get("ExecMainStatus").parse().ok();
        // The si_code of waitid(2): 1 is an exit, and 2 and 3 are deaths by a signal.
        // Report a signal as 128 plus its number, as container runtimes do.
        let exit_code = match self.get("ExecMainCode") {
            "1" => status,
            "2" | "3" => status.map(|signal| 128 + signal),
            _ => None,
        };
        let mut details: Vec<String> = Vec::new();
        details.extend((detail != active).then(|| detail.to_owned()));
        match self.get("Result") {
            "success" | "" => {}
            "exit-code" | "signal" => {
                details.extend(exit_code.map(|code| format!("exit status {code}")))
            }
            other => details.push(other.to_owned()),
        }
        if self.has_drop_in(GUARD_DROP_IN) {
            details.push("blocked by kubectl etcd-replace".to_owned());
        }
        let restart_count = self.get("NRestarts").parse().ok();
        let started_at = self.time("ExecMainStartTimestamp");
        // systemd forgets the exit time when it restarts the process, which it does within seconds.
        // While it retries, the latest start time therefore stands in for the exit time.
        let is_retrying = active == "activating" && restart_count > Some(0);
        let pid = self.values("MainPID").find(|pid| *pid != "0");
        ProcessObservation {
            id: pid.map(str::to_owned),
            seen_on: seen_on.to_owned(),
            state_text: match details.is_empty() {
                true => active.to_owned(),
                false => format!("{active} ({})", details.join(", ")),
            },
            exit_code,
            oom_killed: self.get("Result") == "oom-kill",
            restart_count,
            started_at,
            finished_at: self
                .time("ExecMainExitTimestamp")
                .or(started_at.filter(|_| is_retrying)),
            restart_policy: Some(self.get("Restart").to_owned()),
            ..ProcessObservation::new(
                ProcessKind::LocalProcess,
                self.name().trim_end_matches(".service").to_owned(),
                state,
            )
        }
    }

    /// When it reported that it was ready. `None` unless it is active.
    pub fn active_since(&self) -> Option<Timestamp> {
        self.time("ActiveEnterTimestamp")
            .filter(|_| self.get("ActiveState") == "active")
    }

    fn time(&self, property: &'static str) -> Option<Timestamp> {
        let (_weekday, time) = self.get(property).split_once(' ')?;
        time.replace(" UTC", "Z").parse().ok()
    }
}
