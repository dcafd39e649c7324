// SPDX-License-Identifier: Apache-2.0

//! Renders the check of etcd's files as JSON.

use etcd_files::FilesReport;
use serde::Serialize;

use super::next::next_steps;
use crate::BackupFacts;
use base::terminal::printable_json;

/// The name and version of the JSON; fields are added under the same version, never changed.
const SCHEMA: &str = "kubectl-etcd-health/db/v1";

/// What `kubectl etcd-health db PATH -o json` prints.
#[derive(Serialize)]
struct JsonReport<'a> {
    schema: &'static str,
    #[serde(flatten)]
    report: &'a FilesReport,
    #[serde(skip_serializing_if = "Option::is_none")]
    backup: Option<&'a BackupFacts<'a>>,
    next_steps: Vec<String>,
}

/// The report as JSON, fields in a fixed order.
pub fn render_backup_json(report: &FilesReport, backup: Option<&BackupFacts<'_>>) -> String {
    let document = JsonReport {
        backup,
        schema: SCHEMA,
        report,
        next_steps: next_steps(report),
    };
    printable_json(&serde_json::to_string_pretty(&document).unwrap_or_default())
}
