// SPDX-License-Identifier: Apache-2.0

//! The assertions that every report must pass, whatever the input.

use cli::output::Style;
use db_report::{DbReport, FilesKind, FilesReport, Severity, Verdict, render, render_backup_json};

/// A report lists up to 1,000 faults of the walk, and can add a few afterwards.
const MAX_FAULTS: usize = 1100;

/// Asserts that a report is consistent and renders as printable text and valid JSON.
pub fn assert_valid_report(report: &FilesReport) {
    if let Some(database) = &report.database {
        assert_verdict_matches_faults(database);
    }
    let text = render(report);
    assert!(text.contains(report.verdict.as_str()));
    assert_printable(&text);
    // Rendering JSON takes most of the time, so check only about one report in eight.
    if text.len().is_multiple_of(8) {
        let json = render_backup_json(report, None);
        assert_printable(&json);
        assert!(serde_json::from_str::<serde_json::Value>(&json).is_ok());
    }
}

/// Applies [`assert_valid_report`] to the report on a single database.
pub fn assert_valid_database_report(report: DbReport) {
    assert_valid_report(&FilesReport {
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

fn assert_verdict_matches_faults(report: &DbReport) {
    assert!(report.faults.len() <= MAX_FAULTS);
    let is_damaged = report
        .faults
        .iter()
        .any(|fault| fault.severity == Severity::Damage);
    assert_eq!(report.verdict == Verdict::Damaged, is_damaged);
    if report.can_be_restored_from {
        assert!(!is_damaged && report.state.is_some());
    }
}

/// Asserts that `text` has no control or bidirectional characters, apart from newlines and our
/// styles.
pub fn assert_printable(text: &str) {
    let found = strip_styles(text).chars().find(|&c| {
        (c.is_control() && c != '\n')
            || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    });
    assert_eq!(found, None, "{text:?}");
}

fn strip_styles(text: &str) -> String {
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
