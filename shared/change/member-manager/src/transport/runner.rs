// SPDX-License-Identifier: Apache-2.0

//! The interface for running the node helper, a static binary that performs file operations on a
//! node. `shared/on-node/helper/program/src/commands` documents its commands.

use std::sync::Arc;

use async_trait::async_trait;
use machine::Machine;
use node_helper::{Command, Kind, Outcome};

use super::lock_holders;
use crate::NodeError;

/// Runs the node helper where a member's files are: in a container, in a pod, or directly on a machine.
#[async_trait(?Send)]
pub trait HelperRunner {
    /// A description of the member, for messages.
    fn description(&self) -> &str;

    /// Returns at least one line of output, including that of a failed command.
    async fn send(&self, command: Command) -> Result<Vec<Outcome>, NodeError>;

    /// A connection on which the inspector can read the member's files.
    async fn machine(&self) -> Result<Arc<dyn Machine>, NodeError> {
        Err(NodeError::unexpected(
            self.description(),
            "the inspector cannot run there",
        ))
    }

    /// Runs commands that must succeed, and returns their output.
    async fn query(&self, command: Command) -> Result<Vec<Outcome>, NodeError> {
        ensure_success(self.description(), self.send(command).await?)
    }

    /// Runs commands that must succeed.
    async fn execute(&self, command: Command) -> Result<(), NodeError> {
        self.query(command).await.map(drop)
    }

    /// Whether the path is known to be absent. A failed `stat` gives false.
    async fn is_missing(&self, path: &str) -> Result<bool, NodeError> {
        let lines = self.send(Command::stat(path)).await?;
        Ok(matches!(&lines[..], [Outcome::Stat(stat)] if stat.kind == Kind::Absent))
    }

    /// Whether a second request can run at the same time without starting another container.
    fn is_concurrent(&self) -> bool {
        false
    }

    /// The helper's image, if it can differ from the member's.
    fn image(&self) -> Option<&str> {
        None
    }

    /// Whether each directory is a separate mount, so that files cannot be renamed between them.
    fn has_separate_mounts(&self) -> bool {
        false
    }

    /// Makes these directories of the node accessible to the helper.
    async fn mount(&self, _: &[String]) -> Result<(), NodeError> {
        Ok(())
    }

    /// Resolves symbolic links, if the helper sees the node's own file system.
    async fn real_path(&self, folder: &str) -> Result<String, NodeError> {
        Ok(folder.to_owned())
    }

    /// The output of `program --version` in the helper's image, without etcd's environment variables.
    /// It is empty if the helper runs directly on a machine.
    async fn program_version(&self, program: &str) -> Result<String, NodeError>;

    /// Starts a lock holder: a helper that keeps etcd's database locked, and outlives
    /// this process. Returns its first output, or no lines if one is already running.
    async fn start_lock_holder(&self, database: &str) -> Result<Vec<Outcome>, NodeError>;

    /// Whether a lock holder is running, even one that an earlier process started.
    async fn is_database_locked_by_us(&self) -> Result<bool, NodeError> {
        let lines = self.query(lock_holders::count()).await?;
        Ok(lock_holders::any_found(&lines))
    }

    async fn stop_lock_holder(&self) -> Result<(), NodeError> {
        self.execute(lock_holders::kill_all()).await
    }
}

/// Converts the first failure in the helper's output to an error.
pub fn ensure_success(place: &str, lines: Vec<Outcome>) -> Result<Vec<Outcome>, NodeError> {
    for line in &lines {
        match line {
            Outcome::Failed {
                command,
                path,
                tried,
                errno,
                ..
            } => {
                return Err(NodeError::Helper {
                    place: place.to_owned(),
                    tried: format!("{command} ({tried})"),
                    path: path.clone(),
                    why: node_helper::linux_error(*errno).to_string(),
                });
            }
            Outcome::Usage => {
                let why =
                    "the node helper is from another release and does not support this command";
                return Err(NodeError::unexpected(place, why));
            }
            _ => {}
        }
    }
    Ok(lines)
}
