// SPDX-License-Identifier: Apache-2.0

//! Reads the command line with which a unit last started etcd, from the process or from what etcd logged.
//! It shows what a wrapper did then, and not what it would do next time.

use model::EtcdConfig;
use serde_json::Value;

use super::Unit;
use super::command::file_name;
use super::etcd_service::{find_program, is_binary};
use super::wrapper::DEFAULT_PATH;
use crate::Machine;

/// The entries are selected on the node. Their numbers show whether the beginning of a start is cut off.
const START_ENTRIES: &str = include_str!("last_start_start_entries.sh");
/// A program that is started through one of these sees other files than the node has.
const CONTAINER_TOOLS: [&str; 9] = [
    "docker",
    "podman",
    "nerdctl",
    "ctr",
    "rkt",
    "chroot",
    "unshare",
    "nsenter",
    "systemd-nspawn",
];

/// It has no `Debug`, because it can hold a password.
#[derive(Clone, PartialEq, Eq)]
pub struct LastStart {
    pub binary: String,
    pub arguments: Vec<String>,
    /// The `ETCD_` variables, as `NAME=value`.
    pub environment: Vec<String>,
    /// It is known only for a running process.
    pub working_directory: Option<String>,
}

impl LastStart {
    /// Returns `None` unless the whole command line is known, and its paths are those of the node.
    pub async fn read(machine: &dyn Machine, unit: &Unit) -> Option<Self> {
        let mut text = unit.get("ExecStart").to_owned();
        for path in unit.get("ExecStart").split(' ') {
            if path.starts_with('/') && matches!(is_binary(machine, path).await, Ok(false)) {
                text += &machine.read_text(path).await.unwrap_or_default();
            }
        }
        let mut words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
        if words.any(|word| CONTAINER_TOOLS.contains(&word)) {
            return None;
        }
        let mut start = match of_process(machine, unit).await {
            Some(start) => start,
            None => {
                let command = ["sh", "-c", START_ENTRIES, "sh", unit.name()];
                let output = machine.run(&command).await.ok()?;
                from_journal(&String::from_utf8_lossy(&output.stdout))?
            }
        };
        start.binary = find_program(machine, &start.binary, DEFAULT_PATH).await?;
        is_binary(machine, &start.binary)
            .await
            .ok()?
            .then_some(start)
    }

    /// The flags and variables, without the content of a configuration file.
    pub fn config(&self) -> EtcdConfig {
        EtcdConfig::from_command(
            self.arguments.iter().map(String::as_str),
            self.environment.iter().map(String::as_str),
        )
    }
}

async fn of_process(machine: &dyn Machine, unit: &Unit) -> Option<LastStart> {
    for pid in machine.process_ids(&["etcd"]).await.ok()? {
        let [cgroup, exe, cwd] = ["cgroup", "exe", "cwd"].map(|name| format!("/proc/{pid}/{name}"));
        let cgroups = machine.read_text(&cgroup).await.unwrap_or_default();
        if !cgroups.lines().any(|line| file_name(line) == unit.name()) {
            continue;
        }
        let (words, mut environment, exe, cwd) = tokio::join!(
            machine.process_strings(pid, "cmdline"),
            machine.process_strings(pid, "environ"),
            machine.real_path(&exe),
            machine.real_path(&cwd)
        );
        // Both are empty if the process has exited meanwhile.
        let (program, arguments) = words.split_first().filter(|_| !environment.is_empty())?;
        environment.retain(|pair| pair.starts_with("ETCD_"));
        return Some(LastStart {
            binary: exe.unwrap_or_else(|_| program.clone()),
            arguments: arguments.to_vec(),
            environment,
            working_directory: Some(cwd.ok()?),
        });
    }
    None
}

/// Since 3.5, etcd logs each variable that it uses (pkg/flags/flag.go), and then its arguments
/// (server/etcdmain/etcd.go). Returns `None` if the last process did not log both.
pub(super) fn from_journal(entries: &str) -> Option<LastStart> {
    let (mut pid, mut words, mut environment) = (Value::Null, None, Vec::new());
    let mut is_cut = false;
    for line in entries.lines() {
        let (number, entry) = line.split_once(':')?;
        let entry: Value = serde_json::from_str(entry).ok()?;
        // A process id can be used again after a boot.
        if entry["_PID"] != pid || words.is_some() {
            (pid, words, environment) = (entry["_PID"].clone(), None, Vec::new());
            is_cut = number == "1";
        }
        let message = entry["MESSAGE"].as_str().unwrap_or_default();
        let record: Value = serde_json::from_str(message).unwrap_or_default();
        match record["msg"].as_str().unwrap_or_default() {
            "recognized and used environment variable" => {
                let name = record["variable-name"].as_str()?;
                environment.push(format!("{name}={}", record["variable-value"].as_str()?));
            }
            "Running: " => {
                words = serde_json::from_value::<Vec<String>>(record["args"].clone()).ok();
            }
            text if text.starts_with("loaded server configuration") => {
                environment.push(format!("ETCD_CONFIG_FILE={}", record["path"].as_str()?));
            }
            _ => {}
        }
    }
    let words = words.filter(|_| !is_cut)?;
    let (binary, arguments) = words.split_first()?;
    Some(LastStart {
        binary: binary.clone(),
        arguments: arguments.to_vec(),
        environment,
        working_directory: None,
    })
}
