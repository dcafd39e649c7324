// SPDX-License-Identifier: Apache-2.0

//! The journal of a run. It records what the cluster and the nodes cannot show.

mod choices;
mod directory;
mod event;
mod history;
mod kind;
mod location;
mod step_id;
mod unfinished;

pub use choices::Choices;
pub use directory::{JOURNAL_FILE, Journal, JournalError, is_in_use, load_json};
pub use event::{Entry, Event, Outcome};
pub use history::{Run, load_runs, parse};
pub use kind::Kind;
pub use location::directory_with;
pub use location::runs_directory;
pub use step_id::StepId;
pub use unfinished::unfinished_runs;
