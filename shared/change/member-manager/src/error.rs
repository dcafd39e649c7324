// SPDX-License-Identifier: Apache-2.0

//! The error type of all operations on a node.

use base::error::{Explain, Kind, ShownError};
use planner::Refusal;

/// An operation on a node failed. `place` names the member, as in `etcd.service on this machine`.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    #[error(transparent)]
    Engine(#[from] docker_client::EngineError),
    /// The connection to the node or the Kubernetes API failed.
    #[error("{}", .0.message())]
    Access(Box<ShownError>),
    /// A node helper command failed. `tried` is the command and its failed step, as in `write (fsync)`.
    #[error("{place}: {tried} failed on \"{path}\": {why}")]
    Helper {
        place: String,
        tried: String,
        path: String,
        why: String,
    },
    /// There is no space for even a small file in the data directory.
    #[error("{place}: there is no space for \"{path}\"")]
    Full { place: String, path: String },
    /// The user interrupted the operation. It can be repeated.
    #[error("stopped")]
    Stopped,
    #[error("{place}: {why}")]
    Unexpected { place: String, why: String },
    /// A refusal that was found during the operation. This call changed nothing.
    #[error("{} ({})", .0.sentence, .0.id)]
    Refused(Box<Refusal>),
}

impl Explain for NodeError {
    fn kind(&self) -> Kind {
        match self {
            Self::Engine(error) => error.kind(),
            Self::Access(error) => error.kind(),
            Self::Helper { .. } | Self::Full { .. } | Self::Unexpected { .. } => Kind::Failed,
            Self::Stopped => Kind::Interrupted,
            Self::Refused(_) => Kind::Refused,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::Engine(error) => error.hint(),
            Self::Access(error) => error.hints().first().cloned(),
            Self::Refused(refusal) => Some(refusal.hint()),
            Self::Full { .. } => Some("free some space on that file system first".to_owned()),
            Self::Helper { .. } | Self::Stopped | Self::Unexpected { .. } => None,
        }
    }
}

impl From<Refusal> for NodeError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(Box::new(refusal))
    }
}

impl NodeError {
    pub(crate) fn unexpected(place: &str, why: impl std::fmt::Display) -> Self {
        Self::Unexpected {
            place: place.to_owned(),
            why: why.to_string(),
        }
    }

    /// A call to a machine failed. Whether it took effect is unknown.
    pub(super) fn from_machine(error: std::io::Error) -> Self {
        Self::Access(Box::new(ShownError::unknown(error.to_string())))
    }

    pub fn into_shown(self) -> ShownError {
        self.into()
    }
}
