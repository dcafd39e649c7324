// SPDX-License-Identifier: Apache-2.0

use std::path::PathBuf;

use base::error::ShownError;
use clap::Args;
use cli::output::{Printer, Style};
use cli::system::{may_prompt, stopped};
use cluster::access;
use recovery::{Choices, Recovery, Report};
use replacement::journal::Run;
use replacement::steps::StepFailure;

use crate::args::ReplaceArgs;
use crate::interrupt::{typed, unless_stopped};
use crate::show::{self, Format};
use crate::{exit, recovery_text};

const EXAMPLES: &str = "\
Examples:
  # Read every member's files and show the plan, without changing anything
  kubectl etcd-replace recover --dry-run --ssh ubuntu@10.0.0.1
  # Recover after two of three machines were destroyed
  kubectl etcd-replace recover --ssh ubuntu@10.0.0.1 --destroyed cp2 --destroyed cp3
  # Restore a backup
  kubectl etcd-replace recover --ssh ubuntu@10.0.0.1 --snapshot backup.db";

/// The flags of `node` that mean nothing in a recovery.
const NODE_ONLY: [&str; 7] = [
    "aside_dir",
    "also_remove",
    "no_learner",
    "even_if_healthy",
    "even_if_paused",
    "even_if_more_data",
    "even_if_unsafe_learner",
];

/// `recover`.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct RecoverArgs {
    /// Show the plan and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long, short = 'y')]
    pub yes: bool,
    /// Use this member's data instead of the most advanced; with --snapshot, replay its log on the snapshot
    #[arg(long, value_name = "NAME")]
    pub source: Option<String>,
    /// Restore this snapshot instead of a member's data
    #[arg(long, value_name = "FILE", value_parser = existing_file)]
    pub snapshot: Option<PathBuf>,
    /// State that this member's machine will never start with its old data again (can be repeated)
    #[arg(long, value_name = "NAME")]
    pub destroyed: Vec<String>,
    /// Continue although a member has newer data than the source
    #[arg(long)]
    pub accept_data_loss: bool,
    /// A Linux etcdutl binary (3.5.10 or later) on this machine, for nodes that have none
    #[arg(long, value_name = "FILE", value_parser = existing_file)]
    pub etcdutl: Option<PathBuf>,
    /// A Linux etcd binary of the cluster's version on this machine, if the node's own cannot be found
    #[arg(long, value_name = "FILE", value_parser = existing_file)]
    pub etcd_binary: Option<PathBuf>,
    /// Output format of the report, or of the plan if nothing is changed
    #[arg(long, short = 'o', value_enum, default_value_t, value_name = "FORMAT")]
    pub output: Format,
    /// The flags shared with `node`.
    #[command(flatten)]
    pub replace: ReplaceArgs,
}

/// Hides and rejects the flags that only apply to `node`.
pub fn without_node_flags(argument: clap::Arg) -> clap::Arg {
    if !NODE_ONLY.contains(&argument.get_id().as_str()) {
        return argument;
    }
    let reason = "this flag does not apply to `recover`";
    match argument.get_action().takes_values() {
        true => argument.value_parser(move |_: &str| Err::<String, _>(reason)),
        false => argument
            .value_parser(move |value: &str| (value == "false").then_some(false).ok_or(reason)),
    }
    .hide(true)
}

/// An absolute path, because `resume` may be run in another directory.
pub fn existing_file(text: &str) -> std::io::Result<PathBuf> {
    match std::fs::metadata(text)?.is_file() {
        true => std::path::absolute(text),
        false => Err(std::io::Error::other("it is not a regular file")),
    }
}

