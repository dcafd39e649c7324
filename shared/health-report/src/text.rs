// SPDX-License-Identifier: Apache-2.0

use std::collections::BTreeSet;
use std::fmt::Write as _;

use base::wrap::{Room, one_line};
use cli::invocation::with_invoked_names;
use cli::output::Style;
use diagnosis::model::{Assessment, Choice, Evidence, Finding, ListSource, Severity, Verdict};
use diagnosis::rules::grouped;
use diagnosis::script::indented;

use super::table::table;
use super::{ReportOptions, columns};

/// What precedes a line of evidence.
const GUTTER: &str = "   | ";

/// Renders the verdict, the members and then the findings, most severe first.
pub fn text(assessment: &Assessment, options: ReportOptions) -> String {
    let (wide, headers) = (options.is_wide(), !options.no_headers);
    let room = Room::of(options.columns);
    let mut out = String::new();
    if headers {
        out.push_str(&verdict_header(assessment, room));
        out.push('\n');
    }
    out.push_str(&member_table(assessment, wide, headers, room));
    // Informational findings must not push important ones off the screen.
    let (notable, minor): (Vec<_>, Vec<_>) = assessment
        .findings
        .iter()
        .partition(|finding| wide || finding.severity > Severity::Info);
    for (index, group) in grouped(notable).iter().enumerate() {
        let finding = group.merged();
        out.push('\n');
        out.push_str(&title(index + 1, &group.subject(), &finding, room));
        out.push_str(&body(&finding, options));
    }
    let skipped: Vec<_> = skipped(assessment).filter(|_| headers).collect();
    if !skipped.is_empty() || !assessment.findings.is_empty() {
        out.push('\n');
    }
    for sentence in &skipped {
        write_dim(&mut out, sentence, room);
    }
    let Some(top) = assessment.findings.first() else {
        return out;
    };
    if !minor.is_empty() {
        let ids: BTreeSet<_> = minor.iter().map(|finding| finding.id.as_str()).collect();
        write_dim(
            &mut out,
            &format!("Informational findings: {}", Vec::from_iter(ids).join(", ")),
            room,
        );
    }
    let more = if wide {
        ""
    } else {
        "For all details, add `-o wide`. "
    };
    write_dim(
        &mut out,
        &format!("{more}For background on a finding, run:"),
        room,
    );
    let explain = format!("  kubectl etcd-health explain {}", top.id);
    let _ = writeln!(out, "{}", Style::Dim.paint(with_invoked_names(&explain)));
    out
}

/// Renders the member table. A narrow terminal omits the least important columns, except with `-o
/// wide`.
fn member_table(assessment: &Assessment, wide: bool, headers: bool, room: Room) -> String {
    let mut names = columns::NARROW.to_vec();
    if wide {
        names.extend(columns::WIDE);
    }
    let mut rows = columns::rows(assessment, wide);
    let mut spare = columns::SPARE.iter();
    loop {
        let table = table(headers.then_some(names.as_slice()), &rows);
        let fits = table
            .lines()
            .map(|line| anstream::adapter::strip_str(line).to_string())
            .all(|line| room.takes(line.chars().count()));
        let next = spare.next().filter(|_| !fits && !wide);
        let Some(at) = next.and_then(|name| names.iter().position(|n| n == name)) else {
            return table;
        };
        names.remove(at);
        for row in &mut rows {
            row.remove(at);
        }
    }
}

pub(super) fn verdict_style(verdict: Verdict) -> Style {
    match verdict {
        Verdict::Healthy => Style::Good,
        Verdict::Warning | Verdict::Unknown => Style::Warning,
        Verdict::Degraded | Verdict::QuorumLost => Style::Bad,
    }
}

fn verdict_header(assessment: &Assessment, room: Room) -> String {
    let verdict = assessment.verdict;
    let style = verdict_style(verdict);
    let word = verdict.to_string().to_uppercase();
    let indent = word.chars().count() + 2;
    let summary = room.lines(&assessment.summary, indent);
    let summary = summary.join(&format!("\n{:indent$}", ""));
    let mut out = format!("{}  {summary}\n", style.paint(word));
    write_dim(&mut out, &reached(assessment), room);
    for note in notes(assessment) {
        write_dim(&mut out, &format!("note: {note}"), room);
    }
    out
}

/// Which cluster it is and how it was reached.
pub(super) fn reached(assessment: &Assessment) -> String {
    let seen = &assessment.observation;
    let cluster = seen.cluster_id.map(|id| format!(" cluster {id}"));
    let mut facts = vec![format!(
        "Checked{} via {} ({})",
        cluster.unwrap_or_default(),
        seen.access.via,
        seen.access.source
    )];
    if let Some(kubernetes) = &seen.kubernetes {
        let context = kubernetes
            .context
            .as_deref()
            .map(|c| format!(" for context {c}"))
            .unwrap_or_default();
        facts.push(match &kubernetes.reachable {
            Some(Ok(())) => format!("The API server{context} is reachable"),
            Some(Err(_)) => format!("The API server {} is unreachable", kubernetes.server),
            None => format!("The API server {} was not contacted", kubernetes.server),
        });
    }
    facts.join(". ") + "."
}

