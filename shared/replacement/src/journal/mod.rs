// SPDX-License-Identifier: Apache-2.0

//! The journal: one folder per run with what the state cannot tell.

mod event;
mod folder;
mod history;

pub use event::{Entry, Event, Outcome};
pub use folder::{
    JOURNAL, Journal, JournalError, RESCUE_AFTER, RESCUE_BEFORE, definition_in, is_at_work,
    runs_folder,
};
pub use history::{HISTORY_SCHEMA, History, Run, load_all, parse};
