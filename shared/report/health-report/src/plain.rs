// SPDX-License-Identifier: Apache-2.0

//! The `--plain` health report, which has sentences instead of tables.

use std::fmt::Write as _;

use cli::invocation::with_invoked_names;
use diagnosis::report::{Assessment, Severity};
use diagnosis::rules::{Cause, brief};
use planner::Remedy;

use super::text::{access_summary, further_reading, notes, skipped_check_sentences};
use super::{ReportOptions, columns};

/// Renders the report for a screen reader (`--plain`), with one self-contained sentence for each fact.
pub fn render_plain(assessment: &Assessment, options: ReportOptions) -> String {
    let (wide, headers) = (options.is_wide(), !options.no_headers);
    let (briefing, mut out) = (brief(assessment, options.scope()), String::new());
    if headers {
        let (verdict, state) = (assessment.verdict, &briefing.state);
        let _ = writeln!(out, "Verdict: {verdict}. {state}.");
        out.extend(
            briefing
                .headline
                .iter()
                .map(|causes| format!("Cause: {causes}.\n")),
        );
        let _ = writeln!(out, "{}", access_summary(assessment));
        for note in notes(assessment) {
            let _ = writeln!(out, "Note: {note}.");
        }
        for sentence in skipped_check_sentences(assessment) {
            let _ = writeln!(out, "{sentence}");
        }
    }
    let extra_names = if wide { columns::WIDE_HEADERS } else { &[] };
    let names = columns::DEFAULT_HEADERS.iter().chain(extra_names);
    let names: Vec<String> = names.map(|name| name.to_lowercase()).collect();
    for row in columns::rows(assessment, wide) {
        let mut cells = row
            .iter()
            .map(|cell| anstream::adapter::strip_str(cell).to_string());
        let member = cells.next().unwrap_or_default();
        let status = cells.next().unwrap_or_default().to_lowercase();
        let facts: Vec<String> = names
            .iter()
            .skip(2) // The member and its status are already taken.
            .zip(cells)
            .filter(|(_, cell)| !matches!(cell.as_str(), "" | "<unknown>" | "<none>"))
            .map(|(name, cell)| format!(", {name} {cell}"))
            .collect();
        let _ = writeln!(out, "Member {member}: {status}{}.", facts.concat());
    }
    let count = briefing.causes.len();
    if headers {
        let _ = writeln!(out, "Findings: {count}.");
    }
    for (number, cause) in (1..).zip(&briefing.causes) {
        write_finding(&mut out, number, count, cause, options);
    }
    if let Some(others) = briefing.describe_other_findings(assessment) {
        let _ = writeln!(out, "{others}");
    }
    out + &super::plan::steps_and_command(&briefing, options)
}

/// Writes finding `number` of `count`.
fn write_finding(
    out: &mut String,
    number: usize,
    count: usize,
    cause: &Cause,
    options: ReportOptions,
) {
    let finding = &cause.finding;
    let _ = writeln!(
        out,
        "Finding {number} of {count}, {}, {}. Id {}.",
        finding.severity,
        cause.sentence(),
        finding.id
    );
    for evidence in finding.evidence.iter().take(options.evidence_limit()) {
        let text = evidence.text.trim_end();
        let _ = writeln!(out, "Evidence, from {}: {text}", evidence.source);
    }
    let _ = writeln!(out, "Cause: {}", finding.cause);
    if finding.severity == Severity::Info {
        let _ = writeln!(out, "Remedy: {}", with_invoked_names(&finding.remedy.text));
        write_plain_commands(out, &finding.remedy);
    }
    if options.is_wide() && !finding.symptoms.is_empty() {
        let _ = writeln!(out, "Related findings: {}.", finding.symptoms.join(", "));
    }
    if options.is_wide() && !finding.reference.is_empty() {
        let _ = writeln!(out, "Reference: {}", further_reading(finding));
    }
}

pub(super) fn write_plain_commands(out: &mut String, remedy: &Remedy) {
    let choices = &remedy.choices;
    if !choices.is_empty() {
        let _ = writeln!(out, "Follow only one of these choices.");
    }
    for (letter, choice) in ('A'..).zip(choices) {
        let text = choice.text();
        let _ = writeln!(out, "Choice {letter}: {}", with_invoked_names(&text));
        out.extend(
            choice
                .details
                .iter()
                .map(|line| format!("{}\n", line.trim_start())),
        );
        for command in choice.shown_commands() {
            let command = with_invoked_names(command);
            let _ = writeln!(out, "Command for choice {letter}: {command}");
        }
    }
    if choices.is_empty() {
        for command in &remedy.commands {
            let _ = writeln!(out, "Command: {}", with_invoked_names(command));
        }
    }
    out.extend(
        remedy
            .caveat
            .iter()
            .map(|caveat| format!("Note: {caveat}\n")),
    );
}
