// SPDX-License-Identifier: Apache-2.0
//! Tests which steps of a replacement remain to be done in each state.

use std::rc::Rc;
use std::time::Duration;

use cli::output::Printer;
use cluster::access::args::AccessArgs;
use cluster::access::{Environment, Settings};
use engine::journal::Run;
use engine::{Cluster, Context, Kind, Preview, StepId, stamp};
use member_manager::MemberDefinition;
use member_manager::view::{AsideView, DataView, RuntimeState, WalIdentity};
use model::{Alarm, AlarmKind, Probe, ProbeErrorKind};

use super::fixtures::{CLUSTER, crash_loop_state, dead, healthy, id, options, state};
use super::no_node::NoNode;
use crate::member::state::{TargetState, UnfinishedRun};
use crate::replace::Replacement;

/// The steps between save and verify that are not done.
fn remaining_steps(state: &TargetState) -> Vec<StepId> {
    let settings = Settings::merge(&AccessArgs::default(), &Environment::default(), None);
    let printer = Printer::new(/* quiet */ true, /* plain */ false);
    let run = Run {
        stamp: "20261122T101530Z".to_owned(),
        ..Run::new(Kind::Replace, "etcd-n2")
    };
    let context = Context::new(Cluster::new(settings.unwrap()), options(), printer, run);
    let definition = MemberDefinition {
        restart_policy: "always".to_owned(),
        ..MemberDefinition::default()
    };
    let replacement = Replacement::new(context, Rc::new(NoNode), state.clone(), Some(definition));
    let steps = Preview::for_operation(&replacement).steps.into_iter();
    let left = steps.filter(|step| !step.is_done).map(|step| step.step);
    left.filter(|id| *id > StepId::Save && *id < StepId::Verify)
        .collect()
}

#[test]
fn a_crash_looping_member_needs_every_step() {
    use StepId::{Add, Recreate, Remove, SetAside, Stop, Wait};
    assert_eq!(
        remaining_steps(&crash_loop_state()),
        [Stop, Remove, SetAside, Add, Recreate, Wait]
    );
}

/// Applies the effect of each step in turn, and checks that only the later steps remain.
#[test]
fn each_step_detects_that_it_is_done() {
    use StepId::{Add, Recreate, Remove, SetAside, Wait};
    let mut state = crash_loop_state();
    state.unfinished_run = Some(UnfinishedRun {
        run: "r".to_owned(),
        old_id: Some(id(2)),
    });
    // The member is stopped, and its database is locked.
    state.node.runtime = RuntimeState::Stopped;
    state.node.restarts_by_itself = false;
    state.node.restart_policy = "no".to_owned();
    state.node.data.locked_by_us = true;
    assert_eq!(
        remaining_steps(&state),
        [Remove, SetAside, Add, Recreate, Wait]
    );
    // The member is removed.
    state.observation.members.remove(1);
    assert_eq!(remaining_steps(&state), [SetAside, Add, Recreate, Wait]);
    // The old data is set aside.
    state.node.data = DataView {
        member_present: false,
        identity: None,
        ..state.node.data
    };
    assert_eq!(remaining_steps(&state), [Add, Recreate, Wait]);
    // The new member is added with a new id, but has not started.
    let mut entry = dead(2);
    if let Some(listed) = &mut entry.listed {
        listed.id = id(9);
        listed.name = String::new();
        listed.client_urls = Vec::new();
        listed.is_learner = true;
    }
    state.observation.members.push(entry);
    assert_eq!(remaining_steps(&state), [Recreate, Wait]);
    // The container is re-created and started.
    state
        .node
        .settings
        .flags
        .insert("initial-cluster-state".to_owned(), "existing".to_owned());
    state.node.runtime = RuntimeState::Running;
    assert_eq!(
        remaining_steps(&state),
        [Recreate, Wait],
        "its restart policy is not back yet"
    );
    state.node.restart_policy = "always".to_owned();
    state.node.restarts_by_itself = true;
    assert_eq!(remaining_steps(&state), [Wait]);
    // The new member has joined and was promoted.
    let mut joined = healthy(2);
    if let Some(listed) = &mut joined.listed {
        listed.id = id(9);
    }
    let mut read = joined.linearizable_read.value().copied().unwrap();
    read.header.member_id = id(9);
    joined.linearizable_read = model::Probe::answered(read, std::time::Duration::ZERO);
    state.observation.members.pop();
    state.observation.members.push(joined);
    state.node.data.member_present = true;
    state.node.data.identity = Some(WalIdentity {
        member: id(9),
        cluster: CLUSTER,
    });
    assert_eq!(remaining_steps(&state), []);
    assert_eq!(
        state.id_to_remove(),
        None,
        "the new member is not removed again"
    );
}

