// SPDX-License-Identifier: Apache-2.0
//! Tests the states in which a replacement is refused, and similar states in which it is allowed.

use std::time::Duration;

use cluster::access::process_from_inspect;
use engine::Options;
use member_manager::RunRecord;
use member_manager::view::{AsideView, LockHolder, Obstacle, RuntimeState, WalIdentity};
use model::{
    Alarm, AlarmKind, EtcdConfig, HashKv, MemberObservation, Probe, ProbeErrorKind,
    ProcessObservation, Version,
};
use planner::RefusalId;

use super::fixtures::{CLUSTER, crash_loop_state, dead, header, healthy, id, options, state};
use crate::member::refusals::check;
use crate::member::state::{TargetState, UnfinishedRun};
use crate::steps::is_temporary;

fn refusal_ids(state: &TargetState) -> Vec<RefusalId> {
    check(state, &options())
        .into_iter()
        .map(|refusal| refusal.id)
        .collect()
}

fn with_hash(number: u64, hash: u32) -> MemberObservation {
    let mut member = healthy(number);
    member.hash_kv = Probe::answered(
        HashKv {
            header: header(number),
            revision: 100,
            hash,
            compact_revision: 1,
        },
        Duration::ZERO,
    );
    member
}

#[test]
fn a_crash_looping_member_is_not_refused() {
    assert_eq!(refusal_ids(&crash_loop_state()), Vec::<RefusalId>::new());
}

#[test]
fn a_planned_survivor_must_still_be_listed() {
    let mut state = crash_loop_state();
    state.planned_survivors = vec![(id(1), "listed".to_owned())];
    assert_eq!(refusal_ids(&state), []);
    state.planned_survivors.push((id(9), "gone".to_owned()));
    assert_eq!(refusal_ids(&state), [RefusalId::ListsDiffer]);
}

#[test]
fn a_resumed_run_needs_the_survivors_of_its_first_plan() {
    let mut state = crash_loop_state();
    state.continue_run(&engine::journal::Run {
        old_id: state.id_to_remove(),
        survivors: vec![(id(1), "listed".to_owned()), (id(9), "gone".to_owned())],
        ..Default::default()
    });
    assert_eq!(refusal_ids(&state), [RefusalId::ListsDiffer]);
}

#[test]
fn a_run_is_not_resumed_if_others_have_left_only_one_voter() {
    let mut state = crash_loop_state();
    state.was_removed_by_others = true;
    assert_eq!(refusal_ids(&state), []);
    state.observation.members.truncate(1);
    assert!(refusal_ids(&state).contains(&RefusalId::ListsDiffer));
}

/// The renderings of `health-report` have the refusals that need no facts from the node.
#[test]
fn each_state_of_the_node_is_refused_for_its_own_reason() {
    use RefusalId::*;
    let refusal = |id, change: &dyn Fn(&mut TargetState)| {
        let mut state = crash_loop_state();
        let wording = &mut state.node.wording;
        wording.process = "container".to_owned();
        wording.change_image = "run `docker-inspect-run --recreate etcd --image IMAGE`".to_owned();
        wording.rejoin_advice = "`rke up` for RKE".to_owned();
        change(&mut state);
        let mut refusals = check(&state, &options()).into_iter();
        refusals
            .find(|it| it.id == id)
            .unwrap_or_else(|| panic!("{id}"))
    };
    let obstacle = Obstacle {
        refusal: DataSymlink,
        sentence: "it is a link".to_owned(),
        remedy: "mount the directory".to_owned(),
    };
    refusal(DataSymlink, &|it| it.node.obstacles.push(obstacle.clone()));
    refusal(NoRoom, &|it| it.node.data.free_bytes = 1_000_000);
    refusal(NotTheMember, &|it| it.target.name = "etcd-n7".to_owned());
    refusal(AnotherReplace, &|it| {
        it.foreign_lock = Some(LockHolder {
            run: "theirs".to_owned(),
            ..LockHolder::default()
        });
    });
    for refusal in [
        refusal(ImageTooOld, &|it| {
            it.node.etcd_version = Some(Version::new(3, 3, 27))
        }),
        refusal(ImageTooNew, &|it| {
            it.node.etcd_version = Some(Version::new(3, 6, 1))
        }),
        refusal(ImageVersionUnknown, &|it| it.node.etcd_version = None),
        refusal(UnknownSettings, &|it| it.target.peer_urls.clear()),
        refusal(UnsupportedFlags, &|it| {
            *it = with_version(crash_loop_state(), "3.6.4");
            set_flags(it, &["--enable-v2"]);
        }),
        refusal(ProcessAbsent, &|it| {
            it.node.runtime = RuntimeState::Absent;
            it.node.has_current_definition = false;
        }),
        engine::no_lock_refusal(&["etcd-n3".to_owned()]),
    ] {
        diagnosis::testing::recorded::assert_refusal(&refusal);
    }
}

