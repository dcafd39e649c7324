// SPDX-License-Identifier: Apache-2.0

//! When a defragmentation is safe, and when the alarm may be disarmed.

use crate::model::{
    Alarm, AlarmKind, Observation, Probe, ProbeErrorKind, ProcessKind, RefusalId, Status,
};
use crate::testing::*;
use crate::view::ClusterView;

fn change(observation: &mut Observation, index: usize, edit: impl Fn(&mut Status)) {
    if let Probe::Answered { value, .. } = &mut at(observation, index).status {
        edit(value);
    }
}

fn blockers(observation: &Observation) -> Vec<RefusalId> {
    let blockers = ClusterView::new(observation).defrag_blockers();
    blockers.iter().map(|blocker| blocker.id).collect()
}

fn raise(observation: &mut Observation, kind: AlarmKind) {
    for member in &mut observation.members {
        member.alarms = answered(vec![Alarm {
            member_id: id(2),
            kind,
        }]);
    }
}

#[test]
fn every_voter_must_be_healthy_apart_from_nospace() {
    let mut observation = cluster(3);
    raise(&mut observation, AlarmKind::NoSpace);
    assert_eq!(blockers(&observation), []);
    silence(at(&mut observation, 3), ProbeErrorKind::Refused);
    assert_eq!(blockers(&observation), [RefusalId::MemberUnhealthy]);
    let found = findings(observation.clone());
    let alarm = found.iter().find(|finding| finding.id == "alarm-nospace");
    assert!(
        alarm
            .unwrap()
            .remedy
            .text
            .starts_with("Do not defragment yet")
    );
    silence(at(&mut observation, 2), ProbeErrorKind::Refused);
    isolate(at(&mut observation, 1));
    assert_eq!(blockers(&observation), [RefusalId::QuorumLost]);
}

#[test]
fn a_corrupt_alarm_blocks() {
    let mut observation = cluster(3);
    raise(&mut observation, AlarmKind::Corrupt);
    assert!(blockers(&observation).contains(&RefusalId::CorruptSurvivor));
}

#[test]
fn a_defect_blocks_only_where_it_applies() {
    for (version, lag, gib, is_blocked) in [
        ("3.4.3", 0, 0, true),
        ("3.4.4", 0, 0, false),
        ("3.4.37", 2000, 0, true),
        ("3.4.38", 2000, 0, false),
        ("3.5.22", 2000, 0, true),
        ("3.5.23", 2000, 0, false),
        ("3.6.4", 2000, 0, true),
        ("3.5.5", 0, 4, true),
        ("3.5.5", 0, 1, false),
        ("3.5.6", 0, 4, false),
    ] {
        let mut observation = cluster(3);
        at(&mut observation, 2).process.as_mut().unwrap().kind = ProcessKind::Pod;
        change(&mut observation, 2, |status| {
            status.version = version.to_owned();
            status.raft_applied_index -= lag;
            status.db_size_in_use_bytes += gib << 30;
        });
        let expected = Vec::from_iter(is_blocked.then_some(RefusalId::DefragDefect));
        assert_eq!(blockers(&observation), expected, "{version} {lag} {gib}");
    }
}

#[test]
fn the_only_copy_is_not_rewritten_without_a_snapshot() {
    for (voters, is_refused) in [(1, true), (3, false)] {
        let refusal = ClusterView::new(&cluster(voters)).defrag_without_snapshot();
        assert_eq!(refusal.is_some(), is_refused);
    }
}

#[test]
fn the_alarm_stays_while_any_member_is_nearly_full() {
    let mut observation = cluster(3);
    assert_eq!(ClusterView::new(&observation).over_quota(None, &[]), None);
    change(&mut observation, 3, |status| {
        status.db_size_bytes = 1900 << 20
    });
    let view = ClusterView::new(&observation);
    let remedy = view
        .over_quota(None, &["events: 1 GiB".to_owned()])
        .unwrap()
        .remedy;
    assert!(
        remedy.contains("events: 1 GiB") && remedy.contains("4294967296"),
        "{remedy}"
    );
    let remedy = view.over_quota(Some(id(1)), &[]).unwrap().remedy;
    assert_eq!(remedy, "Defragment them too.");
}

#[test]
fn an_unreadable_size_blocks() {
    let mut observation = cluster(3);
    at(&mut observation, 2).status = Probe::failed(ProbeErrorKind::NoAnswer, "timed out");
    assert_eq!(blockers(&observation), [RefusalId::MemberUnhealthy]);
}

#[test]
fn only_k3s_may_exit_during_a_pause_of_ten_seconds() {
    use crate::model::Distribution::{K3s, Rke2};
    for (distribution, megabytes, may_exit) in
        [(K3s, 199, false), (K3s, 200, true), (Rke2, 200, false)]
    {
        let mut observation = cluster(1);
        observation.access.distribution = Some(distribution);
        change(&mut observation, 1, |it| {
            it.db_size_in_use_bytes = megabytes * 1_000_000
        });
        let view = ClusterView::new(&observation);
        assert_eq!(view.defrag_may_stop_k3s(&view.members[0]), may_exit);
    }
}

#[test]
fn different_data_blocks_unless_the_alarm_blocks_its_repair() {
    let mut observation = cluster(3);
    if let Probe::Answered { value, .. } = &mut at(&mut observation, 2).hash_kv {
        value.hash ^= 1;
    }
    assert_eq!(blockers(&observation), [RefusalId::HashUnequal]);
    raise(&mut observation, AlarmKind::NoSpace);
    assert_eq!(blockers(&observation), []);
}
