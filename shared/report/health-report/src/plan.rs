// SPDX-License-Identifier: Apache-2.0

//! The numbered steps at the end of a report. `repair` shows the same text.

use std::fmt::Write as _;

use base::list::add_new;
use base::wrap::TextWidth;
use cli::invocation::with_invoked_names;
use cli::output::Style;
use diagnosis::rules::Briefing;
use planner::StepKind;

use crate::ReportOptions;
use crate::plain::write_plain_commands;
use crate::text::write_remedy_commands;

const ASKS: &str = "and asks before it changes anything";

pub fn render_steps(briefing: &Briefing, options: ReportOptions) -> String {
    let (mut out, count) = (String::new(), briefing.steps.len());
    let width = TextWidth::new(options.columns.filter(|_| !options.plain));
    if count > 0 && !options.plain {
        let _ = writeln!(out, "{}", Style::Heading.paint("Plan"));
    }
    for (number, step) in (1..).zip(&briefing.steps) {
        let (mut prefix, indent) = match options.plain {
            true => (format!("Step {number} of {count}: "), 0),
            false => (format!("{number})"), number.to_string().len() + 2),
        };
        // Each condition gets a line of its own, because it is read separately.
        let mut sentences = step.conditions.clone();
        sentences.push(step.remedy.text.clone());
        let mut action = with_invoked_names(&sentences.join("\n")).into_owned();
        if !step.members.is_empty() {
            action = format!("{}: {action}", step.members.join(", "));
        }
        for line in width.wrap(&action, indent) {
            let _ = writeln!(out, "{:indent$}{line}", std::mem::take(&mut prefix));
        }
        match options.plain {
            true => write_plain_commands(&mut out, &step.remedy),
            false => write_remedy_commands(&mut out, &step.remedy, width),
        }
        for line in width.wrap(&with_invoked_names(&step.notes.join("\n")), indent) {
            let _ = writeln!(out, "{:indent$}{line}", "");
        }
    }
    if !briefing.later_steps.is_empty() {
        let mut members = Vec::new();
        add_new(
            &mut members,
            briefing
                .later_steps
                .iter()
                .flat_map(|it| it.members.clone()),
        );
        let subject = if members.is_empty() {
            "the cluster".to_owned()
        } else {
            members.join(", ")
        };
        let next = if briefing.repair.is_some() {
            "repair"
        } else {
            "check"
        };
        let text =
            format!("Do nothing else yet. The {next} then shows what is left to do for {subject}.");
        let _ = writeln!(out, "{}", width.wrap(&text, 0).join("\n"));
    }
    out
}

/// Renders the steps, and the `repair` command if the briefing has one.
pub(crate) fn steps_and_command(briefing: &Briefing, options: ReportOptions) -> String {
    let mut out = render_steps(briefing, options);
    let Some(repair) = &briefing.repair else {
        return out;
    };
    let automatic = briefing
        .steps
        .iter()
        .take_while(|it| it.kind == StepKind::Automatic);
    let effect = match automatic.count() {
        0 => "lists what each choice loses, and asks which data to keep".to_owned(),
        count if count == briefing.steps.len() => format!("runs this plan, {ASKS}"),
        1 => format!("runs step 1, {ASKS}"),
        count => format!("runs steps 1 to {count}, {ASKS}"),
    };
    let repair = with_invoked_names(repair);
    let _ = writeln!(out, "\nThis command {effect}:");
    let _ = match options.plain {
        true => writeln!(out, "Command: {repair}"),
        false => writeln!(out, "   $ {}", Style::Heading.paint(repair)),
    };
    out
}