/// The run was killed while it waited for the new member, which then lost its data. Starting it
/// empty under the same id would make it forget acknowledged writes, so it is replaced too.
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

        // First the write-ahead log is missing, and then the whole member directory.
        state.node.data.identity = None;
        assert_eq!(state.id_to_remove(), Some(id(9)));
        assert_eq!(
            remaining_steps(&state),
            [Stop, Remove, SetAside, Add, Recreate, Wait]
        );
        state.node.data.member_present = false;
        assert_eq!(state.id_to_remove(), Some(id(9)));

        // The data is its own, and etcd panics on it again and again.
        state.node.data.member_present = true;
        state.node.data.identity = Some(new_data);
        state.node.runtime = RuntimeState::CrashLooping;
        assert_eq!(state.id_to_remove(), Some(id(9)));
    }
}

/// The user is advised to replace such a member while the run that added it is still unfinished.
#[test]
fn a_new_member_that_etcd_marks_corrupt_is_replaced_in_turn() {
    let mut state = state(vec![healthy(1), healthy(2), healthy(3)]);
    state.node.runtime = RuntimeState::Running;
    state.unfinished_run = Some(UnfinishedRun {
        run: "r".to_owned(),
        old_id: Some(id(8)),
    });
    assert_eq!(state.id_to_remove(), None);
    let alarm = Alarm::new(id(2), AlarmKind::Corrupt);
    state.observation.members[0].alarms = Probe::answered(vec![alarm], Duration::ZERO);
    assert_eq!(state.id_to_remove(), Some(id(2)));
}

/// Renaming frees no space on a full disk, so the step is only done when the original is gone. It
/// must never touch the new member's data.
#[test]
fn with_an_aside_dir_the_step_is_done_once_the_data_is_moved() {
    let mut state = state(vec![healthy(1), healthy(3)]);
    state.node.runtime = RuntimeState::Stopped;
    state.node.data.member_present = false;
    state.node.data.identity = None;
    state.node.data.set_aside = vec!["/d/member.before-20251122T101530Z".to_owned()];
    state.node.data.aside = Some(AsideView::default());
    let needs_set_aside = |state: &TargetState| remaining_steps(state).contains(&StepId::SetAside);
    assert!(!needs_set_aside(&state), "an earlier replacement's stays");
    let renamed = "/d/member.before-20261122T101530Z".to_owned();
    state.node.data.set_aside.push(renamed);
    assert!(needs_set_aside(&state));
    state.node.data.aside = None;
    assert!(!needs_set_aside(&state));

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
    assert!(needs_set_aside(&state), "no run of ours wrote this data");
    state.unfinished_run = Some(crate::member::state::UnfinishedRun::default());
    assert!(!needs_set_aside(&state));
}

#[test]
fn join_flags_from_an_earlier_replacement_do_not_skip_the_stop() {
    let mut state = crash_loop_state();
    state
        .node
        .settings
        .flags
        .insert("initial-cluster-state".to_owned(), "existing".to_owned());
    assert!(state.has_join_settings(), "the same list by name and URL");
    assert!(
        remaining_steps(&state).contains(&StepId::Stop),
        "it runs the old member all the same"
    );
}

#[test]
fn the_initial_cluster_names_the_target_before_during_and_after() {
    let list =
        "etcd-n1=https://10.0.0.1:2380,etcd-n2=https://10.0.0.2:2380,etcd-n3=https://10.0.0.3:2380";
    assert_eq!(crash_loop_state().initial_cluster(&options()), list);
    let removed = state(vec![healthy(1), healthy(3)]);
    assert_eq!(removed.initial_cluster(&options()), list);
}

/// Restarting a member that only lacks a quorum, or is unreachable from here, could cost the
/// quorum.
#[test]
fn only_a_member_that_is_known_to_be_down_is_to_be_brought_back() {
    let labels = |state: &TargetState| -> Vec<String> {
        let candidate = state.base_candidate();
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

    let unreachable_member = |number| {
        let mut member = dead(number);
        let error = || ProbeErrorKind::DialTimeout;
        member.status = Probe::failed(error(), "no packet comes back");
        member.linearizable_read = Probe::failed(error(), "no packet comes back");
        member.serializable_read = Probe::failed(error(), "no packet comes back");
        member
    };
    let all_unreachable = state(vec![
        unreachable_member(1),
        unreachable_member(2),
        unreachable_member(3),
    ]);
    assert!(labels(&all_unreachable).is_empty());
}

#[test]
fn stamps_sort_by_time() {
    let time: jiff::Timestamp = "2026-11-22T10:15:30Z".parse().unwrap();
    assert_eq!(stamp(time), "20261122T101530Z");
}
