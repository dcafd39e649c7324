// SPDX-License-Identifier: Apache-2.0

//! The journal of a run. It records what the cluster and the nodes cannot show.

mod directory;
mod event;
mod history;

pub use directory::{JOURNAL, Journal, JournalError, definition_in, is_in_use, runs_directory};
pub use event::{Entry, Event, Outcome};
pub use history::{Run, load_all, parse};
