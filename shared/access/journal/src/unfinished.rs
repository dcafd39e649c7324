// SPDX-License-Identifier: Apache-2.0

//! Finds the runs that a plan for the cluster has to begin with.

use diagnosis::view::ClusterView;
use model::{Observation, RunState, UnfinishedRun};

use super::{Run, is_in_use, load_runs, runs_directory};
use crate::{Kind, StepId};

/// Returns this machine's unfinished runs on the observed cluster. Unreadable journals must not fail a check.
pub fn unfinished_runs(observation: &Observation) -> Vec<UnfinishedRun> {
    let Ok(directory) = runs_directory() else {
        return Vec::new();
    };
    let cluster = ClusterView::new(observation).answering_cluster();
    let is_of_cluster = |run: &Run| {
        let has_same_flags =
            !run.access_flags.is_empty() && run.access_flags == observation.access.flags;
        // A recovery gives the cluster a new id.
        let is_id_unknown = cluster.is_none() || run.operation == Kind::Recover;
        cluster.is_some_and(|id| id.to_string() == run.cluster)
            || (is_id_unknown && has_same_flags)
            || observation.unfinished_recovery() == Some(&run.run)
    };
    let describe = |run: Run| {
        let is_routine = matches!(
            run.operation,
            Kind::Replace | Kind::Promote | Kind::Restart | Kind::Stop
        ) && run.choices.overridden.is_empty();
        let state = match is_in_use(&directory, &run.run) {
            Ok(true) => RunState::Running,
            _ if is_routine || run.choices.repair.is_some() => RunState::Interrupted,
            _ => RunState::AwaitsOperator,
        };
        UnfinishedRun {
            title: run.title(),
            needs_quorum: run.operation == Kind::Replace && state != RunState::Running,
            member: Some(run.member).filter(|it| it != Run::ALL_MEMBERS),
            id: run.run,
            state,
        }
    };
    let runs = load_runs(&directory).unwrap_or_default().into_iter();
    runs.filter(|run| {
        // An undeletion holds no lock, and a repair must not wait for it.
        run.is_unfinished()
            && run.operation != Kind::Undelete
            && (run.site.is_none()
                || run.site == observation.site()
                || run.access_flags == observation.access.flags)
            && is_of_cluster(run)
            && !was_abandoned(run, observation)
    })
    .map(describe)
    .collect()
}

/// Whether a recovery has lost its lock on every node, as it does when a colleague abandons it.
fn was_abandoned(run: &Run, observation: &Observation) -> bool {
    let has_locked =
        run.done.iter().any(|(step, _)| *step == StepId::Lock) && run.step != Some(StepId::Unlock);
    let mut hosts = observation
        .members
        .iter()
        .map(|it| it.process.as_ref()?.host.as_ref());
    run.operation == Kind::Recover
        && has_locked
        && hosts.all(|host| host.is_some_and(|it| it.recovery_run.as_ref() != Some(&run.run)))
}
