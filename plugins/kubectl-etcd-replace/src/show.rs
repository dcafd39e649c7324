// SPDX-License-Identifier: Apache-2.0

//! Prints the list of runs and the result of a rehearsal.

use ::rehearsal::Report;
use base::error::ShownError;
use base::human::human_time;
use base::plugin::Plugin;
use cli::output::{Printer, Style};
use engine::Table;
use engine::journal::Run;
pub use engine::output::{Format, print_data, print_refusals};

/// Prints the result of a rehearsed replacement, with the duration of each step.
pub fn print_rehearsal(
    printer: Printer,
    format: Format,
    report: &Report,
) -> Result<(), ShownError> {
    if format != Format::Text {
        return print_data(printer, format, report);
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
    if let Some(real_member) = &report.stands_for {
        let command = Plugin::Replace.line(&format!("plan {real_member}"));
        text.push_str(&format!("  to plan the real replacement: `{command}`\n"));
    }
    printer.text(text.trim_end());
    Ok(())
}

/// Prints a table with one row for each run.
pub fn print_runs(printer: Printer, runs: &[Run]) {
    let row = |run: &Run| {
        vec![
            run.run.clone(),
            run.member.clone(),
            run.cluster.clone(),
            run.begun_at.map(human_time).unwrap_or_default(),
            run.step.map(|step| step.to_string()).unwrap_or_default(),
            run.outcome
                .map_or_else(|| "unfinished".to_owned(), |outcome| outcome.to_string()),
            run.operation.noun().to_owned(),
        ]
    };
    let table = Table {
        columns: &[
            "RUN",
            "MEMBER",
            "CLUSTER",
            "BEGUN",
            "STEP",
            "OUTCOME",
            "OPERATION",
        ],
        rows: runs.iter().map(row).collect(),
    };
    printer.data(&engine::output::format_table(printer, &table));
}
