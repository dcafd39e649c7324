// SPDX-License-Identifier: Apache-2.0
//! Tests how a member's list entry and process are classified at the start of a replacement.

use engine::StepId;
use member_manager::view::{RuntimeState, WalIdentity};

use super::fixtures::{CLUSTER, crash_loop_state, dead, healthy, id, listed, options, state};
use crate::member::state::{EntryState, TargetProcess};
use crate::replace::start::{Start, start};

#[test]
fn a_crash_looping_member_is_stopped_first() {
    let state = crash_loop_state();
    assert_eq!(state.entry_state(), EntryState::ListedStarted);
    assert_eq!(state.process_state(), TargetProcess::CrashLooping);
    assert!(matches!(
        start(state.entry_state(), state.process_state()),
        Start::At {
            step: StepId::Stop,
            ..
        }
    ));
}

#[test]
fn a_running_process_is_classified_by_its_response() {
    let mut state = state(vec![healthy(1), healthy(2), healthy(3)]);
    state.node.runtime = RuntimeState::Running;
    assert_eq!(state.process_state(), TargetProcess::RunningAsMember);
    if let Some(member) = state.observation.members.get_mut(1) {
        let mut foreign = member.linearizable_read.value().cloned().unwrap();
        foreign.header.cluster_id = model::ClusterId(0xbad);
        member.linearizable_read = model::Probe::answered(foreign, std::time::Duration::ZERO);
    }
    assert_eq!(state.process_state(), TargetProcess::RunningForeign);
    state.observation.members[1] = dead(2);
    assert_eq!(state.process_state(), TargetProcess::RunningSilent);
}

#[test]
fn a_container_that_was_set_aside_counts_as_stopped() {
    let mut state = crash_loop_state();
    state.node.runtime = RuntimeState::Absent;
    state.node.has_current_definition = false;
    assert_eq!(state.process_state(), TargetProcess::Absent);
    state.node.set_aside_definition = Some("etcd-before-20261122T101530Z".to_owned());
    assert_eq!(state.process_state(), TargetProcess::Stopped);
}

#[test]
fn an_unstarted_entry_at_the_targets_peer_url_is_reused() {
    let mut unstarted = dead(2);
    unstarted.listed = Some(model::ListedMember {
        id: id(9),
        name: String::new(),
        client_urls: Vec::new(),
        ..listed(2)
    });
    let mut state = state(vec![healthy(1), unstarted, healthy(3)]);
    assert_eq!(state.entry_state(), EntryState::ListedUnstarted);
    assert_eq!(state.id_to_remove(), None, "the entry is used, not removed");
    assert!(!state.data_matches_entry(), "the old data is in its way");
    state.node.data.identity = Some(WalIdentity {
        member: id(9),
        cluster: CLUSTER,
    });
    assert!(state.data_matches_entry());
    assert!(
        state
            .initial_cluster(&options())
            .contains("etcd-n2=https://10.0.0.2:2380")
    );
}
