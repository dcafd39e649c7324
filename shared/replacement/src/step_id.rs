// SPDX-License-Identifier: Apache-2.0

use serde::{Deserialize, Serialize};

/// A step by name; ordered as they are taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StepId {
    /// Look at everything and check the refusals.
    Observe,
    /// Keep other replacements out.
    Lock,
    /// Let another member lead.
    MoveLeader,
    /// Take a verified snapshot.
    Snapshot,
    /// Keep the definition of the process.
    Save,
    /// Stop the process and hold its data.
    Stop,
    /// Remove the member from the list.
    Remove,
    /// Set its data aside.
    SetAside,
    /// Add the member anew.
    Add,
    /// Write the new definition and start it.
    Recreate,
    /// Wait until it is in sync, and promote it.
    Wait,
    /// See that all is well.
    Verify,
}

impl StepId {
    /// Whether everything up to and including this step can be taken back to "as before".
    pub(crate) fn is_reversible(self) -> bool {
        self <= Self::Stop
    }
}

impl std::fmt::Display for StepId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(match self {
            Self::Observe => "observe",
            Self::Lock => "lock",
            Self::MoveLeader => "move leader",
            Self::Snapshot => "snapshot",
            Self::Save => "save",
            Self::Stop => "stop",
            Self::Remove => "remove",
            Self::SetAside => "set aside",
            Self::Add => "add",
            Self::Recreate => "re-create",
            Self::Wait => "wait",
            Self::Verify => "verify",
        })
    }
}
