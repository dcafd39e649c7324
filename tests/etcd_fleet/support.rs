// SPDX-License-Identifier: Apache-2.0

use std::process::Command;

use lab::Run;
use lab::loopback::Workstation;
use serde_json::Value;

pub const HEALTH: &str = env!("CARGO_BIN_EXE_kubectl-etcd_health");

#[derive(Debug)]
pub struct Output {
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
}

impl Output {
    pub fn of(command: &mut Command) -> Self {
        let output = command.output().unwrap();
        Self {
            code: output.status.code().unwrap_or_else(|| panic!("{output:?}")),
            stdout: String::from_utf8(output.stdout).unwrap(),
            stderr: String::from_utf8(output.stderr).unwrap(),
        }
    }

    pub fn json(&self) -> Value {
        serde_json::from_str(&self.stdout).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    /// The JSON entry of one context.
    pub fn context(&self, name: &str) -> Value {
        let report = self.json();
        let mut entries = report["contexts"].as_array().unwrap().iter();
        entries
            .find(|entry| entry["context"] == name)
            .unwrap()
            .clone()
    }
}

pub fn health(workstation: &Workstation, args: &[&str]) -> Output {
    Output::of(workstation.command(HEALTH).args(args))
}

pub fn promtool() -> Run {
    Run::new(lab::setup::promtool().unwrap())
}
