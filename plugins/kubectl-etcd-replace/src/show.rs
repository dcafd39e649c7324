// SPDX-License-Identifier: Apache-2.0

//! What a person sees.

use base::error::ShownError;
use base::human::human_time;
use base::wrap::Room;
use clap::ValueEnum;
use cli::output::{Printer, Style};
use replacement::journal::Run;
use replacement::plan::Plan;
use replacement::refusals::Refusal;
use replacement::rehearse::Report;
use serde::Serialize;

use crate::plain::{self, survived};

/// `-o`.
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

/// Data in a machine's format.
pub fn data(printer: Printer, format: Format, value: &impl Serialize) -> Result<(), ShownError> {
    let broken = |error: String| ShownError::failed("cannot write the result").caused_by(error);
    let text = match format {
        Format::Yaml => {
            // A YAML writer for each type would make the binary larger.
            let value = serde_json::to_value(value).map_err(|e| broken(e.to_string()))?;
            serde_saphyr::to_string(&value).map_err(|e| broken(e.to_string()))?
        }
        _ => serde_json::to_string_pretty(value).map_err(|e| broken(e.to_string()))?,
    };
    printer.data(&text);
    Ok(())
}

/// A plan as text.
pub fn plan_text(plan: &Plan, printer: Printer) -> String {
    if printer.is_plain() {
        return plain::plan(plan);
    }
    let room = Room::of(printer.stdout_columns());
    let wrap =
        |text: &str, indent: usize| room.lines(text, indent).join(&format!("\n{:indent$}", ""));
    let mut text = String::new();
    let id = plan.old_id.map(|id| format!(" ({id})")).unwrap_or_default();
    let cluster = plan.cluster_id.map(|id| id.to_string()).unwrap_or_default();
    text.push_str(&format!(
        "{}\n",
        Style::Heading.paint(format!(
            "replace member \"{}\"{id} of cluster {cluster}",
            plan.target.name
        ))
    ));
    text.push_str(&format!("  {}: {}\n", plan.place, plan.process_text));
    if let Some(words) = &plan.last_words {
        text.push_str(&format!("  last log message: {}\n", wrap(words, 20)));
    }
    text.push_str(&format!(
        "  new flags: --initial-cluster-state=existing --initial-cluster={}\n",
        plan.initial_cluster
    ));
    text.push_str(&format!(
        "  failures tolerated: {} now, {} during the replacement, {} afterwards\n\n",
        survived(plan.tolerance.now),
        survived(plan.tolerance.meanwhile),
        survived(plan.tolerance.after),
    ));
    for note in &plan.notes {
        text.push_str(&format!("Note: {}\n\n", wrap(note, 6)));
    }
    for (number, planned) in plan.steps.iter().enumerate() {
        let name = Style::Heading.paint(format!("{:<11}", planned.step.to_string()));
        if planned.is_done {
            text.push_str(&format!("{:>2} {name} nothing to do\n", number + 1));
            continue;
        }
        text.push_str(&format!(
            "{:>2} {name} {}\n",
            number + 1,
            wrap(&planned.effect, 15)
        ));
        for command in &planned.commands {
            text.push_str(&format!("{:15}$ {command}\n", ""));
        }
    }
    text
}

/// Refusals on stderr.
pub fn refusals(printer: Printer, refusals: &[Refusal]) {
    for (index, refusal) in refusals.iter().enumerate() {
        if index > 0 {
            printer.note("");
        }
        if refusal.overridden {
            printer.warning(&format!(
                "overridden by {}: {}",
                refusal.override_flag.as_deref().unwrap_or_default(),
                refusal.sentence
            ));
            continue;
        }
        printer.error(&refusal.to_error());
    }
}

/// What a rehearsal showed.
pub fn rehearsal(printer: Printer, format: Format, report: &Report) -> Result<(), ShownError> {
    if format != Format::Text {
        return data(printer, format, report);
    }
    if printer.is_plain() {
        printer.data(&plain::rehearsal(report));
        return Ok(());
    }
    let mut text = format!(
        "{} the replacement of a member of {}, etcd {}, {} MB: replaced and verified in {:.1} s\n",
        Style::Good.paint("rehearsed"),
        report.members,
        report.etcd_version,
        report.database_bytes / 1_000_000,
        report.replacement_seconds
    );
    text.push_str(&format!(
        "  {:>11}  {:.1} s (creating, filling and corrupting the cluster)\n",
        "preparation", report.preparation_seconds
    ));
    for step in &report.steps {
        text.push_str(&format!(
            "  {:>11}  {:.1} s\n",
            step.step.to_string(),
            step.seconds
        ));
    }
    if let Some(real) = &report.stands_for {
        text.push_str(&format!(
            "  to plan the real replacement: `kubectl etcd-replace plan {real}`\n"
        ));
    }
    printer.text(text.trim_end());
    Ok(())
}

/// Runs as a table.
pub fn runs_text(runs: &[Run], printer: Printer) -> String {
    if printer.is_plain() {
        return plain::runs(runs);
    }
    let header = ["RUN", "MEMBER", "CLUSTER", "BEGUN", "STEP", "OUTCOME"].map(str::to_owned);
    let mut rows = vec![header];
    for run in runs {
        rows.push([
            run.run.clone(),
            run.member.clone(),
            run.cluster.clone(),
            run.begun_at.map(human_time).unwrap_or_default(),
            run.step_name().unwrap_or_default(),
            run.outcome
                .map_or_else(|| "unfinished".to_owned(), |outcome| outcome.to_string()),
        ]);
    }
    let widths: Vec<usize> = (0..6)
        .map(|column| {
            rows.iter()
                .filter_map(|row| row.get(column))
                .map(|cell| cell.chars().count())
                .max()
                .unwrap_or(0)
        })
        .collect();
    rows.iter()
        .map(|row| {
            let cells: Vec<String> = row
                .iter()
                .zip(&widths)
                .map(|(cell, width)| format!("{cell:<width$}"))
                .collect();
            format!("{}\n", cells.join("  ").trim_end())
        })
        .collect()
}
