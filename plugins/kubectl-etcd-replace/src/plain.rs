// SPDX-License-Identifier: Apache-2.0

//! The same for a screen reader (`--plain`): one sentence a fact.

use std::fmt::Write as _;

use base::human::human_time;
use replacement::journal::Run;
use replacement::plan::Plan;
use replacement::rehearse::Report;

pub(crate) fn survived(tolerance: i64) -> String {
    if tolerance < 0 {
        "no quorum".to_owned()
    } else {
        tolerance.to_string()
    }
}

/// A plan.
pub fn plan(plan: &Plan) -> String {
    let mut out = String::new();
    let id = plan
        .old_id
        .map(|id| format!(", id {id}"))
        .unwrap_or_default();
    let cluster = plan
        .cluster_id
        .map(|id| format!(" of cluster {id}"))
        .unwrap_or_default();
    let _ = writeln!(
        out,
        "Plan: replace member {}{id}{cluster}.",
        plan.target.name
    );
    let _ = writeln!(
        out,
        "Location: {}. State: {}.",
        plan.place, plan.process_text
    );
    if let Some(words) = &plan.last_words {
        let _ = writeln!(out, "Last log message: {words}");
    }
    let _ = writeln!(
        out,
        "New flags: --initial-cluster-state=existing --initial-cluster={}",
        plan.initial_cluster
    );
    let _ = writeln!(
        out,
        "Failures tolerated: {} now, {} during the replacement, {} afterwards.",
        survived(plan.tolerance.now),
        survived(plan.tolerance.meanwhile),
        survived(plan.tolerance.after),
    );
    for note in &plan.notes {
        let _ = writeln!(out, "Note: {note}");
    }
    let count = plan.steps.len();
    for (number, planned) in plan.steps.iter().enumerate() {
        let number = number + 1;
        let effect = if planned.is_done {
            "nothing to do"
        } else {
            &planned.effect
        };
        let _ = writeln!(out, "Step {number} of {count}, {}: {effect}", planned.step);
        for command in planned.commands.iter().filter(|_| !planned.is_done) {
            let _ = writeln!(out, "Command: {command}");
        }
    }
    out
}

/// Runs.
pub fn runs(runs: &[Run]) -> String {
    let mut out = String::new();
    for run in runs {
        let begun = run
            .begun_at
            .map(|at| format!(", begun {}", human_time(at)))
            .unwrap_or_default();
        let step = run
            .step_name()
            .map(|step| format!(", step {step}"))
            .unwrap_or_default();
        let outcome = run
            .outcome
            .map_or_else(|| "unfinished".to_owned(), |outcome| outcome.to_string());
        let _ = writeln!(
            out,
            "Run {}: member {}, cluster {}{begun}{step}, {outcome}.",
            run.run, run.member, run.cluster
        );
    }
    out
}

/// A rehearsal.
pub fn rehearsal(report: &Report) -> String {
    let mut out = format!(
        "Rehearsed: the replacement of a member of {}, etcd {}, database {} MB. Replaced and verified in {:.1} seconds.\nPreparation: {:.1} seconds.\n",
        report.members,
        report.etcd_version,
        report.database_bytes / 1_000_000,
        report.replacement_seconds,
        report.preparation_seconds
    );
    for step in &report.steps {
        let _ = writeln!(out, "Step {}: {:.1} seconds.", step.step, step.seconds);
    }
    out
}
