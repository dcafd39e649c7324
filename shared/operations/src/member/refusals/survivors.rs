// SPDX-License-Identifier: Apache-2.0

//! Checks that the voters on which the plan relied are still members.

use diagnosis::model::{Refusal, RefusalId};
use engine::Options;

use crate::member::state::TargetState;

/// A member that was started with `--force-new-cluster` lists only itself. Without this check, it would look
/// like a healthy cluster from which the target has already been removed.
pub(super) fn check(state: &TargetState, options: &Options) -> Option<Refusal> {
    let view = state.view();
    let planned = state.planned_survivors.iter();
    let gone = planned.filter(|(id, _)| view.member(*id).is_none());
    let names = Vec::from_iter(gone.map(|(_, name)| name.as_str()));
    if names.is_empty() || !state.observation.has_current_list() {
        return None;
    }
    let sentence = format!(
        "the member list has changed since the plan, and no longer has {}",
        names.join(", ")
    );
    let remedy = "Somebody removed a member, restored one or used --force-new-cluster. Check the cluster first.";
    Some(
        Refusal::new(RefusalId::ListsDiffer, sentence, remedy)
            .with_commands([options.health_command()]),
    )
}
