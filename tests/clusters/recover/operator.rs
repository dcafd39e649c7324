// SPDX-License-Identifier: Apache-2.0

//! A user's machine, on which the plugins run.

use std::fs;
use std::io::{Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use incidents::pause::Pause;
use lab::setup::{EtcdBinaries, EtcdRelease};
use lab::{Output, Running, User};
use serde_json::Value;

pub const REPLACE: &str = lab::program!("kubectl-etcd_replace");
pub const NO_LOSS: &str = "No acknowledged write is missing.";
const TIMEOUTS: [&str; 2] = ["--dial-timeout=5s", "--command-timeout=10s"];

pub struct Operator {
    pub account: User,
    pub access: Vec<String>,
}

impl Operator {
    /// `ssh` is the directory of the `ssh` that knows the lab's nodes.
    pub fn new(access: Vec<String>, ssh: PathBuf) -> Self {
        let account = User::default().path_first(&ssh);
        Self { account, access }
    }

    /// `resume` and `rollback` get no access flags, because they must find them in the journal.
    pub fn command(&self, words: &[&str]) -> Command {
        let mut command = self.account.command(REPLACE);
        command.args(words).args(TIMEOUTS);
        if matches!(words[0], "recover" | "node" | "cleanup" | "status") {
            command.args(&self.access);
        }
        let has_wait = words.iter().any(|word| word.starts_with("--wait"));
        if matches!(words[0], "recover" | "resume") && !has_wait {
            command.arg("--wait=3m");
        }
        command
    }

    /// Runs the plugin and checks its exit code and a phrase of its output.
    #[track_caller]
    pub fn expect(&self, words: &[&str], code: i32, phrase: &str) -> Output {
        let output = Output::of(&mut self.command(words));
        let text = output.text();
        println!("$ {}\n{text}", words.join(" "));
        output.assert_exit(code, &[]);
        assert!(text.contains(phrase), "{phrase:?} is not in the output");
        output
    }

    /// Runs a printed command in a shell, with more flags.
    pub fn paste(&self, command: &str, flags: &[&str]) -> Output {
        let names = ["kubectl etcd-replace ", "kubectl-etcd_replace "];
        let words = names.iter().find_map(|name| command.strip_prefix(name));
        let line = words.map_or_else(|| command.to_owned(), |words| format!(r#""$0" {words}"#));
        let mut shell = self.account.command("sh");
        shell
            .args(["-c", &format!(r#"{line} "$@""#), REPLACE])
            .args(flags);
        if words.is_some() && !command.contains("-timeout") {
            shell.args(TIMEOUTS);
        }
        let output = Output::of(&mut shell);
        println!("$ {command}\n{}", output.stderr);
        output
    }

    /// Recovers the cluster and returns the report.
    #[track_caller]
    pub fn recover(&self, flags: &[&str]) -> Value {
        self.expect(
            &[&["recover", "--yes", "-ojson"], flags].concat(),
            0,
            "recover-report",
        )
        .json()
    }

    pub fn health(&self) -> Value {
        let mut health = self.account.command(lab::health_binary());
        Output::of(health.arg("-ojson").args(&self.access).args(TIMEOUTS)).json()
    }

    /// The directory of the latest run.
    pub fn run_directory(&self) -> Option<PathBuf> {
        self.account.runs().max()
    }

    /// Starts the plugin, and returns when it writes `mark` to a journal.
    pub fn run_until(&self, words: &[&str], mark: &str) -> Running {
        self.account.start_until(&mut self.command(words), mark)
    }

    /// Kills the plugin when `step` has done its work, but has yet to be recorded as done.
    pub fn kill_after(&self, words: &[&str], step: &str) {
        let pause = Pause::At(format!("after-{step}"));
        let mut command = self.command(words);
        crate::scripts::pause::arm(&mut command, &pause, self.account.home.path());
        let running = Running::start(&mut command);
        lab::eventually(step, || lab::require(running.is_suspended(), "it runs"));
        running.kill();
    }

    pub fn kill_at(&self, words: &[&str], mark: &str) {
        self.run_until(words, mark).kill();
    }
}

/// The journal's mark for the beginning or the end of a step.
pub fn step(name: &str, done: bool) -> String {
    let event = if done { "done" } else { "step" };
    format!(r#""event":"{event}","step":"{name}""#)
}

/// The flag that supplies another restore tool than the member's own.
pub fn etcdutl() -> String {
    let of = |release| EtcdBinaries::of(&release).unwrap().etcdutl;
    let path = of(EtcdRelease::default()).or_else(|| of(EtcdRelease::Trixie));
    format!("--etcdutl={}", path.unwrap().display())
}

/// Overwrites every page of a stopped member's database except the two meta pages.
pub fn corrupt(data_dir: &Path) {
    let mut file = fs::File::options()
        .write(true)
        .open(data_dir.join("member/snap/db"))
        .unwrap();
    let size = file.metadata().unwrap().len() - file.seek(SeekFrom::Start(8192)).unwrap();
    file.write_all(&vec![0; size as usize]).unwrap();
}
