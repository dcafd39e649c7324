// SPDX-License-Identifier: Apache-2.0

//! Builds the files that a replacement adds to a systemd unit, without any I/O. The *guard* drop-in
//! keeps the unit from starting, and the *join* files make etcd join the existing cluster.

use base::shell::{join, quote};
use machine::systemd::{EtcdService, GUARD_DROP_IN, UnitError};

use crate::command_line::{CommandLine, parse_flag};
use crate::{JoinSettings, settings_text};

pub(super) const JOIN_DROP_IN: &str = "zz-kubectl-etcd-join.conf";
const JOIN_ENVIRONMENT: &str = "zz-kubectl-etcd-join.env";
pub(super) const JOIN_CONFIG: &str = "zz-kubectl-etcd-join.yaml";

pub(super) struct NewFile {
    pub path: String,
    pub text: String,
    /// The file whose owner and mode the new file gets.
    pub permissions_from: Option<String>,
}

impl NewFile {
    pub fn new(path: String, text: &str) -> Self {
        Self {
            path,
            text: format!("# Written by kubectl etcd-replace.\n{text}"),
            permissions_from: None,
        }
    }

    pub fn directory(&self) -> &str {
        self.path
            .rsplit_once('/')
            .map_or("/", |(directory, _)| directory)
    }

    pub fn write_commands(&self) -> Vec<String> {
        let mut commands = vec![join(["mkdir", "-p", self.directory()])];
        if let Some(like) = &self.permissions_from {
            commands.push(join(["cp", "-p", like, &self.path]));
        }
        let (lines, path) = (join(self.text.lines()), quote(&self.path));
        commands.push(format!("printf '%s\\n' {lines} >{path}"));
        commands
    }
}

pub(super) fn directory(unit: &str) -> String {
    format!("/etc/systemd/system/{unit}.d/")
}

pub(super) fn path(unit: &str, name: &str) -> String {
    format!("{}{name}", directory(unit))
}

/// Lists the join files in removal order. The drop-in is first, because it refers to the others.
pub(super) fn join_paths(unit: &str) -> Vec<String> {
    [JOIN_DROP_IN, JOIN_ENVIRONMENT, JOIN_CONFIG]
        .map(|name| path(unit, name))
        .to_vec()
}

/// Builds the drop-in that blocks the unit, by asserting that the drop-in itself does not exist. Unlike a
/// condition, an assertion makes `systemctl start` fail, so automation such as Ansible notices.
/// `systemctl mask` is not used, because it does not work for a unit file in `/etc/systemd/system`.
pub(super) fn guard_drop_in(unit: &str) -> NewFile {
    let path = path(unit, GUARD_DROP_IN);
    let text = format!("[Unit]\nAssertPathExists=!{path}\n");
    NewFile::new(path, &text)
}

/// Builds the join drop-in. It lifts the start timeout, which a large database could exceed.
pub(super) fn join_drop_in(unit: &str, directives: &str) -> NewFile {
    // 0 disables the timeout in every version; `infinity` needs systemd 229.
    let text = format!("[Service]\nTimeoutStartSec=0\n{directives}");
    NewFile::new(path(unit, JOIN_DROP_IN), &text)
}

