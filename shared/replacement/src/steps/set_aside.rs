// SPDX-License-Identifier: Apache-2.0

use futures_util::future::LocalBoxFuture;

use super::save;
use super::step::{Facts, Step, StepFailure, StepId, StepText};
use crate::journal::Event;
use crate::node::{MemberManager, NodeStep};
use crate::options::Options;
use crate::run::Context;
use crate::state::ReplacementState;

/// Step 8.
pub struct SetAside;

impl Step for SetAside {
    fn id(&self) -> StepId {
        StepId::SetAside
    }

    fn is_done(&self, state: &ReplacementState, facts: &Facts, _: &Options) -> bool {
        let data = &state.node.data;
        data.in_container_layer
            || (!data.member_present && !data.wal_present && !data.waits_to_leave(&facts.stamp))
            || state.old_data_has_left()
    }

    fn describe(
        &self,
        state: &ReplacementState,
        facts: &Facts,
        _: &Options,
        node: &dyn MemberManager,
    ) -> StepText {
        let data = &state.node.data;
        let paths = data.paths_on_node.join(" and ");
        let effect = match &data.aside {
            None => format!(
                "renames {paths} beside itself, on the same file system, owner and mode unchanged; {} \
                 MB stay there until you remove them",
                data.disk_bytes / 1_000_000
            ),
            Some(aside) => format!(
                "renames {paths} beside itself and copies it to \"{}\" on another file system, {} MB, \
                 owner, mode and times unchanged; reads the copy back from its disk and compares it; then \
                 removes the original, which frees {} MB. Until the copy is known to be good nothing is \
                 removed, and the copy stays until you remove it",
                aside.folder,
                aside.takes_bytes / 1_000_000,
                aside.frees_bytes / 1_000_000
            ),
        };
        StepText {
            effect,
            commands: node.commands(NodeStep::SetAside {
                view: &state.node,
                stamp: &facts.stamp,
            }),
        }
    }

    fn run<'a>(
        &'a self,
        context: &'a mut Context<'_>,
    ) -> LocalBoxFuture<'a, Result<(), StepFailure>> {
        Box::pin(async move {
            context.still_ours().await?;
            let stamp = context.facts.stamp.clone();
            let renamed = context.node.set_aside(&stamp).await?;
            for (from, to) in renamed {
                context.journal.write(Event::SetAside { from, to })?;
            }
            if context.options.aside_dir.is_some() {
                move_away(context, &stamp).await?;
            }
            context.look_at_effect().await
        })
    }
}

/// Lets what was set aside go to the folder of `--aside-dir`.
async fn move_away(context: &Context<'_>, stamp: &str) -> Result<(), StepFailure> {
    let progress = context.printer.progress("copying the old data", Some(0));
    let watch = |done, all| {
        progress.set_length(all);
        progress.set_position(done);
        !context.stop.is_set()
    };
    let copied = context.node.copy_away(stamp, &watch).await;
    progress.finish_and_clear();
    for (from, to) in copied? {
        context.journal.write(Event::Copied { from, to })?;
    }
    // A copy takes its time: whoever has lost the lock meanwhile removes nothing.
    context.still_ours().await?;
    context.node.remove_copied(stamp).await?;
    // Where the disk was full there is room for them only now.
    context.node.lock(&context.holder()).await?;
    if let Some(saved) = &context.saved {
        context.node.record(&save::record(context, saved)).await?;
    }
    Ok(())
}
