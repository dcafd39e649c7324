// SPDX-License-Identifier: Apache-2.0

//! Runs the inspector, an embedded program that checks etcd's files on their node. It runs from memory.

use etcd_inspector::Query;
use node_helper::{Command, INPUT};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

use crate::inspectors::binary_for;
use crate::{Machine, RemoteMachine};

const CANNOT_RUN: &str = "the inspector could not run, or was killed";

impl dyn Machine + '_ {
    /// Returns the inspector's answer, or why there is none.
    pub async fn ask<Q: Query>(&self, query: Q) -> Result<Q::Answer, String> {
        self.ask_after(Command::default(), query).await
    }

    /// Neither the inspector nor a program that it runs has a network.
    pub async fn ask_isolated<Q: Query>(&self, query: Q) -> Result<Q::Answer, String> {
        self.ask_after(Command::isolate("/"), query).await
    }

    async fn ask_after<Q: Query>(&self, before: Command, query: Q) -> Result<Q::Answer, String> {
        let line = serde_json::to_string(&query).map_err(|error| error.to_string())? + "\n";
        let output = self.start_query(before, Q::NAME, line).await;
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
                .start(&["buffer", &length, "--", "exec", INPUT, "stay"])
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
