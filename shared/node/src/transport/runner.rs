// SPDX-License-Identifier: Apache-2.0

//! The interface for running the node helper, a static binary that performs file operations on a
//! node. `shared/helper/program/src/commands` documents its commands.

use async_trait::async_trait;
use node_helper::Outcome;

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
    async fn program_version(&self, program: &str) -> Result<String, NodeError>;

    /// Starts a lock holder (`lock FILE`) that outlives this process, and returns its first output. If
    /// one is already running, it returns no lines.
    async fn start_lock_holder(&self, args: &[&str]) -> Result<Vec<Outcome>, NodeError>;

    async fn has_lock_holder(&self) -> Result<bool, NodeError>;

    /// Ends the lock holder, if there is one.
    async fn stop_lock_holder(&self) -> Result<(), NodeError>;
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
                return Err(NodeError::Unexpected {
                    place: place.to_owned(),
                    why:
                        "the node helper is from another release and does not support this command"
                            .to_owned(),
                });
            }
            _ => {}
        }
    }
    Ok(lines)
}
