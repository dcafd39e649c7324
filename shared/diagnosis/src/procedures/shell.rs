// SPDX-License-Identifier: Apache-2.0

//! The parts that the scripts have in common.

use base::shell::quote;

use crate::view::{ClusterView, MemberView};

impl ClusterView<'_> {
    /// The suffix of the copies that these commands keep.
    pub(crate) fn backup_suffix(&self) -> String {
        format!(".before-{}", self.now().strftime("%Y%m%dT%H%M%SZ"))
    }

    /// Runs commands as root on a member's machine, and stops at the first that fails.
    pub(crate) fn script(&self, member: &MemberView<'_>, commands: &[String]) -> String {
        let script = format!("bash -ec {}", quote(&commands.join("; ")));
        self.commands().on_member(member.seen, &script)
    }
}
