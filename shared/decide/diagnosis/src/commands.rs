// SPDX-License-Identifier: Apache-2.0

//! Builds the commands that findings and refusals print, for Docker, pods and systemd units. They repeat the
//! *access flags*, such as `--ssh` or `--cert`, with which the user reached the cluster. A process's
//! `seen_on` says where it was found: on a Docker engine, a node or the API server.

mod talos;

use std::path::Path;

use base::plugin::Plugin;
use base::shell::quote;
use model::releases::ETCDCTL_API_VARIABLE;
use model::url::bracket_ipv6;
use model::{
    Distribution, MemberId, MemberObservation, Observation, ProcessKind, ProcessObservation,
    ProcessState, Via, kubectl_with, translate_flags,
};
use planner::script::{bash, chain_if_any};
use planner::{Command, Task};

use crate::procedures::static_pod::static_pod_stop_script;

/// etcdctl's flags and their environment variables. Commands set the variable, because etcdctl rejects
/// a flag whose variable is also exported (pkg/flags/flag.go, verifyEnv).
const ETCDCTL_VARIABLES: &[(&str, &str)] = &[
    ("--cacert", "ETCDCTL_CACERT"),
    ("--cert", "ETCDCTL_CERT"),
    ("--key", "ETCDCTL_KEY"),
    ("--user", "ETCDCTL_USER"),
    (
        "--insecure-skip-tls-verify",
        "ETCDCTL_INSECURE_SKIP_TLS_VERIFY",
    ),
];

/// The `seen_on` of a process that was found on the local machine.
const THIS_MACHINE: &str = "this machine";

/// Builds commands that reach the members in the same way as the observation did.
#[derive(Clone, Copy, Debug)]
pub struct Commands<'a>(pub &'a Observation);

