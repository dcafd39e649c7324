// SPDX-License-Identifier: Apache-2.0

//! Tests the advice for a data directory with the wrong owner, and for a full disk.

use model::{
    DiskEntry, EtcdConfig, FileAccess, FileSystem, HostFacts, Ownership, ProcessState, StorageFacts,
};

use super::starts::{Change, FORCED, with_files};
use crate::blockers::{Candidate, would_fail};
use crate::report::Finding;
use crate::testing::*;
use crate::view::{ClusterView, Target};

/// The finding about a member whose log ends with `error`, while `down` members have that fault.
fn finding(error: &str, storage: &StorageFacts, down: usize) -> Finding {
    let line = format!(
        "2026-11-22 07:32:27.101112 C | etcdmain: cannot access data directory: open /d/.touch: {error}"
    );
    let mut observation = cluster(3);
    for index in 4 - down..=3 {
        let member = member_mut(&mut observation, index);
        crash_loop(member, &[&line]);
        member.process.as_mut().unwrap().host = Some(HostFacts {
            storage: Some(storage.clone()),
            ..HostFacts::default()
        });
    }
    findings(observation)
        .into_iter()
        .find(|it| it.id == "perm" || it.id == "disk-full")
        .unwrap()
}

fn owned_by_root(directory: &str) -> StorageFacts {
    StorageFacts {
        data_dir: directory.to_owned(),
        ownership: Some(Ownership {
            closed_parent: None,
            user: "etcd".to_owned(),
            trees: vec![format!("{directory}/member")],
            obstacle: Some(FileAccess {
                path: directory.to_owned(),
                owner: "root".to_owned(),
                mode: 0o700,
            }),
        }),
        ..StorageFacts::default()
    }
}

#[test]
fn the_owner_is_corrected_and_the_member_is_only_started_beside_a_quorum() {
    for (down, starts) in [(1, true), (3, false)] {
        let found = finding("permission denied", &owned_by_root("/d"), down);
        assert_eq!(
            found.evidence[0].text,
            "etcd runs as user etcd, and \"/d\" has the owner root and the mode 0700"
        );
        let commands = found.remedy.commands.concat();
        assert!(
            commands.contains("chown etcd /d && chown -R etcd /d/member"),
            "{commands}"
        );
        assert_eq!(commands.contains("start etcd"), starts);
    }
}

#[test]
fn a_system_directory_keeps_its_owner() {
    let found = finding("permission denied", &owned_by_root("/var/lib"), 1);
    assert!(!found.remedy.commands.concat().contains("chown"));
}

#[test]
fn the_largest_files_are_listed_but_not_deleted() {
    let system = FileSystem {
        mount_point: "/d".to_owned(),
        total_bytes: 2 << 30,
        largest: vec![DiskEntry {
            path: "/d/backup\n.tar".to_owned(),
            bytes: 1 << 30,
        }],
        ..FileSystem::default()
    };
    let storage = StorageFacts {
        file_system: Some(system),
        ..StorageFacts::default()
    };
    let found = finding("no space left on device", &storage, 1);
    assert_eq!(found.evidence[0].text, "\"/d\" has 0 B free of 2.0 GiB");
    assert_eq!(
        found.evidence[1].text,
        r#""/d/backup\n.tar" (1.0 GiB), some entries were not measured"#
    );
    assert!(found.remedy.all_commands().all(|it| !it.contains("backup")));
}

#[test]
fn a_wrong_owner_is_corrected_first_even_without_a_logged_error() {
    let mut observation = cluster(3);
    for index in 1..=3 {
        crash_loop(member_mut(&mut observation, index), &[]);
    }
    nodes::process(&mut observation, 3).host = Some(HostFacts {
        storage: Some(owned_by_root("/d")),
        ..HostFacts::default()
    });
    let commands = planned_commands(observation);
    assert!(commands[0].contains("etcd-replace stop etcd-n3"));
    assert!(commands[1].contains("chown etcd /d"));
    assert!(commands[2].contains("recover --dry-run"));
}

#[test]
fn an_old_log_does_not_block_a_recovery_after_the_owner_was_corrected() {
    let line = "2026-11-22 07:32:27.101112 C | etcdmain: cannot access data directory: open /d/.touch: permission denied";
    for (state, is_corrected, is_blocked) in [
        (ProcessState::Exited, false, true),
        (ProcessState::Exited, true, false),
        (ProcessState::Restarting, true, true),
    ] {
        let (mut observation, mut storage) = (cluster(3), owned_by_root("/d"));
        storage
            .ownership
            .as_mut()
            .unwrap()
            .obstacle
            .take_if(|_| is_corrected);
        let member = member_mut(&mut observation, 3);
        crash_loop(member, &[line]);
        let process = member.process.as_mut().unwrap();
        process.state = state;
        process.config = EtcdConfig::from_command(["etcd", "--data-dir=/d"], []);
        process.host = Some(HostFacts {
            storage: Some(storage),
            ..HostFacts::default()
        });
        let view = ClusterView::new(&observation);
        assert_eq!(would_fail(&view, &view.members[2]).is_some(), is_blocked);
    }
}

