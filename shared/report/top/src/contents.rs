// SPDX-License-Identifier: Apache-2.0

//! Condenses a `top` report for the health check and `defrag`, whose advice for a full quota depends on how
//! much is current data and how much is history.

use model::Contents;

use crate::{Cause, Report, Source};

impl Report {
    /// Summarizes the report. `flags`, with which the user reached the cluster, are added to the commands.
    pub fn contents(&self, flags: &[String]) -> Contents {
        // The text is also shown after a defragmentation, so omit free pages if there is another cause.
        let conclusions = || {
            self.conclusions()
                .filter(|it| it.kind != Cause::FreePages || self.other_conclusions.is_empty())
        };
        // A running member does not show the history of deleted keys, which a compaction also discards. It
        // counts as `other_bytes`, so if those are large, the size of the history is unknown.
        let may_hide_history = self.source != Source::File
            && self.other_bytes > self.current_bytes.map(|bytes| bytes / 2);
        Contents {
            current_bytes: self.current_bytes,
            history_bytes: self.history_bytes.filter(|_| !may_hide_history),
            text: Vec::from_iter(conclusions().map(|conclusion| conclusion.text.as_str()))
                .join(" "),
            delete: conclusions()
                .flat_map(|conclusion| self.delete_commands(conclusion, flags))
                .collect(),
        }
    }
}
