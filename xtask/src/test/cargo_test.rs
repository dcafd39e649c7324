// SPDX-License-Identifier: Apache-2.0

use std::io::{BufRead as _, BufReader, pipe};
use std::process::{Child, Command};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use base::error::ShownError;
use cli::output::Printer;

use super::said::Said;

/// What a user's own clusters and engines are named by: they must not reach the tests.
const OF_THE_USER: &[&str] = &["KUBECONFIG", "DOCKER_", "ETCDCTL_"];
/// Tests with random cases draw the same ones at each run; `cargo test` and the soaks draw others.
const SEED: (&str, &str) = ("PROPTEST_RNG_SEED", "1");

/// Between two looks at the clock and at cargo where nothing is said.
const PAUSE: Duration = Duration::from_secs(1);

/// How a run of `cargo test` ended.
pub struct Ran {
    /// Whether every test passed.
    pub success: bool,
    /// Whether it ended by itself.
    pub is_in_time: bool,
    /// What it said.
    pub said: Said,
}

/// Runs `cargo test` with these words and prints all that it says; ends it when time is up.
pub fn cargo_test(
    printer: Printer,
    words: &[String],
    end: Option<Instant>,
) -> Result<Ran, ShownError> {
    let broken =
        |error: std::io::Error| ShownError::failed("cargo could not be run").caused_by(error);
    let mut command = crate::cargo::cargo();
    command
        .args(["test", "--workspace", "--no-fail-fast"])
        .args(words);
    for (name, _) in std::env::vars_os() {
        let is_of_the_user = |name: &str| OF_THE_USER.iter().any(|one| name.starts_with(one));
        if name.to_str().is_some_and(is_of_the_user) {
            command.env_remove(name);
        }
    }
    command.env(SEED.0, SEED.1);
    let (reader, writer) = pipe().map_err(broken)?;
    command
        .stdout(writer.try_clone().map_err(broken)?)
        .stderr(writer);
    let mut child = command.spawn().map_err(broken)?;
    // The command holds the pipe's ends that the child inherited: without it the reader ends.
    drop(command);
    let (tell, lines) = mpsc::channel();
    thread::spawn(move || {
        for line in BufReader::new(reader).split(b'\n').map_while(Result::ok) {
            // What a program prints need not be text.
            if tell
                .send(String::from_utf8_lossy(&line).into_owned())
                .is_err()
            {
                break;
            }
        }
    });
    let mut said = Said::default();
    let is_in_time = loop {
        if end.is_some_and(|end| Instant::now() >= end) {
            break false;
        }
        match lines.recv_timeout(PAUSE) {
            Ok(line) => {
                said.hear(&line);
                printer.data(&line);
            }
            Err(RecvTimeoutError::Disconnected) => break true,
            Err(RecvTimeoutError::Timeout) if child.try_wait().map_err(broken)?.is_some() => {
                // What a test left behind may hold the pipe open.
                break true;
            }
            Err(RecvTimeoutError::Timeout) => {}
        }
    };
    if !is_in_time {
        kill(&mut child);
    }
    let status = child.wait().map_err(broken)?;
    Ok(Ran {
        success: is_in_time && status.success(),
        is_in_time,
        said,
    })
}

/// Ends cargo and the test binary that it runs; what takes that one's labs down lives on.
fn kill(cargo: &mut Child) {
    let id = cargo.id().to_string();
    let _ = Command::new("pkill").args(["-KILL", "-P", &id]).status();
    let _ = cargo.kill();
}
