// SPDX-License-Identifier: Apache-2.0

//! Renders the refusals that follow from an observation, and checks that every other one is recorded elsewhere.

use std::collections::BTreeMap;

use diagnosis::blockers::{Candidate, MachineAccess};
use diagnosis::quota::NodeCapacity;
use diagnosis::testing::recorded::refusal_text;
use diagnosis::view::{ClusterView, Target};
use model::Observation;
use planner::{Refusal, RefusalId};

use super::Cases;

/// The unit tests of these crates record the refusals that need facts from a node.
const RECORDED: [&str; 3] = [
    include_str!("../../../../decide/recovery/src/snapshots/recovery__tests__refusals.snap"),
    include_str!("../../../../change/member-manager/testdata/refusals.txt"),
    include_str!("../../../../change/operations/testdata/refusals.txt"),
];

/// The refusals that only a running operation makes, and what it needs for them.
const NEED_A_CLUSTER: [(&str, &str); 4] = [
    (
        "a run on the nodes",
        "has-quorum log-differs recovery-needs-consent too-late unfinished not-healthy no-access",
    ),
    (
        "an API server",
        "control-plane-endpoint still-terminating objects-not-found several-deletions name-taken cannot-decrypt",
    ),
    ("a real unit", "unit-not-understood join-server"),
    ("a Docker engine or a kubelet", "no-helper kubelet-silent"),
];

#[test]
fn every_refusal_has_a_rendering() {
    let cases = Cases::load();
    let mut sections = BTreeMap::new();
    for line in include_str!("../data/refusals.txt")
        .lines()
        .filter(|it| !it.starts_with('#'))
    {
        let [id, case, command, member] = Vec::from_iter(line.split_whitespace())[..] else {
            panic!("four columns: {line}");
        };
        let refusals = refusals_of(&cases.observation(case), command, member.parse().unwrap());
        let refusal = refusals.iter().find(|it| it.id.as_str() == id);
        sections.insert(id, refusal_text(refusal.expect(line)));
    }
    let mut wrong = Vec::new();
    for id in RefusalId::ALL.iter().map(|it| it.as_str()) {
        let is_recorded = RECORDED
            .iter()
            .any(|it| it.contains(&format!("=== {id}\n")));
        let is_excused = NEED_A_CLUSTER
            .iter()
            .any(|(_, ids)| ids.split(' ').any(|it| it == id));
        if (sections.contains_key(id) || is_recorded) == is_excused {
            wrong.push(id);
        }
    }
    assert!(
        wrong.is_empty(),
        "these need either a rendering or an excuse: {wrong:?}"
    );
    let sections = sections
        .iter()
        .map(|(id, text)| format!("=== {id}\n{text}\n"));
    insta::assert_snapshot!("refusals", String::from_iter(sections));
}

fn refusals_of(observation: &Observation, command: &str, index: usize) -> Vec<Refusal> {
    const QUOTA: u64 = 4 << 30;
    let (view, observed) = (ClusterView::new(observation), &observation.members[index]);
    let target = Target::new(observed.listed.as_ref(), observed.process.as_ref());
    let (candidate, member) = (Candidate::new(view.clone(), target), &view.members[index]);
    let small_node = NodeCapacity {
        disk_free_bytes: 1 << 30,
        memory_limit_bytes: Some(2 << 30),
        ..NodeCapacity::default()
    };
    match command {
        "node" => candidate.blockers(),
        "change-pods" => Vec::from_iter(view.exclusion_refusal()),
        "promote" => candidate.promotion_blockers(),
        "remove" => candidate.removal_blockers(MachineAccess::Unreachable),
        "start" => Vec::from_iter(view.start_refusal(member)),
        "move-leader" => Vec::from_iter(view.leadership_blocker(Some(member))),
        "defrag" => view.defrag_blockers(),
        "defrag-in-pods" => Vec::from_iter(view.defrag_without_snapshot("defrag")),
        "disarm" => Vec::from_iter(view.over_quota_refusal(None, None)),
        "raise-quota" => Vec::from_iter(view.quota_blocker(QUOTA)),
        "lower-quota" => Vec::from_iter(view.quota_blocker(1 << 30)),
        "raise-on-small-node" => member.capacity_blockers(QUOTA, small_node),
        _ => panic!("unknown command {command}"),
    }
}
