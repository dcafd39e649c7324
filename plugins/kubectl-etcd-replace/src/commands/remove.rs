// SPDX-License-Identifier: Apache-2.0

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;
use engine::command;
use operations::remove::{Removal, Request};

use crate::args::{ModeArgs, ReplaceArgs, open};

const EXAMPLES: &str = "\
Examples:
  # Remove the member of a machine that is permanently gone
  kubectl etcd-replace remove cp3 --destroyed cp3

  # Remove the entry that a failed join has left
  kubectl etcd-replace remove 8e9e05c52164694d

  # Shrink the cluster: stop the member, remove it, and set its data aside
  kubectl etcd-replace remove cp5 --ssh ubuntu@{address}";

/// The shared flags that apply to `remove`.
pub const FLAGS: &[&str] = &[
    "aside_dir",
    "even_if_more_data",
    "even_if_unsafe_removal",
    "even_if_referred_to",
    "even_if_held",
    "even_if_compose",
];

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct RemoveArgs {
    /// The node name, or the member's name, id or address
    pub name: String,
    /// State that this member's machine is permanently gone. Without a prompt, this is required if its node is unreachable
    #[arg(long, value_name = "NAME")]
    pub destroyed: Option<String>,
    #[command(flatten)]
    pub mode: ModeArgs,
    #[command(flatten)]
    pub replace: ReplaceArgs,
}

pub async fn run(args: &RemoveArgs, printer: Printer) -> Result<u8, ShownError> {
    let request = Request {
        name: &args.name,
        destroyed: args.destroyed.as_slice(),
        is_prompted: !args.mode.yes,
    };
    let environment = args.replace.environment(printer)?;
    let mut removal = open(environment, async |it| Removal::open(it, request).await).await?;
    command::start(&mut removal, args.mode.mode()).await
}