/// A firewall between this machine and a follower that works is no reason to replace it.
#[test]
fn a_running_but_unreachable_member_is_refused() {
    let mut state = crash_loop_state();
    state.node.runtime = RuntimeState::Running;
    let silent = |kind| Probe::failed(kind, "silent");
    state.observation.members[1].linearizable_read = silent(ProbeErrorKind::DialTimeout);
    assert_eq!(refusal_ids(&state), [RefusalId::TargetHealthy]);
    // A member that accepts connections but never responds is hung, and may be replaced.
    for kind in [ProbeErrorKind::NoAnswer, ProbeErrorKind::HandshakeTimeout] {
        state.observation.members[1].linearizable_read = silent(kind);
        assert_eq!(refusal_ids(&state), Vec::<RefusalId>::new(), "{kind:?}");
    }
}

/// While one of two listed members is stopped, there is no quorum and the API server cannot use
/// etcd.
#[test]
fn one_of_two_cannot_be_stopped_while_the_cluster_works() {
    let mut two = state(vec![healthy(1), healthy(2)]);
    two.node.runtime = RuntimeState::Running;
    let found = refusal_ids(&two);
    assert!(found.contains(&RefusalId::QuorumWouldBeLost), "{found:?}");
    let three = state(vec![healthy(1), healthy(2), healthy(3)]);
    let found = refusal_ids(&three);
    assert!(!found.contains(&RefusalId::QuorumWouldBeLost), "{found:?}");
}

/// The verify step disarms this alarm.
#[test]
fn an_alarm_of_a_removed_member_is_no_refusal() {
    let mut removed = state(vec![healthy(1), healthy(3)]);
    let alarm = Alarm::new(id(2), AlarmKind::NoSpace);
    removed.observation.members[0].alarms = Probe::answered(vec![alarm], Duration::ZERO);
    let found = refusal_ids(&removed);
    assert!(!found.contains(&RefusalId::Nospace), "{found:?}");
}

/// With a restart policy such as `on-failure:5`, a crashing member ends up stopped.
#[test]
fn a_new_member_that_stopped_after_a_panic_is_replaced_too() {
    let mut state = crash_loop_state();
    state.unfinished_run = Some(UnfinishedRun {
        run: "r".to_owned(),
        old_id: Some(id(9)),
    });
    state.node.runtime = RuntimeState::Stopped;
    assert_eq!(state.id_to_remove(), None, "it is to be started");
    state.node.exit_log_line =
        Some("panic: freepages: failed to get all reachable pages".to_owned());
    assert_eq!(state.id_to_remove(), Some(id(2)));
}

#[test]
fn a_separate_wal_disk_needs_free_space() {
    let mut state = crash_loop_state();
    state.node.data.wal_free_bytes = Some(100_000_000);
    assert_eq!(refusal_ids(&state), [RefusalId::NoRoom]);
    state.node.data.member_present = false;
    assert_eq!(
        refusal_ids(&state),
        [RefusalId::NoRoom],
        "also without old data"
    );
    state.node.data.wal_free_bytes = Some(200_000_000);
    assert_eq!(refusal_ids(&state), Vec::<RefusalId>::new());
}

