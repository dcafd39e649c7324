// SPDX-License-Identifier: Apache-2.0

//! A plugin that runs while its test interferes.

use std::process::{self, Command};
use std::time::{Duration, Instant};
use std::{fs, thread};

use tempfile::NamedTempFile;

use crate::{Leash, Output, PATIENCE, Run};

/// A program in the background. Dropping it kills the program.
#[derive(Debug)]
pub struct Running {
    pub child: Leash,
    /// Unlike pipes, files do not block a program whose output nobody reads.
    streams: [NamedTempFile; 2],
}

impl Running {
    /// Starts the command and records its output.
    pub fn start(command: &mut Command) -> Self {
        let streams = [(); 2].map(|()| NamedTempFile::new().unwrap());
        let [stdout, stderr] = streams.each_ref().map(|file| file.reopen().unwrap());
        let child = Leash::from(command.stdout(stdout).stderr(stderr).spawn().unwrap());
        Self { child, streams }
    }

    /// Waits for a state that the program must reach before it ends.
    #[track_caller]
    pub fn until(mut self, what: &str, mut is_reached: impl FnMut() -> bool) -> Self {
        let deadline = Instant::now() + 5 * PATIENCE;
        while !is_reached() {
            if let Some(status) = self.child.try_wait().unwrap() {
                assert!(is_reached(), "it ended with {status} before {what}");
            }
            assert!(Instant::now() < deadline, "{what} was not reached");
            // Some steps take only a few milliseconds.
            thread::sleep(Duration::from_millis(2));
        }
        self
    }

    /// Sends a signal, such as `STOP`.
    pub fn signal(&self, name: &str) {
        let id = self.child.id().to_string();
        Run::new("kill").args(["-s", name, &id]).ok().unwrap();
    }

    /// Whether SIGSTOP has taken effect.
    pub fn is_suspended(&self) -> bool {
        let status = fs::read_to_string(format!("/proc/{}/status", self.child.id()));
        status.is_ok_and(|it| it.contains("State:\tT"))
    }

    /// Sends SIGKILL and waits for the end.
    pub fn kill(mut self) {
        self.child.kill().unwrap();
        self.end();
    }

    /// Waits for the end.
    pub fn end(mut self) -> Output {
        let status = self.child.wait().unwrap();
        let [stdout, stderr] = self.streams.each_ref().map(|file| fs::read(file).unwrap());
        Output::from(process::Output {
            status,
            stdout,
            stderr,
        })
    }
}

impl Drop for Running {
    /// Adds the output to the test's own, which is shown after a failure.
    fn drop(&mut self) {
        for file in &self.streams {
            print!("{}", fs::read_to_string(file).unwrap_or_default());
        }
    }
}
