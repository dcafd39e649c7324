// SPDX-License-Identifier: Apache-2.0
//! `defrag`: reclaims free space, clears a NOSPACE alarm, and raises the quota on request.

use std::num::NonZeroUsize;

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;
use engine::command;
use operations::defrag::Defrag;
use planner::RefusalId;

use crate::args::{ModeArgs, RunArgs, open_with_spinner, parse_keep};

const EXAMPLES: &str = "\
Examples:
  # Clear a NOSPACE alarm, or reclaim the free space of fragmented members
  kubectl etcd-replace defrag

  # Raise the quota if live data fills it, and clear the alarm
  kubectl etcd-replace defrag --quota 4GiB --ssh 'ubuntu@{address}'

  # On a schedule: this changes nothing and exits with 0 if nothing is worth reclaiming
  kubectl etcd-replace defrag --yes --keep 2 --context prod";

const OVERRIDES: &[RefusalId] = &[
    RefusalId::NoRoom,
    RefusalId::NoMemory,
    RefusalId::NoSnapshot,
    RefusalId::NoLock,
];

#[derive(Args)]
#[command(after_help = EXAMPLES, args = crate::overrides::flags(OVERRIDES))]
pub struct DefragArgs {
    /// Defragment only this member: its node name, or its name, id or address
    pub name: Option<String>,
    /// Also raise the quota to this size, such as 4GiB. This restarts one member at a time
    #[arg(long, value_name = "SIZE", value_parser = parse_quota, conflicts_with = "name")]
    pub quota: Option<u64>,
    /// Delete all but the last N snapshots that runs with this flag have saved of this cluster
    #[arg(long, value_name = "N", value_parser = parse_keep, conflicts_with_all = ["quota", "snapshot_on_node"])]
    pub keep: Option<NonZeroUsize>,
    #[command(flatten)]
    pub mode: ModeArgs,
    #[command(flatten)]
    pub run: RunArgs,
}

fn parse_quota(text: &str) -> Result<u64, &'static str> {
    diagnosis::quota::parse_size(text).ok_or("it must be a size such as 4GiB, 512MiB or 6GB")
}

pub async fn run(args: &DefragArgs, printer: Printer) -> Result<u8, ShownError> {
    let (mut environment, name) = (args.run.environment(printer)?, args.name.as_deref());
    environment.options.keep = args.keep;
    let mut defrag =
        open_with_spinner(environment, |env| Defrag::open(env, name, args.quota)).await?;
    command::start(&mut defrag, args.mode.mode()).await
}
