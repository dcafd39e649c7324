// SPDX-License-Identifier: Apache-2.0

//! A user's shell, with both plugins on its PATH.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use lab::loopback::EtcdProcesses;
use lab::{Leash, Output, PATIENCE, until, user_command};

pub const REPLACE: &str = env!("CARGO_BIN_EXE_kubectl-etcd_replace");
const TIMEOUTS: [&str; 2] = ["ETCDCTL_DIAL_TIMEOUT", "ETCDCTL_COMMAND_TIMEOUT"];

pub struct User {
    pub home: tempfile::TempDir,
    /// The flags that reach the cluster.
    pub access: String,
    /// The timeouts for a connection and a request. Each check of a member that is down takes that long.
    pub timeouts: [&'static str; 2],
    path: String,
}

impl User {
    /// `ssh` is the directory of the `ssh` that knows the lab's nodes.
    pub fn new(access: String, ssh: &Path) -> Self {
        let health = lab::built(
            REPLACE.as_ref(),
            "kubectl-etcd_health",
            "kubectl-etcd-health",
        )
        .unwrap();
        let kubectl = lab::setup::kubectl().unwrap();
        let directories = [health.parent().unwrap(), kubectl.parent().unwrap(), ssh];
        let directories = directories.map(|directory| directory.display().to_string());
        Self {
            home: tempfile::tempdir().unwrap(),
            access,
            timeouts: ["10s", "20s"],
            path: format!(
                "{}:{}",
                directories.join(":"),
                std::env::var("PATH").unwrap()
            ),
        }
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

    pub fn health(&self, arguments: &str) -> String {
        format!("kubectl etcd-health {arguments} {}", self.access)
    }

    pub fn file(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    fn command(&self, line: &str) -> Command {
        let mut shell = user_command("sh", self.home.path());
        shell
            .current_dir(self.home.path())
            .env("PATH", &self.path)
            .envs(TIMEOUTS.into_iter().zip(self.timeouts));
        shell.args(["-c", &format!("exec {line}")]);
        shell
    }

    pub fn run(&self, line: &str) -> Output {
        let output = Output::of(&mut self.command(line));
        println!("$ {line}\n{}{}", output.stdout, output.stderr);
        output
    }

    /// Checks the exit code and that each phrase is printed. Returns all that was printed.
    #[track_caller]
    pub fn expect(&self, line: &str, code: i32, phrases: &[&str]) -> String {
        let output = self.run(line);
        assert_eq!(output.code, Some(code));
        let text = output.stdout + &output.stderr;
        let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
        for phrase in phrases {
            assert!(words.contains(phrase), "{phrase:?} is missing");
        }
        text
    }

    pub fn replace(&self, arguments: &str) -> String {
        format!("kubectl etcd-replace {arguments} {}", self.access)
    }

    /// The `defrag` command that health prints for `finding`, with `--yes`.
    pub fn advice(&self, finding: &str) -> String {
        until("the advice to defragment", PATIENCE, || {
            let text = self.run(&self.health("")).stdout;
            let is_advised = text.contains(finding) && !text.contains("Do not defragment yet");
            printed(&text, "defrag").filter(|_| is_advised).ok_or(text)
        })
        .unwrap()
    }

    /// How often the journals contain `mark`.
    pub fn count(&self, mark: &str) -> usize {
        let runs = fs::read_dir(self.file(".local/state/kubectl-etcd/replace"));
        let runs = runs.into_iter().flatten().flatten();
        let journals =
            runs.filter_map(|run| fs::read_to_string(run.path().join("journal.jsonl")).ok());
        journals.map(|journal| journal.matches(mark).count()).sum()
    }

    /// Starts a command, and returns when it begins `step`.
    pub fn run_until(&self, line: &str, step: &str) -> Leash {
        let mark = format!(r#""event":"step","step":"{step}""#);
        let before = self.count(&mark);
        let mut child = Leash::from(self.command(line).spawn().unwrap());
        while self.count(&mark) == before {
            assert_eq!(child.try_wait().unwrap(), None, "it ended before {step}");
            std::thread::sleep(Duration::from_millis(2));
        }
        child
    }
}

/// The first `kubectl etcd-replace VERB` command in `text`, with `--yes`.
pub fn printed(text: &str, verb: &str) -> Option<String> {
    let mut commands = text
        .lines()
        .filter_map(|line| line.trim().strip_prefix("$ "));
    let command =
        commands.find(|command| command.starts_with(&format!("kubectl etcd-replace {verb}")));
    Some(format!("{} --yes", command?))
}

pub fn signal(child: &Leash, signal: &str) {
    lab::Run::new("kill")
        .args(["-s", signal, &child.id().to_string()])
        .ok()
        .unwrap();
}