/// Builds the files that make an etcd service join the cluster, with the drop-in last. A flag is
/// overridden by a flag and a variable by a variable, because etcd exits if it is given both.
pub(super) fn join_files(
    unit: &str,
    service: &EtcdService,
    settings: &JoinSettings,
) -> Result<Vec<NewFile>, UnitError> {
    let mut files = Vec::new();
    let mut command_line = CommandLine {
        entrypoint: Vec::new(),
        command: service.arguments.clone(),
        environment: service.environment.clone(),
    };
    if let (Some(file), Some(text)) = (&service.config.config_file, &service.config_text) {
        let text = settings_text::with_join_settings(text, settings).map_err(|_| {
            let problem = "cannot be edited line by line";
            UnitError::new(format!("--config-file={file}"), problem)
        })?;
        let copy = path(unit, JOIN_CONFIG);
        let is_file_flag = |word: &String| matches!(parse_flag(word), Some(("config-file", _)));
        if command_line.command.iter().any(is_file_flag) {
            // With a configuration file, etcd ignores all other flags.
            command_line.command = vec![format!("--config-file={copy}")];
        } else {
            command_line
                .environment
                .push(format!("ETCD_CONFIG_FILE={copy}"));
        }
        files.push(NewFile {
            path: copy,
            text,
            permissions_from: Some(file.clone()),
        });
    } else {
        command_line
            .apply_join_settings(settings)
            .map_err(|_| UnitError::new("ExecStart=", "has several flags in one argument"))?;
    }

    let mut directives = String::new();
    let text = environment_overrides(&service.environment, &command_line.environment);
    if !text.is_empty() {
        let file = path(unit, JOIN_ENVIRONMENT);
        // `Environment=` would not do: the operator's environment files override it.
        directives += &format!("EnvironmentFile={file}\n");
        files.push(NewFile::new(file, &text));
    }
    if command_line.command != service.arguments {
        let program = service.launcher.iter().chain([&service.binary]);
        let command = program.chain(&command_line.command);
        // systemd expands `%` and `$` unless they are doubled.
        let command: Vec<_> = command
            .map(|word| systemd_quote(word).replace('%', "%%").replace('$', "$$"))
            .collect();
        // The empty assignment discards the unit's own command.
        directives += &format!("ExecStart=\nExecStart={}\n", command.join(" "));
    }
    files.push(join_drop_in(unit, &directives));
    Ok(files)
}

/// Builds the environment file that turns the variables `old` into `new`. It is empty if none differs.
fn environment_overrides(old: &[String], new: &[String]) -> String {
    // Give each changed or removed variable an empty value, which etcd ignores.
    let replaced = old.iter().filter(|pair| !new.contains(pair));
    let mut variables: std::collections::BTreeMap<_, _> = replaced
        .filter_map(|pair| Some((pair.split_once('=')?.0, "")))
        .collect();
    // Fill in the new values of those that were changed or added.
    for pair in new {
        if let Some((name, value)) = pair.split_once('=')
            && (variables.contains_key(name) || !old.contains(pair))
        {
            variables.insert(name, value);
        }
    }
    let line = |(name, value): (&str, &str)| format!("{name}={}\n", systemd_quote(value));
    variables.into_iter().map(line).collect()
}

fn systemd_quote(text: &str) -> String {
    let escaped = text.replace('\\', "\\\\").replace('"', "\\\"");
    format!("\"{}\"", escaped.replace('\n', "\\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_setting_is_overridden_where_it_is_made() {
        let strings = |words: &[&str]| words.iter().map(ToString::to_string).collect();
        let service = EtcdService {
            launcher: strings(&["/bin/nice"]),
            binary: "/etcd".to_owned(),
            arguments: strings(&["--name=a \"5%\" $b", "--initial-cluster", "old"]),
            environment: strings(&[
                "ETCD_INITIAL_CLUSTER_STATE=existing",
                "ETCD_INITIAL_CLUSTER_STATE=new",
                "ETCD_DISCOVERY=d",
                "SECRET=s",
            ]),
            working_directory: String::new(),
            config: Default::default(),
            config_text: None,
        };
        let settings = JoinSettings {
            initial_cluster: "a=b".to_owned(),
            removed: vec!["discovery".to_owned()],
        };
        let files = join_files("etcd.service", &service, &settings).unwrap();
        let variables: Vec<_> = files[0].text.lines().skip(1).collect();
        assert_eq!(
            variables,
            [
                "ETCD_DISCOVERY=\"\"",
                "ETCD_INITIAL_CLUSTER_STATE=\"existing\""
            ]
        );
        assert_eq!(
            files[1].text.lines().last().unwrap(),
            r#"ExecStart="/bin/nice" "/etcd" "--name=a \"5%%\" $$b" "--initial-cluster" "a=b""#
        );
    }
}
