// SPDX-License-Identifier: Apache-2.0

use std::time::Duration;

use diagnosis::model::{Alarm, AlarmKind, Probe, ProbeErrorKind};

use super::made::{CLUSTER, dead, healthy, id, incident, options, world};
use crate::run::stamp;
use crate::steps::{self, Facts, StepId};
use crate::world::{AsideView, DataView, Earlier, RuntimeState, WalIdentity, World};

/// The steps between save and verify that would be done.
fn todo(world: &World, facts: &Facts) -> Vec<StepId> {
    steps::ALL
        .iter()
        .filter(|step| step.id() > StepId::Save && step.id() < StepId::Verify)
        .filter(|step| !step.is_done(world, facts, &options()))
        .map(|step| step.id())
        .collect()
}

#[test]
fn the_incident_needs_every_step() {
    use StepId::{Add, Recreate, Remove, SetAside, Stop, Wait};
    assert_eq!(
        todo(&incident(), &Facts::default()),
        [Stop, Remove, SetAside, Add, Recreate, Wait]
    );
}

/// The world after each step: what is left to do is what comes after it.
#[test]
fn each_step_sees_from_the_world_that_it_was_done() {
    use StepId::{Add, Recreate, Remove, SetAside, Wait};
    let facts = Facts {
        restart_policy: Some("always".to_owned()),
        ..Facts::default()
    };
    let mut world = incident();
    world.earlier = Some(Earlier {
        run: "r".to_owned(),
        old_id: Some(id(2)),
    });
    // stopped, its data held
    world.node.runtime = RuntimeState::Stopped;
    world.node.restarts_by_itself = false;
    world.node.restart_policy = "no".to_owned();
    world.node.data.locked_by_us = true;
    assert_eq!(
        todo(&world, &facts),
        [Remove, SetAside, Add, Recreate, Wait]
    );
    // removed
    world.observation.members.remove(1);
    assert_eq!(todo(&world, &facts), [SetAside, Add, Recreate, Wait]);
    // set aside
    world.node.data = DataView {
        member_present: false,
        identity: None,
        ..world.node.data
    };
    assert_eq!(todo(&world, &facts), [Add, Recreate, Wait]);
    // added, under a new id, not started
    let mut entry = dead(2);
    if let Some(listed) = &mut entry.listed {
        listed.id = id(9);
        listed.name = String::new();
        listed.client_urls = Vec::new();
        listed.is_learner = true;
    }
    world.observation.members.push(entry);
    assert_eq!(todo(&world, &facts), [Recreate, Wait]);
    // re-created and started
    world
        .node
        .settings
        .flags
        .insert("initial-cluster-state".to_owned(), "existing".to_owned());
    world.node.runtime = RuntimeState::Running;
    assert_eq!(
        todo(&world, &facts),
        [Recreate, Wait],
        "its restart policy is not back yet"
    );
    world.node.restart_policy = "always".to_owned();
    world.node.restarts_by_itself = true;
    assert_eq!(todo(&world, &facts), [Wait]);
    // joined and promoted
    let mut joined = healthy(2);
    if let Some(listed) = &mut joined.listed {
        listed.id = id(9);
    }
    let mut read = joined.linearizable_read.value().copied().unwrap();
    read.header.member_id = id(9);
    joined.linearizable_read = diagnosis::model::Probe::answered(read, std::time::Duration::ZERO);
    world.observation.members.pop();
    world.observation.members.push(joined);
    world.node.data.member_present = true;
    world.node.data.identity = Some(WalIdentity {
        member: id(9),
        cluster: CLUSTER,
    });
    assert_eq!(todo(&world, &facts), []);
    assert_eq!(
        world.id_to_remove(),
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
        let mut world = world(vec![healthy(1), joined, healthy(3)]);
        world.earlier = Some(Earlier {
            run: "r".to_owned(),
            old_id: Some(id(2)),
        });
        world.node.runtime = RuntimeState::Stopped;
        let new_data = WalIdentity {
            member: id(9),
            cluster: CLUSTER,
        };
        world.node.data.identity = Some(new_data);
        assert_eq!(world.id_to_remove(), None, "it can go on");

        // Its write-ahead log is gone, and then all of it.
        world.node.data.identity = None;
        assert_eq!(world.id_to_remove(), Some(id(9)));
        assert_eq!(
            todo(&world, &Facts::default()),
            [Stop, Remove, SetAside, Add, Recreate, Wait]
        );
        world.node.data.member_present = false;
        assert_eq!(world.id_to_remove(), Some(id(9)));

        // The data is its own, and etcd panics on it again and again.
        world.node.data.member_present = true;
        world.node.data.identity = Some(new_data);
        world.node.runtime = RuntimeState::CrashLooping;
        assert_eq!(world.id_to_remove(), Some(id(9)));
    }
}

