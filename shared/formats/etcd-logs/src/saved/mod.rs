// SPDX-License-Identifier: Apache-2.0

//! Reads logs as people save them, in one pass and in bounded memory.
//!
//! `file` runs the stages for one file: `input` decodes the bytes, `layout` detects a terminal's line breaks,
//! `export` and `json_export` unpack structured exports, and `timeline` scans the lines in time order.
//! `segment` then joins each member's parts across files, and `members` diagnoses them.

mod clues;
mod compose;
mod export;
mod file;
mod foreign;
mod input;
mod json_export;
mod kills;
mod layout;
mod members;
mod node_events;
mod section;
mod segment;
mod timeline;
mod unit_status;

pub use input::BlockFilter;
pub use members::{LogFile, MemberLog, SavedLogs};
pub use section::Section;
