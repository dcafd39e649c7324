// SPDX-License-Identifier: Apache-2.0

use std::path::Path;
use std::time::Duration;

use diagnosis::model::{Alarm, AlarmKind, Probe, ProbeErrorKind};

use super::fixtures::{CLUSTER, dead, healthy, id, incident, options, state};
use crate::member::state::{ReplacementState, UnfinishedRun};
use crate::replace::Replacement;
use crate::simulation::{Simulator, World};
use engine::journal::Run;
use engine::stamp;
use engine::{Context, Kind, Plan, StepId};
use node::MemberDefinition;
use node::view::{AsideView, DataView, RuntimeState, WalIdentity};

/// The steps between save and verify that are not done.
fn todo(state: &ReplacementState) -> Vec<StepId> {
    let simulator = Simulator::new(World::new(1), Path::new("unused"));
    let environment = simulator.environment();
    let run = Run {
        stamp: "20261122T101530Z".to_owned(),
        ..Run::new(Kind::Node, "etcd-n2")
    };
    let context = Context::new(environment.cluster(), options(), environment.printer, run);
    let definition = MemberDefinition {
        restart_policy: "always".to_owned(),
        ..MemberDefinition::default()
    };
    let replacement = Replacement::new(
        context,
        simulator.manager(0).into(),
        state.clone(),
        Some(definition),
    );
    let steps = Plan::of(&replacement).steps.into_iter();
    let left = steps.filter(|step| !step.is_done).map(|step| step.step);
    left.filter(|id| *id > StepId::Save && *id < StepId::Verify)
        .collect()
}

#[test]
fn the_incident_needs_every_step() {
    use StepId::{Add, Recreate, Remove, SetAside, Stop, Wait};
    assert_eq!(
        todo(&incident()),
        [Stop, Remove, SetAside, Add, Recreate, Wait]
    );
}

/// The state after each step: what is left to do is what comes after it.
#[test]
fn each_step_sees_from_the_state_that_it_was_done() {
    use StepId::{Add, Recreate, Remove, SetAside, Wait};
    let mut state = incident();
    state.unfinished_run = Some(UnfinishedRun {
        run: "r".to_owned(),
        old_id: Some(id(2)),
    });
    // stopped, its data held
    state.node.runtime = RuntimeState::Stopped;
    state.node.restarts_by_itself = false;
    state.node.restart_policy = "no".to_owned();
    state.node.data.locked_by_us = true;
    assert_eq!(todo(&state), [Remove, SetAside, Add, Recreate, Wait]);
    // removed
    state.observation.members.remove(1);
    assert_eq!(todo(&state), [SetAside, Add, Recreate, Wait]);
    // set aside
    state.node.data = DataView {
        member_present: false,
        identity: None,
        ..state.node.data
    };
    assert_eq!(todo(&state), [Add, Recreate, Wait]);
    // added, under a new id, not started
    let mut entry = dead(2);
    if let Some(listed) = &mut entry.listed {
        listed.id = id(9);
        listed.name = String::new();
        listed.client_urls = Vec::new();
        listed.is_learner = true;
    }
    state.observation.members.push(entry);
    assert_eq!(todo(&state), [Recreate, Wait]);
    // re-created and started
    state
        .node
        .settings
        .flags
        .insert("initial-cluster-state".to_owned(), "existing".to_owned());
    state.node.runtime = RuntimeState::Running;
    assert_eq!(
        todo(&state),
        [Recreate, Wait],
        "its restart policy is not back yet"
    );
    state.node.restart_policy = "always".to_owned();
    state.node.restarts_by_itself = true;
    assert_eq!(todo(&state), [Wait]);
    // joined and promoted
    let mut joined = healthy(2);
    if let Some(listed) = &mut joined.listed {
        listed.id = id(9);
    }
    let mut read = joined.linearizable_read.value().copied().unwrap();
    read.header.member_id = id(9);
    joined.linearizable_read = diagnosis::model::Probe::answered(read, std::time::Duration::ZERO);
    state.observation.members.pop();
    state.observation.members.push(joined);
    state.node.data.member_present = true;
    state.node.data.identity = Some(WalIdentity {
        member: id(9),
        cluster: CLUSTER,
    });
    assert_eq!(todo(&state), []);
    assert_eq!(
        state.id_to_remove(),
        None,
        "the new member is not removed again"
    );
}

/// Killed while it waited for the new member, which then lost its data: started under the same id with
/// nothing it would forget what it acknowledged. It is replaced in turn.
#[test]
fn a_new_member_that_lost_its_data_is_not_started_empty() {
    use StepId::{Add, Recreate, Remove, SetAside, Stop, Wait};
    for is_learner in [false, true] {
        let mut joined = dead(2);
        if let Some(listed) = &mut joined.listed {
            listed.id = id(9);
            listed.is_learner = is_learner;
        }
        let mut state = state(vec![healthy(1), joined, healthy(3)]);
        state.unfinished_run = Some(UnfinishedRun {
            run: "r".to_owned(),
            old_id: Some(id(2)),
        });
        state.node.runtime = RuntimeState::Stopped;
        let new_data = WalIdentity {
            member: id(9),
            cluster: CLUSTER,
        };
        state.node.data.identity = Some(new_data);
        assert_eq!(state.id_to_remove(), None, "it can go on");

        // Its write-ahead log is gone, and then all of it.
        state.node.data.identity = None;
        assert_eq!(state.id_to_remove(), Some(id(9)));
        assert_eq!(todo(&state), [Stop, Remove, SetAside, Add, Recreate, Wait]);
        state.node.data.member_present = false;
        assert_eq!(state.id_to_remove(), Some(id(9)));

        // The data is its own, and etcd panics on it again and again.
        state.node.data.member_present = true;
        state.node.data.identity = Some(new_data);
        state.node.runtime = RuntimeState::CrashLooping;
        assert_eq!(state.id_to_remove(), Some(id(9)));
    }
}

