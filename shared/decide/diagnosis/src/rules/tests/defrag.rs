// SPDX-License-Identifier: Apache-2.0

//! When a defragmentation is safe, and when the alarm may be disarmed.

use model::{
    Alarm, AlarmKind, Contents, Distribution, Observation, Probe, ProbeErrorKind, ProcessKind,
    Status,
};
use planner::RefusalId;

use crate::quota::{NodeCapacity, parse_size};
use crate::testing::*;
use crate::view::ClusterView;

fn edit_status(observation: &mut Observation, index: usize, edit: impl Fn(&mut Status)) {
    if let Probe::Answered { value, .. } = &mut member_mut(observation, index).status {
        edit(value);
    }
}

fn blockers(observation: &Observation) -> Vec<RefusalId> {
    let blockers = ClusterView::new(observation).defrag_blockers();
    blockers.iter().map(|blocker| blocker.id).collect()
}

fn raise_alarm(observation: &mut Observation, kind: AlarmKind) {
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
    raise_alarm(&mut observation, AlarmKind::NoSpace);
    assert_eq!(blockers(&observation), []);
    fail_all_probes(member_mut(&mut observation, 3), ProbeErrorKind::Refused);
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
    fail_all_probes(member_mut(&mut observation, 2), ProbeErrorKind::Refused);
    isolate(member_mut(&mut observation, 1));
    assert_eq!(blockers(&observation), [RefusalId::QuorumLost]);
}

#[test]
fn a_corrupt_alarm_blocks() {
    let mut observation = cluster(3);
    raise_alarm(&mut observation, AlarmKind::Corrupt);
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
        nodes::process(&mut observation, 2).kind = ProcessKind::Pod;
        edit_status(&mut observation, 2, |status| {
            status.version = version.to_owned();
            status.raft_applied_index -= lag;
            status.db_size_in_use_bytes += gib << 30;
        });
        let expected = Vec::from_iter(is_blocked.then_some(RefusalId::DefragDefect));
        assert_eq!(blockers(&observation), expected, "{version} {lag} {gib}");
    }
}

#[test]
fn neither_the_only_copy_nor_old_revisions_are_risked_without_a_snapshot() {
    for (voters, has_alarm, expected) in [
        (1, false, Some(RefusalId::SnapshotFailed)),
        (1, true, Some(RefusalId::SnapshotFailed)),
        (3, false, None),
        (3, true, Some(RefusalId::NoSnapshot)),
    ] {
        let mut observation = cluster(voters);
        if has_alarm {
            raise_alarm(&mut observation, AlarmKind::NoSpace);
        }
        let refusal = ClusterView::new(&observation).defrag_without_snapshot("defrag");
        assert_eq!(refusal.as_ref().map(|refusal| refusal.id), expected);
        let hint = refusal.map(|refusal| refusal.hint()).unwrap_or_default();
        assert_eq!(
            hint.contains("--even-if-no-snapshot"),
            voters > 1 && has_alarm
        );
    }
}

/// A cluster with the alarm, whose databases fill a quota of so many GiB.
fn full_cluster(gib: i64) -> Observation {
    let mut observation = cluster(3);
    raise_alarm(&mut observation, AlarmKind::NoSpace);
    for index in 1..=3 {
        edit_status(&mut observation, index, |it| {
            it.db_size_quota_bytes = gib << 30;
            (it.db_size_bytes, it.db_size_in_use_bytes) = ((gib << 30) + 4096, gib << 30);
        });
    }
    observation
}

/// The commands for the alarm, without the access flags.
fn advice(observation: &Observation) -> Vec<String> {
    let mut found = findings(observation.clone()).into_iter();
    let commands = found
        .find(|it| it.id == "alarm-nospace")
        .unwrap()
        .remedy
        .commands;
    commands
        .iter()
        .map(|it| it.replace(" --docker-host 'ssh://root@{address}'", ""))
        .collect()
}

#[test]
fn the_alarm_stays_while_any_member_is_nearly_full() {
    let mut observation = cluster(3);
    assert_eq!(
        ClusterView::new(&observation).over_quota_refusal(None, None),
        None
    );
    edit_status(&mut observation, 3, |it| it.db_size_bytes = 1900 << 20);
    let view = ClusterView::new(&observation);
    assert!(view.over_quota_refusal(None, None).unwrap().commands[0].contains("--quota 4GiB"));
    assert_eq!(
        view.over_quota_refusal(Some(id(1)), None).unwrap().remedy,
        "Defragment them too."
    );
}

#[test]
fn a_larger_quota_is_advised_only_for_live_data() {
    let (defrag, delete) = (
        "kubectl etcd-replace defrag",
        "kubectl delete reports --all",
    );
    let (mut observation, raise) = (full_cluster(2), "kubectl etcd-replace defrag --quota 4GiB");
    assert_eq!(advice(&observation), [defrag]);
    if let Probe::Answered { value, .. } = &mut member_mut(&mut observation, 1).hash_kv {
        value.compact_revision = header(1).revision - 1;
    }
    assert_eq!(advice(&observation), [raise, "kubectl etcd-health top"]);
    for (history_bytes, expected) in [(50, &[defrag][..]), (5, &[raise, delete][..])] {
        observation.contents = Some(Contents {
            current_bytes: Some(100),
            history_bytes: Some(history_bytes),
            delete: vec![delete.to_owned()],
            ..Contents::default()
        });
        assert_eq!(advice(&observation), expected);
    }
    observation.access.distribution = Some(Distribution::K3s);
    assert_eq!(advice(&observation), [defrag, delete]);
}

