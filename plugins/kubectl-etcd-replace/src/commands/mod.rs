// SPDX-License-Identifier: Apache-2.0
//! Declares the subcommands, and dispatches each to its module.

mod cleanup;
mod defrag;
mod history;
mod move_leader;
mod node;
mod plan;
mod recover;
mod rehearse;
mod remove;
mod repair;
mod restart;
mod resume;
mod rollback;
mod salvage;
mod snapshot;
mod status;
mod stop;
mod undelete;
mod unfinished;

use base::error::ShownError;
use clap::Subcommand;
use cli::completion::CompletionCommand;
use cli::output::Printer;

use crate::helpers::remove_helpers;
use crate::{NAMES, exit};

#[derive(Subcommand)]
pub enum Command {
    /// Run the health check's plan, up to a step that needs you
    ///
    /// It starts stopped members, stops those whose data endangers the others, replaces damaged ones,
    /// finishes joins, recovers a lost quorum and clears a NOSPACE alarm.
    Repair(repair::RepairArgs),
    /// Replace the member of a node
    Node(node::NodeArgs),
    /// Show the plan of a replacement, like `node NAME --dry-run`
    Plan(plan::PlanArgs),
    /// Start a stopped member, or restart members one at a time
    Restart(restart::RestartArgs),
    /// Stop a member that endangers the cluster or keeps crashing
    Stop(stop::StopArgs),
    /// Restore a backup, or a cluster that has lost its quorum
    Recover(recover::RecoverArgs),
    /// Rebuild a snapshot from damaged data directories, offline
    Salvage(salvage::SalvageArgs),
    /// Create deleted Kubernetes objects again, without a rollback
    Undelete(undelete::UndeleteArgs),
    /// Remove a member that is gone, failed to join or is not needed
    Remove(remove::RemoveArgs),
    /// Reclaim free space in the databases, and clear a NOSPACE alarm
    Defrag(defrag::DefragArgs),
    /// Move the leadership, for example away from a slow disk
    MoveLeader(move_leader::MoveLeaderArgs),
    /// Save a verified snapshot
    Snapshot(snapshot::SnapshotArgs),
    /// Show unfinished runs and who holds the cluster's lock
    Status(status::StatusArgs),
    /// Resume an interrupted run
    Resume(resume::ResumeArgs),
    /// Roll back an unfinished run
    Rollback(rollback::RollbackArgs),
    /// List the runs started on this machine
    History(history::HistoryArgs),
    /// Delete the old data that earlier runs kept on a node
    Cleanup(cleanup::CleanupArgs),
    /// Practice on a disposable cluster in the local Docker engine
    Rehearse(rehearse::RehearseArgs),
    /// Print a shell completion script, or install completion for kubectl
    #[command(subcommand)]
    Completion(CompletionCommand),
}

/// Runs a command and returns its exit code.
pub fn run(command: Command, printer: Printer) -> Result<u8, ShownError> {
    match &command {
        Command::History(args) => return history::run(args, printer),
        Command::Completion(completion) => {
            completion.run(NAMES.file, NAMES.file, printer)?;
            return Ok(exit::DONE);
        }
        _ => {}
    }
    let runtime =
        machine::runtime().map_err(|error| ShownError::failed("cannot start").caused_by(error))?;
    runtime.block_on(async {
        let result = match command {
            Command::Repair(args) => Box::pin(repair::run(&args, printer)).await,
            Command::Restart(args) => Box::pin(restart::run(&args, printer)).await,
            Command::Stop(args) => Box::pin(stop::run(&args, printer)).await,
            Command::Undelete(args) => Box::pin(undelete::run(&args, printer)).await,
            Command::Node(args) => node::run(&args, printer).await,
            Command::Plan(args) => plan::run(&args, printer).await,
            Command::Recover(args) => recover::run(&args, printer).await,
            Command::Salvage(args) => salvage::run(&args, printer).await,
            Command::Remove(args) => remove::run(&args, printer).await,
            Command::Defrag(args) => defrag::run(&args, printer).await,
            Command::MoveLeader(args) => move_leader::run(&args, printer).await,
            Command::Snapshot(args) => snapshot::run(&args, printer).await,
            Command::Status(args) => status::run(&args, printer).await,
            Command::Resume(args) => resume::run(&args, printer).await,
            Command::Rollback(args) => rollback::run(&args, printer).await,
            // These need no runtime, and have returned above.
            Command::History(_) | Command::Completion(_) => Ok(exit::DONE),
            Command::Cleanup(args) => cleanup::run(&args, printer).await,
            Command::Rehearse(args) => rehearse::run(&args, printer).await,
        };
        remove_helpers(printer).await;
        result
    })
}
