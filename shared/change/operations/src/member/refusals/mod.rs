// SPDX-License-Identifier: Apache-2.0

//! Collects the reasons to refuse the replacement or removal of a member, called the target.
//!
//! Blockers come from the state of the cluster, and obstacles from the target's node.

pub(crate) mod certificate;
mod consent;
mod node;
mod survivors;
mod target;

pub(crate) use consent::data_choices;
pub use planner::{Refusal, RefusalId};

use engine::Options;

use crate::member::state::{TargetProcess, TargetState};
use crate::nodes::obstacle_refusal;

/// All refusals that apply, with the overridden ones marked.
pub fn check(state: &TargetState, options: &Options) -> Vec<Refusal> {
    // Without its settings, the other checks would take the member for absent.
    let mut obstacles = state.node.obstacles.iter();
    if let Some(invalid) = obstacles.find(|it| it.refusal == RefusalId::ManifestInvalid) {
        return vec![obstacle_refusal(invalid)];
    }
    let candidate = state.candidate(options);
    let mut all_refusals: Vec<_> = [
        target::check(state, &candidate),
        survivors::check(state, options),
        consent::check_old_data(state),
        node::check_other_run(state, options),
        node::check_version(state, &candidate),
        node::check_flags(state),
        node::check_disk_space(state),
        certificate::check(state),
    ]
    .into_iter()
    .flatten()
    .collect();
    // If a blocker and an obstacle report the same fault, the obstacle has the more specific message.
    let obstacles = &state.node.obstacles;
    let is_obstacle = |blocker: &Refusal| obstacles.iter().any(|o| o.refusal == blocker.id);
    all_refusals.extend(candidate.blockers().into_iter().filter(|b| !is_obstacle(b)));
    // A refusal that can be overridden must not hide one with the same id that cannot.
    all_refusals.sort_by_key(|refusal| (refusal.id, refusal.override_flag.is_some()));
    all_refusals.dedup_by_key(|refusal| refusal.id);
    // Another refusal about the start would only repeat the fault.
    let is_known = |it: &Refusal| {
        matches!(
            it.id,
            RefusalId::CannotStart | RefusalId::CertificateAddress | RefusalId::TargetHealthy
        ) && !options.overrides(it.id)
    };
    if !all_refusals.iter().any(is_known)
        && obstacles
            .iter()
            .all(|it| it.refusal != RefusalId::WouldFail)
        && !state.entry_is_successor()
    {
        all_refusals.extend(state.way_back.refusals.iter().cloned());
    }
    for obstacle in obstacles {
        // Some obstacles no longer matter once the new member (the successor) has data or runs.
        let no_longer_applies = match obstacle.refusal {
            RefusalId::AsideDir | RefusalId::DataNotCopyable => state.has_successor_data(),
            RefusalId::HeldByAService => state.runs_successor(),
            _ => false,
        };
        if no_longer_applies {
            continue;
        }
        let (view, refusal) = (state.view(), obstacle_refusal(obstacle));
        let may_start_old_data = refusal.id == RefusalId::WouldFail && !state.entry_is_successor();
        all_refusals.push(match view.member_of(&state.target) {
            Some(member) if may_start_old_data => view.with_repair_precaution(member, refusal),
            _ => refusal,
        });
    }

    options.mark_overridden(consent::with_choices(all_refusals, state, options, "node"))
}

/// Extends `all_refusals` with the reasons not to stop the member and rename its data. `is_reached`
/// tells whether its node was reached.
pub(crate) fn check_removal(
    state: &TargetState,
    options: &Options,
    mut all_refusals: Vec<Refusal>,
    is_reached: bool,
) -> Vec<Refusal> {
    all_refusals.extend(node::check_other_run(state, options));
    all_refusals.extend(survivors::check(state, options));
    if is_reached && state.process_state() != TargetProcess::Absent {
        all_refusals.extend(target::check(state, &state.candidate(options)));
    }
    if let Some(refusal) = consent::check_old_data(state) {
        all_refusals.retain(|other| other.id != refusal.id);
        all_refusals.push(refusal);
    }
    // These only prevent starting etcd, which a removal does not do.
    let irrelevant = [
        RefusalId::WouldFail,
        RefusalId::JoinServer,
        RefusalId::ConfigFile,
    ];
    let refusals = state.node.obstacles.iter().map(obstacle_refusal);
    let refusals = refusals.filter(|refusal| !irrelevant.contains(&refusal.id));
    all_refusals.extend(refusals);
    // `remove` has no flag for the data of another cluster.
    for refusal in &mut all_refusals {
        if refusal.id == RefusalId::NotTheMember {
            refusal.override_flag = None;
        }
    }
    options.mark_overridden(consent::with_choices(
        all_refusals,
        state,
        options,
        "remove",
    ))
}
