// SPDX-License-Identifier: Apache-2.0

//! Follows the start of a systemd service.

use diagnosis::preflight::Part;
use machine::Machine;
use machine::systemd::{EtcdService, GUARD_DROP_IN, Unit};
use model::{Break, ProcessObservation, Setting, StartFault};

use super::account::{Lookup, of_unit};
use super::dynamic_user::has_private_files;
use super::examination::Examination;
use super::launch::Launch;
use super::transient::runtime_unit_file;
use crate::access::Installation;
use crate::access::source::machine::start::evidence::Files;
use crate::access::source::machine::start::service::{current_fault, needed_paths};
use model::DataDirectories;

impl Examination<'_> {
    pub async fn of_service(
        &mut self,
        machine: &dyn Machine,
        installation: &Installation,
        name: &str,
        process: &ProcessObservation,
    ) {
        let Some(unit) = self.check_unit(machine, name).await else {
            return self
                .of_files_only(
                    machine,
                    installation,
                    process,
                    format!("`systemctl show {name}` failed"),
                )
                .await;
        };
        let directories = ["data-dir", "wal-dir"].map(|it| process.config.get(it));
        if let Err(error) = unit.check_paths(directories.into_iter().flatten()) {
            return self.skip(Part::Everything, error.to_string());
        }
        let service = match EtcdService::load(machine, &unit).await {
            Ok(service) => service,
            Err(error) => {
                let reason = error.to_string();
                if reason.ends_with("is not a YAML mapping") {
                    self.report([Break::new(StartFault::SettingsRejected, "node", &reason)]);
                }
                return self
                    .of_files_only(machine, installation, process, reason)
                    .await;
            }
        };
        // A trial runs only etcd, so nothing shows that a changed script would get that far.
        let started = unit.to_process_observation("").started_at;
        for path in service.wrapper_files() {
            let changed = machine.metadata(path).await.map(|file| file.changed());
            if !changed.is_ok_and(|time| Some(time) <= started) {
                let reason = format!(
                    "{path:?} has changed since the last start, and a wrapper script cannot be tried"
                );
                self.skip(Part::Definition, reason);
            }
        }
        let user = match of_unit(machine, &unit).await {
            Lookup::Found(user) => user,
            Lookup::Missing(what) => {
                let setting = Setting::new("the unit file", unit.get("FragmentPath"), None);
                return self.report([Break::new(
                    StartFault::UnitInvalid,
                    "node",
                    format!("{what} does not exist"),
                )
                .at(setting)]);
            }
            Lookup::Failed => {
                return self.skip(Part::Everything, "the users of its node cannot be read");
            }
        };
        let base = service.working_directory.trim_end_matches('/');
        let locate = |path: &str| {
            if path.starts_with('/') {
                path.to_owned()
            } else {
                format!("{base}/{path}")
            }
        };
        let command = (
            service.binary.clone(),
            service.arguments.clone(),
            service.environment.clone(),
        );
        match Launch::read(machine, command, locate).await {
            Ok(launch) if unit.has_dynamic_user() && has_private_files(&launch.config) => {
                self.skip(
                    Part::Settings,
                    "it has files that only its dynamic user can reach",
                );
            }
            Ok(mut launch) => {
                launch.user.clone_from(&user);
                self.check_launch(machine, &launch).await;
            }
            Err(reason) => self.report([Break::new(StartFault::SettingsRejected, "node", reason)]),
        }
        self.check_addresses(machine, &service.config).await;

        // The plain check reports a change of directory. The files that matter are those that etcd runs on.
        let Ok(directories) = DataDirectories::of(&process.config, |path| {
            model::Paths::SameAsNode.on_node(&locate(path))
        }) else {
            return self.skip(Part::Files, "its data directory is unknown");
        };
        // systemd gives a StateDirectory to the user, and a command that runs before etcd may do the same.
        let may_be_corrected = !unit.get("StateDirectory").is_empty()
            || unit.programs("ExecStartPre").next().is_some();
        let found = match unit.has_dynamic_user() {
            true => self.foreign_file(machine, &unit, &directories).await,
            false => self.unwritable(machine, user, &directories).await,
        };
        self.report(found.map(|it| {
            if may_be_corrected {
                it.indirectly()
            } else {
                it
            }
        }));
        self.check_mounts(machine, &directories).await;
        self.check_files(machine, &directories).await;
    }

    /// Checks everything that systemd needs before it runs the program. Returns `None` if it cannot be asked.
    pub async fn check_unit(&mut self, machine: &dyn Machine, name: &str) -> Option<Unit> {
        self.check_enabled(machine, name).await;
        let unit = Unit::show(machine, name).await?;
        let files = Files::read(machine, &Vec::from_iter(unit.files())).await;
        let mut paths = needed_paths(&unit, &files);
        paths.extend(
            unit.required_prestarts()
                .map(|path| files.setting("ExecStartPre", "ExecStartPre", path)),
        );
        paths.extend(
            [unit.get("FragmentPath")].map(|path| Setting::new("the unit file", path, None)),
        );
        paths.retain(|it| it.value.starts_with('/'));
        self.report(current_fault(machine, &unit, &paths).await);
        if let Some(change) = unit.unloaded_change(machine).await {
            self.skip(Part::Definition, format!("{change}; run `systemctl daemon-reload`, which restarts nothing, and check again"));
        }
        for required in ["Requires", "Requisite", "BindsTo"]
            .into_iter()
            .flat_map(|it| unit.get(it).split_whitespace())
        {
            let Some(other) = Unit::show(machine, required).await else {
                continue;
            };
            if matches!(
                other.get("LoadState"),
                "not-found" | "masked" | "bad-setting"
            ) {
                let message = format!(
                    "it requires {required}, which is {}",
                    other.get("LoadState")
                );
                self.report([Break::new(StartFault::UnitBlocked, "systemd", message)
                    .at(files.setting("the dependency", "=", required))]);
            }
        }
        self.check_conditions(machine, &files).await;
        self.check_new_options(machine, &unit, &files).await;
        if self.includes_boot() {
            self.report(runtime_unit_file(&unit));
        }
        Some(unit)
    }

    async fn check_conditions(&mut self, machine: &dyn Machine, files: &Files) {
        // An interrupted run may have left its guard, which it lifts before it starts the member on new data.
        let lifts_guard = self.gets_new_data();
        let is_condition = |line: &str| {
            (line.starts_with("Condition") || line.starts_with("Assert"))
                && !(lifts_guard && line.ends_with(GUARD_DROP_IN))
        };
        let lines = files
            .0
            .iter()
            .flat_map(|(_, text)| text.lines())
            .map(str::trim);
        let conditions = Vec::from_iter(lines.filter(|line| is_condition(line)));
        let Some((place, line)) = files.find(is_condition) else {
            return;
        };
        let output = machine
            .run(&[&["systemd-analyze", "condition"], &conditions[..]].concat())
            .await
            .unwrap_or_default();
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if text.contains("Conditions failed") || text.contains("Asserts failed") {
            let failed = conditions
                .iter()
                .find(|it| text.contains(&format!("{it} failed")))
                .unwrap_or(&line);
            let place = files
                .find(|line| line == *failed)
                .map_or(place, |(place, _)| place);
            let setting = failed
                .split_once('=')
                .map(|(name, value)| Setting::new(name, value, Some(place)));
            self.report([Break::new(
                StartFault::UnitBlocked,
                "systemd",
                format!("{failed} is not met"),
            )
            .at(setting)]);
        } else if output.code != Some(0) {
            self.skip(
                Part::Definition,
                "`systemd-analyze condition` does not work on its node",
            );
        }
    }
}
