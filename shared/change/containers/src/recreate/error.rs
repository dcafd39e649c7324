// SPDX-License-Identifier: Apache-2.0
//! The errors of re-creating a container, with hints on how to continue.

use base::error::{Explain, Kind};
use docker_client::EngineError;

use super::FilesOutsideVolumes;

/// A failure to re-create a container. The old container is in its original state, except after
/// [`Self::RollbackFailed`], [`Self::Lost`] and [`Self::CleanupFailed`].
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
    NotReady {
        name: String,
        /// The exit code, health status or timeout, with the end of the log.
        why: String,
    },
    #[error(
        "the new container differs from the request; \"{name}\" is in its original state: {why}"
    )]
    Mismatch {
        name: String,
        /// The fields that differ.
        why: String,
    },
    #[error("stopped; \"{name}\" is in its original state")]
    Interrupted { name: String },
    #[error("\"{name}\" cannot be re-created: {why}")]
    Refused {
        name: String,
        why: String,
        hint: String,
    },
    #[error(
        "\"{name}\" has files outside its volumes, which no other container would have: {files}"
    )]
    FilesOutsideVolumes {
        name: String,
        files: FilesOutsideVolumes,
    },
    #[error("\"{name}\" could not be restored; it is now named \"{old}\"")]
    RollbackFailed {
        name: String,
        /// The old container's current name.
        old: String,
        /// If the old container had `--rm`, it may no longer exist. This command then re-creates it.
        create_command: Option<String>,
        #[source]
        source: Box<EngineError>,
    },
    /// Only the last step failed, which renames or removes the old container.
    #[error("the new container is in place, but the old one still exists as \"{old}\"")]
    CleanupFailed {
        /// The old container's current name.
        old: String,
        /// The command that completes the step.
        next_command: String,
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
        create_command: String,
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
            | Self::NotReady { .. }
            | Self::Mismatch { .. }
            | Self::Lost { .. }
            | Self::CleanupFailed { .. }
            | Self::RollbackFailed { .. } => Kind::Failed,
            Self::Interrupted { .. } => Kind::Interrupted,
            Self::Refused { .. } | Self::FilesOutsideVolumes { .. } => Kind::Refused,
            Self::Engine(error) => error.kind(),
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::Refused { hint, .. } => Some(hint.clone()),
            Self::FilesOutsideVolumes { name, files } => Some(files.hint(name)),
            Self::RollbackFailed {
                create_command: None,
                ..
            } => Some("run the same command again to restore it".to_owned()),
            Self::RollbackFailed {
                create_command: Some(create_command),
                ..
            } => Some(format!(
                "run the same command again to restore it; or create it manually: `{create_command}`"
            )),
            Self::Lost { create_command, .. } => {
                Some(format!("create it manually: `{create_command}`"))
            }
            Self::CleanupFailed { next_command, .. } => {
                Some(format!("finish with `{next_command}`"))
            }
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
