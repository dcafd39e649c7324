// SPDX-License-Identifier: Apache-2.0

//! Finds the systemd units that run the etcd binary, and reads the settings of their next start.

use etcd_api::config::parse_config_file;
use model::EtcdConfig;

use super::command::{UnitCommand, file_name};
use super::syntax::variable_value;
use super::wrapper::{DEFAULT_PATH, HEAD_BYTES};
use super::{Unit, UnitError, Wrapper};
use crate::Machine;

/// Programs that only change how the command after them is scheduled.
const LAUNCHERS: [&str; 5] = ["nice", "ionice", "chrt", "taskset", "numactl"];
const ELF_MAGIC: &[u8] = b"\x7fELF";

/// The command line, environment and settings with which a unit would start etcd.
#[derive(Clone)]
pub struct EtcdService {
    /// The script that runs the command. The other fields describe the command with which it ends.
    pub wrapper: Option<Wrapper>,
    /// The words before the binary, such as `ionice -c2`.
    pub launcher: Vec<String>,
    pub binary: String,
    pub arguments: Vec<String>,
    /// `NAME=value`. A later pair overrides an earlier one.
    pub environment: Vec<String>,
    pub working_directory: String,
    pub config: EtcdConfig,
    /// The content of `--config-file`.
    pub config_text: Option<String>,
}

impl EtcdService {
    /// Lists the units that have etcd in their name or in their command.
    pub async fn candidates(machine: &dyn Machine) -> Vec<Unit> {
        // Search the unit files too, because systemctl's patterns miss a stopped unit that is not loaded.
        let search = [
            "grep",
            "-rlE",
            "--include=*.service",
            "^ *ExecStart *=.*/etcd( |$)",
            "/etc/systemd/system",
        ];
        let output = machine.run(&search).await.unwrap_or_default();
        let files = String::from_utf8_lossy(&output.stdout);
        // A template such as `etcd@.service` becomes a pattern for its instances.
        let to_pattern = |path: &str| file_name(path).replace("@.", "@*.");
        let names = Vec::from_iter(files.lines().map(to_pattern));
        let mut patterns = vec!["etcd.service", "*etcd*.service"];
        patterns.extend(names.iter().map(String::as_str));
        Unit::list(machine, &patterns).await.unwrap_or_default()
    }

    /// Reads the unit's files. It fails unless the unit certainly runs an etcd server.
    pub async fn load(machine: &dyn Machine, unit: &Unit) -> Result<Self, UnitError> {
        let command = UnitCommand::load(machine, unit).await?;
        let (wrapper, UnitCommand { words, environment }) =
            match Wrapper::follow(machine, &command).await? {
                Some((wrapper, inner)) => (Some(wrapper), inner),
                None => (None, command),
            };
        let first = words.first().map_or("", |word| file_name(word));
        // etcd must be the first word, unless the command starts with a launcher.
        let position = words.iter().position(|word| file_name(word) == "etcd");
        let position = position.filter(|index| *index == 0 || LAUNCHERS.contains(&first));
        let Some((launcher, [binary, arguments @ ..])) =
            position.map(|index| words.split_at(index))
        else {
            let program = unit.programs("ExecStart").next().unwrap_or_default();
            let problem = format!("runs {program} instead of etcd");
            return Err(UnitError::in_wrapper("ExecStart=", problem));
        };
        if arguments.first().is_some_and(|word| !word.starts_with('-')) {
            let problem = "runs a subcommand instead of an etcd server";
            return Err(UnitError::new("ExecStart=", problem));
        }
        let mut binary = binary.clone();
        if wrapper.is_some() {
            let search = variable_value(&environment, "PATH").unwrap_or(DEFAULT_PATH);
            let problem = "is a script whose etcd is neither an absolute path nor in its PATH";
            let found = find_program(machine, &binary, search).await;
            binary = found.ok_or_else(|| UnitError::in_wrapper("ExecStart=", problem))?;
        }
        // When kubespray runs etcd in Docker, /usr/local/bin/etcd is a script.
        let setting = format!("ExecStart={binary}");
        match is_binary(machine, &binary).await {
            Ok(true) => {}
            Ok(false) => {
                let problem = "is a script instead of the etcd binary";
                return Err(UnitError::in_wrapper(setting, problem));
            }
            Err(error) => return Err(UnitError::unreadable(setting, &error)),
        }
        let mut config = EtcdConfig::from_command(
            arguments.iter().map(String::as_str),
            environment.iter().map(String::as_str),
        );

        // A leading `!` or `-` means that the directory may be missing.
        let working_directory = unit.get("WorkingDirectory").trim_start_matches(['!', '-']);
        let mut config_text = None;
        if let Some(mut path) = config.config_file.take().filter(|path| !path.is_empty()) {
            if !path.starts_with('/') {
                path = format!("{working_directory}/{path}");
            }
            let setting = format!("--config-file={path}");
            let read = machine.read_text(&path).await;
            let text = read.map_err(|error| UnitError::unreadable(&setting, &error))?;
            // With a config file, etcd ignores its other flags and its environment.
            config = parse_config_file(&path, &text)
                .ok_or_else(|| UnitError::new(setting, "is not a YAML mapping"))?;
            config_text = Some(text);
        }
        // A process reports its working directory without symbolic links, and the two are compared.
        let mut base = working_directory.to_owned();
        if config.has_relative_directory() && !base.is_empty() {
            base = machine.real_path(&base).await.unwrap_or(base);
        }
        let config = config.with_defaults(&base);
        Ok(Self {
            wrapper,
            launcher: launcher.to_vec(),
            binary,
            arguments: arguments.to_vec(),
            environment,
            working_directory: working_directory.to_owned(),
            config,
            config_text,
        })
    }

    /// The wrapper script and the files that it reads.
    pub fn wrapper_files(&self) -> impl Iterator<Item = &str> {
        let files = self.wrapper.iter().flat_map(|wrapper| &wrapper.files);
        files.map(String::as_str)
    }
}

pub(super) async fn is_binary(machine: &dyn Machine, path: &str) -> std::io::Result<bool> {
    Ok(machine
        .read_range(path, 0, HEAD_BYTES)
        .await?
        .starts_with(ELF_MAGIC))
}

/// Finds a program as a shell with this `PATH` does. Returns `None` if that depends on the working directory.
pub(super) async fn find_program(
    machine: &dyn Machine,
    name: &str,
    search: &str,
) -> Option<String> {
    if name.contains('/') {
        return name.starts_with('/').then(|| name.to_owned());
    }
    for directory in search.split(':').take_while(|path| path.starts_with('/')) {
        let path = format!("{}/{name}", directory.trim_end_matches('/'));
        let found = machine.metadata(&path).await;
        if found.is_ok_and(|file| file.is_file() && file.is_executable()) {
            return Some(path);
        }
    }
    None
}
