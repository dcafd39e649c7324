// SPDX-License-Identifier: Apache-2.0

//! The report for many clusters: one entry for each kubeconfig context.

use std::fmt::Write as _;

use base::human::pluralize;
use base::wrap::{TextWidth, one_line};
use cli::invocation::with_invoked_names;
use diagnosis::report::{Assessment, Verdict};
use jiff::Timestamp;
use serde::Serialize;

use crate::context::ContextReport;
use crate::json::pretty_json;
use crate::table::table;
use crate::{OutputFormat, ReportOptions, metrics};

const SCHEMA: &str = "kubectl-etcd/fleet/v1";

/// The results of all contexts, worst first.
#[derive(Debug)]
pub struct FleetReport {
    reports: Vec<ContextReport>,
    noun: &'static str,
}

impl FleetReport {
    /// Sorts the results by verdict, then by name.
    pub fn new(mut reports: Vec<ContextReport>) -> Self {
        reports.sort_by(|a, b| (a.rank(), &a.context).cmp(&(b.rank(), &b.context)));
        Self {
            reports,
            noun: "context",
        }
    }

    /// Sets what the text calls an entry.
    #[must_use]
    pub fn of(self, noun: &'static str) -> Self {
        Self { noun, ..self }
    }

    /// The verdicts, worst first. A managed control plane has none.
    pub fn verdicts(&self) -> impl Iterator<Item = Verdict> {
        self.reports.iter().filter_map(ContextReport::verdict)
    }

    /// Formats the report. A format that only suits one cluster, such as `name`, falls back to the table.
    pub fn render(&self, options: ReportOptions) -> String {
        match options.format {
            OutputFormat::Json => pretty_json(&self.document()),
            OutputFormat::Yaml => serde_saphyr::to_string(&self.document()).unwrap_or_default(),
            OutputFormat::Prometheus => metrics::encode(&self.reports, ""),
            _ if options.plain => self.plain_text(!options.no_headers),
            _ => self.table(options),
        }
    }

    fn summary(&self) -> String {
        // The reports are sorted, so those with the same verdict are adjacent.
        let groups = self.reports.chunk_by(|a, b| a.rank() == b.rank());
        let counts: Vec<_> = groups
            .map(|group| format!("{} {}", group.len(), group[0].verdict_name()))
            .collect();
        let total = pluralize(self.reports.len() as u64, self.noun);
        format!("{total}: {}", counts.join(", "))
    }

    /// Renders one row for each context, then the failed checks and the summary.
    fn table(&self, options: ReportOptions) -> String {
        let wide = options.is_wide();
        let rows: Vec<_> = self.reports.iter().map(|report| report.row(wide)).collect();
        if options.no_headers {
            return table(None, &rows);
        }
        let noun = self.noun.to_uppercase();
        let mut headers = vec![
            noun.as_str(),
            "VERDICT",
            "HEALTHY",
            "TOP FINDING",
            "DETAILS",
        ];
        headers.extend(wide.then_some("SUMMARY"));
        let mut out = table(Some(&headers), &rows);
        // The wide table already shows each error in its SUMMARY column.
        let failed = Vec::from_iter(
            self.reports
                .iter()
                .filter(|it| !wide && it.error().is_some()),
        );
        if !failed.is_empty() {
            out.push_str("\nNot checked:\n");
        }
        for report in failed {
            let text = one_line(&format!("{}: {}", report.context, report.summary()));
            let lines = TextWidth::new(options.columns).wrap(&text, 4);
            let _ = writeln!(out, "  {}", lines.join("\n    "));
        }
        // The summary comes last, because the top of a long table scrolls off the screen.
        let _ = writeln!(out, "\n{}", self.summary());
        out
    }

    fn plain_text(&self, with_summary: bool) -> String {
        let mut out = String::new();
        if with_summary {
            let _ = writeln!(out, "{}.", self.summary());
        }
        for report in &self.reports {
            let (context, summary) = (one_line(&report.context), one_line(report.summary()));
            let verdict = report.verdict_name();
            let noun = self.noun[..1].to_uppercase() + &self.noun[1..];
            let _ = writeln!(out, "{noun} {context}: {verdict}; {summary}.");
            if let Some(id) = report.top_finding_id() {
                let command = with_invoked_names(&report.command);
                let _ = writeln!(out, "Top finding: {id}.\nCommand: {command}");
            }
        }
        out
    }

    fn document(&self) -> Document<'_> {
        let entries = self.reports.iter().map(|report| Entry {
            context: &report.context,
            verdict: report.verdict_name(),
            summary: report.summary(),
            checked_at: report.checked_at,
            command: &report.command,
            error: report.error().map(|error| Failure {
                id: report.top_finding_id(),
                message: error.message(),
                causes: error.causes(),
                hints: error.hints(),
            }),
            report: report.assessment(),
        });
        let worst = self.reports.first();
        Document {
            schema: SCHEMA,
            verdict: worst.map_or("unknown", ContextReport::verdict_name),
            summary: self.summary(),
            contexts: entries.collect(),
        }
    }
}

#[derive(Serialize)]
struct Document<'a> {
    schema: &'static str,
    verdict: &'static str,
    summary: String,
    contexts: Vec<Entry<'a>>,
}

#[derive(Serialize)]
struct Entry<'a> {
    context: &'a str,
    verdict: &'static str,
    summary: &'a str,
    checked_at: Timestamp,
    command: &'a str,
    error: Option<Failure<'a>>,
    report: Option<&'a Assessment>,
}

#[derive(Serialize)]
struct Failure<'a> {
    id: Option<String>,
    message: &'a str,
    causes: &'a [String],
    hints: &'a [String],
}
