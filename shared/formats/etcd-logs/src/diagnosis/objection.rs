// SPDX-License-Identifier: Apache-2.0

//! Withdraws the catalogue's advice to replace a member if the saved input speaks against that.

use base::plugin::Plugin;

use super::types::{Finding, LogDiagnosis};
use crate::catalogue::{Catalogue, Signature};
use crate::scan::{Hit, Scan};

/// Why a member should not be replaced.
#[derive(Clone, Copy)]
pub(super) enum Objection {
    /// The message says that a file could not be used, but not that it is damaged.
    UnknownReason,
    /// A replacement copies the data from another member.
    OnlyVoter,
    NoQuorum,
}

impl Objection {
    pub(super) fn in_log(signature: &Signature, hit: &Hit, scan: &Scan) -> Option<Self> {
        let is_only_voter = match (scan.voters.as_slice(), &scan.identity.member_id) {
            ([voter], Some(id)) => u64::from_str_radix(id, 16) == Ok(*voter),
            (voters, _) => voters.len() == 1,
        };
        if !advises_replacement(signature) {
            None
        } else if signature.is_about_files() && hit.lacks_reason {
            Some(Self::UnknownReason)
        } else {
            // A member with a wrong identity may have formed a cluster of its own by mistake.
            (is_only_voter && !signature.is_about_identity()).then_some(Self::OnlyVoter)
        }
    }

    pub(super) fn replace_advice(self, finding: &mut Finding) {
        let recover = Plugin::Replace.line("recover --dry-run");
        let (remedy, command) = match self {
            Self::UnknownReason => (
                "This does not show that the data is damaged. Keep the data directory, correct what \
                 the complete error names, and check the files.",
                Plugin::Health.line("db DATA_DIR"),
            ),
            Self::OnlyVoter => (
                "The log lists no other voting member, so do not replace this one. Keep its data \
                 directory, and recover it from its own files or from a backup.",
                recover,
            ),
            Self::NoQuorum => (
                "A member cannot be replaced without a quorum. Keep its data directory, and restore \
                 the quorum first.",
                recover,
            ),
        };
        remedy.clone_into(&mut finding.remedy);
        finding.further.without_quorum = None;
        // The plugins have no command for some platforms.
        if let Some(known) = &mut finding.command {
            *known = command;
        }
    }
}

fn advises_replacement(signature: &Signature) -> bool {
    signature.needs_new_data() || signature.id == "corrupt-cluster"
}

impl Catalogue {
    /// Withdraws the advice to replace the member. Call it if the saved input shows a lost quorum.
    pub fn assume_lost_quorum(&self, diagnosis: &mut LogDiagnosis) {
        let node = Plugin::Replace.line("node ");
        for finding in diagnosis.current_findings_mut() {
            if self.get(&finding.id).is_some_and(advises_replacement)
                && (finding.command.as_ref()).is_none_or(|it| it.starts_with(&node))
            {
                Objection::NoQuorum.replace_advice(finding);
            }
        }
    }
}
