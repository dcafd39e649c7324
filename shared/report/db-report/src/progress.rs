// SPDX-License-Identifier: Apache-2.0

//! Shows the progress of a check in a progress bar.

use etcd_files::{CheckPhase, Progress};
use indicatif::ProgressBar;

/// Returns a callback that shows each phase of a check in `bar`.
pub fn progress_callback(bar: &ProgressBar) -> impl Fn(Progress) + Sync {
    move |progress| match progress {
        Progress::PhaseStarted { phase, bytes } => {
            bar.set_message(phase_label(phase));
            bar.set_length(bytes);
            bar.set_position(0);
        }
        Progress::Bytes(bytes) => bar.inc(bytes),
    }
}

fn phase_label(phase: CheckPhase) -> &'static str {
    match phase {
        CheckPhase::Pages => "reading the pages",
        CheckPhase::PagesAgain => "reading the pages again, in etcd's order",
        CheckPhase::Keys => "counting the keys",
        CheckPhase::Hash => "computing the hash",
        CheckPhase::FindLostCopies => "searching for lost keys",
        CheckPhase::CompareCopies => "comparing with the readable keys",
        CheckPhase::OlderState => "reading the state before the last commit",
        CheckPhase::FindMissingRevisions => "searching the unlinked pages",
        CheckPhase::Log => "reading the WAL",
        CheckPhase::AllPages => "searching every page",
        CheckPhase::Writing => "writing the database",
    }
}
