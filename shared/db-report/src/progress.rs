// SPDX-License-Identifier: Apache-2.0

//! Shows the progress of a check in a progress bar.

use etcd_files::{CheckPhase, Progress};
use indicatif::ProgressBar;

/// Returns a callback that shows each phase of a check in `bar`.
pub fn progress_callback(bar: &ProgressBar) -> impl Fn(Progress) + Sync {
    move |progress| match progress {
        Progress::PhaseStarted { part, bytes } => {
            bar.set_message(phase_label(part));
            bar.set_length(bytes);
            bar.set_position(0);
        }
        Progress::Bytes(bytes) => bar.inc(bytes),
    }
}

fn phase_label(part: CheckPhase) -> &'static str {
    match part {
        CheckPhase::Pages => "reading the pages",
        CheckPhase::PagesAgain => "reading the pages again, in etcd's order",
        CheckPhase::Keys => "counting the keys",
        CheckPhase::Hash => "computing the hash",
        CheckPhase::Lost => "searching for lost keys",
        CheckPhase::Readable => "comparing with the readable keys",
        CheckPhase::OlderState => "reading the state before the last commit",
        CheckPhase::Unlinked => "searching the unlinked pages",
        CheckPhase::Log => "reading the WAL",
        CheckPhase::AllPages => "searching every page",
        CheckPhase::Writing => "writing the database",
    }
}
