// SPDX-License-Identifier: Apache-2.0

use base::error::{Explain, Kind, ShownError};
use diagnosis::model::Refusal;

/// A node access failed.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// The engine or its answer.
    #[error(transparent)]
    Engine(#[from] containers::docker::EngineError),
    /// What reaches the node, or its answer.
    #[error("{}", .0.message())]
    Access(Box<ShownError>),
    /// The helper program said no.
    #[error("{place}: {tried} failed on \"{path}\": {why}")]
    Helper {
        /// What and where.
        place: String,
        /// What was tried.
        tried: String,
        /// The path.
        path: String,
        /// Why.
        why: String,
    },
    /// Not even a small file can be written beside the data.
    #[error("{place}: there is no space for \"{path}\"")]
    Full {
        /// What and where.
        place: String,
        /// The file.
        path: String,
    },
    /// The user stopped it; it can be done again.
    #[error("stopped")]
    Stopped,
    /// Something is not as it must be.
    #[error("{place}: {why}")]
    Unexpected {
        /// What and where.
        place: String,
        /// What.
        why: String,
    },
    /// A refusal that only the doing could find; nothing was changed by this call.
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
            Self::Refused(refusal) => Some(refusal.remedy.clone()),
            Self::Full { .. } => Some("free some space on that file system first".to_owned()),
            Self::Helper { .. } | Self::Stopped | Self::Unexpected { .. } => None,
        }
    }
}

impl NodeError {
    /// A call to a machine failed. Whether it took effect is unknown.
    pub(super) fn of_machine(error: std::io::Error) -> Self {
        Self::Access(Box::new(ShownError::unknown(error.to_string())))
    }

    /// As it is shown.
    pub fn shown(self) -> ShownError {
        self.into()
    }
}
