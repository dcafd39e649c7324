// SPDX-License-Identifier: Apache-2.0

//! Building blocks for the repair scripts that are printed for the user to run on a member's machine.

use base::shell::quote;
use planner::script::bash;

use crate::view::{ClusterView, MemberView};

impl ClusterView<'_> {
    /// Returns the timestamped suffix of the backup that a script makes before it changes a file.
    pub(crate) fn backup_suffix(&self) -> String {
        format!(".before-{}", self.now().strftime("%Y%m%dT%H%M%SZ"))
    }

    /// The suffix of a file that has not been verified yet.
    pub(crate) fn temporary_suffix(&self) -> String {
        format!(".new-{}", self.now().strftime("%Y%m%dT%H%M%SZ"))
    }

    /// Builds a script that runs as root on a member's machine, and stops at the first command that fails.
    pub(crate) fn script_on_member(&self, member: &MemberView<'_>, commands: &[String]) -> String {
        self.commands().on_member(member.observed, &bash(commands))
    }

    /// Returns a script line that copies `path`. A second run keeps the copy from the first.
    pub(crate) fn backup_file_command(&self, path: &str) -> String {
        let copy = quote(&format!("{path}{}", self.backup_suffix()));
        format!("test -e {copy} || cp -aH {} {copy}", quote(path))
    }

    /// The same for a directory. With `-H`, the `cp` of uutils 0.13 cannot copy one that is a link.
    pub(crate) fn backup_directory_command(&self, path: &str) -> String {
        let copy = quote(&format!("{path}{}", self.backup_suffix()));
        format!("test -e {copy} || cp -a {}/. {copy}", quote(path))
    }
}