/// Shows the plan, asks for confirmation and recovers the cluster.
pub async fn run(args: &RecoverArgs, printer: Printer) -> Result<u8, ShownError> {
    let choices = Choices {
        source: args.source.clone(),
        snapshot: args.snapshot.clone(),
        destroyed: args.destroyed.clone(),
        accept_data_loss: args.accept_data_loss,
        etcdutl: args.etcdutl.clone(),
        etcd_binary: args.etcd_binary.clone(),
    };
    let (options, settings) = (
        args.replace.options()?,
        access::settings(&args.replace.access)?,
    );
    let mut recovery = unless_stopped(Recovery::new(choices, options, settings, printer)).await?;
    let plan = unless_stopped(recovery.plan()).await?;
    let is_refused = !plan.refusals.is_empty();
    match args.output {
        Format::Text if plan.candidates.is_empty() => {}
        Format::Text => printer.text(&recovery_text::plan(&plan, printer)),
        format if is_refused || args.dry_run || !args.yes => show::data(printer, format, &plan)?,
        _ => {}
    }
    if is_refused {
        show::refusals(printer, &plan.refusals);
        return Ok(exit::REFUSED);
    }
    let cluster = plan
        .cluster_id
        .map_or_else(|| "recover".to_owned(), |id| id.to_string());
    if args.dry_run
        || !(args.yes
            || confirm(
                printer,
                "stop every member and recover this cluster",
                &cluster,
            )
            .await?)
    {
        return Ok(exit::PLANNED);
    }
    let result = interruptible(recovery.execute(&plan)).await;
    conclude(&recovery, result, &args.replace, args.output, printer)
}

/// `resume` for a recovery.
pub async fn resume(
    run: &Run,
    destroyed: &[String],
    args: &ReplaceArgs,
    printer: Printer,
) -> Result<u8, ShownError> {
    let mut recovery = reopen(run, destroyed, args, printer).await?;
    let result = interruptible(recovery.resume()).await;
    conclude(&recovery, result, args, Format::Text, printer)
}

/// `rollback` for a recovery.
pub async fn roll_back(
    run: &Run,
    destroyed: &[String],
    yes: bool,
    args: &ReplaceArgs,
    printer: Printer,
) -> Result<u8, ShownError> {
    let mut recovery = reopen(run, destroyed, args, printer).await?;
    if recovery.can_roll_back()
        && !(yes
            || confirm(
                printer,
                "roll back the recovery of this cluster",
                &run.cluster,
            )
            .await?)
    {
        return Ok(exit::PLANNED);
    }
    if let Err(failure) = interruptible(recovery.roll_back()).await {
        return Ok(failed(&recovery, failure, printer));
    }
    printer
        .data("The recovery was rolled back. The members have their old data and settings again.");
    Ok(exit::DONE)
}

async fn reopen(
    run: &Run,
    destroyed: &[String],
    args: &ReplaceArgs,
    printer: Printer,
) -> Result<Recovery, ShownError> {
    let settings = access::settings(&args.access)?;
    unless_stopped(Recovery::reopen(
        run,
        destroyed,
        args.options()?,
        settings,
        printer,
    ))
    .await
}

async fn confirm(printer: Printer, action: &str, answer: &str) -> Result<bool, ShownError> {
    if !may_prompt() {
        printer.note("Nothing was changed. Without a terminal, confirm with `--yes`.");
        return Ok(false);
    }
    printer.prompt(&format!(
        "To {action}, type {}: ",
        Style::Heading.paint(answer)
    ));
    let is_confirmed = typed().await?.trim() == answer;
    if !is_confirmed {
        printer.note("Nothing was changed.");
    }
    Ok(is_confirmed)
}

/// A recovery can be resumed from any point, so Ctrl-C does not wait for the end of a step.
async fn interruptible<T>(
    work: impl Future<Output = Result<T, StepFailure>>,
) -> Result<T, StepFailure> {
    tokio::select! {
        result = Box::pin(work) => result,
        () = stopped() => Err(StepFailure::Stopped),
    }
}

fn conclude(
    recovery: &Recovery,
    result: Result<Report, StepFailure>,
    args: &ReplaceArgs,
    format: Format,
    printer: Printer,
) -> Result<u8, ShownError> {
    match (result, format) {
        (Ok(report), Format::Text) => {
            printer.text(&recovery_text::report(&report, &args.options()?))
        }
        (Ok(report), format) => show::data(printer, format, &report)?,
        (Err(failure), _) => return Ok(failed(recovery, failure, printer)),
    }
    Ok(exit::DONE)
}

fn failed(recovery: &Recovery, failure: StepFailure, printer: Printer) -> u8 {
    let code = recovery_text::failure(failure, printer);
    if !recovery.is_unfinished() {
        if !recovery.has_started() {
            printer.note("The members are as they were before this command.");
        }
        return code;
    }
    let mut text = format!(
        "the recovery is unfinished, and members may be stopped. To resume it, run:\n  {}",
        recovery.command("resume")
    );
    if recovery.can_roll_back() {
        text += &format!(
            "\nTo roll it back, run:\n  {}",
            recovery.command("rollback")
        );
    }
    printer.warning(&text);
    code
}
