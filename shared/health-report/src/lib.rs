// SPDX-License-Identifier: Apache-2.0

//! The report: an assessment as text, table, JSON, metrics or names.

mod columns;
mod component_status;
mod fleet;
mod format;
mod json;
mod metrics;
mod plain;
mod table;
mod text;
mod wrap;

pub use fleet::{ContextReport, FleetReport, Outcome};
pub use format::{OutputFormat, ReportOptions, render};
pub use json::{pretty_json, to_json};
pub use table::table;
