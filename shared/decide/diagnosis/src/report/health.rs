// SPDX-License-Identifier: Apache-2.0

//! The health of a single member.

use model::MemberId;
use planner::StartSafety;
use serde::{Deserialize, Serialize};

/// Whether a member works. An unknown member is not assumed to be dead.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "state")]
pub enum MemberHealth {
    /// The member answered a linearizable read (a serializable one for a learner) with the listed
    /// cluster and member ids.
    Healthy,
    /// The member is known not to work.
    Unhealthy {
        /// A short description of the failure.
        reason: String,
    },
    /// There is no evidence either way.
    Unknown {
        /// A short explanation of why there is no evidence.
        reason: String,
    },
}

impl MemberHealth {
    pub fn is_healthy(&self) -> bool {
        matches!(self, Self::Healthy)
    }

    pub fn is_unknown(&self) -> bool {
        matches!(self, Self::Unknown { .. })
    }

    pub fn reason(&self) -> Option<&str> {
        match self {
            Self::Healthy => None,
            Self::Unhealthy { reason } | Self::Unknown { reason } => Some(reason),
        }
    }
}

/// The assessment of one member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberAssessment {
    pub id: Option<MemberId>,
    pub label: String,
    pub health: MemberHealth,
    pub start: StartSafety,
    /// The id of the worst finding about the member.
    pub top_finding: Option<String>,
}
