// SPDX-License-Identifier: Apache-2.0
//! The ways in which a step can fail, and the conversions from other errors.

use base::error::{Kind, ShownError};
use etcd_api::EtcdError;
use member_manager::NodeError;
use planner::Refusal;

use journal::JournalError;

/// Why a step did not finish.
#[derive(Debug)]
pub enum Failure {
    /// The step is unsafe, and it has changed nothing.
    Refused(Vec<Refusal>),
    /// The step can be repeated.
    Failed(Box<ShownError>),
    /// Another process may hold the lock, so nothing more may be changed, not even for a rollback.
    LockLost(Box<ShownError>),
    /// The user pressed Ctrl-C, and the current change has finished.
    Stopped,
}

pub fn refuse<T>(refusal: Refusal) -> Result<T, Failure> {
    Err(Failure::Refused(vec![refusal]))
}

impl Failure {
    pub fn failed(message: impl Into<String>) -> Self {
        ShownError::failed(message).into()
    }

    pub fn failed_with_hint(message: impl Into<String>, hint: impl Into<String>) -> Self {
        ShownError::failed(message).with_hint(hint).into()
    }

    /// The failure as one error, for a caller that has no run to roll back.
    pub fn into_error(self) -> ShownError {
        match self {
            Self::Refused(refusals) => refusals
                .first()
                .map_or_else(|| ShownError::refused("refused"), Refusal::to_error),
            Self::Failed(error) | Self::LockLost(error) => *error,
            Self::Stopped => ShownError::new(Kind::Interrupted, "stopped by Ctrl-C"),
        }
    }

    /// Fails with the refusals that the user has not overridden, if there are any.
    pub fn check_refusals(mut refusals: Vec<Refusal>) -> Result<(), Self> {
        refusals.retain(|refusal| !refusal.overridden);
        refusals.is_empty().ok_or(Self::Refused(refusals))
    }
}

impl From<ShownError> for Failure {
    fn from(error: ShownError) -> Self {
        match error.kind() {
            Kind::Interrupted => Self::Stopped,
            _ => Self::Failed(Box::new(error)),
        }
    }
}

impl From<JournalError> for Failure {
    fn from(error: JournalError) -> Self {
        ShownError::from(error).into()
    }
}

impl From<EtcdError> for Failure {
    fn from(error: EtcdError) -> Self {
        ShownError::from(error).into()
    }
}

impl From<NodeError> for Failure {
    fn from(error: NodeError) -> Self {
        match error {
            NodeError::Refused(refusal) => Self::Refused(vec![*refusal]),
            other => ShownError::from(other).into(),
        }
    }
}
