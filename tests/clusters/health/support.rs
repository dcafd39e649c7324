// SPDX-License-Identifier: Apache-2.0

//! How the tests run the plugin and read its answer.

use std::path::Path;
use std::process::Command;

use lab::{Lab, LabSpec, Output, SharedLab, User};
use serde_json::Value;

/// The built plugin.
pub const PLUGIN: &str = lab::program!("kubectl-etcd_health");

/// The lab that most tests share: three members of etcd 3.4.23 and an API server.
pub fn lab() -> SharedLab {
    Lab::one_of(LabSpec::named("health"), 2).expect("the lab comes up")
}

/// The same for a test that only looks at it: the next one need not wait for a healed lab.
pub fn lab_to_look_at() -> SharedLab {
    let mut lab = lab();
    lab.only_looked();
    lab
}

/// Breaks the second node; the others have a leader then, where they still can.
pub fn break_second(lab: &Lab, fault: &str) {
    lab.inject(fault, 1);
}

/// One run of the plugin: nothing of the caller's environment names a cluster, and caches and
/// settings are in a folder of the run's own.
pub struct Run {
    command: Command,
    _user: User,
}

impl Run {
    pub fn new() -> Self {
        Self::with(PLUGIN)
    }

    pub fn with(program: impl AsRef<Path>) -> Self {
        // A busy test machine needs longer for a log-in by ssh than the tool gives a dead node.
        let user = User::default().timeouts("5s", "15s");
        Self {
            command: user.command(program.as_ref()),
            _user: user,
        }
    }

    #[must_use]
    pub fn args<S: AsRef<std::ffi::OsStr>>(mut self, args: impl IntoIterator<Item = S>) -> Self {
        self.command.args(args);
        self
    }

    #[must_use]
    pub fn env(mut self, name: &str, value: impl AsRef<std::ffi::OsStr>) -> Self {
        self.command.env(name, value);
        self
    }

    /// Shares caches and settings with an earlier run.
    #[must_use]
    pub fn at_home(mut self, home: &Path) -> Self {
        self.command.env("HOME", home);
        self
    }

    /// Puts a folder first on PATH.
    #[must_use]
    pub fn path_first(mut self, folder: &Path) -> Self {
        let path = std::env::var("PATH").unwrap_or_default();
        self.command
            .env("PATH", format!("{}:{path}", folder.display()));
        self
    }

    pub fn run(mut self) -> Output {
        Output::of(&mut self.command)
    }

    /// Runs the plugin with the access flags and further arguments.
    pub fn check(access: Vec<String>, args: &[&str]) -> Output {
        Self::new().args(access).args(args).run()
    }
}

/// Ids of the findings about a subject's name, worst first.
pub fn findings(report: &Value) -> Vec<(String, String, String)> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let list = report["findings"].as_array().cloned().unwrap_or_default();
    list.iter()
        .map(|f| {
            (
                text(&f["id"]),
                text(&f["severity"]),
                text(&f["subject"]["name"]),
            )
        })
        .collect()
}