/// The end of a run names such a member as one to replace, and the run is still its own.
#[test]
fn a_new_member_that_etcd_marks_corrupt_is_replaced_in_turn() {
    let mut world = world(vec![healthy(1), healthy(2), healthy(3)]);
    world.node.runtime = RuntimeState::Running;
    world.earlier = Some(Earlier {
        run: "r".to_owned(),
        old_id: Some(id(8)),
    });
    assert_eq!(world.id_to_remove(), None);
    let alarm = Alarm {
        member_id: id(2),
        kind: AlarmKind::Corrupt,
    };
    world.observation.members[0].alarms = Probe::answered(vec![alarm], Duration::ZERO);
    assert_eq!(world.id_to_remove(), Some(id(2)));
}

/// Renamed is not enough where the disk is full: the step goes on until the original has left, and then
/// never touches the new member's data.
#[test]
fn with_another_folder_the_data_is_set_aside_when_it_has_left() {
    let facts = Facts {
        stamp: "20261122T101530Z".to_owned(),
        ..Facts::default()
    };
    let mut world = world(vec![healthy(1), healthy(3)]);
    world.node.runtime = RuntimeState::Stopped;
    world.node.data.member_present = false;
    world.node.data.identity = None;
    world.node.data.set_aside = vec!["/d/member.before-20251122T101530Z".to_owned()];
    world.node.data.aside = Some(AsideView::default());
    let has_it = |world: &World| todo(world, &facts).contains(&StepId::SetAside);
    assert!(!has_it(&world), "an earlier replacement's stays");
    let renamed = "/d/member.before-20261122T101530Z".to_owned();
    world.node.data.set_aside.push(renamed);
    assert!(has_it(&world));
    world.node.data.aside = None;
    assert!(!has_it(&world));

    world.node.data.aside = Some(AsideView::default());
    let mut joined = dead(2);
    if let Some(listed) = &mut joined.listed {
        listed.id = id(9);
        listed.name = String::new();
    }
    world.observation.members.push(joined);
    world.node.data.member_present = true;
    world.node.data.identity = Some(WalIdentity {
        member: id(9),
        cluster: CLUSTER,
    });
    assert!(!has_it(&world));
}

#[test]
fn a_second_replacement_of_the_same_node_sees_the_old_existing_flags_for_what_they_are() {
    let mut world = incident();
    world
        .node
        .settings
        .flags
        .insert("initial-cluster-state".to_owned(), "existing".to_owned());
    assert!(world.definition_is_new(), "the same list by name and URL");
    assert!(
        todo(&world, &Facts::default()).contains(&StepId::Stop),
        "it runs the old member all the same"
    );
}

#[test]
fn the_initial_cluster_names_the_target_before_during_and_after() {
    let list =
        "etcd-n1=https://10.0.0.1:2380,etcd-n2=https://10.0.0.2:2380,etcd-n3=https://10.0.0.3:2380";
    assert_eq!(incident().initial_cluster(), list);
    let removed = world(vec![healthy(1), healthy(3)]);
    assert_eq!(removed.initial_cluster(), list);
}

/// A restart of one that lives, and merely has no quorum or cannot be seen from here, could take the quorum away.
#[test]
fn only_a_member_that_is_known_to_be_down_is_to_be_brought_back() {
    let labels = |world: &World| -> Vec<String> {
        let down = world.to_bring_back();
        down.iter().map(|peer| peer.listed.label()).collect()
    };
    let mut without_quorum = healthy(1);
    without_quorum.linearizable_read = Probe::failed(ProbeErrorKind::NoAnswer, "no answer");
    let members = vec![without_quorum.clone(), dead(2), dead(3)];
    assert_eq!(labels(&world(members)), ["etcd-n3"]);
    assert!(labels(&world(vec![without_quorum, dead(2)])).is_empty());

    let unseen = |number| {
        let mut member = dead(number);
        let error = || ProbeErrorKind::DialTimeout;
        member.status = Probe::failed(error(), "no packet comes back");
        member.linearizable_read = Probe::failed(error(), "no packet comes back");
        member.serializable_read = Probe::failed(error(), "no packet comes back");
        member
    };
    let blind = world(vec![unseen(1), unseen(2), unseen(3)]);
    assert!(labels(&blind).is_empty());
}

#[test]
fn stamps_sort_by_time() {
    let at: jiff::Timestamp = "2026-11-22T10:15:30Z".parse().unwrap();
    assert_eq!(stamp(at), "20261122T101530Z");
}