/// Returns notes about the source of the member list and the access method.
pub(super) fn notes(assessment: &Assessment) -> impl Iterator<Item = String> + '_ {
    let seen = &assessment.observation;
    let list = match &seen.list_source {
        ListSource::Linearizable { .. } => None,
        ListSource::Serializable { member } => Some(format!(
            "the member list was read from {member} without quorum and may be out of date"
        )),
        ListSource::Configuration => Some(
            "no member returned a member list, so this one is taken from etcd's flags and may be \
             incomplete"
                .to_owned(),
        ),
        ListSource::Cache => Some(
            "no member returned a member list, so this one is cached from an earlier check"
                .to_owned(),
        ),
        ListSource::None => Some("no member list is available".to_owned()),
    };
    list.into_iter().chain(seen.access.notes.iter().cloned())
}

/// One sentence for each group of checks that could not run.
pub(super) fn skipped(assessment: &Assessment) -> impl Iterator<Item = String> + '_ {
    assessment.skipped_checks.iter().map(|skipped| {
        let members = match skipped.members.len() == assessment.members.len() {
            true => "any member".to_owned(),
            false => skipped.members.join(", "),
        };
        let (checks, reason) = (skipped.checks.join(", "), one_line(&skipped.reason));
        format!("Not checked on {members}: {checks} ({reason}).")
    })
}

/// Writes secondary text, wrapped with a hanging indent.
fn write_dim(out: &mut String, text: &str, room: Room) {
    for (number, line) in room.lines(text, 2).iter().enumerate() {
        let indentation = if number == 0 { "" } else { "  " };
        let _ = writeln!(out, "{indentation}{}", Style::Dim.paint(line));
    }
}

fn title(number: usize, subject: &str, finding: &Finding, room: Room) -> String {
    let style = match finding.severity {
        Severity::Critical | Severity::Degraded => Style::Bad,
        Severity::Warning => Style::Warning,
        Severity::Info => Style::Dim,
    };
    let severity = finding.severity.to_string().to_uppercase();
    let title = format!("{subject}: {}", finding.title);
    let id = &finding.id;
    let whole = format!("{number}. {severity}  {title}  [{id}]");
    let severity = style.paint(severity);
    if room.takes(whole.chars().count()) {
        format!(
            "{number}. {severity}  {}  [{id}]\n",
            Style::Heading.paint(title)
        )
    } else {
        let mut out = format!("{number}. {severity}  [{id}]\n");
        for line in room.lines(&title, 3) {
            let _ = writeln!(out, "   {}", Style::Heading.paint(line));
        }
        out
    }
}

fn body(finding: &Finding, options: ReportOptions) -> String {
    let room = Room::of(options.columns);
    let mut out = String::new();
    if finding.cause != finding.title {
        labelled(&mut out, "cause", &finding.cause, room);
    }
    for line in evidence(
        finding,
        options.evidence_limit().unwrap_or(usize::MAX),
        room,
    ) {
        let _ = writeln!(out, "{}{line}", Style::Dim.paint(GUTTER));
    }
    labelled(
        &mut out,
        "fix",
        &with_invoked_names(&finding.remedy.text),
        room,
    );
    if finding.remedy.choices.is_empty() {
        commands(&mut out, 3, &finding.remedy.commands);
    }
    for (heading, choice) in Choice::headed(&finding.remedy.choices) {
        labelled(
            &mut out,
            &heading,
            &with_invoked_names(&choice.text()),
            room,
        );
        commands(&mut out, 5, &choice.commands);
    }
    if options.is_wide() {
        labelled(&mut out, "related", &finding.echoes.join(", "), room);
        labelled(&mut out, "see also", &finding.reference, room);
    }
    out
}

/// Writes the commands without wrapping them, so that they can be copied.
fn commands(out: &mut String, indentation: usize, commands: &[String]) {
    for command in commands {
        let _ = writeln!(
            out,
            "{:indentation$}$ {}",
            "",
            Style::Heading.paint(indented(&with_invoked_names(command), indentation + 2))
        );
    }
}

/// The evidence that fits in `limit` lines. Entries are kept whole, because people search for the exact
/// message. Only the first is cut if it is too long by itself.
fn evidence(finding: &Finding, limit: usize, room: Room) -> Vec<String> {
    let mut shown = Vec::new();
    for Evidence { source, text } in finding.evidence.iter().take(limit) {
        let names_source = source.rsplit(' ').next() == text.split(' ').next();
        let text = if names_source {
            one_line(text)
        } else {
            one_line(&format!("{source}: {text}"))
        };
        // Leaves space for the indentation and the ellipsis.
        let mut lines = room.lines(&text, GUTTER.len() + 3);
        lines
            .iter_mut()
            .skip(1)
            .for_each(|line| line.insert_str(0, "  "));
        if shown.is_empty() && lines.len() > limit {
            lines.truncate(limit);
            lines[limit - 1].push('…');
        }
        if shown.len() + lines.len() <= limit {
            shown.extend(lines);
        }
    }
    shown
}

fn labelled(out: &mut String, label: &str, text: &str, room: Room) {
    let mut prefix = format!("   {label}: ");
    let width = prefix.len();
    for line in room.lines(text, width) {
        let _ = writeln!(out, "{:width$}{line}", std::mem::take(&mut prefix));
    }
}
