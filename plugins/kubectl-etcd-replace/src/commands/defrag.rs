// SPDX-License-Identifier: Apache-2.0

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;
use diagnosis::model::RefusalId;
use engine::command;
use operations::defrag::Defrag;

use crate::args::{ModeArgs, RunArgs, open};

const EXAMPLES: &str = "\
Examples:
  # Clear a NOSPACE alarm, or reclaim the free space of fragmented members
  kubectl etcd-replace defrag

  # From cron: this changes nothing and exits with 0 if nothing is worth reclaiming
  kubectl etcd-replace defrag --yes --context prod";

const OVERRIDES: &[RefusalId] = &[RefusalId::NoRoom];

#[derive(Args)]
#[command(after_help = EXAMPLES, args = crate::overrides::flags(OVERRIDES))]
pub struct DefragArgs {
    /// Defragment only this member: its node name, or its name, id or address
    pub name: Option<String>,
    #[command(flatten)]
    pub mode: ModeArgs,
    #[command(flatten)]
    pub run: RunArgs,
}

pub async fn run(args: &DefragArgs, printer: Printer) -> Result<u8, ShownError> {
    let (environment, name) = (args.run.environment(printer)?, args.name.as_deref());
    let mut defrag = open(environment, async |it| Defrag::open(it, name).await).await?;
    command::start(&mut defrag, args.mode.mode()).await
}
