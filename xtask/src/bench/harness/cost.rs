// SPDX-License-Identifier: Apache-2.0

//! Times one command or one piece of work.

use std::process::{Command, Output, Stdio};
use std::time::Instant;

use lab::LabError;
use serde_json::Value;

use super::{Memory, Outcome};

/// Accepts every exit code, for a command whose output is checked or that reports an outage.
pub const ANY_CODE: &[i32] = &[];

/// What one run took, and what it printed.
#[derive(Debug, Default)]
pub struct Cost {
    pub seconds: f64,
    /// The peak memory, or 0 if it was not watched.
    pub megabytes: f64,
    pub stdout: String,
    pub stderr: String,
}

impl Cost {
    pub fn since(began: Instant) -> Self {
        Self {
            seconds: began.elapsed().as_secs_f64(),
            ..Self::default()
        }
    }

    /// Standard output as JSON.
    pub fn json(&self) -> Outcome<Value> {
        let not_json = |error| format!("the output is not JSON ({error}): {}", self.stderr);
        Ok(self.stdout.parse().map_err(not_json)?)
    }
}

/// Times work that is more than one [`Command`].
pub fn time<T>(work: impl FnOnce() -> Outcome<T>) -> Outcome<Cost> {
    let began = Instant::now();
    work()?;
    Ok(Cost::since(began))
}

/// Runs a command that must exit with one of `codes`. [`lab::Run`] looks for a command's end only
/// every few milliseconds, which is too coarse for the short ones.
pub trait Measure {
    fn timed_with(&mut self, codes: &[i32]) -> Outcome<Cost>;

    /// For a command that must succeed.
    fn timed(&mut self) -> Outcome<Cost> {
        self.timed_with(&[0])
    }

    /// Also samples the memory of the process.
    fn watched(&mut self, memory: Memory, codes: &[i32]) -> Outcome<Cost>;
}

impl Measure for Command {
    fn timed_with(&mut self, codes: &[i32]) -> Outcome<Cost> {
        let began = Instant::now();
        let output = self
            .output()
            .map_err(LabError::file("start", self.get_program()))?;
        checked(self, Cost::since(began), &output, codes)
    }

    fn watched(&mut self, memory: Memory, codes: &[i32]) -> Outcome<Cost> {
        let began = Instant::now();
        let child = self.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let child = child.map_err(LabError::file("start", self.get_program()))?;
        let ((output, cost), megabytes) = memory.peak(child.id(), || {
            (child.wait_with_output(), Cost::since(began))
        });
        checked(self, Cost { megabytes, ..cost }, &output?, codes)
    }
}

fn checked(command: &Command, mut cost: Cost, output: &Output, codes: &[i32]) -> Outcome<Cost> {
    cost.stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    cost.stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    match output.status.code() {
        Some(code) if codes == ANY_CODE || codes.contains(&code) => Ok(cost),
        _ => {
            let (status, text) = (output.status, cost.stdout + &cost.stderr);
            Err(format!("{command:?} ended with {status}:\n{text}").into())
        }
    }
}
