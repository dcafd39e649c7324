// SPDX-License-Identifier: Apache-2.0

//! Shows the progress of a check in a progress bar.

use etcd_files::{Part, Progress};
use indicatif::ProgressBar;

/// Returns a callback that shows each phase of a check in `bar`.
pub fn follow(bar: &ProgressBar) -> impl Fn(Progress) + Sync {
    move |progress| match progress {
        Progress::Begins { part, bytes } => {
            bar.set_message(phase_label(part));
            bar.set_length(bytes);
            bar.set_position(0);
        }
        Progress::Bytes(bytes) => bar.inc(bytes),
    }
}

fn phase_label(part: Part) -> &'static str {
    match part {
        Part::Pages => "reading the pages",
        Part::PagesAgain => "reading the pages again, in etcd's order",
        Part::Keys => "counting the keys",
        Part::Hash => "computing the hash",
        Part::Lost => "searching for lost keys",
        Part::Readable => "comparing with the readable keys",
        Part::OlderState => "reading the state before the last commit",
        Part::Unlinked => "searching the unlinked pages",
        Part::Log => "reading the WAL",
        Part::AllPages => "searching every page",
        Part::Writing => "writing the database",
    }
}
