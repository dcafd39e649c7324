// SPDX-License-Identifier: Apache-2.0

use base::error::{Explain, Kind};

use crate::docker::EngineError;

/// Why a container could not be made anew. But for [`NotBack`](Self::NotBack), [`Lost`](Self::Lost)
/// and [`NotKept`](Self::NotKept) the old container is, or is again, as it was.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RecreateError {
    /// A step failed; the old container is as it was.
    #[error("{step} failed; \"{name}\" is in its original state")]
    Step {
        /// What was being done.
        step: String,
        /// The container.
        name: String,
        /// Why.
        #[source]
        source: Box<EngineError>,
    },
    /// The new container did not come up; the old one is back.
    #[error("the new container failed to start; \"{name}\" is in its original state: {why}")]
    NotUp {
        /// The container.
        name: String,
        /// Exit code, health, or the deadline; with the end of its log.
        why: String,
    },
    /// The new container is not what was asked for; the old one is back.
    #[error(
        "the new container differs from the request; \"{name}\" is in its original state: {why}"
    )]
    NotTheSame {
        /// The container.
        name: String,
        /// The fields.
        why: String,
    },
    /// The user stopped it; the old container is back.
    #[error("stopped; \"{name}\" is in its original state")]
    Interrupted {
        /// The container.
        name: String,
    },
    /// The container's state does not allow it.
    #[error("\"{name}\" cannot be re-created: {why}")]
    Unfit {
        /// The container.
        name: String,
        /// Why not.
        why: String,
        /// What to do.
        hint: String,
    },
    /// The old container could not be put back. It is there, under `old`.
    #[error("\"{name}\" could not be restored; it is now named \"{old}\"")]
    NotBack {
        /// The container.
        name: String,
        /// Its name now.
        old: String,
        /// The command that makes it again, where it had `--rm`: of such a one maybe nothing is left.
        again: Option<String>,
        /// Why.
        #[source]
        source: Box<EngineError>,
    },
    /// All is done but the last step: the old container has not the name it is kept under, or is not
    /// removed.
    #[error("the new container is in place, but the old one still exists as \"{old}\"")]
    NotKept {
        /// The old container's name now.
        old: String,
        /// The command that is left to do.
        rest: String,
        /// Why.
        #[source]
        source: Box<EngineError>,
    },
    /// The old container had `--rm`, vanished when its engine restarted and could not be made again.
    #[error(
        "\"{name}\" was created with --rm, was removed when the engine restarted, and could not be re-created"
    )]
    Lost {
        /// The container.
        name: String,
        /// The command that makes it again, secrets and all: nothing else knows them any more.
        again: String,
        /// Why.
        #[source]
        source: Box<EngineError>,
    },
    /// The engine could not be asked before anything was changed.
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