/// The end of a run names such a member as one to replace, and the run is still its own.
#[test]
fn a_new_member_that_etcd_marks_corrupt_is_replaced_in_turn() {
    let mut state = state(vec![healthy(1), healthy(2), healthy(3)]);
    state.node.runtime = RuntimeState::Running;
    state.unfinished_run = Some(UnfinishedRun {
        run: "r".to_owned(),
        old_id: Some(id(8)),
    });
    assert_eq!(state.id_to_remove(), None);
    let alarm = Alarm {
        member_id: id(2),
        kind: AlarmKind::Corrupt,
    };
    state.observation.members[0].alarms = Probe::answered(vec![alarm], Duration::ZERO);
    assert_eq!(state.id_to_remove(), Some(id(2)));
}

/// Renamed is not enough where the disk is full: the step goes on until the original has left, and then
/// never touches the new member's data.
#[test]
fn with_another_folder_the_data_is_set_aside_when_it_has_left() {
    let mut state = state(vec![healthy(1), healthy(3)]);
    state.node.runtime = RuntimeState::Stopped;
    state.node.data.member_present = false;
    state.node.data.identity = None;
    state.node.data.set_aside = vec!["/d/member.before-20251122T101530Z".to_owned()];
    state.node.data.aside = Some(AsideView::default());
    let has_it = |state: &ReplacementState| todo(state).contains(&StepId::SetAside);
    assert!(!has_it(&state), "an earlier replacement's stays");
    let renamed = "/d/member.before-20261122T101530Z".to_owned();
    state.node.data.set_aside.push(renamed);
    assert!(has_it(&state));
    state.node.data.aside = None;
    assert!(!has_it(&state));

    state.node.data.aside = Some(AsideView::default());
    let mut joined = dead(2);
    if let Some(listed) = &mut joined.listed {
        listed.id = id(9);
        listed.name = String::new();
    }
    state.observation.members.push(joined);
    state.node.data.member_present = true;
    state.node.data.identity = Some(WalIdentity {
        member: id(9),
        cluster: CLUSTER,
    });
    assert!(!has_it(&state));
}

#[test]
fn a_second_replacement_of_the_same_node_sees_the_old_existing_flags_for_what_they_are() {
    let mut state = incident();
    state
        .node
        .settings
        .flags
        .insert("initial-cluster-state".to_owned(), "existing".to_owned());
    assert!(state.definition_is_new(), "the same list by name and URL");
    assert!(
        todo(&state).contains(&StepId::Stop),
        "it runs the old member all the same"
    );
}

#[test]
fn the_initial_cluster_names_the_target_before_during_and_after() {
    let list =
        "etcd-n1=https://10.0.0.1:2380,etcd-n2=https://10.0.0.2:2380,etcd-n3=https://10.0.0.3:2380";
    assert_eq!(incident().initial_cluster(&options()), list);
    let removed = state(vec![healthy(1), healthy(3)]);
    assert_eq!(removed.initial_cluster(&options()), list);
}

/// A restart of one that lives, and merely has no quorum or cannot be seen from here, could take the quorum away.
#[test]
fn only_a_member_that_is_known_to_be_down_is_to_be_brought_back() {
    let labels = |state: &ReplacementState| -> Vec<String> {
        let candidate = state.listing();
        candidate
            .voters_to_bring_back()
            .map(|peer| peer.label().to_owned())
            .collect()
    };
    let mut without_quorum = healthy(1);
    without_quorum.linearizable_read = Probe::failed(ProbeErrorKind::NoAnswer, "no answer");
    let members = vec![without_quorum.clone(), dead(2), dead(3)];
    assert_eq!(labels(&state(members)), ["etcd-n3"]);
    assert!(labels(&state(vec![without_quorum, dead(2)])).is_empty());

    let unseen = |number| {
        let mut member = dead(number);
        let error = || ProbeErrorKind::DialTimeout;
        member.status = Probe::failed(error(), "no packet comes back");
        member.linearizable_read = Probe::failed(error(), "no packet comes back");
        member.serializable_read = Probe::failed(error(), "no packet comes back");
        member
    };
    let blind = state(vec![unseen(1), unseen(2), unseen(3)]);
    assert!(labels(&blind).is_empty());
}

#[test]
fn stamps_sort_by_time() {
    let at: jiff::Timestamp = "2026-11-22T10:15:30Z".parse().unwrap();
    assert_eq!(stamp(at), "20261122T101530Z");
}
