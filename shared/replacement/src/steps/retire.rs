// SPDX-License-Identifier: Apache-2.0

//! The steps that take the old member out of the cluster.

use async_trait::async_trait;
use base::error::ShownError;
use diagnosis::view::MemberView;

use super::prepare::record;
use super::{Facts, PlanInput, Step, StepFailure, StepId, StepText};
use crate::context::Context;
use crate::journal::Event;
use crate::options::Options;
use crate::state::ReplacementState;
use node::NodeStep;
use node::view::RuntimeState;

/// Step 6.
pub struct Stop;

#[async_trait(?Send)]
impl Step for Stop {
    fn id(&self) -> StepId {
        StepId::Stop
    }

    fn is_done(&self, state: &ReplacementState, _: &Facts, _: &Options) -> bool {
        if state.starts_as_it_should() {
            return true;
        }
        let stopped = matches!(
            state.node.runtime,
            RuntimeState::Stopped | RuntimeState::Absent
        ) && !state.node.restarts_by_itself;
        let data = &state.node.data;
        stopped && (data.locked_by_us || data.in_container_layer || !data.member_present)
    }

    fn describe(&self, PlanInput { state, node, .. }: PlanInput<'_>) -> StepText {
        StepText {
            effect: format!(
                "Stop {} ({}), prevent it from restarting, and lock its database.",
                state.node.place, state.node.runtime_text
            ),
            commands: node.commands(NodeStep::Stop),
        }
    }

    async fn run(&self, context: &mut Context<'_>) -> Result<(), StepFailure> {
        // The snapshot took its time, and a person before it: what was to be replaced may be well
        // again, and another member may have died.
        context.check_afresh().await?;
        // Or another process of this run, whose lock was waited for, has brought the new one up.
        if self.is_done(&context.state, &context.facts, context.options) {
            return Ok(());
        }
        context.still_ours().await?;
        context.node.stop().await?;
        // Stopped, its data can be looked at in peace; a process that was silent is settled.
        context.look_at_effect().await
    }
}

const NOT_DOWN: &str = "Find and stop whatever restarts it (a service, a script, Compose or \
                        Swarm), then resume.";

/// Step 7.
pub struct Remove;

#[async_trait(?Send)]
impl Step for Remove {
    fn id(&self) -> StepId {
        StepId::Remove
    }

    fn is_done(&self, state: &ReplacementState, _: &Facts, options: &Options) -> bool {
        to_remove(state, options).is_empty()
    }

    fn describe(&self, PlanInput { state, options, .. }: PlanInput<'_>) -> StepText {
        let members = to_remove(state, options);
        let names: Vec<_> = members
            .iter()
            .map(|m| format!("{} ({})", m.label(), m.id()))
            .collect();
        let command = |m: &MemberView<'_>| state.etcdctl(&format!("member remove {}", m.id()));
        StepText {
            effect: format!(
                "Repeat the checks, then remove {}. This cannot be rolled back.",
                names.join(" and ")
            ),
            commands: members.iter().map(command).collect(),
        }
    }

    async fn run(&self, context: &mut Context<'_>) -> Result<(), StepFailure> {
        context.check_afresh().await?;
        // Somebody may have started it again, or the engine may have ended what holds its data.
        if !Stop.is_done(&context.state, &context.facts, context.options) {
            context.still_ours().await?;
            context.node.stop().await?;
            context.look_at_effect().await?;
            // Where there is no database there is no lock on it, either.
            let node = &context.state.node;
            let is_down = matches!(node.runtime, RuntimeState::Stopped | RuntimeState::Absent);
            if !is_down || node.restarts_by_itself {
                let place = &context.state.node.place;
                let error = ShownError::failed(format!(
                    "{place} was stopped twice, but something keeps restarting it"
                ));
                return Err(error.hinted(NOT_DOWN).into());
            }
        }
        let members = to_remove(&context.state, context.options);
        for id in members.iter().map(MemberView::id).collect::<Vec<_>>() {
            context.remove_member(id).await?;
        }
        Ok(())
    }
}

/// The target comes first: as long as it is listed, nothing has changed and a rollback is complete.
fn to_remove<'a>(state: &'a ReplacementState, options: &Options) -> Vec<MemberView<'a>> {
    let candidate = state.candidate(options);
    let target = candidate.member().filter(|_| candidate.removes.is_some());
    target
        .into_iter()
        .chain(candidate.also_removed())
        .cloned()
        .collect()
}

/// Step 8.
pub struct SetAside;

#[async_trait(?Send)]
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
        PlanInput {
            state, facts, node, ..
        }: PlanInput<'_>,
    ) -> StepText {
        let data = &state.node.data;
        let paths = data.paths_on_node.join(" and ");
        let effect = match &data.aside {
            None => format!(
                "Rename {paths}. The old data ({} MB) stays on the node until you run cleanup.",
                data.disk_bytes / 1_000_000
            ),
            Some(aside) => format!(
                "Copy {paths} to \"{}\" ({} MB) and verify the copy. Then delete the original, \
                 which frees {} MB.",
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

    async fn run(&self, context: &mut Context<'_>) -> Result<(), StepFailure> {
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
        context.node.record(&record(context, saved)).await?;
    }
    Ok(())
}
