// SPDX-License-Identifier: Apache-2.0

//! A user's home directory, environment and shell.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::loopback::EtcdProcesses;
use crate::{Output, Running, health_binary, setup};

/// A command with its own home directory, and without the variables that could lead it to the
/// developer's clusters, engines or settings.
pub fn user_command(program: impl AsRef<OsStr>, home: &Path) -> Command {
    let mut command = Command::new(program);
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if ["ETCDCTL_", "DOCKER_", "KUBE", "XDG_"]
            .iter()
            .any(|prefix| text.starts_with(prefix))
        {
            command.env_remove(&name);
        }
    }
    command
        .env("HOME", home)
        .env("NO_COLOR", "1")
        .stdin(Stdio::null());
    command
}

/// A user with a temporary home directory.
#[derive(Debug)]
pub struct User {
    pub home: tempfile::TempDir,
    /// The flags with which [`User::health`] and [`User::replace`] reach the cluster.
    pub access: String,
    /// The timeouts for a connection and a request, instead of the plugins' defaults. Each check of
    /// a member that is down takes that long.
    pub timeouts: Option<[&'static str; 2]>,
    variables: BTreeMap<&'static str, OsString>,
}

impl Default for User {
    fn default() -> Self {
        Self {
            home: tempfile::tempdir().unwrap(),
            access: String::new(),
            timeouts: None,
            variables: BTreeMap::new(),
        }
    }
}

impl User {
    /// A user with kubectl and both plugins on the PATH. `ssh` is the directory of the `ssh` that
    /// knows the lab's nodes.
    pub fn new(access: String, ssh: &Path) -> Self {
        let kubectl = setup::kubectl().unwrap();
        let mut user = Self::default().timeouts("10s", "20s").path_first(ssh);
        user.access = access;
        user.path_first(kubectl.parent().unwrap())
            .path_first(health_binary().parent().unwrap())
    }

    /// A user who reaches only the client ports of `cluster`.
    pub fn of(cluster: &EtcdProcesses) -> Self {
        let [ca, certificate, key] = cluster
            .client_files()
            .map(|path| path.display().to_string());
        let endpoints = cluster.endpoints().join(",");
        let access =
            format!("--endpoints {endpoints} --cacert {ca} --cert {certificate} --key {key}");
        Self::new(access, Path::new("/usr/bin"))
    }

    /// Sets the timeouts for a connection and a request.
    pub fn timeouts(mut self, dial: &'static str, request: &'static str) -> Self {
        self.timeouts = Some([dial, request]);
        self
    }

    /// Sets a variable for every command.
    pub fn env(mut self, name: &'static str, value: impl AsRef<OsStr>) -> Self {
        self.variables.insert(name, value.as_ref().to_owned());
        self
    }

    /// Puts a directory first on the PATH.
    pub fn path_first(mut self, directory: &Path) -> Self {
        let rest = self.variables.remove("PATH").or(std::env::var_os("PATH"));
        let path = [directory.into(), rest.unwrap()].join(OsStr::new(":"));
        self.env("PATH", path)
    }

    /// The path of a file in the home directory.
    pub fn file(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    /// A program in the user's environment.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = user_command(program, self.home.path());
        if let Some([dial, request]) = self.timeouts {
            command.env("ETCDCTL_DIAL_TIMEOUT", dial);
            command.env("ETCDCTL_COMMAND_TIMEOUT", request);
        }
        command.envs(&self.variables);
        command
    }

    /// A shell that runs `script` in the home directory.
    pub fn shell(&self, script: &str) -> Command {
        let mut shell = self.command("sh");
        shell.current_dir(&self.home).args(["-c", script]);
        shell
    }

    /// The command line of etcd-health, with the access flags.
    pub fn health(&self, arguments: &str) -> String {
        format!("kubectl etcd-health {arguments} {}", self.access)
    }

    /// The command line of etcd-replace, with the access flags.
    pub fn replace(&self, arguments: &str) -> String {
        format!("kubectl etcd-replace {arguments} {}", self.access)
    }

    /// Runs one command in the shell.
    pub fn run(&self, line: &str) -> Output {
        let output = Output::of(&mut self.shell(&format!("exec {line}")));
        println!("$ {line}\n{}", output.text());
        output
    }

    /// Runs one command in the shell, and checks it with [`Output::expect`].
    #[track_caller]
    pub fn expect(&self, line: &str, code: i32, phrases: &[&str]) -> String {
        self.run(line).expect(code, phrases)
    }

    /// Runs etcd-health with the access flags, and checks it with [`Output::expect`].
    #[track_caller]
    pub fn expect_health(&self, arguments: &str, code: i32, phrases: &[&str]) -> String {
        self.expect(&self.health(arguments), code, phrases)
    }

    /// Runs etcd-replace with the access flags, and checks it with [`Output::expect`].
    #[track_caller]
    pub fn expect_replace(&self, arguments: &str, code: i32, phrases: &[&str]) -> String {
        self.expect(&self.replace(arguments), code, phrases)
    }

    /// The directories of etcd-replace's runs.
    pub fn runs(&self) -> impl Iterator<Item = PathBuf> {
        let state = self.variables.get("XDG_STATE_HOME");
        let state = state.map_or_else(|| self.file(".local/state"), PathBuf::from);
        let runs = fs::read_dir(state.join("kubectl-etcd/replace"));
        runs.into_iter().flatten().flatten().map(|run| run.path())
    }

    /// The journals of all runs.
    pub fn journal(&self) -> String {
        let read = |run: PathBuf| fs::read_to_string(run.join("journal.jsonl")).ok();
        self.runs().filter_map(read).collect()
    }

    /// How often the journals contain `mark`.
    pub fn count(&self, mark: &str) -> usize {
        self.journal().matches(mark).count()
    }

    /// Starts a command, and returns when it writes `mark` to a journal.
    #[track_caller]
    pub fn start_until(&self, command: &mut Command, mark: &str) -> Running {
        // A recovery keeps the journals of its joins in subdirectories.
        fn count_below(path: PathBuf, mark: &str) -> usize {
            if path.ends_with("journal.jsonl") {
                return fs::read_to_string(path).map_or(0, |text| text.matches(mark).count());
            }
            let entries = fs::read_dir(path).into_iter().flatten().flatten();
            entries.map(|entry| count_below(entry.path(), mark)).sum()
        }
        let count = || self.runs().map(|run| count_below(run, mark)).sum::<usize>();
        let before = count();
        Running::start(command).until(mark, || count() != before)
    }

    /// Starts one command in the shell, and returns when it begins `step`.
    #[track_caller]
    pub fn run_until(&self, line: &str, step: &str) -> Running {
        let mark = format!(r#""event":"step","step":"{step}""#);
        self.start_until(&mut self.shell(&format!("exec {line}")), &mark)
    }
}
