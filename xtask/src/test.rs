// SPDX-License-Identifier: Apache-2.0

//! `cargo xtask test`: the set-up, then the quick tests and the lab tests that this machine can run.

use std::path::Path;
use std::process::{Command, ExitCode};

use base::error::{Explain as _, ShownError};
use clap::Args;
use cli::output::Printer;
use lab::{Lab, LabSpec, setup};

use crate::setup::Setup;
use delivery::cargo::{cargo, tool};

/// Builds every test, and every program that a test runs.
const BUILD_TESTS: [&str; 4] = ["test", "--workspace", "--features=lab", "--no-run"];

/// Prefixes of the variables that name the user's own clusters and engines.
const USER_VARIABLES: &[&str] = &["KUBECONFIG", "DOCKER_", "ETCDCTL_"];

/// `cargo xtask test`
#[derive(Debug, Args)]
pub struct Test {
    /// Run every lab test, instead of those that each commit needs
    #[arg(long)]
    all: bool,
    /// The share of each matrix to run, or `all` [default: the commit selects one]
    #[arg(long, requires = "all", value_parser = ["1", "2", "3", "4", "5", "all"])]
    share: Option<String>,
    /// Fail if this machine cannot run the lab tests, instead of leaving them out
    #[arg(long)]
    require_lab: bool,
    /// Passed to the test runner, such as `replace::faults` or `--partition count:1/3`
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
                let share = self.share.clone().unwrap_or_else(share_of_commit);
                if self.all {
                    nextest
                        .arg("--profile=all")
                        .env(lab::SHARE_VARIABLE, &share);
                }
                self.add_arguments(&mut nextest);
                if self.all {
                    skip_what_cannot_run(&mut nextest, printer);
                }
                let code = run_tests(&mut nextest);
                if self.all {
                    printer.note(&format!(
                        "To run the same cases again, add `--share {share}`."
                    ));
                }
                // The watchdogs would remove the labs too, but only after this command has returned.
                Lab::down_abandoned(&LabSpec::default_root());
                code
            }
            Err(error) if self.require_lab => Err(error.into()),
            Err(error) => {
                // These tests need no scheduling, so nothing has to be downloaded to run them.
                let code = run_tests(self.add_arguments(cargo().arg("test")))?;
                printer.note(&format!(
                    "The lab tests were left out because {error}.\nTo include them: {}",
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

    fn add_arguments<'a>(&self, runner: &'a mut Command) -> &'a mut Command {
        runner
            .args(["--workspace", "--no-fail-fast"])
            .args(&self.args)
    }
}

fn run_tests(runner: &mut Command) -> Result<ExitCode, ShownError> {
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if USER_VARIABLES.iter().any(|prefix| text.starts_with(prefix)) {
            runner.env_remove(&name);
        }
    }
    let directory =
        tempfile::tempdir().map_err(lab::LabError::file("create", &std::env::temp_dir()))?;
    let found = directory.path().join("found");
    let status = runner
        .env(lab::MATCH_VARIABLE, &found)
        // Property tests draw the same cases at each run, whereas `cargo test` draws others.
        .env("PROPTEST_RNG_SEED", "1")
        .status()
        .map_err(|error| ShownError::failed("cannot start the test runner").caused_by(error))?;
    if let Ok(cases) = std::env::var(lab::CASES_VARIABLE)
        && status.success()
        && !found.exists()
    {
        return Err(ShownError::usage(format!(
            "no selected test has a case that matches {cases:?}"
        ))
        .with_hint(format!(
            "to see the names, run the test without {} and with `--no-capture`",
            lab::CASES_VARIABLE
        )));
    }
    Ok(ExitCode::from(u8::from(!status.success())))
}

/// Leaves out the tests that need what the set-up cannot install, and names them.
fn skip_what_cannot_run(nextest: &mut Command, printer: Printer) {
    let mut missing = Vec::new();
    for (tests, target) in [
        ("helper_arm64::", "aarch64-unknown-linux-musl"),
        ("with_the_arm64_helper", "aarch64-unknown-linux-musl"),
        ("workstations::windows", "x86_64-pc-windows-gnu"),
        ("workstations::macos::the_plugins", "aarch64-apple-darwin"),
    ] {
        if !lab::helper_build::is_installed(target) {
            missing.push((tests, format!("the Rust target {target}")));
        }
    }
    if !Path::new("/sys/fs/cgroup/blkio").exists() {
        missing.push(("slow::", "cgroup v1".to_owned()));
    }
    nextest.arg("--");
    for (tests, prerequisite) in missing {
        printer.note(&format!(
            "The tests `{tests}` are left out, because they need {prerequisite}."
        ));
        nextest.args(["--skip", tests]);
    }
}

/// A tree without a history gets the first share.
fn share_of_commit() -> String {
    let git = lab::Run::new("git").args(["rev-parse", "HEAD"]);
    let commit = git.dir(env!("CARGO_MANIFEST_DIR")).ok().unwrap_or_default();
    let number = usize::from_str_radix(commit.get(..4).unwrap_or_default(), 16);
    (number.unwrap_or_default() % lab::SHARES + 1).to_string()
}