#[test]
fn an_old_permission_error_does_not_hide_an_expired_certificate() {
    let line = "2026-11-22 07:32:27.101112 C | etcdmain: cannot access data directory: open /d/.touch: permission denied";
    let mut observation = nodes::all_expired(None);
    let mut storage = owned_by_root("/d");
    storage.ownership.as_mut().unwrap().obstacle = None;
    for index in 1..=3 {
        let mut host = nodes::host(&mut observation, index).clone();
        host.storage = Some(storage.clone());
        let member = member_mut(&mut observation, index);
        crash_loop(member, &[line]);
        let process = member.process.as_mut().unwrap();
        (process.state, process.host) = (ProcessState::Exited, Some(host));
        let flags = &mut process.config.flags;
        flags.insert("data-dir".to_owned(), "/d".to_owned());
    }
    let view = ClusterView::new(&observation);
    let refusal = format!("{:?}", would_fail(&view, &view.members[2]));
    assert!(refusal.contains("has expired"), "{refusal}");
}

#[test]
fn an_old_permission_error_blocks_a_replacement_only_if_a_start_can_clear_it() {
    let line = "2026-11-22 07:32:27.101112 C | etcdmain: cannot access data directory: open /d/.touch: permission denied";
    let cases: [(Change, bool, bool); 3] = [
        (FORCED, true, false),
        (FORCED, false, true),
        (|_, _| (), true, true),
    ];
    for (change, is_corrected, is_blocked) in cases {
        let mut observation = with_files(change);
        let mut ownership = owned_by_root("/d").ownership.unwrap();
        ownership.obstacle.take_if(|_| is_corrected);
        let storage = nodes::host(&mut observation, 3).storage.as_mut().unwrap();
        storage.ownership = Some(ownership);
        let member = member_mut(&mut observation, 3);
        set_log(member, &[line]);
        let flags = &mut member.process.as_mut().unwrap().config.flags;
        flags.insert("data-dir".to_owned(), "/d".to_owned());
        let target = Target::new(Some(&listed(3)), None);
        let blockers = Candidate::new(ClusterView::new(&observation), target).blockers();
        let is_refused = blockers
            .iter()
            .any(|it| it.id == planner::RefusalId::WouldFail);
        assert_eq!(is_refused, is_blocked, "{blockers:?}");
    }
}

#[test]
fn members_that_restart_without_access_are_stopped_before_a_recovery() {
    let line = "2026-11-22 07:32:27.101112 C | etcdmain: cannot access data directory: open /d/.touch: permission denied";
    let mut observation = cluster(3);
    for index in 1..=3 {
        crash_loop(member_mut(&mut observation, index), &[line]);
    }
    let commands = planned_commands(observation);
    assert!(
        commands[..3]
            .iter()
            .all(|it| it.contains("etcd-replace stop etcd-n"))
    );
    assert!(commands.last().unwrap().contains("recover --dry-run"));
}

#[test]
fn an_empty_member_is_stopped_before_its_node_is_repaired() {
    let storage = StorageFacts {
        is_empty: true,
        ..owned_by_root("/d")
    };
    for error in ["permission denied", "no space left on device"] {
        let (unread, mut sound) = (owned_by_root("/d"), cluster(3));
        nodes::process(&mut sound, 3)
            .host
            .get_or_insert_default()
            .storage = Some(unread.clone());
        nodes::set_sound_files(&mut sound, 3);
        let with_data = nodes::host(&mut sound, 3).storage.take().unwrap();
        for (storage, down, stops) in [
            (&with_data, 1, false),
            (&unread, 1, true),
            (&storage, 1, true),
            (&storage, 3, true),
        ] {
            let commands = finding(error, storage, down).remedy.commands;
            assert_eq!(
                commands.first().is_some_and(|it| it.contains("stop etcd")),
                stops
            );
        }
    }
    let mut observation = cluster(3);
    for index in 1..=3 {
        crash_loop(member_mut(&mut observation, index), &[]);
    }
    let process = nodes::process(&mut observation, 3);
    process.host.get_or_insert_default().storage = Some(storage);
    let view = ClusterView::new(&observation);
    assert!(would_fail(&view, &view.members[2]).unwrap().commands[0].contains("stop etcd"));
    let commands = planned_commands(observation);
    assert!(commands[0].contains("stop etcd"));
    assert!(commands[1].contains("chown"));
    assert!(commands[2].contains("recover --dry-run"));
}

#[test]
fn a_dry_run_that_would_refuse_is_announced() {
    let mut observation = cluster(3);
    for index in 1..=3 {
        crash_loop(member_mut(&mut observation, index), &[]);
    }
    assert_lacks(&planned_commands(observation.clone()).concat(), "chown");
    let process = nodes::process(&mut observation, 3);
    process.state = ProcessState::Exited;
    process.host.get_or_insert_default().storage = Some(owned_by_root("/d"));
    assert!(planned_commands(observation)[0].contains("chown"));
}