impl Commands<'_> {
    pub fn health_command(&self) -> Command {
        self.health_with(&[])
    }

    /// Returns the health check with further flags, which are quoted for a shell.
    pub(crate) fn health_with(&self, flags: &[String]) -> Command {
        Command::check(Plugin::Health.line_with("", &[&self.0.access.flags, flags].concat()))
    }

    pub(crate) fn top_command(&self) -> Command {
        Command::read(Plugin::Health.line_with("top", &self.0.access.flags))
    }

    pub fn defrag_command(&self) -> Command {
        Command::run(Task::Defrag, &self.0.access.flags)
    }

    pub fn repair_command(&self) -> String {
        Plugin::Replace.line_with("repair", &self.0.access.flags)
    }

    /// Builds our `snapshot` command. Drops `--via api-exec`, because that method cannot send a snapshot.
    pub fn snapshot_command(&self) -> Command {
        Command::read(Plugin::Replace.line_with("snapshot", &self.flags_without(Via::ApiExec)))
    }

    /// Returns the health check to run next. It switches to ssh if the current access method showed no etcd
    /// process, because repeating the same check would not reveal why a member is down.
    pub(crate) fn next_health_command(&self) -> Command {
        let sees_processes = self.0.members.iter().any(|member| member.process.is_some());
        match self.0.access.via {
            Via::Api | Via::Endpoints if !sees_processes && !self.has_flag("--docker-host") => {
                self.health_over_ssh()
            }
            _ => self.health_command(),
        }
    }

    /// Returns the access flags with `flag`, which selects another access method.
    pub(crate) fn flags_switched_to(&self, flag: &str) -> Vec<String> {
        [self.flags_without(self.0.access.via), vec![flag.to_owned()]].concat()
    }

    fn flags_without(&self, via: Via) -> Vec<String> {
        let mut flags = self.0.access.flags.clone();
        flags.retain(|flag| *flag != format!("--via {via}"));
        flags
    }

    /// Builds a kubectl command for the context that was read, if there is one.
    pub fn kubectl(&self, words: &str) -> String {
        let mut flags = self.0.access.flags.clone();
        let context = self
            .0
            .kubernetes
            .as_ref()
            .and_then(|it| it.context.as_ref());
        if let Some(context) = context.filter(|_| !self.has_flag("--context")) {
            flags.push(format!("--context {}", quote(context)));
        }
        kubectl_with(&flags, words)
    }

    /// Like [`kubectl`](Self::kubectl), for a change. If Kubernetes was not asked, the current context may be
    /// another cluster's, so the operator has to fill one in.
    pub fn kubectl_change(&self, words: &str) -> String {
        match self.0.kubernetes.is_some() || self.has_flag("--context") {
            true => self.kubectl(words),
            false => self.kubectl(&format!("--context THIS-CLUSTER {words}")),
        }
    }

    /// Returns the flags that reach the nodes over ssh. They are valid as printed, and ssh chooses the user.
    pub fn ssh_flags(&self) -> Vec<String> {
        // On the nodes, ssh would find the control plane's etcd instead.
        if self.0.stateful_set().is_some() {
            return self.0.access.flags.clone();
        }
        if !self.0.distribution().is_none_or(Distribution::has_shell) {
            return match self.0.access.via {
                Via::Talos => self.0.access.flags.clone(),
                _ => self.flags_switched_to("--via talos"),
            };
        }
        // Only a kubeconfig can fill in the pattern.
        let mut hosts = Vec::new();
        if self.0.access.via == Via::Endpoints && self.0.kubernetes.is_none() {
            let endpoints = self
                .0
                .members
                .iter()
                .filter_map(|it| it.endpoint.as_deref());
            hosts.extend(endpoints.filter_map(model::url::host));
            hosts.sort_unstable();
            hosts.dedup();
        }
        if hosts.is_empty() {
            return self.flags_switched_to("--ssh '{address}'");
        }
        let mut flags = self.flags_without(Via::Endpoints);
        flags.extend(hosts.iter().map(|host| format!("--ssh {}", quote(host))));
        flags
    }

    pub fn health_over_ssh(&self) -> Command {
        Command::check(Plugin::Health.line_with("", &self.ssh_flags()))
    }

    /// Builds `command` as root on `node`, over ssh unless `node` is `None` or access is local.
    pub(crate) fn on_node(&self, node: Option<&str>, command: &str) -> String {
        let Some(node) = node.filter(|_| self.0.access.via != Via::Local) else {
            return format!("sudo {command}");
        };
        let mut processes = self.0.members.iter().filter_map(|m| m.process.as_ref());
        let process = processes.find(|process| process.node.as_deref() == Some(node));
        let reached = process.and_then(|process| self.ssh_host(process));
        let host =
            self.ssh_arguments(&reached.map_or_else(|| self.ssh_destination(node), str::to_owned));
        // The remote shell removes one level of quoting.
        if command.contains(['\'', '$']) {
            return format!("ssh {host} sudo {}", quote(command));
        }
        format!("ssh {host} sudo {command}")
    }

    /// A command that runs as root on a member's machine, however that member was found.
    pub fn on_member(&self, member: &MemberObservation, command: &str) -> String {
        let node = member.node.as_ref().map(|node| node.name.as_str());
        let host = node.or_else(|| model::url::host(member.endpoint.as_ref()?));
        self.on_member_at(member, host.unwrap_or(&member.label), command)
    }

    /// Like `on_member`. `host` is the ssh target unless the member's process was found locally or over ssh.
    pub(crate) fn on_member_at(
        &self,
        member: &MemberObservation,
        host: &str,
        command: &str,
    ) -> String {
        match &member.process {
            Some(_) if self.0.access.via == Via::Local => format!("sudo {command}"),
            Some(process) if process.seen_on.starts_with("ssh://") => {
                ssh(&self.ssh_arguments(&process.seen_on), command)
            }
            _ => ssh(&self.ssh_arguments(&self.ssh_destination(host)), command),
        }
    }

    /// Quotes a destination, and adds the user's jump host.
    pub(crate) fn ssh_arguments(&self, destination: &str) -> String {
        match self.flags_for(&[("--ssh-jump", "-J")]).pop() {
            Some((flag, jump))
                if destination.rsplit(['/', '@']).next()
                    != jump.trim_matches('\'').rsplit('@').next() =>
            {
                format!("{flag} {jump} {}", quote(destination))
            }
            _ => quote(destination),
        }
    }

    /// Returns the ssh destination of `host`, with the user and port that reached another node.
    fn ssh_destination(&self, host: &str) -> String {
        let mut processes = self.0.members.iter().filter_map(|m| m.process.as_ref());
        let login = processes.find_map(|it| self.ssh_host(it)?.strip_prefix("ssh://"));
        let Some(login) = login.filter(|_| !host.starts_with("ssh://")) else {
            return host.to_owned();
        };
        let user = login.rfind('@').map_or("", |end| &login[..=end]);
        match login.rsplit_once(':').map(|(_, port)| port.parse::<u16>()) {
            Some(Ok(port)) => format!("ssh://{user}{}:{port}", bracket_ipv6(host)),
            _ => format!("{user}{host}"),
        }
    }

    /// The `ssh://` address of the process's machine, if the process was found with `--ssh`.
    fn ssh_host<'p>(&self, process: &'p ProcessObservation) -> Option<&'p str> {
        (self.0.access.via == Via::Ssh && process.seen_on.starts_with("ssh://"))
            .then_some(&process.seen_on)
    }

    /// Whether the process was found in a node's files, not through the Kubernetes API.
    fn is_from_node(&self, process: &ProcessObservation) -> bool {
        process.seen_on == THIS_MACHINE || self.ssh_host(process).is_some()
    }

    /// Like `on_node`, for the machine of `process`. It uses ssh only if `--ssh` found the process.
    fn on_node_of(&self, process: &ProcessObservation, command: &str) -> String {
        self.on_node(self.ssh_host(process), command)
    }

    fn systemd(&self, process: &ProcessObservation, command: &str) -> String {
        self.on_node_of(process, &format!("{command} {}", quote(&process.name)))
    }

    pub(crate) fn log_command(&self, process: &ProcessObservation) -> Command {
        Command::read(self.log_line(process))
    }

    fn log_line(&self, process: &ProcessObservation) -> String {
        // A process that was found through local files has no engine or API server to ask.
        let file = process.log.value().map(|log| log.source.as_str());
        if let Some(file) = file.filter(|file| self.is_from_node(process) && file.starts_with('/'))
        {
            // Over ssh, the source also names the machine.
            let file = file.split(" on ssh://").next().unwrap_or(file);
            return self.on_node_of(process, &format!("tail --lines 100 {}", quote(file)));
        }
        match process.kind {
            ProcessKind::TalosService => self.talosctl(&process.seen_on, "logs etcd --tail 100"),
            ProcessKind::DockerContainer => self.on_container(process, "logs --tail 100"),
            ProcessKind::Pod => {
                // For a stopped container, kubectl shows the previous log by default.
                let restarted = process.restart_count.is_some_and(|count| count > 0);
                let previous = if process.state == ProcessState::Running && restarted {
                    " --previous"
                } else {
                    ""
                };
                let (namespace, pod) = split_pod_name(&process.name);
                self.kubectl(&format!(
                    "logs --namespace {namespace} {pod}{previous} --tail 100"
                ))
            }
            ProcessKind::LocalProcess => self.on_node_of(
                process,
                &format!("journalctl --unit {} --lines 100", quote(&process.name)),
            ),
        }
    }

    /// Returns the command that starts or unpauses a systemd unit which `restart` cannot manage.
    pub fn start_unit_command(&self, process: &ProcessObservation) -> Option<String> {
        if process.kind == ProcessKind::TalosService {
            return Some(self.talosctl(&process.seen_on, "reboot"));
        }
        let command = match process.state {
            ProcessState::Paused => "systemctl kill --signal=CONT",
            // etcd reports that it has started only once the cluster has a quorum.
            _ if !self.0.has_current_list() => "systemctl start --no-block",
            _ => "systemctl start",
        };
        (process.kind == ProcessKind::LocalProcess).then(|| self.systemd(process, command))
    }

    pub(crate) fn resume_command(&self, run: &str) -> Command {
        let run = run.to_owned();
        Command::run(Task::Resume { run }, &self.0.access.flags)
    }

    /// Returns `None` for a pod without a known manifest, which the kubelet would start again.
    pub(crate) fn stop_command(&self, process: &ProcessObservation) -> Option<String> {
        if process.has_kubeadm_manifest() {
            return Some(self.on_node_of(process, &static_pod_stop_script()));
        }
        // This can be a static pod whose manifest was moved to an unknown place.
        let lacks_unit = process.kind == ProcessKind::LocalProcess
            && process.state == ProcessState::Running
            && process.host.as_ref().is_none_or(|host| host.unit.is_none());
        // An ordinary stop first lets a paused process continue, so that it would reach its peers.
        let is_paused = process.state == ProcessState::Paused;
        let has_supervisor =
            process.is_kubelet_managed() || process.kind == ProcessKind::TalosService;
        (!has_supervisor && !lacks_unit).then(|| match process.kind {
            ProcessKind::LocalProcess if is_paused => {
                let lines = ["kill --signal=KILL", "stop"]
                    .map(|verb| format!("systemctl {verb} {}", quote(&process.name)));
                self.on_node_of(process, &bash(&lines))
            }
            _ if is_paused => self.on_container(process, "kill"),
            ProcessKind::LocalProcess => self.systemd(process, "systemctl stop"),
            _ => self.on_container(process, "stop"),
        })
    }

    pub(crate) fn restart_always_command(&self, process: &ProcessObservation) -> String {
        self.on_container(process, "update --restart=always")
    }

    pub(crate) fn inspect_command(&self, process: &ProcessObservation) -> Command {
        Command::read(match process.kind {
            ProcessKind::TalosService => self.talosctl(&process.seen_on, "service etcd"),
            ProcessKind::DockerContainer => self.on_container(process, "inspect"),
            ProcessKind::Pod if self.is_from_node(process) => {
                self.on_node_of(process, "pgrep -ax etcd")
            }
            ProcessKind::Pod => {
                let (namespace, pod) = split_pod_name(&process.name);
                self.kubectl(&format!("describe pod --namespace {namespace} {pod}"))
            }
            ProcessKind::LocalProcess => self.systemd(process, "systemctl status"),
        })
    }

    /// Like `etcdctl_command`, but takes an id. An unknown id gives a bare `etcdctl` command.
    pub fn etcdctl(&self, to: Option<MemberId>, arguments: &str) -> String {
        match self.member(to) {
            Some(member) => self.etcdctl_command(member, arguments),
            None => format!("etcdctl {arguments}"),
        }
    }

    fn member(&self, id: Option<MemberId>) -> Option<&MemberObservation> {
        let mut members = self.0.members.iter();
        members.find(|member| id.is_some() && member.id() == id)
    }

    /// Returns an etcdctl command for this member. It runs in the member's container if possible, and
    /// locally otherwise.
    pub(crate) fn etcdctl_command(&self, member: &MemberObservation, arguments: &str) -> String {
        self.etcdctl_as(member, /* docker_user */ None, arguments)
    }

    /// Like `etcdctl_command`. If the command uses `docker exec`, it runs as `docker_user`.
    fn etcdctl_as(
        &self,
        member: &MemberObservation,
        docker_user: Option<&str>,
        arguments: &str,
    ) -> String {
        if let Some(command) = self.etcdctl_on_talos(member, arguments) {
            return command;
        }
        // With `--user`, etcdctl prompts for the password, so it needs a terminal.
        let user = self.flags_for(&[("--user", "ETCDCTL_USER")]);
        let user = user.first().map(|(_, name)| name.as_str());
        let tty_flags = if user.is_some() { "-it " } else { "" };
        // Any port but etcdctl's default must be passed, because 2379 can belong to another member on the machine.
        let endpoint = member.endpoint.as_deref();
        let endpoint = endpoint.filter(|it| !it.ends_with(":2379")).map(quote);
        let endpoint_flag = optional_setting("--endpoints", endpoint.as_deref());
        let user_flag = optional_setting("--user", user);
        let command = match self.exec_target(member) {
            Some(process) if process.kind == ProcessKind::DockerContainer => {
                let api_version = takes_api_variable(member).then_some("3");
                let mut settings = optional_setting("--env ETCDCTL_API", api_version);
                for TlsFile { variable, path, .. } in certificates(process) {
                    settings += &format!("--env {variable}={path} ");
                }
                settings += &optional_setting("--env ETCDCTL_ENDPOINTS", endpoint.as_deref());
                settings += &optional_setting("--env ETCDCTL_USER", user);
                let name = quote(&process.name);
                let run_as = docker_user.map_or_else(String::new, |uid| format!("--user {uid} "));
                let exec = format!("exec {tty_flags}{run_as}{settings}{name} etcdctl {arguments}");
                self.docker_command(process, &exec)
            }
            Some(process) if self.ssh_host(process).is_some() => {
                let enter = if process.kind == ProcessKind::Pod {
                    // Use nsenter, as not every node has crictl. `etcdctl` is appended to the final `/`.
                    "nsenter --target $(pgrep -xo etcd) --mount --root /usr/local/bin/"
                } else {
                    ""
                };
                let flags = format!("{endpoint_flag}{user_flag}{}", certificate_flags(process));
                self.on_node_of(process, &format!("{enter}etcdctl {flags}{arguments}"))
            }
            // A pod that was found through the Kubernetes API.
            Some(process) => {
                let (namespace, pod) = split_pod_name(&process.name);
                // Only this endpoint is wanted.
                let etcdctl = if self.0.owner(Distribution::presets_etcdctl) {
                    "env -u ETCDCTL_ENDPOINTS etcdctl --endpoints=https://localhost:2379 "
                        .to_owned()
                } else {
                    format!("etcdctl {endpoint_flag}{}", certificate_flags(process))
                };
                let exec = format!("exec {tty_flags}--namespace {namespace} {pod}");
                self.kubectl(&format!("{exec} -- {etcdctl}{user_flag}{arguments}"))
            }
            None => self.local_etcdctl(member, arguments),
        };
        match command.strip_prefix("ssh ") {
            // Without a terminal on the node, the password would be shown as it is typed.
            Some(rest) if user.is_some() => format!("ssh -t {rest}"),
            _ => command,
        }
    }

    fn local_etcdctl(&self, member: &MemberObservation, arguments: &str) -> String {
        let endpoint = quote(member.endpoint.as_deref().unwrap_or("ENDPOINT"));
        let mut settings = self.flags_for(ETCDCTL_VARIABLES);
        if !settings.iter().any(|(name, _)| *name == "ETCDCTL_CERT") {
            // On a node, the local member's certificate works for all members. kubeadm mounts it at the
            // same path in the container as on the node.
            let mut processes = self.0.members.iter().filter_map(|m| m.process.as_ref());
            let is_local = self.0.access.via == Via::Local;
            let local_process = processes.find(|process| {
                process.seen_on == THIS_MACHINE || is_local && process.is_kubelet_managed()
            });
            let files = local_process.map(certificates).unwrap_or_default();
            settings.extend(files.into_iter().map(|file| (file.variable, file.path)));
        }
        let api = optional_setting("ETCDCTL_API", takes_api_variable(member).then_some("3"));
        let mut variables = format!("{api}ETCDCTL_ENDPOINTS={endpoint}");
        for (name, value) in settings {
            // A flag without a value is a boolean.
            let value = if value.is_empty() { "true" } else { &value };
            variables += &format!(" {name}={value}");
        }
        format!("{variables} etcdctl {arguments}")
    }

    /// Returns the commands that save a member's snapshot to `local_path` and check it. If the user gave no
    /// `--cert`, etcdctl runs on the member's machine where possible, and the file is then fetched.
    pub fn snapshot(&self, member_id: Option<MemberId>, local_path: &Path) -> Vec<String> {
        let Some(member) = self.member(member_id) else {
            return Vec::new();
        };
        let file = local_path.file_name().unwrap_or_default().to_string_lossy();
        let output = quote(&local_path.to_string_lossy());
        let mut commands = Vec::new();
        if let Some(folder) = local_path.parent().map(Path::to_string_lossy)
            && !folder.is_empty()
        {
            commands.push(format!("mkdir -p -m 700 {}", quote(&folder)));
        }
        match self.exec_target(member) {
            _ if let Some(node) = self.talos_node(member) => {
                commands.push(self.talosctl(node, &format!("etcd snapshot {output}")));
            }
            Some(process) if !self.has_flag("--cert") => {
                let remote_path = quote(&writable_path(process, &file));
                // Save as root, because etcd's user may only be able to write to its data.
                let save = format!("snapshot save {remote_path}");
                commands.push(self.etcdctl_as(member, /* docker_user */ Some("0"), &save));
                commands.extend(self.fetch_commands(member, process, &remote_path, &output));
            }
            _ => commands.push(self.local_etcdctl(member, &format!("snapshot save {output}"))),
        }
        commands.push(Plugin::Health.line(&format!("db {output}")));
        commands
    }

    /// Moves a file out of a member's container, or from its node, to this machine. `docker cp` cannot
    /// delete, so the file in a container is overwritten with an empty one.
    fn fetch_commands(
        &self,
        member: &MemberObservation,
        process: &ProcessObservation,
        remote_path: &str,
        output: &str,
    ) -> Vec<String> {
        if process.kind == ProcessKind::DockerContainer && self.ssh_host(process).is_some() {
            let file = format!("{}:{remote_path}", process.name);
            let read = self.docker_command(process, &format!("cp {file} -"));
            let truncate = self.docker_command(process, &format!("cp $(mktemp) {file}"));
            return vec![
                format!("(umask 077; {read} | tar -xOf - > {output})"),
                truncate,
            ];
        }
        if process.kind == ProcessKind::DockerContainer {
            let (docker, name) = (self.docker_client(process), &process.name);
            return vec![
                format!("{docker} cp {name}:{remote_path} {output}"),
                format!(
                    "empty=$(mktemp) && {docker} cp \"$empty\" {name}:{remote_path} && rm \"$empty\""
                ),
            ];
        }
        if let Some((namespace, pod)) = process.replica().and(process.name.split_once('/')) {
            let exec = self.kubectl(&format!(
                "exec --namespace {} {} --",
                quote(namespace),
                quote(pod)
            ));
            return vec![
                format!("(umask 077; {exec} cat {remote_path} > {output})"),
                format!("{exec} rm {remote_path}"),
            ];
        }
        let node = member.node.as_ref().map(|node| node.name.as_str());
        let node = self.ssh_host(process).or(node);
        let read = self.on_node(node, &format!("cat {remote_path}"));
        let remove = self.on_node(node, &format!("rm {remote_path}"));
        // The snapshot holds every Secret, so only its owner may read the copy.
        vec![format!("(umask 077; {read} > {output})"), remove]
    }

    /// Returns the commands that save this member's snapshot in the current directory.
    pub(crate) fn backup_commands(&self, member: &MemberObservation) -> Vec<String> {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.@".contains(c);
        let name = member.label.replace(|c: char| !is_plain(c), "_");
        let mut commands = self.snapshot(member.id(), format!("{name}.snapshot").as_ref());
        // Drop the last command, which checks the file. That can wait until the snapshot is needed.
        commands.pop();
        Vec::from_iter(chain_if_any(commands))
    }

    /// Returns the member's process if it is running, and exec or ssh can run etcdctl in the same place.
    fn exec_target<'a>(&self, member: &'a MemberObservation) -> Option<&'a ProcessObservation> {
        let process = member.process.as_ref()?;
        // A process that was found only through local files cannot be entered.
        let can_exec = process.state == ProcessState::Running
            && process.seen_on != THIS_MACHINE
            && self.0.access.via != Via::Endpoints;
        can_exec.then_some(process)
    }

    fn flags_for<'k>(&self, mapping: &[(&str, &'k str)]) -> Vec<(&'k str, String)> {
        translate_flags(&self.0.access.flags, mapping)
    }

    fn has_flag(&self, flag: &str) -> bool {
        !self.flags_for(&[(flag, flag)]).is_empty()
    }

    pub(crate) fn on_container(&self, process: &ProcessObservation, verb: &str) -> String {
        self.docker_command(process, &format!("{verb} {}", quote(&process.name)))
    }

    pub(crate) fn docker_command(&self, process: &ProcessObservation, arguments: &str) -> String {
        match self.ssh_host(process) {
            Some(_) => self.on_node_of(process, &format!("docker {arguments}")),
            None => format!("{} {arguments}", self.docker_client(process)),
        }
    }

    /// Returns `docker` with the flag that selects the engine. It prefers `--context` to `-H`, because a
    /// context also supplies the engine's TLS certificates.
    fn docker_client(&self, process: &ProcessObservation) -> String {
        let context = self.flags_for(&[("--docker-context", "--context")]);
        match context.first() {
            Some((flag, name)) if !self.has_flag("--docker-host") => {
                format!("docker {flag} {name}")
            }
            _ if process.seen_on.contains("://") => format!("docker -H {}", process.seen_on),
            _ => "docker".to_owned(),
        }
    }
}

