// SPDX-License-Identifier: Apache-2.0

//! Builds and drives `tests/reference-client`, a small program around the `etcd-client` crate.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, ChildStdout, Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use super::{cache, say};
use crate::error::{LabError, Result};
use crate::files;
use crate::{Leash, Run};

const NAME: &str = "reference-client";

/// A connection to one member through a client that shares no code with the plugins.
#[derive(Debug)]
pub struct ReferenceClient {
    calls: ChildStdin,
    results: BufReader<ChildStdout>,
    _process: Leash,
}

impl ReferenceClient {
    /// Connects with a CA, a client certificate and its key.
    pub fn connect(endpoint: &str, files: &[PathBuf; 3]) -> Result<Self> {
        let program = Self::build()?;
        let mut command = Command::new(&program);
        command
            .arg(endpoint)
            .args(files)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut process = Leash::from(command.spawn().map_err(LabError::file("start", &program))?);
        let pipes = process.stdin.take().zip(process.stdout.take());
        let (calls, results) =
            pipes.ok_or_else(|| LabError::value("the reference client has no pipes"))?;
        Ok(Self {
            calls,
            results: BufReader::new(results),
            _process: process,
        })
    }

    /// Makes one call, such as `["put", "key", "value"]`. An error is etcd's message, if it sent one.
    pub fn call(&mut self, words: &[&str]) -> Result<Value, String> {
        let mut line = String::new();
        writeln!(self.calls, "{}", json!(words))
            .and_then(|()| self.results.read_line(&mut line))
            .and_then(|_| Ok(serde_json::from_str(&line)?))
            .map_err(|error| format!("the reference client has ended: {error}"))?
    }

    /// The path of the program. It is built once for each version of its source.
    pub fn build() -> Result<PathBuf> {
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../reference-client");
        let sums = Run::new("sha256sum")
            .args(["Cargo.toml", "Cargo.lock", "src/main.rs"])
            .dir(&source)
            .ok()?;
        let version: String = sums.lines().flat_map(|line| line.chars().take(8)).collect();
        let directory = cache::once(&format!("reference-client/{version}"), |directory| {
            say("building the reference etcd client from crates.io");
            let target = cache::root().join("reference-client/target");
            let cargo = |action: &str, package: &str| {
                Run::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
                    .args([action, "--locked", "--package", package, "--target-dir"])
                    .arg(&target)
                    .dir(&source)
                    .within(Duration::from_secs(1800))
            };
            let protoc = cargo("run", "protoc-path").ok()?;
            cargo("build", NAME).env("PROTOC", protoc.trim()).ok()?;
            files::copy(target.join("debug").join(NAME), directory.join(NAME))
        })?;
        Ok(directory.join(NAME))
    }
}
