// SPDX-License-Identifier: Apache-2.0

//! How the tests run the plugin and read its answer.

use std::path::Path;
use std::process::Command;

use lab::fault::Fault;
use lab::{Lab, LabSpec, SharedLab};
use serde_json::Value;

/// The built plugin.
pub const PLUGIN: &str = env!("CARGO_BIN_EXE_kubectl-etcd_health");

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
    let fault = Fault::named(fault).expect("the kit has it");
    lab.break_(fault, 1).expect("the fault is applied");
}

/// One run of the plugin: nothing of the caller's environment names a cluster, and caches and
/// settings are in a folder of the run's own.
pub struct Run {
    command: Command,
    _home: tempfile::TempDir,
}

impl Run {
    pub fn new() -> Self {
        Self::with(PLUGIN)
    }

    pub fn with(program: impl AsRef<Path>) -> Self {
        let home = tempfile::tempdir().expect("a temporary folder");
        let mut command = lab::user_command(program.as_ref(), home.path());
        // A busy test machine needs longer for a log-in by ssh than the tool gives a dead node.
        command
            .env("ETCDCTL_DIAL_TIMEOUT", "5s")
            .env("ETCDCTL_COMMAND_TIMEOUT", "15s");
        Self {
            command,
            _home: home,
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

    pub fn run(mut self) -> Answer {
        let lab::Output {
            code,
            stdout,
            stderr,
        } = lab::Output::of(&mut self.command);
        Answer {
            code: code.unwrap_or(-1),
            stdout,
            stderr,
        }
    }
}

/// What came back.
#[derive(Debug)]
pub struct Answer {
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
}

impl Answer {
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.stdout)
            .unwrap_or_else(|error| panic!("no JSON on stdout ({error}):\n{self:?}"))
    }
}

/// The flags for the lab's endpoints and certificates.
pub fn endpoint_flags(lab: &Lab) -> Vec<String> {
    lab.endpoint_flags()
}

/// The flags for the lab's engines, one a node.
pub fn docker_flags(lab: &Lab) -> Vec<String> {
    lab.docker_flags()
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
