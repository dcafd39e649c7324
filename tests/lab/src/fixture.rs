// SPDX-License-Identifier: Apache-2.0

//! How the test suites run the plugins against a lab, and the checks that they have in common.

use std::ffi::OsStr;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::lab_type::Lab;
use crate::wait::PATIENCE;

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

/// The result of one run of a plugin.
#[derive(Debug)]
pub struct Output {
    /// The exit code, or `None` after a signal.
    pub code: Option<i32>,
    /// Standard output.
    pub stdout: String,
    /// Standard error.
    pub stderr: String,
}

impl Output {
    /// Runs the command to its end.
    ///
    /// # Panics
    /// When it cannot start, or prints a panic, a private key or the tests' password.
    pub fn of(command: &mut Command) -> Self {
        let output = command.output().expect("the command starts");
        let [stdout, stderr] = [output.stdout, output.stderr]
            .map(|bytes| String::from_utf8(bytes).expect("the output is UTF-8"));
        for forbidden in ["panicked at", "RUST_BACKTRACE", "PRIVATE KEY", "s3cret"] {
            assert!(
                !stdout.contains(forbidden) && !stderr.contains(forbidden),
                "{forbidden:?} is in the output:\n{stdout}{stderr}"
            );
        }
        Self {
            code: output.status.code(),
            stdout,
            stderr,
        }
    }

    /// Standard output as JSON.
    ///
    /// # Panics
    /// When it is not JSON.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.stdout)
            .unwrap_or_else(|error| panic!("stdout is not JSON ({error}): {self:?}"))
    }
}

/// The arguments of the `kubectl etcd-replace` command that a JSON report's top finding advises.
pub fn advised_replacement(report: &Value) -> Option<Vec<String>> {
    let commands = report["findings"][0]["remedy"]["commands"].as_array()?;
    commands
        .iter()
        .filter_map(|command| command.as_str()?.strip_prefix("kubectl etcd-replace "))
        .find(|arguments| arguments.starts_with("node "))
        .and_then(shlex::split)
}

/// Every `kubectl etcd-replace VERB` command that a JSON report advises, without the plugin's name.
pub fn advised(report: &Value, verb: &str) -> Vec<String> {
    let findings = report["findings"].as_array().into_iter().flatten();
    findings
        .flat_map(|finding| match finding["remedy"]["choices"].as_array() {
            Some(choices) => choices.as_slice(),
            None => std::slice::from_ref(&finding["remedy"]),
        })
        .filter_map(|advice| advice["commands"].as_array())
        .flatten()
        .filter_map(|command| command.as_str()?.strip_prefix("kubectl etcd-replace "))
        .filter(|arguments| arguments.split(' ').next() == Some(verb))
        .map(str::to_owned)
        .collect()
}

impl Lab {
    /// The plugins' flags for direct access to the members.
    pub fn endpoint_flags(&self) -> Vec<String> {
        let mut flags = vec!["--endpoints".to_owned(), self.endpoints()];
        for (flag, file) in [
            ("--cacert", self.ca()),
            ("--cert", self.client_cert()),
            ("--key", self.client_key()),
        ] {
            flags.extend([flag.to_owned(), file.display().to_string()]);
        }
        flags
    }

    /// The plugins' flags for the Docker socket of each member's node.
    pub fn docker_flags(&self) -> Vec<String> {
        self.members()
            .iter()
            .flat_map(|node| {
                [
                    "--docker-host".to_owned(),
                    format!("{}={}", node.name, node.docker_host()),
                ]
            })
            .collect()
    }

    /// Checks with etcdctl that every member is listed, is healthy and holds the same data.
    ///
    /// # Panics
    /// When that is not so.
    pub fn assert_consistent(&self) {
        self.wait_healthy(PATIENCE)
            .expect("all members are healthy");
        let members = self.member_list(0).expect("the member list");
        assert_eq!(members.len(), self.members().len(), "{members:?}");
        let hashes = self.hashes().expect("the members' hashes");
        assert!(
            hashes.windows(2).all(|pair| pair[0] == pair[1]),
            "{hashes:?}"
        );
    }
}
