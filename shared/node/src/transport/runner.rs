// SPDX-License-Identifier: Apache-2.0

use async_trait::async_trait;
use node_helper::Outcome;

use crate::NodeError;

/// Runs the node helper where a member's files are: in a container, in a pod, or directly on a machine.
///
/// Each call is one run of the program, which does its commands in order and stops at the first
/// that fails.
#[async_trait(?Send)]
pub trait HelperRunner {
    /// What and where, for messages.
    fn place(&self) -> &str;

    /// Runs commands (words, with `--` between commands) and returns the program's lines, a failed
    /// command's among them; at least one line. `content` can be read by the program at
    /// [`content_path`](Self::content_path).
    async fn run(&self, words: &[&str], content: Option<&[u8]>) -> Result<Vec<Outcome>, NodeError>;

    /// The image that [`program_version`](Self::program_version) runs a program of, where that need not be
    /// the member's own.
    fn image(&self) -> Option<&str> {
        None
    }

    /// Whether each directory is a separate mount, so that files cannot be renamed between them.
    fn has_separate_mounts(&self) -> bool {
        false
    }

    /// Brings these folders of the node within reach, where they are not yet.
    async fn mount(&self, _: &[String]) -> Result<(), NodeError> {
        Ok(())
    }

    /// A folder's path without symbolic links, where the program sees the node's own files by their paths.
    async fn real_path(&self, folder: &str) -> Result<String, NodeError> {
        Ok(folder.to_owned())
    }

    /// Where the program finds the content that [`run`](Self::run) was given.
    fn content_path(&self) -> &str;

    /// Runs `program --version` of the image that etcd runs from, with none of etcd's settings in
    /// its environment; returns what it wrote to stdout.
    async fn program_version(&self, program: &str) -> Result<String, NodeError>;

    /// Starts the program with words after which it stays (`lock FILE`), so that it outlives this
    /// process; returns the lines that it said at first. One that runs already is left alone and
    /// returns no lines.
    async fn start_holder(&self, words: &[&str]) -> Result<Vec<Outcome>, NodeError>;

    /// Whether that one runs.
    async fn holder_runs(&self) -> Result<bool, NodeError>;

    /// Ends it, where there is one.
    async fn end_holder(&self) -> Result<(), NodeError>;
}

/// The first failure among the helper's lines, as an error.
///
/// # Errors
/// A command failed, or the program did not know it.
pub fn check(place: &str, lines: Vec<Outcome>) -> Result<Vec<Outcome>, NodeError> {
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
