// SPDX-License-Identifier: Apache-2.0

//! Runs the inspector, an embedded program that checks etcd's files on their node. It runs from memory.

use serde::de::DeserializeOwned;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

use crate::inspectors::binary_for;
use crate::requests::Request;
use crate::{HELPER_INPUT, Machine, RemoteMachine};

const CANNOT_RUN: &str = "the inspector could not run, or was killed";

impl dyn Machine + '_ {
    /// Saves time for a later [`Self::inspect`], which reports any failure.
    pub async fn upload_inspector(&self) {
        if let Some(remote) = self.remote() {
            let _ = remote.inspector_path().await;
        }
    }

    /// Returns the result of one of the inspector's commands, or why there is none.
    pub async fn inspect<T: DeserializeOwned>(&self, arguments: &[&str]) -> Result<T, String> {
        self.inspect_with_input(arguments, &[]).await
    }

    /// Only a remote machine passes `input` on.
    pub async fn inspect_with_input<T: DeserializeOwned>(
        &self,
        arguments: &[&str],
        input: &[u8],
    ) -> Result<T, String> {
        self.run_inspector(&[], arguments, input).await
    }

    /// Returns the inspector's answer to `request`. Neither it nor a program that it runs has a network.
    pub async fn inspect_next_start<T: DeserializeOwned>(
        &self,
        request: &Request,
    ) -> Result<T, String> {
        const ISOLATE: [&str; 3] = ["isolate", "/", "--"];
        let line = serde_json::to_string(request).map_err(|error| error.to_string())? + "\n";
        // A local inspector is its own input. The request can hold a token, so it is no argument either.
        #[cfg(unix)]
        if self.remote().is_none() {
            let file = tempfile::NamedTempFile::new()
                .and_then(|file| std::fs::write(&file, &line).map(|()| file));
            let file = file.map_err(|error| error.to_string())?;
            return self
                .run_inspector(
                    &ISOLATE,
                    &["next-start", &file.path().to_string_lossy()],
                    &[],
                )
                .await;
        }
        self.run_inspector(&ISOLATE, &["next-start"], line.as_bytes())
            .await
    }

    /// `before` has commands of the node helper.
    async fn run_inspector<T: DeserializeOwned>(
        &self,
        before: &[&str],
        arguments: &[&str],
        input: &[u8],
    ) -> Result<T, String> {
        let output = match self.remote() {
            Some(remote) => {
                remote
                    .output(
                        &[before, &["exec", remote.inspector_path().await?], arguments].concat(),
                        input,
                    )
                    .await
            }
            None => {
                self.run_helper(
                    &[before, &["exec", HELPER_INPUT], arguments].concat(),
                    binary_for(self).await?,
                )
                .await
            }
        };
        let output = output.map_err(|error| error.to_string())?;
        match output.code {
            Some(0) => serde_json::from_slice(&output.stdout).map_err(|error| error.to_string()),
            _ => Err(failure(&output.stderr)),
        }
    }
}

pub(crate) fn failure(stderr: &[u8]) -> String {
    base::terminal::printable(
        String::from_utf8_lossy(stderr)
            .lines()
            .last()
            .unwrap_or(CANNOT_RUN),
    )
}

impl RemoteMachine {
    /// Uploads the inspector once for each connection.
    pub(crate) async fn inspector_path(&self) -> Result<&str, String> {
        let upload = async || {
            // A simulated node has its own copy.
            let binary = match crate::stand_in::installed() {
                Some(_) => &[],
                None => binary_for(self).await?,
            };
            let length = binary.len().to_string();
            let mut process = self
                .start(&["buffer", &length, "--", "exec", HELPER_INPUT, "stay"])
                .await
                .map_err(|error| error.to_string())?;
            // A failure leaves the line without a number.
            let (_, mut line) = (process.stdio.write_all(binary).await, String::new());
            let _ = BufReader::new(&mut process.stdio)
                .read_line(&mut line)
                .await;
            let pid: u32 = line.trim().parse().map_err(|_| CANNOT_RUN)?;
            Ok((format!("/proc/{pid}/exe"), process))
        };
        match self.inspector.get_or_init(upload).await {
            // The id of a process that has ended may belong to another program.
            Ok((_, process)) if process.exit.is_finished() => Err(CANNOT_RUN.to_owned()),
            Ok((path, _)) => Ok(path),
            Err(reason) => Err(reason.clone()),
        }
    }
}
