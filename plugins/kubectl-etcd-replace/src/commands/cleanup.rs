// SPDX-License-Identifier: Apache-2.0

//! `cleanup`: deletes what earlier operations (runs) set aside on a node, such as old data.

use std::io::{self, IsTerminal as _};

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;
use diagnosis::view::ClusterView;
use engine::interrupt::{cancel_on_interrupt, read_line};
use engine::journal::{Outcome, Run, load_runs};
use member_manager::{Leftover, NodeError};
use operations::replace::Replacement;
use planner::{Refusal, RefusalId};

use crate::args::{RunArgs, open_with_spinner};
use crate::{exit, show};

const EXAMPLES: &str = "\
Examples:
  # List what was set aside on the node, and remove what you confirm by name
  kubectl etcd-replace cleanup node-1 --docker-host 'ssh://root@{address}'
  # Without a terminal: name it in full
  kubectl etcd-replace cleanup node-1 --confirm etcd-before-20261122T101530Z";

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct CleanupArgs {
    /// A Kubernetes node, an etcd member's name or id, or its address
    pub name: String,
    /// Delete the item with this full name without asking (can be repeated)
    #[arg(long, value_name = "LEFTOVER")]
    pub confirm: Vec<String>,
    /// Also list the old data that was moved to this directory on the node
    #[arg(long, value_name = "DIRECTORY", value_parser = crate::args::node_directory)]
    pub aside_dir: Option<String>,
    /// Run this helper binary on the node instead of the built-in one
    #[arg(long, value_name = "FILE")]
    pub helper_binary: Option<std::path::PathBuf>,
    #[command(flatten)]
    pub access: cluster::access::args::AccessArgs,
}

pub async fn run(args: &CleanupArgs, printer: Printer) -> Result<u8, ShownError> {
    let flags = RunArgs {
        access: args.access.clone(),
        helper_binary: args.helper_binary.clone(),
        ..RunArgs::default()
    };
    let mut environment = flags.environment(printer)?;
    environment.options.aside_dir.clone_from(&args.aside_dir);
    // The replacement is never run. Opening it finds the member and its node.
    let replacement =
        open_with_spinner(environment, |env| Replacement::open(env, &args.name)).await?;
    if let Some(refusal) =
        unfinished_run_refusal(&replacement)?.or_else(|| unhealthy_refusal(&replacement))
    {
        show::print_refusals(printer, &replacement.context.options, &[refusal]);
        return Ok(exit::REFUSED);
    }
    if let Some(directory) = earlier_aside_dir(&replacement)? {
        printer.note(&format!(
            "old data of this member went to \"{directory}\" on its node; list it with `--aside-dir {directory}`"
        ));
    }
    let leftovers = cancel_on_interrupt(async { Ok(replacement.node.leftovers().await?) }).await?;
    if leftovers.is_empty() {
        let node = replacement.node.description();
        printer.data(&format!("nothing is set aside in {node}"));
        return Ok(exit::DONE);
    }
    let is_set_aside = |name: &str| leftovers.iter().any(|leftover| leftover.name == name);
    if let Some(name) = args.confirm.iter().find(|name| !is_set_aside(name)) {
        let known: Vec<_> = leftovers.iter().map(|l| l.name.as_str()).collect();
        return Err(
            ShownError::usage(format!("nothing named \"{name}\" is set aside"))
                .with_hint(format!("these items are set aside: {}", known.join(", "))),
        );
    }
    describe_old_data(&replacement, &leftovers, printer)?;
    let mut confirmed = Vec::new();
    for leftover in &leftovers {
        if args.confirm.contains(&leftover.name)
            || (args.confirm.is_empty() && confirm_removal(printer, leftover).await?)
        {
            match replacement.node.check_leftover(leftover).await {
                Err(NodeError::Refused(refusal)) => {
                    show::print_refusals(printer, &replacement.context.options, &[*refusal]);
                    return Ok(exit::REFUSED);
                }
                checked => checked?,
            }
            confirmed.push(&leftover.name);
        }
    }
    for leftover in &leftovers {
        if confirmed.contains(&&leftover.name) {
            replacement.node.remove_leftover(leftover).await?;
            printer.data(&format!("removed {}", leftover.name));
        } else {
            printer.data(&format!("kept    {}", leftover.name));
        }
    }
    if !confirmed.is_empty() {
        return Ok(exit::DONE);
    }
    let options = &replacement.context.options;
    let command = options.cleanup_command(&replacement.state.target.name);
    printer.note(&format!(
        "to delete an item, type its name when asked in a terminal, or pass `--confirm NAME` to `{command}`"
    ));
    Ok(exit::PLANNED)
}

