// SPDX-License-Identifier: Apache-2.0

//! The default health report for a terminal.

use std::fmt::Write as _;

use anstream::adapter::strip_str;
use base::plugin::Plugin;
use base::wrap::{TextWidth, one_line};
use cli::invocation::with_invoked_names;
use cli::output::Style;
use diagnosis::report::{Assessment, Evidence, Finding, Severity, Verdict};
use diagnosis::rules::{Briefing, Cause, Scope, brief};
use model::ListSource;
use planner::script::indented;
use planner::{Choice, Command, Remedy};

use super::table::table;
use super::{ReportOptions, columns, plan};

const EVIDENCE_PREFIX: &str = "   | ";

/// The screen that a report should fit. It is fixed, so that a report has the same content in every terminal.
const SCREEN_ROWS: usize = 30;
const SCREEN_COLUMNS: usize = 120;

/// How much of a briefing is shown.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Density {
    /// Each cause has at most this many lines of evidence.
    Evidence(usize),
    /// No evidence, and no empty lines between the causes.
    Compact,
}

/// Renders the headline, the members, the causes and the next action. If that exceeds one screen, the evidence is
/// shortened, then the steps after the next check are left out, and then the evidence.
pub fn render_text(assessment: &Assessment, options: ReportOptions) -> String {
    let (briefing, most) = (brief(assessment, options.scope()), options.evidence_limit());
    if most == usize::MAX {
        return render(assessment, &briefing, options, Density::Evidence(most));
    }
    let short = brief(assessment, Scope::UntilNextCheck);
    let fits = |(briefing, density): &(&Briefing, Density)| {
        let options = ReportOptions {
            columns: Some(SCREEN_COLUMNS),
            ..options
        };
        let text = strip_str(&render(assessment, briefing, options, *density)).to_string();
        // A script is pasted and not read, so shortening the rest for its sake would gain nothing.
        let commands = briefing
            .steps
            .iter()
            .flat_map(|it| it.remedy.all_commands());
        let script_rows: usize = commands
            .map(|it| it.lines().count().saturating_sub(1))
            .sum();
        text.lines().count() <= SCREEN_ROWS + script_rows
    };
    let layouts = (1..=most)
        .rev()
        .map(|lines| (&briefing, Density::Evidence(lines)));
    let mut layouts = layouts.chain([(&short, Density::Evidence(1))]);
    let (briefing, density) = layouts.find(fits).unwrap_or((&short, Density::Compact));
    render(assessment, briefing, options, density)
}

fn render(
    assessment: &Assessment,
    briefing: &Briefing,
    options: ReportOptions,
    density: Density,
) -> String {
    let (wide, headers) = (options.is_wide(), !options.no_headers);
    let text_width = TextWidth::new(options.columns);
    let mut out = String::new();
    if headers {
        // The verdict with the main causes, and below them the state of the members.
        let headline = match &briefing.headline {
            Some(causes) => format!("{causes}\n{}", briefing.state),
            None => briefing.state.clone(),
        };
        out += &verdict_line(assessment.verdict, &headline, text_width);
        write_dim(&mut out, &access_summary(assessment), text_width);
        for note in notes(assessment) {
            write_dim(&mut out, &format!("note: {note}"), text_width);
        }
        out.push('\n');
    }
    out += &member_table(assessment, wide, headers, text_width);
    for (position, cause) in briefing.causes.iter().enumerate() {
        let evidence_limit = match density {
            Density::Evidence(lines) => lines,
            Density::Compact => 0,
        };
        if position == 0 || density != Density::Compact {
            out.push('\n');
        }
        out += &title(cause, options);
        out += &finding_body(&cause.finding, options, evidence_limit);
    }

    let mut footer = Vec::from_iter(skipped_check_sentences(assessment).filter(|_| headers));
    let others = briefing.describe_other_findings(assessment);
    let others = others.map_or_else(String::new, |it| it + " ");
    if let Some(top) = briefing
        .causes
        .first()
        .map(|it| &it.finding)
        .or(assessment.findings.first())
    {
        let explain = Plugin::Health.line(&format!("explain {}", top.id));
        let more = if wide { "" } else { "add `-o wide`, or " };
        footer.push(format!(
            "{others}For more, {more}run `{}`.",
            with_invoked_names(&explain)
        ));
    }
    if !footer.is_empty() {
        out.push('\n');
    }
    for sentence in &footer {
        write_dim(&mut out, sentence, text_width);
    }
    if !briefing.steps.is_empty() {
        out.push('\n');
        out += &plan::steps_and_command(briefing, options);
    }
    out
}

