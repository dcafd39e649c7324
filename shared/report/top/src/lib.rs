// SPDX-License-Identifier: Apache-2.0

//! Finds out what fills an etcd database and who writes to it. `docs/development/design/plan.md` has the method.
//!
//! A file, a member's keys or an API server's metrics become a [`Report`], which holds no stored value.

mod api_metrics;
mod conclusion;
mod contents;
mod file;
mod keys;
mod kubectl;
mod metadata;
mod pager;
mod report;
mod revisions;
mod table;
mod tally;
#[cfg(test)]
mod tests;
mod text;
mod votes;

pub use api_metrics::from_api_metrics;
pub use file::{read_and_check_file, read_file, tally_database};
pub use pager::{Page, PageLimits, Pager};
pub use report::{Cause, Conclusion, KeyGroupUsage, Object, Rates, Report, Resource, Source};
pub use tally::{Change, KeyUsage, Tally};
pub use text::render;