/// Quotes a root command for the remote shell, with the more readable double quotes if safe.
fn ssh(destination: &str, command: &str) -> String {
    let command = format!("sudo {command}");
    let is_special = |c: char| "\"$`!".contains(c) || c.is_control() || !c.is_ascii();
    if command.split(' ').all(|word| quote(word) == word) {
        format!("ssh {destination} {command}")
    } else if command.contains(is_special) || command.contains("\\\\") || command.ends_with('\\') {
        format!("ssh {destination} {}", quote(&command))
    } else {
        format!("ssh {destination} \"{command}\"")
    }
}

/// The path at which etcdctl can save `file`. In Docker, it is in the container's root directory.
/// Otherwise it is in the data directory, which a pod shares with its node.
fn writable_path(process: &ProcessObservation, file: &str) -> String {
    if process.kind == ProcessKind::DockerContainer {
        return format!("/{file}");
    }
    let config = process.config.config_file.as_deref().map(Path::new);
    let config_directory = config.and_then(Path::parent).and_then(Path::to_str);
    let folder = process.config.get("data-dir").or(config_directory);
    folder.unwrap_or_default().trim_end_matches('/').to_owned() + "/" + file
}

fn optional_setting(name: &str, value: Option<&str>) -> String {
    value.map_or_else(String::new, |value| format!("{name}={value} "))
}

