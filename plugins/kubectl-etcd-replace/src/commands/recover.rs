// SPDX-License-Identifier: Apache-2.0

//! `recover`: restores a backup, or a cluster that has lost its quorum.

use std::path::PathBuf;

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;
use engine::command;
use engine::interrupt::cancel_on_interrupt;
use operations::recover::{Choices, Recovery};
use planner::RefusalId;

use crate::args::{ModeArgs, ProgramArgs, RunArgs, existing_file};

const EXAMPLES: &str = "\
Examples:
  # Read every member's files and show the plan, without changing etcd
  kubectl etcd-replace recover --dry-run --ssh ubuntu@10.0.0.1
  # Restore a backup
  kubectl etcd-replace recover --ssh ubuntu@10.0.0.1 --snapshot backup.db
  # Recover after two of three machines were destroyed
  kubectl etcd-replace recover --ssh ubuntu@cp1 --destroyed cp2 --destroyed cp3
  # Rebuild a corrupt database when there is no healthy member and no backup
  kubectl etcd-replace recover --salvage --ssh ubuntu@10.0.0.1

  # Restore a backup over a cluster that still works
  kubectl etcd-replace recover --ssh ubuntu@10.0.0.1 --snapshot backup.db --overwrite

  # Restore a backup onto a newly installed cluster
  kubectl etcd-replace recover --ssh ubuntu@new1 --snapshot backup.db --from-other-cluster";

/// The refusals that the user can override with a flag.
const OVERRIDES: &[RefusalId] = &[
    RefusalId::WouldFail,
    RefusalId::BackupDoesNotFit,
    RefusalId::ImageVersionUnknown,
    RefusalId::HashUnknown,
    RefusalId::UnsafeRemoval,
    RefusalId::NoRoom,
    RefusalId::ReferringContainers,
    RefusalId::HeldByAService,
    RefusalId::ComposeProject,
    RefusalId::CertificateAddress,
];

/// The arguments of `recover`.
#[derive(Args)]
#[command(mut_arg("snapshot_on_node", |arg| arg.hide(true).value_parser(
    |_: &str| Err::<String, _>("a recovery always saves its snapshot on this machine")
)))]
#[command(after_help = EXAMPLES, args = crate::overrides::flags(OVERRIDES))]
#[command(group = clap::ArgGroup::new("data").args(["source", "snapshot"]).multiple(true))]
pub struct RecoverArgs {
    #[command(flatten)]
    pub mode: ModeArgs,
    /// Use this member's data instead of the newest, or with NAME:PATH a copy on its node; with --snapshot, replay its log on the snapshot
    #[arg(long, value_name = "NAME")]
    pub source: Option<String>,
    /// Restore this snapshot, which may be in an archive, instead of a member's data; NODE:/PATH names one that was found on a node
    #[arg(long, value_name = "FILE", value_parser = local_or_node_file)]
    pub snapshot: Option<PathBuf>,
    /// State that this member's machine will never start with its old data again (can be repeated)
    #[arg(long, value_name = "NAME")]
    pub destroyed: Vec<String>,
    /// Rebuild the database from damaged files if the log cannot be replayed on an intact database
    #[arg(long)]
    pub salvage: bool,
    /// State that etcd's authentication was off, if a salvage cannot read that from the files
    #[arg(long)]
    pub auth_was_off: bool,
    /// Continue although a member has newer data than the source, the v2 store has keys, or a salvage is incomplete
    #[arg(long)]
    pub accept_data_loss: bool,
    /// Give up the data of a cluster that still works
    ///
    /// It is replaced with --snapshot or --source. This accepts the loss of what the plan shows and of any later writes.
    #[arg(long, requires = "data")]
    pub overwrite: bool,
    /// Restore a --snapshot of another cluster, and give up this cluster's data as --overwrite does
    #[arg(long, requires = "snapshot", conflicts_with_all = ["source", "salvage"])]
    pub from_other_cluster: bool,
    #[command(flatten)]
    pub programs: ProgramArgs,
    #[command(flatten)]
    pub run: RunArgs,
}

fn local_or_node_file(text: &str) -> std::io::Result<PathBuf> {
    match cluster::data::split_node_path(text.as_ref()) {
        Some(_) => Ok(text.into()),
        None => existing_file(text),
    }
}

/// Shows the plan, asks for confirmation and recovers the cluster.
pub async fn run(args: &RecoverArgs, printer: Printer) -> Result<u8, ShownError> {
    let overwrite = args.overwrite || args.from_other_cluster;
    let choices = Choices {
        source: args.source.clone(),
        snapshot: args.snapshot.clone(),
        destroyed: args.destroyed.clone(),
        salvage: args.salvage,
        auth_was_off: args.auth_was_off,
        accept_data_loss: args.accept_data_loss || overwrite,
        overwrite,
        from_other_cluster: args.from_other_cluster,
        etcdutl: args.programs.etcdutl.clone(),
        etcd_binary: args.programs.etcd_binary.clone(),
    };
    let environment = args.run.environment(printer)?;
    let mut recovery = cancel_on_interrupt(Recovery::open(environment, choices)).await?;
    command::start(&mut recovery, args.mode.mode()).await
}
