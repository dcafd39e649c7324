// SPDX-License-Identifier: Apache-2.0

//! The decisions behind `recover`: which data to restore, what that may lose, and when to refuse.

mod access;
mod assess;
mod blockers;
mod candidate;
mod choices;
pub mod containment;
mod databases;
mod decision;
pub mod fit;
pub mod gate;
mod lineage;
mod logged;
mod loss;
mod membership;
pub mod nodes;
mod restored;
mod retired;
#[cfg(test)]
mod simulation;
mod survey;
#[cfg(test)]
mod tests;

pub use access::{Access, CertificateLogin};
pub use candidate::{AppliedState, Candidate, Lineage, Log, LogPosition, Presence, Role};
pub use choices::choices;
pub use decision::{BaseData, Evidence, Source};

pub use logged::{logged_members, members_in_changes};
pub use loss::{Loss, Uncertainty};
pub use survey::{DatabaseFacts, LogFacts, MemberFacts, SalvageFacts, Survey};

use model::REVISION_BUMP;

/// Whether a cluster at revision `new` is the recovered successor of one at revision `old` that
/// shares an address with it. A recovery adds `REVISION_BUMP` to the revision. Only half of that is
/// required, because the old cluster may have accepted writes since.
pub fn supersedes(new: i64, old: i64) -> bool {
    new >= REVISION_BUMP && new.saturating_sub(old) > REVISION_BUMP / 2
}
