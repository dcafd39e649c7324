// SPDX-License-Identifier: Apache-2.0

//! `cargo xtask demo`, the first command of a new user.

use lab::{Lab, LabSpec, Output};

use crate::delivery::support::{Stranger, programs};

fn demo(args: &[&str]) -> Output {
    let from = programs().display().to_string();
    Stranger::new()
        .xtask(&[&["demo", "--from", &from], args].concat())
        .good()
}

#[track_caller]
fn assert_in_order(text: &str, parts: &[&str]) {
    let mut rest = text;
    for part in parts {
        (_, rest) = rest
            .split_once(part)
            .unwrap_or_else(|| panic!("{part:?} is missing:\n{text}"));
    }
}

#[test]
fn it_diagnoses_repairs_and_removes_the_cluster() {
    let name = format!("demo{}", std::process::id());
    let answer = demo(&["--name", &name]);
    assert_in_order(
        &answer.stdout,
        &[
            "DEGRADED",
            "db-multiref",
            "$ kubectl etcd-replace repair",
            "(exit code 4)",
            "$ kubectl etcd-replace repair",
            "(exit code 0)",
            "$ kubectl etcd-health",
        ],
    );
    let mut labs = std::fs::read_dir(LabSpec::default_root())
        .into_iter()
        .flatten()
        .flatten();
    assert!(!labs.any(|lab| {
        lab.file_name()
            .to_string_lossy()
            .starts_with(&format!("{name}-"))
    }));
}

#[test]
fn on_loopback_it_finds_the_same_cause() {
    let answer = demo(&["--loopback"]);
    assert_in_order(
        &answer.stdout,
        &["DEGRADED", "etcd-health logs", "db-multiref"],
    );
    answer.assert_stderr("The repair step needs root");
}

/// Removes the lab of this name, also after a failure.
struct Cleanup(String);

impl Drop for Cleanup {
    fn drop(&mut self) {
        let _ = Lab::down_by_name(&LabSpec::default_root(), &self.0);
    }
}

#[test]
fn the_commands_that_it_suggests_repair_the_explored_cluster() {
    let lab = Cleanup(format!("explore{}", std::process::id()));
    let answer = demo(&["--explore", "--name", &lab.0]);
    let line = |start: &str| {
        let found = answer.stdout.lines().rfind(|line| line.starts_with(start));
        found.unwrap_or_else(|| panic!("no line starts with {start:?}: {answer:?}"))
    };
    let script = format!(
        "{}\n{} --yes --dial-timeout=10s --command-timeout=15s",
        line("  export PATH="),
        line("  kubectl etcd-replace repair")
    );
    Stranger::new().run("sh", &["-ec", &script]).good();
    Lab::open(&LabSpec::default_root(), &lab.0)
        .expect("the lab is up")
        .assert_consistent();
}
