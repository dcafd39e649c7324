// SPDX-License-Identifier: Apache-2.0
//! Tests the final checks of a replacement, and the messages while it waits for the new member.

use std::time::Duration;

use model::{Alarm, AlarmKind, MemberId, Probe};

use super::fixtures::{dead, healthy, id, options, state};
use crate::member::state::TargetState;
use crate::replace::{join::waiting_message, verify::verification_error};
use crate::steps::stale_alarms;

fn state_with_alarms(alarms: &[(MemberId, AlarmKind)]) -> TargetState {
    let mut state = state(vec![healthy(1), healthy(2), healthy(3)]);
    let alarms: Vec<Alarm> = alarms
        .iter()
        .map(|(member_id, kind)| Alarm::new(*member_id, *kind))
        .collect();
    for member in &mut state.observation.members {
        member.alarms = Probe::answered(alarms.clone(), Duration::ZERO);
    }
    state
}

/// An alarm blocks writes even after the member that raised it was removed.
#[test]
fn only_alarms_of_removed_members_are_stale() {
    let (removed, no_member) = (id(8), MemberId(0));
    let all = [
        (removed, AlarmKind::NoSpace),
        (removed, AlarmKind::Corrupt),
        (id(9), AlarmKind::Corrupt),
        (id(3), AlarmKind::Corrupt),
        (no_member, AlarmKind::Corrupt),
    ];
    let stale: Vec<_> = stale_alarms(&state_with_alarms(&all).view())
        .iter()
        .map(|alarm| (alarm.member_id, alarm.kind))
        .collect();
    assert_eq!(stale, all[..3]);
}

#[test]
fn a_corrupt_alarm_fails_the_verification_but_other_problems_do_not() {
    assert!(
        verification_error(
            &state_with_alarms(&[(id(1), AlarmKind::NoSpace)]),
            &options()
        )
        .is_none()
    );
    for alarm in [
        (id(3), AlarmKind::Corrupt),
        (MemberId(0), AlarmKind::Corrupt),
    ] {
        let fault = verification_error(&state_with_alarms(&[alarm]), &options()).unwrap();
        assert!(fault.message().contains("rejects writes"), "{fault}");
    }
    assert!(
        verification_error(&state(vec![healthy(1), healthy(2), dead(3)]), &options()).is_none()
    );
    assert!(
        verification_error(&state(vec![healthy(1), dead(2), healthy(3)]), &options()).is_some()
    );
}

/// A promoted member that does not serve clients yet only needs time, and does not lack data.
#[test]
fn the_waiting_message_follows_the_state_of_the_new_member() {
    let mut state = state(vec![healthy(1), dead(2), healthy(3)]);
    assert!(
        waiting_message(&state).contains("to serve clients"),
        "{}",
        waiting_message(&state)
    );
    state.observation.members[1] = healthy(2);
    assert!(
        waiting_message(&state).contains("revision 100 of 100"),
        "{}",
        waiting_message(&state)
    );
    if let Some(listed) = &mut state.observation.members[1].listed {
        listed.name = String::new();
    }
    assert!(
        waiting_message(&state).ends_with("to start"),
        "{}",
        waiting_message(&state)
    );
}
