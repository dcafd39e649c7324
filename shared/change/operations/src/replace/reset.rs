// SPDX-License-Identifier: Apache-2.0

//! The steps of a replacement on Talos, where the operator erases the old data and the node joins by itself.

use async_trait::async_trait;
use engine::{Failure, Step, StepId, StepText, refuse};
use member_manager::NodeStep;
use planner::{Refusal, RefusalId};

use super::Replacement;
use crate::member_files::saved_copy::save_copy;
use crate::steps::{ClusterOperation as _, check_old_data};

impl Replacement {
    fn has_been_reset(&self) -> bool {
        let state = &self.state;
        // The new member's log appears a moment after its database.
        let is_starting = state.entry_is_successor() && state.node.data.identity.is_none();
        state.is_old_data_gone() || state.has_successor_data() || is_starting
    }

    async fn save_old_data(&self) -> Result<(), Failure> {
        let name = &self.state.target.name;
        let machine = self.node.stored_data(name).await?.and_then(|it| it.machine);
        save_copy(&self.context, machine.as_deref(), name).await
    }

    fn reset_commands(&self) -> Vec<String> {
        let (view, stamp) = (&self.state.node, "");
        self.node
            .manual_commands(NodeStep::SetAside { view, stamp })
    }

    fn reset_warning(&self) -> String {
        let reset = self.state.node.reset;
        reset.map_or_default(|it| it.warning(&self.state.target.name))
    }
}

/// Finds out before the removal whether the files can be saved.
pub struct SaveFiles;

#[async_trait(?Send)]
impl Step<Replacement> for SaveFiles {
    fn id(&self) -> StepId {
        StepId::Save
    }

    fn is_reversible(&self) -> bool {
        true
    }

    fn is_done(&self, replacement: &Replacement) -> bool {
        replacement.has_been_reset() || replacement.state.id_to_remove().is_none()
    }

    fn describe(&self, replacement: &Replacement) -> StepText {
        let effect = format!(
            "Copy the files of {} to {:?} on this machine, and verify the copy.",
            replacement.state.target.name,
            replacement.context.options.snapshot_dir()
        );
        StepText::new(effect, [])
    }

    async fn run(&self, replacement: &mut Replacement) -> Result<(), Failure> {
        replacement.save_old_data().await
    }
}

pub struct AwaitReset;

#[async_trait(?Send)]
impl Step<Replacement> for AwaitReset {
    fn id(&self) -> StepId {
        StepId::SetAside
    }

    fn is_done(&self, replacement: &Replacement) -> bool {
        replacement.has_been_reset()
    }

    fn describe(&self, replacement: &Replacement) -> StepText {
        let effect = format!(
            "Print the command that resets the node, and stop. You run it, and then continue. {}",
            replacement.reset_warning()
        );
        StepText::new(effect, replacement.reset_commands())
    }

    async fn run(&self, replacement: &mut Replacement) -> Result<(), Failure> {
        replacement.recheck().await?;
        if replacement.has_been_reset() {
            return Ok(());
        }
        check_old_data(replacement).await?;
        replacement.save_old_data().await?;
        // The operator may have reset the node during these reads, and must not do so twice.
        replacement.observe(/* with_hashes */ false).await?;
        if replacement.has_been_reset() {
            return Ok(());
        }
        let name = &replacement.state.target.name;
        let sentence = format!("the files of {name} are saved, and only you may reset its node");
        let remedy = format!(
            "{} Run this, and then continue.",
            replacement.reset_warning()
        );
        let refusal = Refusal::new(RefusalId::NotOursToChange, sentence, remedy);
        let commands = replacement.reset_commands().into_iter();
        refuse(refusal.with_commands(commands.chain([replacement.context.continue_command()])))
    }
}