/// Once the new member has its data, no more space is freed, and a problem with `--aside-dir` no
/// longer matters.
#[test]
fn space_that_the_aside_dir_frees_counts_as_available() {
    let mut full = crash_loop_state();
    full.node.data.free_bytes = 0;
    assert_eq!(refusal_ids(&full), [RefusalId::NoRoom]);
    full.node.data.aside = Some(AsideView {
        folder: "/mnt/b".to_owned(),
        copy_bytes: 300_000_000,
        freed_bytes: 200_000_000,
    });
    assert_eq!(refusal_ids(&full), Vec::<RefusalId>::new());
    full.node.obstacles.push(Obstacle {
        refusal: RefusalId::AsideDir,
        sentence: "it is not there".to_owned(),
        remedy: "make it".to_owned(),
    });
    assert_eq!(refusal_ids(&full), [RefusalId::AsideDir]);

    let mut unstarted = dead(2);
    if let Some(listed) = &mut unstarted.listed {
        listed.name = String::new();
    }
    full.observation.members[1] = unstarted;
    full.unfinished_run = Some(crate::member::state::UnfinishedRun::default());
    assert!(full.data_matches_entry());
    assert_eq!(
        refusal_ids(&full),
        [RefusalId::NoRoom],
        "nothing leaves any more"
    );
    // The data that the new member has already received needs no more space.
    full.node.data.free_bytes = 60_000_000;
    assert_eq!(refusal_ids(&full), Vec::<RefusalId>::new());
}

fn set_flags(state: &mut TargetState, words: &[&str]) {
    let name = ["etcd", "--name=etcd-n2"];
    state.node.settings = EtcdConfig::from_command(name.iter().chain(words).copied(), []);
}

/// kubespray runs a second cluster, etcd-events, on the same nodes. The cluster id in its data
/// follows from its own flags, like that of a member which was bootstrapped by mistake.
#[test]
fn a_member_of_another_cluster_on_the_same_nodes_is_not_joined_to_this_one() {
    let mut foreign = crash_loop_state();
    foreign.target.peer_urls = vec!["https://10.0.0.2:2382".to_owned()];
    let events = "--initial-cluster=etcd-n2=https://10.0.0.2:2382,etcd-n1=https://10.0.0.1:2382";
    set_flags(
        &mut foreign,
        &[
            "--initial-advertise-peer-urls=https://10.0.0.2:2382",
            events,
        ],
    );
    foreign.node.data.identity = Some(WalIdentity {
        member: id(2),
        cluster: foreign.node.bootstrap_cluster_id().unwrap(),
    });
    // The refusal applies whether or not this cluster has a member of the same name.
    let refusal = check(&foreign, &options()).remove(0);
    assert!(
        refusal.sentence.contains("`--initial-cluster` names"),
        "{refusal:?}"
    );
    assert_eq!(refusal.id, RefusalId::NotTheMember);
    foreign.observation.members.remove(1);
    assert_eq!(refusal_ids(&foreign), [RefusalId::NotTheMember]);
    foreign.node.data.identity = None;
    foreign.unfinished_run = Some(UnfinishedRun {
        run: "r".to_owned(),
        old_id: Some(id(2)),
    });
    assert_eq!(refusal_ids(&foreign), [RefusalId::NotTheMember]);
    // A run that holds the node's lock has checked the data before it set that aside.
    foreign.node.lock = Some(LockHolder {
        run: "r".to_owned(),
        ..LockHolder::default()
    });
    assert_eq!(refusal_ids(&foreign), Vec::<RefusalId>::new());
    (foreign.node.lock, foreign.unfinished_run) = (None, None);
    // If the data belongs to this cluster, the `--initial-cluster` is only outdated.
    foreign.node.data.identity = Some(WalIdentity {
        member: id(2),
        cluster: CLUSTER,
    });
    assert_eq!(refusal_ids(&foreign), Vec::<RefusalId>::new());
}

