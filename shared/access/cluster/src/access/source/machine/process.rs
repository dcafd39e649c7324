// SPDX-License-Identifier: Apache-2.0

//! Finds the running etcd servers in a machine's `/proc`.

use std::io;

use etcd_api::config::parse_config_file;
use futures_util::future::join_all;
use machine::Machine;
use model::EtcdConfig;

use crate::access::source::docker::container::is_proxy;

/// An etcd server process, in a container or not.
pub struct RunningServer {
    pub pid: u32,
    /// Whether a signal has suspended the process.
    pub is_suspended: bool,
    pub config: EtcdConfig,
    /// The process's systemd unit, without `.service`.
    pub unit: Option<String>,
    pub(super) environment: Vec<String>,
    pub(crate) cgroups: String,
}

pub async fn running_servers(machine: &dyn Machine) -> io::Result<Vec<RunningServer>> {
    let ids = machine.process_ids(&["etcd"]).await?;
    let servers = join_all(ids.into_iter().map(|pid| read_server(machine, pid))).await;
    // `read_server` ignores read errors, and a lost connection must not look like a stopped etcd.
    machine.check_connection()?;
    Ok(servers.into_iter().flatten().collect())
}

/// Reads a process's settings and state. Returns `None` if it has exited or is only a proxy.
pub(super) async fn read_server(machine: &dyn Machine, pid: u32) -> Option<RunningServer> {
    let [stat, cgroup, root] = ["stat", "cgroup", "root"].map(|name| format!("/proc/{pid}/{name}"));
    let (command, environment, stat, cgroup) = tokio::join!(
        machine.process_strings(pid, "cmdline"),
        machine.process_strings(pid, "environ"),
        machine.read_text(&stat),
        machine.read_text(&cgroup),
    );
    if command.is_empty() || is_proxy(&command.join(" ")) {
        return None;
    }
    let mut config = EtcdConfig::from_command(
        command.iter().skip(1).map(String::as_str),
        environment.iter().map(String::as_str),
    );
    if let Some(file) = &config.config_file {
        let base = if file.starts_with('/') {
            root
        } else {
            format!("/proc/{pid}/cwd/")
        };
        let from_file = read_config_file(machine, &base, file).await;
        config = from_file.unwrap_or(config);
    }
    let working_directory = match config.has_relative_directory() {
        true => machine.real_path(&format!("/proc/{pid}/cwd")).await.ok(),
        false => Some(String::new()),
    };
    // A crash-looping etcd can exit between these reads, and would then look like another, unnamed server.
    // A local read can also end midway. The node helper reads a file at once, which saves this round trip.
    let may_be_incomplete = machine.is_local()
        || environment.is_empty()
        || cgroup.is_err()
        || working_directory.is_none()
        || config.get("config-file").is_some();
    if may_be_incomplete {
        // Read a single byte, so that a machine that remembers results does not return the earlier command line.
        let path = format!("/proc/{pid}/cmdline");
        let start = machine.read_range(&path, 0, 1).await;
        if start.unwrap_or_default().is_empty() {
            return None;
        }
    }
    // Only its owner can read a process's environment, which may have more settings.
    if let Some(directory) = working_directory.filter(|_| !environment.is_empty()) {
        config = config.with_defaults(&directory);
    }
    // The state follows the program's name, which can itself contain a parenthesis. `T` means stopped.
    let stat = stat.unwrap_or_default();
    let state = stat.rsplit_once(") ").map(|(_, rest)| rest);
    Some(RunningServer {
        pid,
        is_suspended: state.is_some_and(|state| state.starts_with('T')),
        unit: unit_from_cgroups(cgroup.as_deref().unwrap_or_default()),
        cgroups: cgroup.unwrap_or_default(),
        config,
        environment,
    })
}

/// Reads etcd's `--config-file`, whose path is relative to `root`.
pub(super) async fn read_config_file(
    machine: &dyn Machine,
    root: &str,
    path: &str,
) -> Option<EtcdConfig> {
    let text = machine.read_text(&format!("{root}{path}")).await.ok()?;
    parse_config_file(path, &text)
}

/// Returns `NAME` if a cgroup path ends in `NAME.service`. A deeper path belongs to a container.
pub(super) fn unit_from_cgroups(cgroups: &str) -> Option<String> {
    let mut names = cgroups.lines().filter_map(|line| line.rsplit('/').next());
    names.find_map(|name| Some(name.strip_suffix(".service")?.to_owned()))
}

impl RunningServer {
    pub(super) fn is_in_container(&self) -> bool {
        self.cgroups
            .split(|c: char| !c.is_ascii_hexdigit())
            .any(|word| word.len() == 64)
    }

    /// Whether it runs in a container, with a peer URL that is only valid there or in its network.
    pub(super) fn is_private_container(&self) -> bool {
        let has_private_peers = self.config.has_only_local_peers()
            || model::url::hosts(&self.config.urls("initial-advertise-peer-urls"))
                .iter()
                .any(|host| !host.contains(['.', ':']));
        self.is_in_container() && !self.cgroups.contains("kubepods") && has_private_peers
    }
}
