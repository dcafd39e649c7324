// SPDX-License-Identifier: Apache-2.0

//! `--watch`: repeats the health check and lists what changed between rounds.

use std::collections::BTreeSet;
use std::time::Duration;

use base::error::{Kind, ShownError};
use cli::output::{Printer, Style};
use cli::system::shutdown_signal;
use diagnosis::report::Assessment;
use health_report::{OutputFormat, render};

use super::assess::{assess_cluster, exit_code, report_options};
use super::check_args::CheckArgs;
use crate::exit;

/// Moves the cursor to the top, and erases the screen and the scrollback.
const CLEAR_TERMINAL: &str = "\x1b[H\x1b[2J\x1b[3J";

/// Repeats the check until Ctrl-C; the exit code is that of the last round.
pub async fn run(args: &CheckArgs, pause: Duration, printer: Printer) -> Result<u8, ShownError> {
    let redraw = printer.stdout_is_terminal()
        && !printer.is_plain()
        && matches!(args.output, OutputFormat::Table | OutputFormat::Wide);
    let shows_changes = !matches!(args.output, OutputFormat::Json | OutputFormat::Yaml);
    let mut previous_facts: Option<BTreeSet<String>> = None;
    let mut code = exit::UNKNOWN;
    // Clones of the settings share the ssh connections, so the user logs in only once.
    let settings = cluster::access::settings(&args.access)?;
    loop {
        let round = async {
            // A watch does not compare data hashes, which make etcd read the whole database.
            let result = assess_cluster(args, settings.clone(), /* is_thorough */ false).await;
            let text = match &result {
                Ok(assessment) => {
                    code = exit_code(assessment.verdict, args.fail_on);
                    let current_facts = facts(assessment);
                    let mut text = render(assessment, report_options(args, printer));
                    if shows_changes
                        && let Some(previous) = &previous_facts
                        && *previous != current_facts
                    {
                        text.push_str(&changes(previous, &current_facts));
                    }
                    previous_facts = Some(current_facts);
                    text
                }
                Err(error) if error.kind() == Kind::Usage => return Err(error.clone()),
                Err(error) => {
                    code = exit::UNKNOWN;
                    format!("{error}\n")
                }
            };
            // Clear the screen only when the new text is ready, so that it is never blank.
            let clear = if redraw { CLEAR_TERMINAL } else { "" };
            printer.data(&format!("{clear}{text}"));
            tokio::time::sleep(pause).await;
            Ok(())
        };
        tokio::select! {
            done = round => done?,
            () = shutdown_signal() => return Ok(code),
        }
    }
}

/// Returns what is compared between rounds: the verdict, the members' states and the findings.
fn facts(assessment: &Assessment) -> BTreeSet<String> {
    let mut facts = BTreeSet::new();
    facts.insert(format!("verdict: {}", assessment.verdict));
    for member in &assessment.members {
        let state = match member.health.reason() {
            None => "healthy",
            Some(_) if member.health.is_unknown() => "unknown",
            Some(_) => "unhealthy",
        };
        facts.insert(format!("member {}: {state}", member.label));
    }
    for finding in &assessment.findings {
        facts.insert(format!("finding: {} {}", finding.subject, finding.id));
    }
    facts
}

/// Lists the facts that appeared or disappeared, one on each line.
fn changes(previous: &BTreeSet<String>, current: &BTreeSet<String>) -> String {
    let disappeared = previous.difference(current).map(|fact| format!("- {fact}"));
    let appeared = current.difference(previous).map(|fact| format!("+ {fact}"));
    let lines: Vec<String> = disappeared
        .chain(appeared)
        .map(|line| Style::Heading.paint(line))
        .collect();
    format!("\nchanges since the last check:\n{}\n", lines.join("\n"))
}
