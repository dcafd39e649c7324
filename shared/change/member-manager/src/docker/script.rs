// SPDX-License-Identifier: Apache-2.0

//! Builds shell commands for a Docker member: the rescue script that re-creates its container, and
//! the manual equivalent of each step of a replacement.

use std::collections::BTreeMap;

use base::shell::quote;
use containers::inspect::CreateRequest;
use serde_json::{Value, json};

use super::names;
use crate::command_line::has_join_settings;
use crate::data::names::set_aside_path;
use crate::data::set_aside_commands;
use crate::{JoinSettings, NodeStep};

/// Builds a script that sends the create request with `curl`. `all_networks` says whether the engine
/// accepts several networks in that request. If not, the others are connected afterwards.
pub fn rescue_script(container: &str, request: &CreateRequest, all_networks: bool) -> String {
    let create = post(
        &format!("containers/create?name={container}"),
        &request.body(all_networks),
    );
    let mut connect = String::new();
    if !all_networks {
        for endpoint in request.endpoints.iter().skip(1) {
            let body = json!({ "Container": container, "EndpointConfig": endpoint.settings });
            let network = docker_client::escape_segment(&endpoint.network);
            connect += &post(&format!("networks/{network}/connect"), &body);
        }
    }
    format!(
        "#!/bin/sh\n\
         # Re-creates the container {container} through the engine's socket, and starts it.\n\
         # This file contains the container's environment, so keep it private.\n\
         set -eu\n\
         {create}{connect}\
         docker start {}\n",
        quote(container)
    )
}

/// Builds a `curl` command. Its JSON is on one line, so it cannot end the here-document.
/// `\x20` is a space, which keeps the indentation that a continued Rust string would drop.
fn post(path: &str, body: &Value) -> String {
    format!(
        "curl --fail --silent --show-error \\\n\
         \x20 --unix-socket \"${{DOCKER_SOCKET:-/var/run/docker.sock}}\" \\\n\
         \x20 --header 'Content-Type: application/json' --data-binary @- \\\n\
         \x20 'http://docker/{path}' <<'END_OF_REQUEST'\n\
         {body}\n\
         END_OF_REQUEST\n"
    )
}

/// The commands that an operator would run, all from one machine.
pub struct ManualCommands<'a> {
    pub container: &'a str,
    /// The Docker engine's address, such as `ssh://root@10.0.0.2`.
    pub host: &'a str,
    /// The node's path of etcd's config file.
    pub settings_file: Option<&'a str>,
    /// The restart policy, in the syntax of `docker update`.
    pub restart_policy: Option<&'a str>,
    /// etcd's current settings.
    pub flags: &'a BTreeMap<String, String>,
    /// Whether the data is known to be outside the container's own layer.
    pub has_data_mount: bool,
}