/// Renders the member table. Unless `wide` is set, optional columns are dropped until it fits.
fn member_table(
    assessment: &Assessment,
    wide: bool,
    headers: bool,
    text_width: TextWidth,
) -> String {
    let mut names = columns::DEFAULT_HEADERS.to_vec();
    if wide {
        names.extend(columns::WIDE_HEADERS);
    }
    let mut rows = columns::rows(assessment, wide);
    let mut optional_headers = columns::OPTIONAL_HEADERS.iter();
    loop {
        let table = table(headers.then_some(names.as_slice()), &rows);
        let fits = table
            .lines()
            .map(|line| strip_str(line).to_string())
            .all(|line| text_width.fits(line.chars().count()));
        if fits || wide {
            return table;
        }
        let next = optional_headers.next();
        let Some(column) = next.and_then(|name| names.iter().position(|n| n == name)) else {
            return table;
        };
        names.remove(column);
        for row in &mut rows {
            row.remove(column);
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

pub fn verdict_line(verdict: Verdict, text: &str, text_width: TextWidth) -> String {
    headed_line(
        &verdict.to_string().to_uppercase(),
        verdict,
        text,
        text_width,
    )
}

/// Writes `text` beside a word in the colour of `verdict`.
pub(super) fn headed_line(
    word: &str,
    verdict: Verdict,
    text: &str,
    text_width: TextWidth,
) -> String {
    let indent = word.chars().count() + 2;
    let text = text_width
        .wrap(text, indent)
        .join(&format!("\n{:indent$}", ""));
    format!("{}  {text}\n", verdict_style(verdict).paint(word))
}

/// Describes which cluster was checked and how it was reached.
pub(super) fn access_summary(assessment: &Assessment) -> String {
    let observation = &assessment.observation;
    // talosctl reports no id.
    let cluster = observation
        .cluster_id
        .filter(|id| id.0 != 0)
        .map(|id| format!(" cluster {id}"));
    let mut facts = vec![format!(
        "Checked{} via {} ({})",
        cluster.unwrap_or_default(),
        observation.access.via,
        observation.access.source
    )];
    if let Some(kubernetes) = &observation.kubernetes {
        let context = kubernetes.context.as_deref();
        let context = context.map_or_else(String::new, |name| format!(" for context {name}"));
        facts.push(match &kubernetes.reachable {
            Some(Ok(())) => format!("The API server{context} is reachable"),
            Some(Err(_)) => format!("The API server {} is unreachable", kubernetes.server),
            None => format!("The API server {} was not contacted", kubernetes.server),
        });
    }
    facts.join(". ") + "."
}

pub(super) fn notes(assessment: &Assessment) -> impl Iterator<Item = String> + '_ {
    let observation = &assessment.observation;
    let list = match &observation.list_source {
        ListSource::Linearizable { .. } => None,
        ListSource::Serializable { member } => Some(format!(
            "the member list was read from {member} and may be out of date, because no read confirmed a quorum"
        )),
        ListSource::Configuration => Some(
            "no member returned a member list, so this one is taken from etcd's flags and may be \
             incomplete"
                .to_owned(),
        ),
        ListSource::Files => Some(
            "no member returned a member list, so this one is read from a data directory \
             and may be out of date"
                .to_owned(),
        ),
        ListSource::Cache => Some(
            "no member returned a member list, so this one is cached from an earlier check"
                .to_owned(),
        ),
        ListSource::None => Some("no member list is available".to_owned()),
    };
    list.into_iter()
        .chain(observation.access.notes.iter().cloned())
}

/// One sentence for each group of checks that could not run.
pub(super) fn skipped_check_sentences(
    assessment: &Assessment,
) -> impl Iterator<Item = String> + '_ {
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
pub(super) fn write_dim(out: &mut String, text: &str, text_width: TextWidth) {
    for (number, line) in text_width.wrap(text, 2).iter().enumerate() {
        let indentation = if number == 0 { "" } else { "  " };
        let _ = writeln!(out, "{indentation}{}", Style::Dim.paint(line));
    }
}

/// Renders a cause's heading. A wide report also lists minor findings, so it names the severity.
fn title(cause: &Cause, options: ReportOptions) -> String {
    let (severity, id) = (cause.finding.severity, &cause.finding.id);
    let style = match severity {
        Severity::Critical | Severity::Degraded => Style::Bad,
        Severity::Warning => Style::Warning,
        Severity::Info => Style::Dim,
    };
    let mut text = format!("{} [{id}]", cause.sentence());
    if options.is_wide() {
        text = format!("{}  {text}", severity.to_string().to_uppercase());
    }
    let lines = TextWidth::new(options.columns).wrap(&text, 3);
    format!("{}\n", style.paint(lines.join("\n   ")))
}

/// Renders a finding's cause and evidence.
fn finding_body(finding: &Finding, options: ReportOptions, limit: usize) -> String {
    let text_width = TextWidth::new(options.columns);
    let mut out = String::new();
    if finding.cause != finding.title {
        write_labelled(&mut out, "cause", &finding.cause, text_width);
    }
    for line in evidence_lines(finding, limit, text_width) {
        let _ = writeln!(out, "{}{line}", Style::Dim.paint(EVIDENCE_PREFIX));
    }
    // The plan has no step for a finding that only informs.
    if finding.severity == Severity::Info {
        write_labelled(
            &mut out,
            "fix",
            &with_invoked_names(&finding.remedy.text),
            text_width,
        );
        write_remedy_commands(&mut out, &finding.remedy, text_width);
    }
    if options.is_wide() {
        let symptoms = finding.symptoms.join(", ");
        write_labelled(&mut out, "related", &symptoms, text_width);
        write_labelled(&mut out, "see also", &further_reading(finding), text_width);
    }
    out
}

/// The finding's reference. A user may have no copy of the manual, so `explain` replaces a page of it.
pub(super) fn further_reading(finding: &Finding) -> String {
    if finding.reference.starts_with("docs/") {
        with_invoked_names(&format!("kubectl etcd-health explain {}", finding.id)).into_owned()
    } else {
        finding.reference.clone()
    }
}

/// Choices, if any, replace the plain commands.
pub(super) fn write_remedy_commands(out: &mut String, remedy: &Remedy, text_width: TextWidth) {
    if remedy.choices.is_empty() {
        write_commands(out, /* indentation */ 3, &remedy.commands);
    }
    for (heading, choice) in Choice::with_headings(&remedy.choices) {
        write_labelled(
            out,
            &heading,
            &with_invoked_names(&choice.text()),
            text_width,
        );
        out.extend(choice.details.iter().map(|line| format!("     {line}\n")));
        write_commands(out, /* indentation */ 5, choice.shown_commands());
    }
    if let Some(caveat) = &remedy.caveat {
        write_labelled(out, "note", caveat, text_width);
    }
}

/// Writes the commands without wrapping them, so that they can be copied.
fn write_commands(out: &mut String, indentation: usize, commands: &[Command]) {
    for command in commands {
        let command = Style::Heading.paint(indented(&with_invoked_names(command), indentation + 2));
        let _ = writeln!(out, "{:indentation$}$ {command}", "");
    }
}

/// The evidence that fits in `limit` lines. Entries are kept whole, because people search for the exact
/// message. Only the first is cut if it is too long by itself.
fn evidence_lines(finding: &Finding, limit: usize, text_width: TextWidth) -> Vec<String> {
    let mut shown = Vec::new();
    for Evidence { source, text } in finding.evidence.iter().take(limit) {
        // The source is omitted if the text already starts with the source's last word.
        let names_source = source.rsplit(' ').next() == text.split(' ').next();
        let text = if names_source {
            one_line(text)
        } else {
            one_line(&format!("{source}: {text}"))
        };
        // Leave two columns for a continuation's indentation, and one for the ellipsis.
        let mut lines = text_width.wrap(&text, EVIDENCE_PREFIX.len() + 3);
        for continuation in lines.iter_mut().skip(1) {
            continuation.insert_str(0, "  ");
        }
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

/// Writes `label: text`, with further lines aligned under the text.
pub(super) fn write_labelled(out: &mut String, label: &str, text: &str, text_width: TextWidth) {
    let mut prefix = format!("   {label}: ");
    let width = prefix.len();
    for line in text_width.wrap(text, width) {
        let _ = writeln!(out, "{:width$}{line}", std::mem::take(&mut prefix));
    }
}
