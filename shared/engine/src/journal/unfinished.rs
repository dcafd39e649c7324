// SPDX-License-Identifier: Apache-2.0

//! Finds the runs that a plan for the cluster has to begin with.

use diagnosis::view::ClusterView;
use model::{Observation, RunState, UnfinishedRun};

use super::{Run, is_in_use, load_runs, runs_directory};
use crate::Kind;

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
        let is_routine = matches!(run.operation, Kind::Replace | Kind::Promote | Kind::Restart)
            && run.choices.overridden.is_empty();
        let state = match is_in_use(&directory, &run.run) {
            Ok(true) => RunState::Running,
            _ if is_routine || run.choices.repair.is_some() => RunState::Interrupted,
            _ => RunState::AwaitsOperator,
        };
        UnfinishedRun {
            title: run.title(),
            member: Some(run.member).filter(|it| it != Run::ALL_MEMBERS),
            id: run.run,
            state,
        }
    };
    let runs = load_runs(&directory).unwrap_or_default().into_iter();
    runs.filter(|run| run.is_unfinished() && is_of_cluster(run))
        .map(describe)
        .collect()
}
