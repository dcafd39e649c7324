// SPDX-License-Identifier: Apache-2.0

//! The report: an assessment as text, table, JSON, metrics or names.

mod columns;
mod component_status;
mod context;
mod fleet;
mod format;
mod json;
mod metrics;
mod options;
mod plain;
mod table;
mod text;

pub use context::{ContextReport, Outcome};
pub use fleet::FleetReport;
pub use format::render;
pub use json::pretty_json;
pub use options::{OutputFormat, ReportOptions};
pub use table::table;
