// SPDX-License-Identifier: Apache-2.0

//! The interface for running the node helper, a static binary that performs file operations on a
//! node. `shared/on-node/helper/program/src/commands` documents its commands.

use std::sync::Arc;

use async_trait::async_trait;
use machine::Machine;
use node_helper::{Kind, Outcome, Stat};

use crate::NodeError;

/// Runs the node helper where a member's files are: in a container, in a pod, or directly on a machine.
#[async_trait(?Send)]
pub trait HelperRunner {
    /// A description of the member, for messages.
    fn description(&self) -> &str;

    /// Runs commands that are separated by `--`, and stops at the first failure. Returns at least one
    /// line of output, including that of a failed command. The helper can read `content` at
    /// [`HELPER_INPUT`](machine::HELPER_INPUT).
    async fn run(&self, args: &[&str], content: Option<&[u8]>) -> Result<Vec<Outcome>, NodeError>;

    /// A connection on which the inspector can read the member's files.
    async fn machine(&self) -> Result<Arc<dyn Machine>, NodeError> {
        Err(NodeError::unexpected(
            self.description(),
            "the inspector cannot run there",
        ))
    }

    /// Runs commands that must succeed, and returns their output.
    async fn query(&self, args: &[&str]) -> Result<Vec<Outcome>, NodeError> {
        ensure_success(self.description(), self.run(args, None).await?)
    }

    /// Runs commands that must succeed.
    async fn execute(&self, args: &[&str]) -> Result<(), NodeError> {
        self.query(args).await.map(drop)
    }

    async fn execute_with_input(&self, args: &[&str], input: &str) -> Result<(), NodeError> {
        let lines = self.run(args, Some(input.as_bytes())).await?;
        ensure_success(self.description(), lines).map(drop)
    }

    /// Whether the path is known to be absent. A failed `stat` gives false.
    async fn is_missing(&self, path: &str) -> Result<bool, NodeError> {
        Ok(reports_absent(&self.run(&["stat", path], None).await?))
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

    /// Starts a lock holder: a helper that keeps etcd's database locked (`lock FILE`) and outlives
    /// this process. Returns its first output, or no lines if one is already running.
    async fn start_lock_holder(&self, args: &[&str]) -> Result<Vec<Outcome>, NodeError>;

    /// Whether a lock holder is running, even one that an earlier process started.
    async fn is_database_locked_by_us(&self) -> Result<bool, NodeError>;

    async fn stop_lock_holder(&self) -> Result<(), NodeError>;
}

/// Whether any `stat` in the helper's output found nothing.
pub fn reports_absent(lines: &[Outcome]) -> bool {
    let mut lines = lines.iter();
    lines.any(|line| matches!(line, Outcome::Stat(stat) if stat.kind == Kind::Absent))
}

pub fn find_stat<'a>(lines: &'a [Outcome], path: &str) -> Option<&'a Stat> {
    lines.iter().find_map(|line| match line {
        Outcome::Stat(stat) if stat.path == path => Some(stat),
        _ => None,
    })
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
