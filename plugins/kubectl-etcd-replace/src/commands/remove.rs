// SPDX-License-Identifier: Apache-2.0
//! `remove`: takes a member out of the cluster without adding another.

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;
use engine::command;
use operations::remove::{Removal, Request};
use planner::RefusalId;

use crate::args::{ModeArgs, RunArgs, open_with_spinner};

const EXAMPLES: &str = "\
Examples:
  # Remove the member of a machine that is permanently gone
  kubectl etcd-replace remove cp3 --destroyed cp3

  # Remove the entry that a failed join has left
  kubectl etcd-replace remove 8e9e05c52164694d

  # Shrink the cluster: stop the member, remove it, and set its data aside
  kubectl etcd-replace remove cp5 --ssh 'ubuntu@{address}'";

const OVERRIDES: &[RefusalId] = &[
    RefusalId::MoreDataThanHere,
    RefusalId::UnsafeRemoval,
    RefusalId::NoLock,
    RefusalId::ReferringContainers,
    RefusalId::HeldByAService,
    RefusalId::ComposeProject,
];

#[derive(Args)]
#[command(after_help = EXAMPLES, args = crate::overrides::flags(OVERRIDES))]
pub struct RemoveArgs {
    /// The node name, or the member's name, id or address
    pub name: String,
    /// State that this member's machine is permanently gone. Without a prompt, this is required if its node is unreachable
    #[arg(long, value_name = "NAME")]
    pub destroyed: Option<String>,
    /// Move the old data to this directory on another disk of the node. The original is deleted only after the copy is verified
    #[arg(long, value_name = "DIRECTORY", value_parser = crate::args::node_directory)]
    pub aside_dir: Option<String>,
    #[command(flatten)]
    pub mode: ModeArgs,
    #[command(flatten)]
    pub run: RunArgs,
}

pub async fn run(args: &RemoveArgs, printer: Printer) -> Result<u8, ShownError> {
    let request = Request {
        name: &args.name,
        destroyed: args.destroyed.as_slice(),
        is_prompted: !args.mode.yes,
    };
    let mut environment = args.run.environment(printer)?;
    environment.options.aside_dir.clone_from(&args.aside_dir);
    let mut removal = open_with_spinner(environment, |env| Removal::open(env, request)).await?;
    command::start(&mut removal, args.mode.mode()).await
}