/// The member was removed by hand, wiped, and started as a cluster of its own.
#[test]
fn a_self_bootstrapped_member_needs_the_same_token_and_peer_port() {
    let lost = |url: &str, token: &str| {
        let mut lost = state(vec![healthy(1), healthy(3)]);
        let list = format!("--initial-cluster=etcd-n2={url}");
        lost.target.peer_urls = vec![url.to_owned()];
        let own = format!("--initial-advertise-peer-urls={url}");
        let token = format!("--initial-cluster-token={token}");
        set_flags(&mut lost, &[&own, &list, &token]);
        lost.node.data.identity = None;
        for member in &mut lost.observation.members {
            let words = [
                "etcd",
                "--initial-cluster=a=b",
                "--initial-cluster-token=k8s",
            ];
            member.process = Some(ProcessObservation {
                config: EtcdConfig::from_command(words, []),
                ..process_from_inspect(&serde_json::Value::Null, "here")
            });
        }
        refusal_ids(&lost)
    };
    assert_eq!(
        lost("https://10.0.0.2:2380", "k8s"),
        Vec::<RefusalId>::new()
    );
    assert_eq!(
        lost("https://10.0.0.2:2380", "events"),
        [RefusalId::NotTheMember]
    );
    assert_eq!(
        lost("https://10.0.0.2:2382", "k8s"),
        [RefusalId::NotTheMember]
    );
}

fn with_version(mut state: TargetState, version: &str) -> TargetState {
    for member in &mut state.observation.members {
        if let Some(mut status) = member.status.value().cloned() {
            status.version = version.to_owned();
            member.status = Probe::answered(status, Duration::ZERO);
        }
    }
    state.node.etcd_version = version.parse().ok();
    state
}

/// If the second of two voters never starts, the cluster has lost its quorum permanently.
#[test]
fn a_second_voter_is_not_added_beside_a_single_one() {
    // The failed member of a cluster of two was removed by hand.
    let alone = |version| with_version(state(vec![healthy(1)]), version);
    for learners_are_safe in ["3.4.23", "3.5.30"] {
        assert_eq!(
            refusal_ids(&alone(learners_are_safe)),
            Vec::<RefusalId>::new()
        );
    }
    assert_eq!(refusal_ids(&alone("3.5.16")), [RefusalId::VoterBesideOne]);
    let by_choice = Options {
        choices: engine::Choices {
            no_learner: true,
            ..Default::default()
        },
        ..options()
    };
    let refusals = check(&alone("3.5.30"), &by_choice);
    assert!(refusals[0].remedy.contains("--no-learner"), "{refusals:?}");
    // With the override, a learner is added and not a voter.
    let overridden = Options {
        choices: engine::Choices {
            overridden: vec![RefusalId::VoterBesideOne],
            ..Default::default()
        },
        ..options()
    };
    assert!(check(&alone("3.5.16"), &overridden)[0].overridden);
    assert!(alone("3.5.16").candidate(&overridden).adds_learner());
    let three = with_version(crash_loop_state(), "3.5.16");
    assert_eq!(refusal_ids(&three), Vec::<RefusalId>::new());
    assert!(!three.candidate(&overridden).adds_learner());
}

/// Members that follow one leader but respond too late do not need a recovery.
#[test]
fn a_slow_cluster_gets_no_recovery_advice() {
    let mut slow = state(vec![healthy(1), healthy(2), healthy(3)]);
    for member in &mut slow.observation.members {
        member.linearizable_read = Probe::failed(ProbeErrorKind::NoAnswer, "too late");
    }
    let refusals = check(&slow, &options());
    let refusal = refusals
        .iter()
        .find(|r| r.id == RefusalId::QuorumLost)
        .unwrap();
    assert!(refusal.sentence.contains("too slow"), "{refusal:?}");
    assert!(refusal.steps.is_empty(), "{refusal:?}");
}

