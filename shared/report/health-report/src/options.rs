// SPDX-License-Identifier: Apache-2.0

//! The output formats and options of the health report.

use clap::ValueEnum;
use diagnosis::rules::Scope;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum OutputFormat {
    /// The members, the causes and the next command
    #[default]
    #[value(alias = "text")]
    Table,
    /// More columns, all findings and evidence, and the command of each step
    Wide,
    /// The full report as JSON
    Json,
    /// The full report as YAML
    Yaml,
    /// Metrics for node_exporter's textfile collector
    Prometheus,
    /// Only the member names
    Name,
    /// The format of `kubectl get componentstatus`, with member names
    #[value(name = "componentstatus", alias = "cs")]
    ComponentStatus,
    /// The format of `kubectl get componentstatus -o json`
    #[value(name = "componentstatus-json")]
    ComponentStatusJson,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct ReportOptions {
    pub format: OutputFormat,
    /// Leave out headers and the summary above the table.
    pub no_headers: bool,
    /// The terminal's width, or `None` if the output is not a terminal.
    pub columns: Option<usize>,
    /// Sentences instead of columns.
    pub plain: bool,
    /// Show all evidence in full, as `-o wide` does.
    pub all_evidence: bool,
}

impl ReportOptions {
    pub(crate) fn is_wide(self) -> bool {
        self.format == OutputFormat::Wide
    }

    pub fn scope(self) -> Scope {
        if self.is_wide() {
            Scope::Everything
        } else {
            Scope::Essential
        }
    }

    /// How many lines of evidence a finding shows at most.
    pub(crate) fn evidence_limit(self) -> usize {
        let shows_all = self.all_evidence || self.is_wide();
        if shows_all { usize::MAX } else { 3 }
    }
}
