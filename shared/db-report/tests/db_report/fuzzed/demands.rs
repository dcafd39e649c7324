// SPDX-License-Identifier: Apache-2.0

use cli::output::Style;
use db_report::{DbReport, FilesKind, FilesReport, Severity, Verdict, render, render_json};

/// Faults told in full are capped.
const MOST_FAULTS: usize = 1100;

/// Holds a report on any files against what a user relies on.
pub fn of_files(report: &FilesReport) {
    if let Some(database) = &report.database {
        of_verdict(database);
    }
    let text = render(report);
    assert!(text.contains(report.verdict.word()));
    assert_printable(&text);
    // It is long and takes most of the time, so not of each.
    if text.len().is_multiple_of(8) {
        let json = render_json(report);
        assert_printable(&json);
        assert!(serde_json::from_str::<serde_json::Value>(&json).is_ok());
    }
}

/// The same for a database alone.
pub fn of_database(report: DbReport) {
    of_files(&FilesReport {
        path: "db".to_owned(),
        changed: Vec::new(),
        files: FilesKind::Database,
        verdict: report.verdict,
        database: Some(report),
        wal: None,
        raft_snapshots: Vec::new(),
        faults: Vec::new(),
    });
}

fn of_verdict(report: &DbReport) {
    assert!(report.faults.len() <= MOST_FAULTS);
    let is_damaged = report
        .faults
        .iter()
        .any(|fault| fault.severity == Severity::Damage);
    assert_eq!(report.verdict == Verdict::Damaged, is_damaged);
    if report.can_be_restored_from {
        assert!(!is_damaged && report.state.is_some());
    }
}

/// Fails when a text could steer a terminal by anything but our own styles.
pub fn assert_printable(text: &str) {
    let found = unstyled(text).chars().find(|&c| {
        (c.is_control() && c != '\n')
            || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    });
    assert_eq!(found, None, "{text:?}");
}

fn unstyled(text: &str) -> String {
    let styles = [
        Style::Good,
        Style::Warning,
        Style::Bad,
        Style::Heading,
        Style::Dim,
    ];
    styles.iter().fold(text.to_owned(), |text, style| {
        let ansi = style.ansi();
        text.replace(&format!("{ansi}"), "")
            .replace(&format!("{ansi:#}"), "")
    })
}
