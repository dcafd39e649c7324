// SPDX-License-Identifier: Apache-2.0

//! Finds settings that `systemctl show` omits, but that a reload or a restart would apply.

use futures_util::future::join_all;

use super::command::file_name;
use super::unit::{Unit, UnitError};
use crate::Machine;

/// The directories for units, in order of precedence (systemd.unit(5)).
const UNIT_DIRECTORIES: [&str; 7] = [
    "/etc/systemd/system.control",
    "/run/systemd/system.control",
    "/etc/systemd/system",
    "/run/systemd/system",
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/lib/systemd/system",
];

impl Unit {
    /// Describes a change to the unit's files that `systemctl daemon-reload` would apply.
    pub async fn unloaded_change(&self, machine: &dyn Machine) -> Option<UnitError> {
        if let Some(path) = self.unloaded_files(machine).await.first() {
            let problem = "would take effect at the next `systemctl daemon-reload`";
            return Some(UnitError::new(format!("{path:?}"), problem));
        }
        let problem = "means that its files have changed since systemd loaded them";
        (self.get("NeedDaemonReload") == "yes")
            .then(|| UnitError::new("NeedDaemonReload=yes", problem))
    }

    /// Lists the files that a reload would add to the unit. `NeedDaemonReload` misses a new drop-in
    /// directory, and a new file that overrides the package's unit.
    pub async fn unloaded_files(&self, machine: &dyn Machine) -> Vec<String> {
        let searches = UNIT_DIRECTORIES.map(|directory| self.files_in(machine, directory));
        let mut paths = join_all(searches).await.concat();
        // Of the files with one name, only the first applies.
        paths.sort_by(|a, b| file_name(a).cmp(file_name(b)));
        paths.dedup_by(|a, b| file_name(a) == file_name(b));
        let mut unloaded = Vec::new();
        for path in paths {
            if !self.has_loaded(machine, &path).await {
                unloaded.push(path);
            }
        }
        unloaded
    }

    async fn has_loaded(&self, machine: &dyn Machine, path: &str) -> bool {
        let Some(loaded) = self.files().find(|it| file_name(it) == file_name(path)) else {
            // The unit file can be a link to a file with another name.
            return file_name(path) == self.name();
        };
        // Compare the contents, because links give one file several paths.
        loaded == path || machine.read_text(loaded).await.ok() == machine.read_text(path).await.ok()
    }

    /// Lists the unit file and the drop-ins that one of the [`UNIT_DIRECTORIES`] has for this unit.
    async fn files_in(&self, machine: &dyn Machine, directory: &str) -> Vec<String> {
        let mut paths = Vec::new();
        let mut entries = machine.list(directory).await.unwrap_or_default();
        // A drop-in for this unit takes precedence over one for several units, whose name is shorter.
        entries.sort_by_key(|entry| std::cmp::Reverse(entry.len()));
        for entry in entries {
            let path = format!("{directory}/{entry}");
            if entry == self.name() {
                paths.push(path);
            } else if self.is_drop_in_directory(&entry) {
                let mut names = machine.list(&path).await.unwrap_or_default();
                names.retain(|name| name.ends_with(".conf") && !name.starts_with('.'));
                paths.extend(names.iter().map(|name| format!("{path}/{name}")));
            }
        }
        paths
    }

    /// Whether the directory is for this unit, an alias, its template, a prefix of its name or all services.
    fn is_drop_in_directory(&self, directory: &str) -> bool {
        let Some(stem) = directory.strip_suffix(".service.d") else {
            return directory == "service.d";
        };
        let names = self.get("Names").split_whitespace().chain([self.name()]);
        let mut suffixes = names.filter_map(|name| name.strip_prefix(stem));
        suffixes.any(|suffix| suffix == ".service" || stem.ends_with(['-', '@']))
    }
}

/// Finds an etcd setting in the environment that systemd gives to every service. An environment that cannot
/// be read is reported too.
pub async fn inherited_etcd_variable(machine: &dyn Machine) -> Option<UnitError> {
    let output = machine.run(&["systemctl", "show-environment"]).await;
    let Some(output) = output.ok().filter(|output| output.code == Some(0)) else {
        return Some(UnitError::new("`systemctl show-environment`", "failed"));
    };
    let variables = String::from_utf8_lossy(&output.stdout);
    let mut pairs = variables.lines().filter_map(|line| line.split_once('='));
    // A unit can pass any variable as arguments, as in `ExecStart=etcd $OPTIONS`.
    let (name, _) = pairs
        .find(|(name, value)| name.starts_with("ETCD_") || value.contains("force-new-cluster"))?;
    let problem = format!("sets {name}, which `systemctl unset-environment` removes");
    Some(UnitError::new("systemd's own environment", problem))
}
