// SPDX-License-Identifier: Apache-2.0

use std::time::Duration;

use diagnosis::model::{Alarm, AlarmKind, MemberId, Probe};

use super::fixtures::{dead, healthy, id, options, state};
use crate::member::state::ReplacementState;
use crate::replace::{join::awaited, verify::fault};
use crate::steps::stale_alarms;

fn alarmed(alarms: &[(MemberId, AlarmKind)]) -> ReplacementState {
    let mut state = state(vec![healthy(1), healthy(2), healthy(3)]);
    let alarms: Vec<Alarm> = alarms
        .iter()
        .map(|(member_id, kind)| Alarm {
            member_id: *member_id,
            kind: *kind,
        })
        .collect();
    for member in &mut state.observation.members {
        member.alarms = Probe::answered(alarms.clone(), Duration::ZERO);
    }
    state
}

/// Each of them keeps the cluster read-only, whoever raised it.
#[test]
fn every_alarm_of_a_member_that_is_gone_is_disarmed_and_no_other() {
    let (gone, nobody) = (id(8), MemberId(0));
    let all = [
        (gone, AlarmKind::NoSpace),
        (gone, AlarmKind::Corrupt),
        (id(9), AlarmKind::Corrupt),
        (id(3), AlarmKind::Corrupt),
        (nobody, AlarmKind::Corrupt),
    ];
    let stale: Vec<_> = stale_alarms(&alarmed(&all).view())
        .iter()
        .map(|alarm| (alarm.member_id, alarm.kind))
        .collect();
    assert_eq!(stale, all[..3]);
}

#[test]
fn an_alarm_fails_the_verification_but_another_broken_member_does_not() {
    for alarm in [
        (id(3), AlarmKind::Corrupt),
        (MemberId(0), AlarmKind::Corrupt),
        (id(1), AlarmKind::NoSpace),
    ] {
        let fault = fault(&alarmed(&[alarm]), &options()).unwrap();
        assert!(fault.message().contains("rejects writes"), "{fault}");
    }
    assert!(fault(&state(vec![healthy(1), healthy(2), dead(3)]), &options()).is_none());
    assert!(fault(&state(vec![healthy(1), dead(2), healthy(3)]), &options()).is_some());
}

/// Promoted, and not yet serving: that is no lack of data, and passes by itself.
#[test]
fn what_is_waited_for_is_said() {
    let mut state = state(vec![healthy(1), dead(2), healthy(3)]);
    assert!(
        awaited(&state).contains("to serve clients"),
        "{}",
        awaited(&state)
    );
    state.observation.members[1] = healthy(2);
    assert!(
        awaited(&state).contains("revision 100 of 100"),
        "{}",
        awaited(&state)
    );
    if let Some(listed) = &mut state.observation.members[1].listed {
        listed.name = String::new();
    }
    assert!(awaited(&state).ends_with("to start"), "{}", awaited(&state));
}
