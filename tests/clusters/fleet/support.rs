// SPDX-License-Identifier: Apache-2.0

use lab::loopback::Workstation;
use lab::{Output, Run};
use serde_json::Value;

pub const HEALTH: &str = lab::program!("kubectl-etcd_health");

/// The JSON entry of one context.
pub fn entry(output: &Output, context: &str) -> Value {
    let report = output.json();
    let mut entries = report["contexts"].as_array().unwrap().iter();
    entries
        .find(|entry| entry["context"] == context)
        .unwrap()
        .clone()
}

pub fn health(workstation: &Workstation, args: &[&str]) -> Output {
    Output::of(workstation.command(HEALTH).args(args))
}

pub fn promtool() -> Run {
    Run::new(lab::setup::promtool().unwrap())
}