impl ManualCommands<'_> {
    /// Returns the commands for `step`. Its `stamp` is the timestamp in the names of backups.
    pub fn commands(&self, step: NodeStep<'_>) -> Vec<String> {
        let container = self.container;
        let docker = format!("docker -H {}", quote(self.host));
        let name = quote(container);
        match step {
            NodeStep::Save => vec![format!("{docker} inspect {name} > {container}.json")],
            NodeStep::Stop => vec![
                format!("{docker} update --restart=no {name}"),
                format!("{docker} stop {name}"),
            ],
            NodeStep::SetAside { view, stamp } => {
                let commands = set_aside_commands(&view.data, stamp).into_iter();
                commands
                    .map(|command| self.wrap_for_node(&command))
                    .collect()
            }
            NodeStep::Recreate { new, stamp } => {
                let mut commands = Vec::new();
                if self.has_data_mount && has_join_settings(self.flags, new) {
                    commands.push(format!("{docker} start {name}"));
                } else if let Some(file) = self.settings_file {
                    commands.extend(self.edit_file(file, new, stamp));
                    commands.push(format!("{docker} start {name}"));
                } else {
                    commands.extend(self.recreate_commands(new, stamp));
                }
                // The stop disabled restarts, and the new container inherits that.
                if let Some(policy) = self.restart_policy {
                    commands.push(format!("{docker} update --restart={policy} {name}"));
                }
                commands
            }
        }
    }

    /// Returns commands that back up etcd's config file and put the join settings into it.
    fn edit_file(&self, file: &str, join: &JoinSettings, stamp: &str) -> Vec<String> {
        let backup = quote(&set_aside_path(file, stamp));
        let file = quote(file);
        let mut flags = join.removed.clone();
        flags.extend(["initial-cluster", "initial-cluster-state"].map(str::to_owned));
        let deletions: Vec<_> = flags
            .iter()
            .map(|flag| format!("-e '/^{flag}:/d'"))
            .collect();
        let add = format!(
            "initial-cluster: \"{}\"\\ninitial-cluster-state: existing\\n",
            join.initial_cluster
        );
        [
            format!("cp -a {file} {backup}"),
            format!("sed -i {} {file}", deletions.join(" ")),
            format!("printf {} >> {file}", quote(&add)),
        ]
        .map(|command| self.wrap_for_node(&command))
        .to_vec()
    }

    /// Returns commands that rename the old container and run a copy with the join settings.
    fn recreate_commands(&self, join: &JoinSettings, stamp: &str) -> Vec<String> {
        let (host, name) = (quote(self.host), quote(self.container));
        let backup = quote(&names::set_aside_name(self.container, stamp));
        let mut print_run_command = format!("docker-inspect-run --host {host} {backup}");
        for (flag, value) in [
            ("initial-cluster-state", "existing"),
            ("initial-cluster", &join.initial_cluster),
        ] {
            let option = if !self.flags.contains_key(flag) {
                // A flag that does not exist cannot be edited, so it is set in the environment.
                let variable = flag.to_uppercase().replace('-', "_");
                format!(" --set-env ETCD_{variable}={}", quote(value))
            } else {
                format!(" --set-arg {flag}={}", quote(value))
            };
            print_run_command.push_str(&option);
        }
        for flag in &join.removed {
            print_run_command.push_str(&format!(" --unset-arg {flag}"));
        }
        vec![
            format!("docker -H {host} rename {name} {backup}"),
            format!("{print_run_command} --name {name} | DOCKER_HOST={host} sh"),
        ]
    }

    /// Wraps a command on the node's files, so that it does not act on the operator's own machine.
    fn wrap_for_node(&self, command: &str) -> String {
        let host = self.host;
        if host.starts_with("ssh://") {
            return format!("ssh {} {}", quote(host), quote(command));
        }
        if host.starts_with("unix://") {
            return command.to_owned();
        }
        format!("# on {host}: {command}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::NodeView;

    /// Run in sequence, the commands must have the same effect as the tool.
    #[test]
    fn manual_commands_restore_the_restart_policy_and_run_on_the_node() {
        let new = JoinSettings {
            initial_cluster: "a=https://1:2380".to_owned(),
            removed: Vec::new(),
        };
        let flags = BTreeMap::from([("initial-cluster".to_owned(), new.initial_cluster.clone())]);
        let manual = |host| ManualCommands {
            container: "etcd",
            host,
            settings_file: None,
            restart_policy: Some("on-failure:5"),
            flags: &flags,
            has_data_mount: true,
        };
        let stamp = "20261122T101530Z";
        let recreate = NodeStep::Recreate { new: &new, stamp };
        let recreate = manual("ssh://root@n2").commands(recreate);
        let expected = "--set-env ETCD_INITIAL_CLUSTER_STATE=existing --set-arg initial-cluster=a=https://1:2380";
        assert!(recreate[1].contains(expected), "{recreate:?}");
        let last = recreate.last().unwrap();
        assert_eq!(
            last,
            "docker -H ssh://root@n2 update --restart=on-failure:5 etcd"
        );

        let mut joining = flags.clone();
        joining.insert("initial-cluster-state".to_owned(), "existing".to_owned());
        let unchanged = ManualCommands {
            flags: &joining,
            ..manual("ssh://root@n2")
        };
        let start = unchanged.commands(NodeStep::Recreate { new: &new, stamp });
        assert_eq!(start, ["docker -H ssh://root@n2 start etcd", last]);

        let mut view = NodeView::default();
        view.data.paths_on_node = vec!["/var/lib/etcd/member".to_owned()];
        let aside = |host| {
            let step = NodeStep::SetAside { view: &view, stamp };
            manual(host).commands(step).remove(0)
        };
        let command = format!("mv -nT /var/lib/etcd/member /var/lib/etcd/member.before-{stamp}");
        assert_eq!(aside("unix:///run/docker.sock"), command);
        assert_eq!(
            aside("ssh://root@n2"),
            format!("ssh ssh://root@n2 '{command}'")
        );
        assert_eq!(
            aside("tcp://n2:2376"),
            format!("# on tcp://n2:2376: {command}")
        );
    }
}
