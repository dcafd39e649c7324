// SPDX-License-Identifier: Apache-2.0

//! Implements [`HelperRunner`] on a [`Machine`]. The Docker and pod runners also use it once they
//! have connected to their helper.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use machine::{CommandOutput, Machine};
use node_helper::{Command, Outcome};

use super::runner::HelperRunner;
use crate::NodeError;

/// Most commands take milliseconds, but walking a large directory on a slow disk does not.
pub(super) const DEADLINE: Duration = Duration::from_secs(120);

/// The arguments that make the helper serve requests, and finish every request that it has begun.
///
/// In a helper container or pod, a lost connection must not interrupt a request. Moving a manifest
/// between two mounts, for example, takes several commands.
pub(super) const REQUEST_AGENT_ARGS: [&str; 2] = ["agent", "--requests"];

#[derive(Clone)]
pub struct MachineRunner {
    pub description: String,
    pub machine: Arc<dyn Machine>,
}

impl MachineRunner {
    pub fn new(description: impl Into<String>, machine: Arc<dyn Machine>) -> Self {
        Self {
            description: description.into(),
            machine,
        }
    }

    fn unexpected(&self, why: impl std::fmt::Display) -> NodeError {
        NodeError::unexpected(&self.description, why)
    }

    async fn with_deadline<T>(
        &self,
        call: impl Future<Output = io::Result<T>>,
    ) -> Result<T, NodeError> {
        let result = tokio::time::timeout(DEADLINE, call).await;
        self.machine
            .check_connection()
            .map_err(NodeError::from_machine)?;
        result
            .map_err(|_| self.unexpected("the node helper timed out"))?
            .map_err(|error| self.unexpected(error))
    }

    /// The output of `program --version` in a helper container whose `PATH` is `path`. It is empty if
    /// the image has no such program. The Docker and pod runners implement `program_version` with this.
    pub(super) async fn version_in_image(
        &self,
        program: &str,
        path: &str,
    ) -> Result<String, NodeError> {
        for candidate in candidates(program, path) {
            let command = Command::exec(&[&candidate, "--version"]);
            let call = self.machine.run_helper(&command);
            let output = self.with_deadline(call).await?;
            if output.code == Some(0) {
                return Ok(String::from_utf8_lossy_owned(output.stdout));
            }
        }
        Ok(String::new())
    }

    /// Parses the helper's output, unless it is incomplete.
    pub(super) fn parse_output(&self, output: &CommandOutput) -> Result<Vec<Outcome>, NodeError> {
        if output.code.is_none() {
            return Err(self.unexpected("the node helper was killed"));
        }
        self.parse(&String::from_utf8_lossy(&output.stdout))
    }

    fn parse(&self, text: &str) -> Result<Vec<Outcome>, NodeError> {
        let lines = node_helper::parse(text).map_err(|error| self.unexpected(error))?;
        if lines.is_empty() {
            return Err(self.unexpected("the node helper could not run"));
        }
        Ok(lines)
    }
}

#[async_trait(?Send)]
impl HelperRunner for MachineRunner {
    fn description(&self) -> &str {
        &self.description
    }

    async fn machine(&self) -> Result<Arc<dyn Machine>, NodeError> {
        Ok(Arc::clone(&self.machine))
    }

    fn is_concurrent(&self) -> bool {
        true
    }

    async fn real_path(&self, folder: &str) -> Result<String, NodeError> {
        // If the directory is missing, the helper reports that later.
        let real = self.with_deadline(async { Ok(self.machine.real_path(folder).await) });
        Ok(real.await?.unwrap_or_else(|_| folder.to_owned()))
    }

    async fn send(&self, command: Command) -> Result<Vec<Outcome>, NodeError> {
        self.with_deadline(self.machine.check_detach()).await?;
        let helper = self.machine.run_helper(&command);
        self.parse_output(&self.with_deadline(helper).await?)
    }

    /// Returns an empty string, meaning unknown. This is called for a static pod, whose etcd binary exists
    /// only in its image. `StaticPodNode::version` then falls back to etcd's log and the image's tag.
    async fn program_version(&self, _: &str) -> Result<String, NodeError> {
        Ok(String::new())
    }

    /// Starts a helper that keeps etcd's database locked. Returns nothing if one already runs.
    async fn start_lock_holder(&self, database: &str) -> Result<Vec<Outcome>, NodeError> {
        if self.is_database_locked_by_us().await? {
            return Ok(Vec::new());
        }
        self.parse(
            &self
                .with_deadline(self.machine.detach_helper(&Command::lock(database).words()))
                .await?,
        )
    }
}

/// The files that a container runtime tries for `program`, in order.
pub(super) fn candidates(program: &str, path: &str) -> Vec<String> {
    if program.contains('/') {
        return vec![program.to_owned()];
    }
    // Docker's default `PATH` (moby, oci/defaults.go).
    let default = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
    let path = if path.is_empty() { default } else { path };
    path.split(':')
        .map(|folder| format!("{}/{program}", folder.trim_end_matches('/')))
        .collect()
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    #[test]
    fn a_binary_is_searched_for_as_a_container_runtime_does() {
        assert_eq!(candidates("/opt/etcd", "/bin"), ["/opt/etcd"]);
        assert_eq!(candidates("etcd", "/a:/b/"), ["/a/etcd", "/b/etcd"]);
        assert!(candidates("etcd", "").contains(&"/usr/local/bin/etcd".to_owned()));
    }
}
