// SPDX-License-Identifier: Apache-2.0

//! Starts ssh on systems without sessions and process groups.

use std::io;

use tokio::process::{Child, Command};

pub(super) struct LoginGuard;

impl LoginGuard {
    pub fn without_prompts(mut command: Command) -> io::Result<(Child, Self)> {
        Ok((command.spawn()?, Self))
    }

    pub fn with_prompts(command: Command) -> io::Result<(Child, Self)> {
        Self::without_prompts(command)
    }

    pub async fn abort(self, mut ssh: Child) {
        let _ = ssh.kill().await;
    }
}
