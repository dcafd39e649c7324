// SPDX-License-Identifier: Apache-2.0

//! Renders the assessment of one cluster ([`render`]) or of many ([`FleetReport`]) in each output format.

mod backup_metrics;
mod columns;
mod component_status;
mod context;
mod fleet;
mod format;
mod json;
mod metrics;
mod options;
mod plain;
mod plan;
mod preflight;
mod table;
mod text;
mod upgrade;

pub use backup_metrics::{LastBackup, backup_metrics};
pub use context::{ContextReport, Outcome};
pub use fleet::FleetReport;
pub use format::{render, yaml};
pub use json::pretty_json;
pub use metrics::encode as health_metrics;
pub use options::{OutputFormat, ReportOptions};
pub use plan::render_steps;
pub use preflight::{preflight_metrics, render_preflight};
pub use table::table;
pub use text::verdict_line;
pub use upgrade::render_upgrade;