/// A TLS file, with the variable and the flag that pass it to etcdctl.
struct TlsFile {
    variable: &'static str,
    flag: &'static str,
    path: String,
}

/// Returns the TLS files that etcdctl needs, from etcd's settings or else from RKE2's layout.
fn certificates(process: &ProcessObservation) -> Vec<TlsFile> {
    // RKE2 has etcd's settings in SERVER/db/etcd/config and these files in SERVER/tls/etcd (docs.rke2.io).
    let config_file = process.config.config_file.as_deref();
    let server = config_file.and_then(|file| file.strip_suffix("/db/etcd/config"));
    let file = |variable: &'static str, flag: &'static str, setting: &str, name: &str| {
        let rke2_path = server.map(|server| format!("{server}/tls/etcd/{name}"));
        Some(TlsFile {
            variable,
            flag,
            path: process.config.get(setting).map(quote).or(rke2_path)?,
        })
    };
    let files = [
        file(
            "ETCDCTL_CACERT",
            "--cacert",
            "trusted-ca-file",
            "server-ca.crt",
        ),
        file("ETCDCTL_CERT", "--cert", "cert-file", "server-client.crt"),
        file("ETCDCTL_KEY", "--key", "key-file", "server-client.key"),
    ];
    files.into_iter().flatten().collect()
}

/// Returns the certificate paths as flags, each followed by a space.
fn certificate_flags(process: &ProcessObservation) -> String {
    let files = certificates(process).into_iter();
    Vec::from_iter(files.map(|file| format!("{}={} ", file.flag, file.path))).concat()
}

/// Splits `namespace/name`. The namespace defaults to `kube-system`.
fn split_pod_name(name: &str) -> (&str, &str) {
    name.split_once('/').unwrap_or(("kube-system", name))
}

/// Whether to set `ETCDCTL_API=3`. etcdctl needs it before 3.4, and warns about it from 3.6 on.
fn takes_api_variable(member: &MemberObservation) -> bool {
    member
        .version()
        .is_none_or(|v| ETCDCTL_API_VARIABLE.contains(v))
}
