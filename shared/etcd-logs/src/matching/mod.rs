// SPDX-License-Identifier: Apache-2.0

//! Finds the catalogue's texts in lines.

mod pattern;
mod prefilter;

pub(crate) use pattern::{Capture, MAX_SEARCHED_BYTES};
pub use pattern::{Pattern, PatternError};
pub(crate) use prefilter::{Occurrence, Prefilter};
