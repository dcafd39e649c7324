// SPDX-License-Identifier: Apache-2.0

//! The plan and the report of a recovery as text.

use base::human::counted;
use cli::output::{Printer, Style};
use diagnosis::recovery::{Candidate, Lineage, Loss};
use recovery::{Plan, Report};
use replacement::options::Options;
use replacement::steps::StepFailure;

use crate::{exit, show};

const COLUMNS: [&str; 7] = [
    "MEMBER", "ROLE", "STATE", "TERM", "INDEX", "REVISION", "FILES",
];

pub fn plan(plan: &Plan, printer: Printer) -> String {
    let mut lines = table(&plan.candidates, printer);
    lines.push(String::new());
    for member in &plan.candidates {
        lines.extend(
            member
                .problems
                .iter()
                .map(|problem| format!("{}: {problem}", member.name)),
        );
    }
    if let (Some(source), Some(expected)) = (&plan.source, &plan.loss) {
        lines.push(format!(
            "\nSource: {source}\nExpected result: {}",
            loss(expected)
        ));
    }
    if let ([first, others @ ..], []) = (plan.members.as_slice(), plan.refusals.as_slice()) {
        lines.extend([
            "\n1. Stop every reachable member and keep it from restarting.".to_owned(),
            "2. Read the files again, and save the source as a snapshot on this machine.".to_owned(),
            "3. Restore it with a new cluster id and a bumped, compacted revision.".to_owned(),
            format!("4. Rename the old data of {first} and start it alone. After its first write, there is no rollback."),
        ]);
        if !others.is_empty() {
            lines.push(format!(
                "5. Rename the old data of {} and join one member at a time.",
                others.join(", ")
            ));
        }
    }
    lines.join("\n")
}

fn table(candidates: &[Candidate], printer: Printer) -> Vec<String> {
    let rows = candidates.iter().map(row);
    if printer.is_plain() {
        let labelled =
            |(column, cell): (&&str, String)| format!("{} {cell}", column.to_lowercase());
        return rows
            .map(|row| {
                COLUMNS
                    .iter()
                    .zip(row)
                    .map(labelled)
                    .collect::<Vec<_>>()
                    .join(", ")
            })
            .collect();
    }
    let rows: Vec<_> = std::iter::once(COLUMNS.map(str::to_owned))
        .chain(rows)
        .collect();
    let padded = |(column, cell): (usize, &String)| {
        let width = rows
            .iter()
            .map(|row| row[column].chars().count())
            .max()
            .unwrap_or(0);
        format!("{cell:width$}  ")
    };
    rows.iter()
        .map(|row| {
            row.iter()
                .enumerate()
                .map(padded)
                .collect::<String>()
                .trim_end()
                .to_owned()
        })
        .collect()
}

fn row(member: &Candidate) -> [String; 7] {
    let cell = |value: Option<String>| value.unwrap_or_else(|| "-".to_owned());
    let files = match (member.log, member.database) {
        _ if !member.presence.is_reached() => "not read",
        _ if member.history == Lineage::Different => "other history",
        (Some(_), Some(_)) if member.is_intact => "intact",
        (Some(_), Some(_)) if member.has_sound_files => "log and database",
        (Some(_), Some(_)) => "inconsistent",
        (Some(_), None) => "log only",
        (None, Some(_)) => "database only",
        (None, None) => "unusable",
    };
    [
        member.name.clone(),
        format!("{:?}", member.role).to_lowercase(),
        format!("{:?}", member.presence).to_lowercase(),
        cell(member.log.map(|log| log.end.term.to_string())),
        cell(member.log.map(|log| log.end.index.to_string())),
        cell(
            member
                .database
                .or(member.live)
                .map(|database| database.revision.to_string()),
        ),
        files.to_owned(),
    ]
}

fn loss(loss: &Loss) -> String {
    match loss {
        Loss::None => Style::Good,
        Loss::AtLeast { .. } => Style::Bad,
        Loss::Unknown { .. } => Style::Warning,
    }
    .paint(loss)
}

/// The part of the report that a rehearsal shows as well.
pub fn summary(report: &Report) -> String {
    format!(
        "\nRecovered the cluster with {}: {}.\n{}\n\n  Source:    {}\n  Revision:  {} before the bump\n  Cluster:   {}",
        counted(report.members.len() as u64, "member"),
        report.members.join(", "),
        loss(&report.loss),
        report.source,
        report.revision,
        report.cluster_id,
    )
}

pub fn report(report: &Report, options: &Options) -> String {
    let mut lines = vec![
        summary(report),
        format!("  Snapshot:  {}", report.snapshot.display()),
        format!(
            "  Old data:  {} in each member's data directory",
            report.old_data
        ),
        format!("  Journal:   {}\n", report.journal.display()),
    ];
    if !report.left_out.is_empty() {
        lines.push(format!(
            "These are no longer members and must not start with their old data: {}.",
            report.left_out.join(", ")
        ));
    }
    if report.members.len() < 3 {
        lines.push("The cluster cannot tolerate a failure until it has three members.".to_owned());
    }
    if report.loss != Loss::None {
        lines.push("On Kubernetes, restart the kubelets so that they stop pods which the restored data does not contain.".to_owned());
    }
    lines.push("When you no longer need the old data, remove it:".to_owned());
    lines.extend(
        report
            .members
            .iter()
            .map(|name| format!("  {}", options.cleanup_command(name))),
    );
    lines.join("\n")
}

/// Prints a failure and returns its exit code.
pub fn failure(failure: StepFailure, printer: Printer) -> u8 {
    match failure {
        StepFailure::Refused(refusals) => {
            show::refusals(printer, &refusals);
            exit::REFUSED
        }
        StepFailure::Failed(error) | StepFailure::LockLost(error) => {
            printer.error(&error);
            exit::FAILED
        }
        StepFailure::Stopped => exit::STOPPED,
    }
}