/// Returns the `--aside-dir` of an earlier run for this member, or `None` if this command has its own.
fn earlier_aside_dir(replacement: &Replacement) -> Result<Option<String>, ShownError> {
    if replacement.context.options.aside_dir.is_some() {
        return Ok(None);
    }
    let runs = load_runs(&replacement.context.options.runs_dir)?;
    let of_member = |run: &Run| run.member == replacement.state.target.name;
    let mut runs = runs.into_iter().filter(of_member);
    Ok(runs.find_map(|run| run.aside_dir))
}

/// Refuses while a run still needs the old data. A recovery needs it until all members have joined.
fn unfinished_run_refusal(replacement: &Replacement) -> Result<Option<Refusal>, ShownError> {
    let (options, node) = (&replacement.context.options, &replacement.state.node);
    let mut runs = load_runs(&options.runs_dir)?;
    runs.retain(Run::is_unfinished);
    let uses_this_node = |run: &Run| {
        // Opening the replacement adopts the id of the member's unfinished replacement, if there is one.
        let is_same_run = run.run == replacement.context.lock_holder.run;
        // A path that was set aside ends with the timestamp of its run.
        let mut set_aside = node.data.set_aside.iter();
        is_same_run || set_aside.any(|path| path.ends_with(&run.stamp))
    };
    let run = match runs.into_iter().find(uses_this_node) {
        Some(run) => run,
        // A run that another machine started shows only in its lock file.
        None if node.lock.is_some() => replacement.context.run(),
        None => return Ok(None),
    };
    let reason = format!("{} is not finished", run.title());
    let refusal = Refusal::new(RefusalId::Unfinished, reason, "Finish it first.");
    let resume = options.resume_command(run.resume_name());
    Ok(Some(refusal.with_commands([resume])))
}

/// Refuses while the member is not healthy, because its old data may still be needed. A member that
/// `remove` took out of the cluster is exempt if all remaining voters are healthy.
fn unhealthy_refusal(replacement: &Replacement) -> Option<Refusal> {
    let name = &replacement.state.target.name;
    let health = replacement.state.target_health();
    let is_healthy = health.is_some_and(|health| health.is_healthy());
    let view = ClusterView::new(&replacement.state.observation);
    let runs = load_runs(&replacement.context.options.runs_dir).unwrap_or_default();
    // The runs are sorted newest first. `entry` is the member's entry in the member list.
    let latest_run = runs
        .iter()
        .find(|run| run.member == *name && run.cluster == replacement.context.run().cluster);
    let is_removed = latest_run.is_some_and(|run| run.outcome == Some(Outcome::Removed))
        && replacement.state.entry().is_none()
        && view.quorum.healthy_voters == view.quorum.voters;
    (!is_healthy && !is_removed).then(|| {
        Refusal::new(
            RefusalId::NotHealthy,
            format!("member \"{name}\" is not healthy: its old data may still be needed"),
            "run `kubectl etcd-health` and fix the member first",
        )
        .with_commands([replacement.context.options.health_command()])
    })
}

/// Returns whether the user typed the leftover's name. Without a terminal, returns false.
async fn confirm_removal(printer: Printer, leftover: &Leftover) -> Result<bool, ShownError> {
    if !io::stdin().is_terminal() {
        return Ok(false);
    }
    printer.note(&format!(
        "to remove {} {} permanently, type that name (anything else keeps it):",
        leftover.what, leftover.name
    ));
    Ok(read_line().await?.trim() == leftover.name)
}

/// Says for each run that left something here whether the cluster had all of that data.
fn describe_old_data(
    replacement: &Replacement,
    leftovers: &[Leftover],
    printer: Printer,
) -> Result<(), ShownError> {
    let (options, member) = (&replacement.context.options, &replacement.state.target.name);
    let runs = load_runs(&options.runs_dir)?;
    let is_data = |name: &&String| {
        ["member.before-", "etcd.before-", "data.before-"]
            .iter()
            .any(|prefix| name.contains(prefix))
    };
    for name in leftovers
        .iter()
        .map(|leftover| &leftover.name)
        .filter(is_data)
    {
        let run = runs.iter().position(|run| name.contains(&run.stamp));
        let mut text = format!(
            "{name}, as of the run that set it aside: {}.",
            operations::describe_old_data(run.map(|at| &runs[at]), member)
        );
        if run.is_some_and(|at| {
            runs[at].cluster != replacement.context.run().cluster
                && runs[at].operation != engine::Kind::Recover
                || runs[..at]
                    .iter()
                    .any(|later| later.outcome == Some(Outcome::Recovered))
        }) {
            text += " The cluster may have been restored since.";
        }
        if options
            .access_flags
            .iter()
            .any(|flag| flag.starts_with("--ssh "))
        {
            let arguments = format!("diff {}", base::shell::quote(&format!("{member}:{name}")));
            text += &format!(
                " To compare it now:\n  $ {}",
                base::plugin::Plugin::Health.line_with(&arguments, &options.access_flags)
            );
        }
        printer.note(&text);
    }
    Ok(())
}
