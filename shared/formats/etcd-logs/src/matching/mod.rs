// SPDX-License-Identifier: Apache-2.0

//! Finds known messages in log lines. `prefilter` quickly selects the patterns to try, and `pattern` matches.

mod pattern;
mod prefilter;

pub(crate) use pattern::{Capture, MAX_SEARCHED_BYTES};
pub use pattern::{Pattern, PatternError};
pub(crate) use prefilter::{Occurrence, Prefilter};
