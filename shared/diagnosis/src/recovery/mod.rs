// SPDX-License-Identifier: Apache-2.0

//! The decisions behind `recover`: which data to restore, what that may lose, and when to refuse.

mod assess;
mod blockers;
mod candidate;
mod choices;
mod databases;
mod decision;
mod lineage;
mod logged;
mod loss;
mod membership;
mod restored;
mod retired;
#[cfg(test)]
mod simulation;
mod static_pod;
mod survey;
#[cfg(test)]
mod tests;

pub use candidate::{AppliedState, Candidate, Lineage, Log, LogPosition, Presence, Role};
pub use choices::choices;
pub use decision::{BaseData, Evidence, Source};
pub use lineage::count_unreplicated_writes;
pub use logged::logged_members;
pub use loss::{Loss, Uncertainty};
pub use static_pod::{
    ACTIVE_MANIFEST, STOPPED_MANIFEST, moved_manifest_hint, static_pod_start_command,
};
pub(crate) use static_pod::{move_manifest_away, static_pod_stop_script};
pub use survey::{DatabaseFacts, LogFacts, MemberFacts, SalvageFacts, Survey};

use crate::commands::Commands;
use crate::model::{Observation, ProcessObservation};
pub use crate::view::REVISION_BUMP;
use crate::view::majority_leader;

/// Whether a cluster at revision `new` is the recovered successor of one at revision `old` that
/// shares an address with it. A recovery adds `REVISION_BUMP` to the revision. Only half of that is
/// required, because the old cluster may have accepted writes since.
pub fn supersedes(new: i64, old: i64) -> bool {
    new >= REVISION_BUMP && new.saturating_sub(old) > REVISION_BUMP / 2
}

/// Whether a quorum is known to exist, even one that is too slow to confirm a read.
pub fn has_quorum(observation: &Observation) -> bool {
    observation.has_current_list() || majority_leader(observation).is_some()
}

/// The command that brings a stopped or paused member back.
pub fn start_command(observation: &Observation, process: &ProcessObservation) -> Option<String> {
    match process.state {
        crate::model::ProcessState::Paused => Commands(observation).unpause_command(process),
        _ => Commands(observation).start_command(process),
    }
}
