// SPDX-License-Identifier: Apache-2.0

//! Checks that the voters on which the plan relied are still members.

use engine::Options;
use planner::{Refusal, RefusalId};

use crate::member::state::TargetState;

/// A member that was started with `--force-new-cluster` lists only itself. Without this check, it would look
/// like a healthy cluster from which the target has already been removed.
pub(super) fn check(state: &TargetState, options: &Options) -> Option<Refusal> {
    let view = state.view();
    let planned = state.planned_survivors.iter();
    let gone = planned.filter(|(id, _)| view.member(*id).is_none());
    let names = Vec::from_iter(gone.map(|(_, name)| name.as_str()));
    let change = if !state.observation.has_current_list() {
        return None;
    } else if !names.is_empty() {
        format!("no longer has {}", names.join(", "))
    } else if state.was_removed_by_others && view.quorum.voters == 1 {
        // The record on the node and older journals do not name the voters. If somebody else removed the
        // target and only one voter is left, that voter may have been forced.
        "now has only one voter".to_owned()
    } else {
        return None;
    };
    let sentence = format!("the member list has changed since the plan, and {change}");
    let remedy = "Do not resume this run. Abandon it if it is unfinished, and check the cluster.";
    let abandon = state
        .unfinished_run
        .iter()
        .map(|it| options.abandon_command(&it.run));
    let commands = abandon.chain([options.health_command()]);
    Some(Refusal::new(RefusalId::ListsDiffer, sentence, remedy).with_commands(commands))
}