#[test]
fn the_advised_quota_is_accepted() {
    for (gib, advised) in [(2, "4GiB"), (6, "8GiB"), (8, "11GiB")] {
        let observation = full_cluster(gib);
        let view = ClusterView::new(&observation);
        assert!(view.over_quota_refusal(None, None).unwrap().commands[0].contains(advised));
        assert_eq!(view.quota_blocker(parse_size(advised).unwrap()), None);
    }
}

#[test]
fn a_quota_that_cannot_work_is_refused() {
    let blocker = |it: &Observation, size| {
        ClusterView::new(it)
            .quota_blocker(parse_size(size).unwrap())
            .unwrap()
            .id
    };
    let mut observation = full_cluster(2);
    for size in ["4", "2GB", "2.1Gi"] {
        assert_eq!(blocker(&observation, size), RefusalId::QuotaTooSmall);
    }
    edit_status(&mut observation, 3, |it| it.db_size_quota_bytes = -1);
    assert_eq!(blocker(&observation, "4G"), RefusalId::CannotRaiseQuota);
    member_mut(&mut observation, 2).process = None;
    assert_eq!(blocker(&observation, "4G"), RefusalId::NodeUnreachable);
    for text in [
        "",
        "0",
        "-1",
        "GiB",
        "4 bananas",
        "1.2.3G",
        "1e9",
        "99999999999GiB",
    ] {
        assert_eq!(parse_size(text), None, "{text}");
    }
}

#[test]
fn the_growth_must_fit_the_disk_and_the_memory() {
    let observation = full_cluster(2);
    for (disk, available, limit, expected) in [
        (3, Some(2), Some(4), None),
        (3, None, None, None),
        (2, Some(2), None, Some(RefusalId::NoRoom)),
        (3, Some(1), None, Some(RefusalId::NoMemory)),
        (3, Some(9), Some(3), Some(RefusalId::NoMemory)),
    ] {
        let bytes = |gib: u64| gib << 30;
        let room = NodeCapacity {
            disk_free_bytes: bytes(disk),
            memory_available_bytes: available.map(bytes),
            memory_limit_bytes: limit.map(bytes),
        };
        let found = ClusterView::new(&observation).members[0].capacity_blockers(bytes(4), room);
        assert_eq!(found.first().map(|it| it.id), expected);
    }
}

#[test]
fn a_member_that_the_quorum_may_need_is_not_restarted() {
    let may_restart = |it: &Observation| ClusterView::new(it).restart_blocker(id(2)).is_none();
    let mut observation = cluster(3);
    assert!(may_restart(&observation));
    fail_all_probes(member_mut(&mut observation, 3), ProbeErrorKind::Refused);
    assert!(!may_restart(&observation));
    // The first member still confirms reads, so the second one must be running.
    fail_all_probes(member_mut(&mut observation, 2), ProbeErrorKind::DialTimeout);
    assert!(!may_restart(&observation));
    isolate(member_mut(&mut observation, 1));
    assert!(may_restart(&observation));
}

#[test]
fn an_unreadable_size_blocks() {
    let mut observation = cluster(3);
    member_mut(&mut observation, 2).status = Probe::failed(ProbeErrorKind::NoAnswer, "timed out");
    assert_eq!(blockers(&observation), [RefusalId::MemberUnhealthy]);
}

#[test]
fn only_k3s_may_exit_during_a_pause_of_ten_seconds() {
    use model::Distribution::{K3s, Rke2};
    for (distribution, megabytes, may_exit) in
        [(K3s, 199, false), (K3s, 200, true), (Rke2, 200, false)]
    {
        let mut observation = cluster(1);
        observation.access.distribution = Some(distribution);
        edit_status(&mut observation, 1, |it| {
            it.db_size_in_use_bytes = megabytes * 1_000_000
        });
        let view = ClusterView::new(&observation);
        assert_eq!(view.defrag_may_stop_k3s(&view.members[0]), may_exit);
    }
}

#[test]
fn different_data_blocks_unless_the_alarm_blocks_its_repair() {
    let mut observation = cluster(3);
    if let Probe::Answered { value, .. } = &mut member_mut(&mut observation, 2).hash_kv {
        value.hash ^= 1;
    }
    assert_eq!(blockers(&observation), [RefusalId::HashUnequal]);
    raise_alarm(&mut observation, AlarmKind::NoSpace);
    assert_eq!(blockers(&observation), []);
}

#[test]
fn a_member_with_a_deleted_database_is_replaced_and_not_restarted() {
    let mut observation = cluster(3);
    let process = nodes::process(&mut observation, 2);
    process.host.get_or_insert_default().displaced_database =
        Some("/var/lib/etcd/member/snap/db (deleted)".to_owned());
    assert_eq!(blockers(&observation), [RefusalId::MemberUnhealthy]);
    let found = findings(observation);
    let finding = found.iter().find(|it| it.id == "data-displaced").unwrap();
    let commands = &finding.remedy.commands;
    assert_contains(&commands[0], "etcd-replace snapshot");
    assert!(commands[1].contains("etcd-replace node"), "{commands:?}");
}