#[test]
fn versions_and_flags_are_checked_against_the_release_table() {
    use RefusalId::{Etcd350, ImageTooNew, UnsafeRemoval, UnsupportedFlags};
    for (cluster, image, flag, expected) in [
        ("3.5.0", "3.5.0", "", Some(Etcd350)),
        ("3.5.1", "3.5.1", "--enable-v2", None),
        ("3.5.31", "3.6.14", "", Some(ImageTooNew)),
        ("3.5.32", "3.6.14", "--experimental-x", None),
        ("3.6.10", "3.7.1", "", Some(ImageTooNew)),
        ("3.6.11", "3.7.1", "", None),
        ("3.6.3", "3.6.3", "", Some(UnsafeRemoval)),
        ("3.6.4", "3.6.4", "--enable-v2", Some(UnsupportedFlags)),
        ("3.7.1", "3.7.1", "--experimental-x", Some(UnsupportedFlags)),
    ] {
        let mut state = with_version(crash_loop_state(), cluster);
        state.node.etcd_version = image.parse().ok();
        // As a variable, a removed setting causes only a warning.
        state.node.settings = EtcdConfig::from_command([flag], ["ETCD_PROXY=off"]);
        assert_eq!(
            refusal_ids(&state),
            Vec::from_iter(expected),
            "{cluster} {image}"
        );
    }
    assert!(
        !with_version(crash_loop_state(), "3.6.3")
            .candidate(&options())
            .adds_learner()
    );
}

#[test]
fn also_remove_takes_only_a_member_that_is_known_to_be_down() {
    let options = Options {
        choices: engine::Choices {
            also_remove: vec!["etcd-n5".to_owned()],
            ..Default::default()
        },
        ..options()
    };
    let mut unreachable = dead(5);
    unreachable.linearizable_read = Probe::failed(ProbeErrorKind::DialTimeout, "timeout");
    for (fifth, is_removed) in [(dead(5), true), (healthy(5), false), (unreachable, false)] {
        let state = state(vec![healthy(1), dead(2), healthy(3), healthy(4), fifth]);
        assert_eq!(check(&state, &options).is_empty(), is_removed);
        assert_eq!(state.initial_cluster(&options).contains("n5"), !is_removed);
    }
}

#[test]
fn a_healthy_target_is_refused_unless_its_data_differs_or_it_is_overridden() {
    let mut healthy_state = state(vec![healthy(1), healthy(2), healthy(3)]);
    healthy_state.node.runtime = RuntimeState::Running;
    assert_eq!(refusal_ids(&healthy_state), [RefusalId::TargetHealthy]);

    let mut diverged = state(vec![with_hash(1, 7), with_hash(2, 8), with_hash(3, 7)]);
    diverged.node.runtime = RuntimeState::Running;
    assert_eq!(refusal_ids(&diverged), Vec::<RefusalId>::new());

    let mut options = options();
    options.choices.overridden = vec![RefusalId::TargetHealthy];
    let refusals = check(&healthy_state, &options);
    assert!(refusals.iter().all(|refusal| refusal.overridden));
}

#[test]
fn a_second_dead_member_of_five_blocks_the_add_on_old_versions_only() {
    let five = |version: &str| {
        let state = state(vec![healthy(1), dead(2), healthy(3), healthy(4), dead(5)]);
        check(&with_version(state, version), &options())
    };
    let old = five("3.4.23");
    assert_eq!(old.len(), 1, "{old:?}");
    assert_eq!(old[0].id, RefusalId::ChangeWouldBeRefused);
    assert!(old[0].sentence.contains("etcd-n5"), "it is named: {old:?}");
    assert_eq!(five("3.5.30"), []);
}

