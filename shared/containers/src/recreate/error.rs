// SPDX-License-Identifier: Apache-2.0

use base::error::{Explain, Kind};
use docker_client::EngineError;

/// A failure to re-create a container. The old container is in its original state, except after
/// [`Self::NotBack`], [`Self::Lost`] and [`Self::NotKept`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RecreateError {
    #[error("{step} failed; \"{name}\" is in its original state")]
    Step {
        step: String,
        name: String,
        #[source]
        source: Box<EngineError>,
    },
    #[error("the new container failed to start; \"{name}\" is in its original state: {why}")]
    NotUp {
        name: String,
        /// The exit code, health status or timeout, with the end of the log.
        why: String,
    },
    #[error(
        "the new container differs from the request; \"{name}\" is in its original state: {why}"
    )]
    NotTheSame {
        name: String,
        /// The fields that differ.
        why: String,
    },
    #[error("stopped; \"{name}\" is in its original state")]
    Interrupted { name: String },
    #[error("\"{name}\" cannot be re-created: {why}")]
    Unfit {
        name: String,
        why: String,
        hint: String,
    },
    #[error("\"{name}\" could not be restored; it is now named \"{old}\"")]
    NotBack {
        name: String,
        /// The old container's current name.
        old: String,
        /// The command that re-creates a container with `--rm`, which may no longer exist.
        again: Option<String>,
        #[source]
        source: Box<EngineError>,
    },
    /// Only the last step failed, which renames or removes the old container.
    #[error("the new container is in place, but the old one still exists as \"{old}\"")]
    NotKept {
        /// The old container's current name.
        old: String,
        /// The command that completes the step.
        rest: String,
        #[source]
        source: Box<EngineError>,
    },
    #[error(
        "\"{name}\" was created with --rm, was removed when the engine restarted, and could not be re-created"
    )]
    Lost {
        name: String,
        /// The command that re-creates the container. It includes secrets, because no other copy of
        /// them remains.
        again: String,
        #[source]
        source: Box<EngineError>,
    },
    /// A call failed before anything was changed.
    #[error(transparent)]
    Engine(#[from] EngineError),
}

impl Explain for RecreateError {
    fn kind(&self) -> Kind {
        match self {
            Self::Step { .. }
            | Self::NotUp { .. }
            | Self::NotTheSame { .. }
            | Self::Lost { .. }
            | Self::NotKept { .. }
            | Self::NotBack { .. } => Kind::Failed,
            Self::Interrupted { .. } => Kind::Interrupted,
            Self::Unfit { .. } => Kind::Refused,
            Self::Engine(error) => error.kind(),
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::Unfit { hint, .. } => Some(hint.clone()),
            Self::NotBack { again: None, .. } => {
                Some("run the same command again to restore it".to_owned())
            }
            Self::NotBack {
                again: Some(again), ..
            } => Some(format!(
                "run the same command again to restore it; or create it manually: `{again}`"
            )),
            Self::Lost { again, .. } => Some(format!("create it manually: `{again}`")),
            Self::NotKept { rest, .. } => Some(format!("finish with `{rest}`")),
            Self::Engine(error) => error.hint(),
            Self::Step { source, .. } => match &**source {
                EngineError::NotFound { message } if message.contains("No such image") => {
                    Some("load the image first with `docker pull` or `docker load`".to_owned())
                }
                source => source.hint(),
            },
            _ => None,
        }
    }
}
