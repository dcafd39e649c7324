// SPDX-License-Identifier: Apache-2.0

//! The numbered plan at the end of a report. `repair` shows the same text.

use std::fmt::Write as _;

use base::wrap::TextWidth;
use cli::invocation::with_invoked_names;
use cli::output::Style;
use diagnosis::report::Assessment;
use diagnosis::rules::Commands;
use planner::{Plan, Step};

use crate::ReportOptions;
use crate::plain::write_plain_commands;
use crate::text::write_remedy_commands;

pub fn render_plan(plan: &Plan, options: ReportOptions) -> String {
    let (mut out, count) = (String::new(), plan.steps.len());
    if count > 0 && !options.plain {
        let _ = writeln!(out, "{}", Style::Heading.paint("Plan"));
    }
    for (number, step) in (1..).zip(&plan.steps) {
        let text = step_text(step);
        if options.plain {
            let _ = writeln!(out, "Step {number} of {count}: {text}");
            write_plain_commands(&mut out, &step.remedy);
            continue;
        }
        // The findings are numbered too, so the steps look different.
        let (mut prefix, width) = (format!("{number})"), TextWidth::new(options.columns));
        let indent = prefix.len() + 1;
        for line in width.wrap(&text, indent) {
            let _ = writeln!(out, "{:indent$}{line}", std::mem::take(&mut prefix));
        }
        write_remedy_commands(&mut out, &step.remedy, width);
    }
    out
}

fn step_text(step: &Step) -> String {
    let text = with_invoked_names(&step.remedy.text);
    match step.members.is_empty() {
        true => text.to_string(),
        false => format!("{}: {text}", step.members.join(", ")),
    }
}

/// Renders the plan, and offers `repair` if that saves the operator a command.
pub(crate) fn plan_with_offer(assessment: &Assessment, options: ReportOptions) -> String {
    let mut out = render_plan(&assessment.plan, options);
    let count = assessment.plan.automatic_steps().len();
    if count > 1 {
        let repair = Commands(&assessment.observation).repair_command();
        let _ = writeln!(
            out,
            "To run steps 1 to {count} with one command:\n  {}",
            with_invoked_names(&repair)
        );
    }
    out
}
