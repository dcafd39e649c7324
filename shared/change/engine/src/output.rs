// SPDX-License-Identifier: Apache-2.0

//! Prints plans, reports, refusals and tables. With `--plain`, it prints sentences instead of columns.

use std::time::Duration;

use base::error::ShownError;
use base::wrap::TextWidth;
use clap::ValueEnum;
use cli::output::{Printer, Style};
use planner::Refusal;
use serde::Serialize;

use crate::{Options, Preview, Report, Table};
use journal::Outcome;

/// The values of `-o`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Human-readable text
    #[default]
    Text,
    /// The data as JSON
    Json,
    /// The data as YAML
    Yaml,
}

/// Prints a value as YAML, or else as JSON.
pub fn print_data(
    printer: Printer,
    format: Format,
    value: &impl Serialize,
) -> Result<(), ShownError> {
    let serialize_error =
        |error: String| ShownError::failed("cannot write the result").caused_by(error);
    // Going through `Value` avoids compiling a YAML and a JSON serialiser for each type into the binary.
    let value = serde_json::to_value(value).map_err(|e| serialize_error(e.to_string()))?;
    printer.data(&match format {
        Format::Yaml => {
            serde_saphyr::to_string(&value).map_err(|e| serialize_error(e.to_string()))?
        }
        _ => format!("{value:#}"),
    });
    Ok(())
}

pub fn print_refusals(printer: Printer, options: &Options, refusals: &[Refusal]) {
    for (index, refusal) in refusals.iter().enumerate() {
        if index > 0 {
            printer.note("");
        }
        let flag = refusal.override_flag.as_ref();
        match flag.filter(|_| refusal.overridden) {
            Some(flag) => printer.warning(&format!("overridden by {flag}: {}", refusal.sentence)),
            None => printer.error(&options.error_of(refusal)),
        }
    }
}

/// Prints the summary and the numbered steps as text. An empty title suppresses the plan.
pub fn print_plan(printer: Printer, plan: &Preview) {
    let summary = &plan.summary;
    if summary.title.is_empty() {
        return;
    }
    let mut lines = vec![match printer.is_plain() {
        true => format!("Plan: {}.", summary.title),
        false => Style::Heading.paint(&summary.title),
    }];
    lines.extend(fact_lines(printer, &summary.facts));
    if !summary.table.rows.is_empty() {
        lines.push(format!("\n{}", format_table(printer, &summary.table)));
    }
    lines.push(String::new());
    lines.extend(
        summary
            .differences
            .iter()
            .map(|difference| difference.loss_lines().join("\n") + "\n"),
    );
    for note in &summary.notes {
        // Wrapping would break the commands in such a note.
        lines.push(match printer.fits_lines() {
            true => format!("Note: {note}\n"),
            false => format!("Note: {}\n", wrap(printer, note, "Note: ".len())),
        });
    }
    for (number, step) in (1..).zip(&plan.steps) {
        let effect = match step.is_done {
            true => "nothing to do",
            false => &step.effect,
        };
        if printer.is_plain() {
            let count = plan.steps.len();
            lines.push(format!("Step {number} of {count}, {}: {effect}", step.step));
            lines.extend(step.commands.iter().map(|line| format!("Command: {line}")));
        } else {
            // The number (2 columns), the name (11) and two spaces indent the effect by 15.
            let name = Style::Heading.paint(format!("{:<11}", step.step));
            lines.push(format!("{number:>2} {name} {}", wrap(printer, effect, 15)));
            for line in &step.commands {
                lines.push(format!("{:15}$ {line}", ""));
            }
        }
    }
    printer.data(&printer.fit(lines.join("\n").trim_end()));
}

pub fn print_report(
    printer: Printer,
    format: Format,
    report: &Report,
    elapsed: Duration,
) -> Result<(), ShownError> {
    if format == Format::Text {
        let mut facts = report.facts.clone();
        if let Some(snapshot) = &report.snapshot {
            facts.push(("snapshot", snapshot.display().to_string()));
        }
        facts.push(("journal", report.journal.display().to_string()));
        let mut lines = vec![result_line(report, elapsed)];
        for (label, value) in facts {
            lines.push(format!("  {label}: {value}"));
        }
        lines.extend(report.next.iter().map(|text| format!("\n{text}")));
        printer.text(&lines.join("\n"));
    } else {
        print_data(printer, format, report)?;
    }
    for warning in &report.warnings {
        printer.warning(warning);
    }
    Ok(())
}

pub(crate) fn result_line(report: &Report, elapsed: Duration) -> String {
    let verb = match report.outcome {
        // This outcome displays as "overtaken", which cannot be the verb of the sentence below.
        Outcome::Obsolete => "closed".to_owned(),
        outcome => outcome.to_string(),
    };
    let (verb, seconds) = (Style::Good.paint(verb), elapsed.as_secs_f64());
    format!(
        "{verb} {} in {seconds:.1} s: {}",
        report.subject, report.result
    )
}

pub(crate) fn fact_lines(printer: Printer, facts: &[(&str, String)]) -> Vec<String> {
    let line = |(label, value): &(&str, String)| match printer.is_plain() {
        true => format!("{label}: {value}"),
        // Wrapped lines align with the value, which follows two spaces, the label and ": ".
        false => format!("  {label}: {}", wrap(printer, value, label.len() + 4)),
    };
    facts.iter().map(line).collect()
}

fn wrap(printer: Printer, text: &str, indent: usize) -> String {
    let columns = printer.stdout_columns().filter(|_| !printer.is_plain());
    let lines = TextWidth::new(columns).wrap(text, indent);
    lines.join(&format!("\n{:indent$}", ""))
}

/// Formats a table as aligned columns or, with `--plain`, as one sentence per row.
pub fn format_table(printer: Printer, table: &Table) -> String {
    let header = Vec::from_iter(table.columns.iter().map(|name| (*name).to_owned()));
    if printer.is_plain() {
        let sentence = |row: &Vec<String>| {
            let cells = header.iter().zip(row).filter(|(_, cell)| !cell.is_empty());
            let cells = cells.map(|(name, cell)| format!("{} {cell}", name.to_lowercase()));
            cells.collect::<Vec<_>>().join(", ")
        };
        return Vec::from_iter(table.rows.iter().map(sentence)).join("\n");
    }
    base::table::draw(&[], 2, std::iter::once(&header).chain(&table.rows))
}
