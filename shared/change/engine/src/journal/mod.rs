// SPDX-License-Identifier: Apache-2.0

//! The journal of a run. It records what the cluster and the nodes cannot show.

mod directory;
mod event;
mod history;
mod location;
mod unfinished;

pub use directory::{JOURNAL_FILE, Journal, JournalError, is_in_use, load_definition};
pub use event::{Entry, Event, Outcome};
pub use history::{Run, load_runs, parse};
pub(crate) use location::directory_with;
pub use location::runs_directory;
pub use unfinished::{ended_run_of, unfinished_runs};
