// SPDX-License-Identifier: Apache-2.0

//! What a program printed, and the checks on it.

use std::process::{self, Command};

use assert_cmd::assert::OutputAssertExt as _;
use serde_json::Value;

/// Checks that a text or a JSON value has the phrase, and shows all of it otherwise.
#[track_caller]
pub fn assert_contains(text: &(impl ToString + ?Sized), phrase: &str) {
    let text = text.to_string();
    assert!(text.contains(phrase), "no {phrase:?} in:\n{text}");
}

/// Checks that a text or a JSON value does not have the phrase.
#[track_caller]
pub fn assert_lacks(text: &(impl ToString + ?Sized), phrase: &str) {
    let text = text.to_string();
    assert!(!text.contains(phrase), "{phrase:?} is in:\n{text}");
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

impl From<process::Output> for Output {
    /// Fails the test if the program printed a panic, a private key or the tests' password.
    fn from(output: process::Output) -> Self {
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
}

impl Output {
    /// Runs the command to its end.
    #[track_caller]
    pub fn of(command: &mut Command) -> Self {
        command.assert().get_output().clone().into()
    }

    /// Runs the command with `input` on its stdin.
    pub fn with_input(command: Command, input: &str) -> Self {
        let mut command = assert_cmd::Command::from_std(command);
        command.write_stdin(input).output().unwrap().into()
    }

    /// Standard output, followed by standard error.
    pub fn text(&self) -> String {
        format!("{}{}", self.stdout, self.stderr)
    }

    /// Standard output as JSON.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.stdout)
            .unwrap_or_else(|error| panic!("stdout is not JSON ({error}): {self:?}"))
    }

    /// The warnings on standard error.
    pub fn warnings(&self) -> Vec<&str> {
        let lines = self.stderr.lines();
        Vec::from_iter(lines.filter_map(|line| line.strip_prefix("warning: ")))
    }

    /// Checks that the exit code is 0.
    #[track_caller]
    pub fn good(self) -> Self {
        self.assert_exit(0, &[]);
        self
    }

    /// Checks that the exit code is 0, and returns standard output.
    #[track_caller]
    pub fn ok(self) -> String {
        self.good().stdout
    }

    /// Checks the exit code, and that standard error has each phrase.
    #[track_caller]
    pub fn assert_exit(&self, code: i32, phrases: &[&str]) {
        assert_eq!(self.code, Some(code), "{}", self.text());
        self.assert_in(&self.stderr, phrases);
    }

    /// Checks that standard output has the phrase.
    #[track_caller]
    pub fn assert_stdout(&self, phrase: &str) {
        self.assert_in(&self.stdout, &[phrase]);
    }

    /// Checks that standard error has the phrase.
    #[track_caller]
    pub fn assert_stderr(&self, phrase: &str) {
        self.assert_in(&self.stderr, &[phrase]);
    }

    /// Checks the exit code, and that either stream has each phrase, however it is wrapped.
    /// Returns both streams.
    #[track_caller]
    pub fn expect(&self, code: i32, phrases: &[&str]) -> String {
        self.assert_exit(code, &[]);
        let text = self.text();
        self.assert_in(&Vec::from_iter(text.split_whitespace()).join(" "), phrases);
        text
    }

    #[track_caller]
    fn assert_in(&self, text: &str, phrases: &[&str]) {
        for phrase in phrases {
            assert!(text.contains(phrase), "no {phrase:?} in:\n{}", self.text());
        }
    }
}
