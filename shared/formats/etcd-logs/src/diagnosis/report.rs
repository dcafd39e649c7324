// SPDX-License-Identifier: Apache-2.0

//! Renders the diagnosis of one member's log as text.

use std::fmt::Write as _;

use base::human::pluralize;
use base::plugin::Plugin;

use super::types::{Finding, LogDiagnosis, MemberState, Verdict};
use crate::catalogue::{NO_QUORUM, Platform};
use crate::explain::wrap;
use crate::scan::{Evidence, crash_site};

/// The diagnosis as text for a terminal. `source` names the file or member.
pub fn report_text(diagnosis: &LogDiagnosis, source: &str) -> String {
    let mut out = String::new();
    write_headline(&mut out, diagnosis, source);
    match &diagnosis.cause {
        Some(cause) => write_finding(&mut out, cause, crash_site(&diagnosis.panics)),
        None if diagnosis.verdict == Verdict::Sound => {
            out.push_str("\nThe log shows no current problem.\n")
        }
        None => {}
    }
    write_finding_list(&mut out, "Related symptoms:", &diagnosis.symptoms);
    for other in &diagnosis.others {
        write_finding(&mut out, other, /* crashed_function */ None);
    }
    write_finding_list(&mut out, "Minor findings:", &diagnosis.noted);
    write_finding_list(&mut out, "Earlier in the log:", &diagnosis.earlier);
    for note in &diagnosis.notes {
        let _ = writeln!(out, "\n{}\n    {}", wrap(&note.text, ""), note.command);
    }
    // `explain` has no entry for an error that the catalogue lacks (`unlisted-`), and it advises
    // commands that do not work for a StatefulSet or an operator (`Workload`).
    if let Some(cause) = &diagnosis.cause
        && !cause.id.starts_with("unlisted-")
        && diagnosis.window.stats.platform != Some(Platform::Workload)
    {
        let command = Plugin::Health.line(&format!("explain {}", cause.id));
        let _ = writeln!(out, "\nFor details, run:\n    {command}");
    }
    out
}

/// Writes the verdict, the member's identity, the extent of the log and the member's final state.
fn write_headline(out: &mut String, diagnosis: &LogDiagnosis, source: &str) {
    let verdict = match diagnosis.verdict {
        Verdict::Sound => "sound",
        Verdict::Unknown => "unknown",
        Verdict::Warning => "warning",
        Verdict::Damaged => "damaged",
    };
    let _ = writeln!(out, "{source}: {verdict}");
    let identity = &diagnosis.identity;
    let identity_parts: Vec<String> = [
        ("member", &identity.name),
        ("ID", &identity.member_id),
        ("cluster", &identity.cluster_id),
        ("etcd", &identity.version),
    ]
    .into_iter()
    .filter_map(|(name, value)| Some(format!("{name} {}", value.as_ref()?)))
    .collect();
    if !identity_parts.is_empty() {
        let _ = writeln!(out, "  {}", identity_parts.join(", "));
    }
    let stats = &diagnosis.window.stats;
    let lines = pluralize(stats.recognized_lines + stats.unrecognized_lines, "line");
    let _ = write!(out, "  recognized {} of {lines}", stats.recognized_lines);
    if let (Some(first), Some(last)) = (stats.first_time, stats.last_time) {
        let _ = write!(out, ", from {first:.0} to {last:.0}");
    }
    out.push_str("\n  ");
    if stats.starts > 0 {
        let starts = pluralize(stats.starts, "start");
        let _ = write!(out, "{starts}, {}; ", pluralize(stats.crashes, "failure"));
    }

    let has_no_quorum = diagnosis.current_findings().any(|it| it.id == NO_QUORUM);
    let state = match (&diagnosis.exit, diagnosis.state) {
        (Some(exit), _) => &exit.text,
        (None, _) if has_no_quorum => {
            "the member was not in contact with a leader at the end of the log"
        }
        (None, MemberState::Serving) => "etcd was serving clients at the end of the log",
        (None, MemberState::Starting) => "the log does not show that etcd began to serve clients",
        (None, _) => "the log shows no start or exit",
    };
    let _ = writeln!(out, "{state}");
    // Print the exit line, unless the report quotes the same line for the cause.
    let cause_line = diagnosis.cause.as_ref().map(|cause| &cause.first.text);
    if let Some(exit) = &diagnosis.exit
        && let Some(evidence) = &exit.evidence
        && cause_line != Some(&evidence.text)
    {
        let _ = writeln!(out, "  {}: {}", location(evidence), evidence.text);
    }
    if diagnosis.window.restarting {
        out.push_str("  the log ends during a restart, so this report covers the previous run\n");
    }
}

fn write_finding(out: &mut String, finding: &Finding, crashed_function: Option<&String>) {
    let _ = writeln!(out, "\n{}", title(finding));
    // The first line usually says more than the lines that follow from it.
    let first = &finding.first;
    let _ = writeln!(out, "  {}: {}", location(first), first.text);
    if let Some(crashed_function) = crashed_function {
        let _ = writeln!(out, "  in {crashed_function}");
    }
    if finding.count > 1 {
        let last = location(&finding.last);
        let _ = write!(out, "  seen {} times, last at {last}", finding.count);
        if finding.peers.len() > 1 {
            let _ = write!(out, ", for peers {}", finding.peers.join(", "));
        }
        out.push('\n');
    }
    let _ = writeln!(
        out,
        "\n{}",
        wrap(&finding.further.after(&finding.remedy), "  ")
    );
    if let Some(command) = &finding.command {
        let _ = writeln!(out, "    {command}");
    }
}

fn write_finding_list(out: &mut String, heading: &str, findings: &[Finding]) {
    if !findings.is_empty() {
        let _ = writeln!(out, "\n{heading}");
    }
    for finding in findings {
        let (times, last) = (pluralize(finding.count, "time"), location(&finding.last));
        let _ = writeln!(out, "  {} ({times}, last at {last})", title(finding));
    }
}

fn title(finding: &Finding) -> String {
    let severity = finding.severity.name();
    format!("{severity} [{}] {}", finding.id, finding.cause)
}

fn location(evidence: &Evidence) -> String {
    match &evidence.file {
        Some(file) => format!("{file}:{}", evidence.line),
        None => format!("line {}", evidence.line),
    }
}
