// SPDX-License-Identifier: Apache-2.0

//! `cargo xtask test`: the set-up, then the quick tests and the lab tests that this machine can run.

use std::process::{Command, ExitCode};

use base::error::{Explain as _, ShownError};
use clap::Args;
use cli::output::Printer;
use lab::{Lab, LabSpec, setup};
use serde_json::Value;

use crate::cargo::{cargo, tool};
use crate::setup::Setup;

/// Builds every test, and every program that a test runs.
pub const BUILD_TESTS: [&str; 4] = ["test", "--workspace", "--features=lab", "--no-run"];

/// Prefixes of the variables that name the user's own clusters and engines.
const USER_VARIABLES: &[&str] = &["KUBECONFIG", "DOCKER_", "ETCDCTL_"];

/// `cargo xtask test`
#[derive(Debug, Args)]
pub struct Test {
    /// Run every lab test, instead of those that each commit needs
    #[arg(long)]
    all: bool,
    /// Fail if this machine cannot run the lab tests, instead of leaving them out
    #[arg(long)]
    require_lab: bool,
    /// Passed to the test runner, such as `--test etcd_health incident`
    #[arg(
        trailing_var_arg = true,
        allow_hyphen_values = true,
        value_name = "ARGS"
    )]
    args: Vec<String>,
}

impl Test {
    pub fn run(self, printer: Printer) -> Result<ExitCode, ShownError> {
        match setup::ensure_tools() {
            Ok(()) => {
                self.set_up(printer)?;
                let mut nextest = tool(setup::cargo_nextest()?);
                nextest.args(["nextest", "run", "--features=lab"]);
                let code = self.run_tests(nextest.args(self.all.then_some("--profile=all")));
                // The watchdogs would remove the labs too, but only after this command has returned.
                Lab::down_abandoned(&LabSpec::default_root());
                code
            }
            Err(error) if self.require_lab => Err(error.into()),
            Err(error) => {
                // These tests need no scheduling, so nothing has to be downloaded to run them.
                let code = self.run_tests(cargo().arg("test"))?;
                printer.note(&format!(
                    "These test suites were left out because {error}:\n  {}\nTo include them: {}",
                    lab_suites()?.join("\n  "),
                    error.hint().unwrap_or_default()
                ));
                Ok(code)
            }
        }
    }

    /// A first set-up mostly waits for downloads, so the tests are compiled meanwhile.
    fn set_up(&self, printer: Printer) -> Result<(), ShownError> {
        std::thread::scope(|scope| {
            // Arguments may select fewer suites. If the build fails, the runner's own build fails too.
            if self.args.is_empty() {
                scope.spawn(|| cargo().args(BUILD_TESTS).status());
            }
            Setup::everything().run(printer).map(drop)
        })
    }

    fn run_tests(&self, runner: &mut Command) -> Result<ExitCode, ShownError> {
        runner
            .args(["--workspace", "--no-fail-fast"])
            .args(&self.args);
        for (name, _) in std::env::vars_os() {
            let text = name.to_string_lossy();
            if USER_VARIABLES.iter().any(|prefix| text.starts_with(prefix)) {
                runner.env_remove(&name);
            }
        }
        // Property tests draw the same cases at each run; `cargo test` and the soaks draw others.
        let status = runner
            .env("PROPTEST_RNG_SEED", "1")
            .status()
            .map_err(|error| ShownError::failed("cannot start the test runner").caused_by(error))?;
        Ok(ExitCode::from(u8::from(!status.success())))
    }
}

/// The test targets that require the `lab` feature.
fn lab_suites() -> Result<Vec<String>, ShownError> {
    let failed = || ShownError::failed("cannot list the test suites with `cargo metadata`");
    let output = cargo()
        .args(["metadata", "--no-deps", "--format-version=1"])
        .output()
        .map_err(|error| failed().caused_by(error))?;
    let metadata: Value =
        serde_json::from_slice(&output.stdout).map_err(|error| failed().caused_by(error))?;
    let mut names: Vec<String> = items(&metadata["packages"])
        .flat_map(|package| items(&package["targets"]))
        .filter(|target| items(&target["required-features"]).any(|feature| feature == "lab"))
        .filter_map(|target| target["name"].as_str().map(str::to_owned))
        .collect();
    names.sort();
    Ok(names)
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_suites_that_need_a_lab_are_listed_as_left_out() {
        let suites = super::lab_suites().unwrap();
        assert!(suites.iter().any(|name| name == "etcd_replace"));
        assert!(!suites.iter().any(|name| name == "etcd_health_db"));
    }
}