/// After the leader is stopped, another voter may fail reads for a moment. The resulting refusals
/// must not cause an immediate rollback.
#[test]
fn refusals_caused_by_a_silent_voter_are_temporary() {
    let state = state(vec![healthy(1), dead(2), dead(3)]);
    let refusals = check(&state, &options());
    assert!(refusals.len() > 1, "{refusals:?}");
    for refusal in refusals {
        assert!(
            is_temporary(&refusal, &state.base_candidate()),
            "{refusal:?}"
        );
    }
}

/// A run that was killed before it wrote its record on the node cannot be resumed if its machine is
/// gone.
#[test]
fn another_machine_is_advised_to_resume_only_with_a_run_record() {
    let mut state = crash_loop_state();
    state.node.lock = Some(LockHolder::default());
    let advises = |state: &TargetState, command| {
        format!("{:?}", check(state, &options())[0]).contains(command)
    };
    assert!(advises(&state, "--abandon") && !advises(&state, "etcd-replace resume"));
    state.node.record = Some(RunRecord::default());
    assert!(advises(&state, "--abandon") && advises(&state, "etcd-replace resume"));
}

/// `resume` and the joins of a recovery still see the old member's log after its removal.
#[test]
fn the_old_members_log_does_not_stop_a_run_that_has_removed_it() {
    let mut state = crash_loop_state();
    let target = &mut state.observation.members[1];
    target.process = Some(diagnosis::testing::process(2));
    let line = "2026-11-22 07:32:27.101112 C | etcdmain: listen tcp 0.0.0.0:2379: bind: address already in use";
    diagnosis::testing::crash_loop(target, &[line]);
    assert_eq!(refusal_ids(&state), [RefusalId::WouldFail]);
    state.observation.members[1].listed = None;
    assert_eq!(
        refusal_ids(&state),
        [RefusalId::WouldFail],
        "removed by hand"
    );
    for old_id in [Some(id(2)), None] {
        let run = "r".to_owned();
        state.unfinished_run = Some(UnfinishedRun { run, old_id });
        assert_eq!(refusal_ids(&state), Vec::<RefusalId>::new());
    }

    // An obstacle on the node is current, so it replaces the cause from the log.
    state.unfinished_run = None;
    state.node.obstacles.push(Obstacle {
        refusal: RefusalId::WouldFail,
        sentence: "its key is missing".to_owned(),
        remedy: "restore it".to_owned(),
    });
    let found = check(&state, &options());
    let sentences: Vec<_> = found.iter().map(|refusal| &refusal.sentence).collect();
    assert_eq!(sentences, ["its key is missing"]);

    // Restoring the key would start a listed member with its old data.
    state.observation.members[1].listed = Some(diagnosis::testing::listed(2));
    let found = check(&state, &options());
    assert!(
        found[0]
            .remedy
            .contains("Continue only if no member was wiped, restored or forced"),
        "{found:?}"
    );
}

#[test]
fn an_upgraded_rke2_server_can_join_its_last_3_5_release() {
    for (cluster, expected) in [("3.5.26", None), ("3.5.21", Some(RefusalId::ImageTooNew))] {
        let mut state = with_version(crash_loop_state(), cluster);
        (state.node.etcd_version, state.node.joins_itself) = ("3.6.7".parse().ok(), true);
        assert_eq!(refusal_ids(&state), Vec::from_iter(expected));
    }
}

#[test]
fn no_member_is_removed_during_a_downgrade() {
    let mut state = with_version(crash_loop_state(), "3.6.14");
    state.node.etcd_version = "3.6.14".parse().ok();
    for member in &mut state.observation.members {
        if let model::Probe::Answered { value, .. } = &mut member.status {
            value.downgrade_to = "3.5.0".parse().ok();
        }
    }
    assert_eq!(refusal_ids(&state), [RefusalId::DowngradeEnabled]);
}
