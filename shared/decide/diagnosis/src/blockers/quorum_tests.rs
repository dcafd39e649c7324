// SPDX-License-Identifier: Apache-2.0

//! Tests which voter may be replaced after data was deleted or moved while etcd was running.

use model::{HostFacts, Observation};
use planner::RefusalId::QuorumWouldBeLost;

use super::Candidate;
use crate::testing::{cluster, id, member_mut};
use crate::view::{ClusterView, Target};

fn host_mut(observation: &mut Observation, number: usize) -> &mut HostFacts {
    let process = member_mut(observation, number).process.as_mut().unwrap();
    process.host.get_or_insert_default()
}

fn is_refused(view: &ClusterView<'_>, target: usize) -> bool {
    let entry = view.member(id(target)).unwrap().listed();
    let blockers = Candidate::new(view.clone(), Target::new(entry, None)).blockers();
    blockers.iter().any(|it| it.id == QuorumWouldBeLost)
}

#[test]
fn a_voter_without_its_files_is_replaced_before_the_others() {
    let mut observation = cluster(3);
    host_mut(&mut observation, 2).displaced_database = Some("/db (deleted)".to_owned());
    let view = ClusterView::new(&observation);
    assert_eq!(view.quorum.tolerance, 0);
    assert_eq!([1, 2].map(|it| is_refused(&view, it)), [true, false]);
}

#[test]
fn a_voter_that_is_about_to_exit_is_replaced_before_another_displaced_one() {
    let mut observation = cluster(3);
    for number in [1, 2] {
        let host = host_mut(&mut observation, number);
        host.displaced_database = Some("/old/db".to_owned());
        host.data_directory_missing = number == 2;
    }
    let view = ClusterView::new(&observation);
    let refused = [1, 2, 3].map(|it| is_refused(&view, it));
    assert_eq!(refused, [true, false, true]);
}
