// SPDX-License-Identifier: Apache-2.0

//! Reads logs as people save them, in one pass and in bounded memory.
//!
//! ```text
//! bytes → input → layout → export → wrapper → timeline (one per label) → members
//! ```

mod export;
mod file;
mod input;
mod json_export;
mod layout;
mod members;
mod segment;
mod timeline;

pub use input::BlockFilter;
pub use members::{LogFile, MemberLog, SavedLogs};
