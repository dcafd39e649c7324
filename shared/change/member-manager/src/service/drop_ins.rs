// SPDX-License-Identifier: Apache-2.0

//! Builds the files that a replacement adds to a systemd unit, without any I/O. The *guard* drop-in
//! keeps the unit from starting, and the *join* files make etcd join the existing cluster.

use std::collections::BTreeMap;

use base::shell::{join, quote};
use machine::systemd::{EtcdService, GUARD_DROP_IN, UnitError};

use crate::command_line::{CommandLine, parse_flag};
use crate::{JoinSettings, settings_text};

pub(super) const JOIN_DROP_IN: &str = "zz-kubectl-etcd-join.conf";
const JOIN_ENVIRONMENT: &str = "zz-kubectl-etcd-join.env";
const JOIN_SCRIPT: &str = "zz-kubectl-etcd-join.sh";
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
    [JOIN_DROP_IN, JOIN_ENVIRONMENT, JOIN_SCRIPT, JOIN_CONFIG]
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

    let variables = changed_variables(&service.environment, &command_line.environment);
    let program = service.launcher.iter().chain([&service.binary]);
    let command = program.chain(&command_line.command);
    let mut directives = String::new();
    if let Some(wrapper) = &service.wrapper {
        // The script could override any setting in the unit, so a copy of it makes the changes last.
        let copy = path(unit, JOIN_SCRIPT);
        directives = exec_start(
            wrapper
                .shell
                .iter()
                .chain([&copy])
                .chain(&wrapper.arguments),
        );
        // The script does what the wrapper does, and then runs `command` with these variables. `quote`
        // can use a command substitution, with which the script could not be read back.
        let literal = |text: &str| format!("'{}'", text.replace('\'', r"'\''"));
        let mut text = wrapper.preamble.clone();
        for (name, value) in &variables {
            text += &format!("export {name}={}\n", literal(value));
        }
        let words = Vec::from_iter(command.map(|word| literal(word)));
        let script = text + &format!("exec {}\n", words.join(" "));
        files.push(NewFile {
            permissions_from: Some(wrapper.path.clone()),
            ..NewFile::new(copy, &script)
        });
    } else {
        if !variables.is_empty() {
            let file = path(unit, JOIN_ENVIRONMENT);
            // `Environment=` would not do: the operator's environment files override it.
            directives += &format!("EnvironmentFile={file}\n");
            let line = |(name, value): (&str, &str)| format!("{name}={}\n", systemd_quote(value));
            files.push(NewFile::new(
                file,
                &String::from_iter(variables.into_iter().map(line)),
            ));
        }
        if command_line.command != service.arguments {
            directives += &exec_start(command);
        }
    }
    files.push(join_drop_in(unit, &directives));
    Ok(files)
}

/// Builds the directives that replace the unit's command. The empty assignment discards the old one.
pub(super) fn exec_start<'a>(command: impl Iterator<Item = &'a String>) -> String {
    // systemd expands `$` in a command unless it is doubled.
    let words = Vec::from_iter(command.map(|word| unit_value(word).replace('$', "$$")));
    format!("ExecStart=\nExecStart={}\n", words.join(" "))
}

/// Quotes a word for a unit file, in which `%` begins a specifier.
pub(super) fn unit_value(text: &str) -> String {
    systemd_quote(text).replace('%', "%%")
}

/// Returns the assignments that turn the variables `old` into `new`.
fn changed_variables<'a>(old: &'a [String], new: &'a [String]) -> BTreeMap<&'a str, &'a str> {
    // Give each changed or removed variable an empty value, which etcd ignores.
    let replaced = old.iter().filter(|pair| !new.contains(pair));
    let mut variables: BTreeMap<_, _> = replaced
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
    variables
}

fn systemd_quote(text: &str) -> String {
    let escaped = text.replace('\\', "\\\\").replace('"', "\\\"");
    format!("\"{}\"", escaped.replace('\n', "\\n"))
}

#[cfg(test)]
mod tests {
    use machine::systemd::Wrapper;

    use super::*;

    #[test]
    fn a_copy_of_the_wrapper_makes_the_changes_and_holds_no_other_variable() {
        let strings = |words: &[&str]| words.iter().map(ToString::to_string).collect();
        let service = EtcdService {
            wrapper: Some(Wrapper {
                shell: strings(&["/bin/sh", "-a"]),
                path: "/start".to_owned(),
                arguments: strings(&["one"]),
                preamble: ". /settings\n".to_owned(),
                files: Vec::new(),
            }),
            launcher: Vec::new(),
            binary: "/etcd".to_owned(),
            arguments: strings(&["--name=it's", "--initial-cluster=old"]),
            environment: strings(&["ETCD_INITIAL_CLUSTER_STATE=new", "SECRET=s"]),
            working_directory: String::new(),
            config: Default::default(),
            config_text: None,
        };
        let settings = JoinSettings {
            initial_cluster: "a=b".to_owned(),
            removed: Vec::new(),
        };
        let files = join_files("etcd.service", &service, &settings).unwrap();
        assert_eq!(
            Vec::from_iter(files[0].text.lines().skip(1)),
            [
                ". /settings",
                "export ETCD_INITIAL_CLUSTER_STATE='existing'",
                r"exec '/etcd' '--name=it'\''s' '--initial-cluster=a=b'"
            ]
        );
        let start = format!(
            "ExecStart=\"/bin/sh\" \"-a\" \"{}\" \"one\"\n",
            files[0].path
        );
        assert!(files[1].text.ends_with(&start));
    }

    #[test]
    fn each_setting_is_overridden_where_it_is_made() {
        let strings = |words: &[&str]| words.iter().map(ToString::to_string).collect();
        let service = EtcdService {
            wrapper: None,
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
