// SPDX-License-Identifier: Apache-2.0

//! Tests the advice for a join or a replacement that was left unfinished.

use model::{HostFacts, Observation, Probe, ProbeErrorKind, ProcessState, StorageFacts, Via};

use crate::report::Verdict;
use crate::rules::assess;
use crate::testing::*;

fn over_ssh(size: usize) -> Observation {
    let mut observation = cluster(size);
    observation.access.via = Via::Ssh;
    observation.access.flags = vec!["--ssh first".to_owned()];
    observation
}

pub(super) fn set_flag(observation: &mut Observation, index: usize, flag: &str, value: &str) {
    let process = nodes::process(observation, index);
    insert_flag(process, flag, value);
}

/// The third member is stopped.
pub(super) fn with_stopped_member(is_empty: bool) -> Observation {
    let mut observation = over_ssh(3);
    set_flag(
        &mut observation,
        3,
        "advertise-client-urls",
        "https://10.0.0.3:2379",
    );
    set_flag(
        &mut observation,
        3,
        "initial-advertise-peer-urls",
        "https://10.0.0.3:2380",
    );
    let member = member_mut(&mut observation, 3);
    fail_all_probes(member, ProbeErrorKind::Refused);
    let process = member.process.as_mut().unwrap();
    process.state = ProcessState::Exited;
    process.host = Some(HostFacts {
        storage: Some(StorageFacts {
            is_empty,
            ..StorageFacts::default()
        }),
        ..HostFacts::default()
    });
    observation
}

pub(super) fn advice(observation: Observation) -> Vec<planner::Command> {
    findings(observation).remove(0).remedy.commands
}

pub(super) const REPLACE_COMMAND: &str = "kubectl etcd-replace node etcd-n3 --ssh first";

#[test]
fn a_missing_voter_is_reached_like_the_member_that_names_it() {
    for (login, expected) in [
        ("ssh://me@10.0.0.1:2222", "me@10.0.0.3:2222"),
        ("ssh://etcd-n1", "etcd-n3"),
        ("ssh://me@[fd00::1]", "me@10.0.0.3"),
    ] {
        let mut observation = over_ssh(2);
        nodes::process(&mut observation, 1).seen_on = login.to_owned();
        assert_eq!(
            advice(observation),
            [format!("kubectl etcd-health --ssh first --ssh {expected}")]
        );
    }
}

#[test]
fn an_unusable_address_in_old_settings_is_not_put_in_a_command() {
    for host in ["-v", "a b", "{address}", "localhost"] {
        let mut observation = over_ssh(2);
        set_flag(
            &mut observation,
            1,
            "initial-cluster",
            &format!("etcd-n3=https://{host}:2380"),
        );
        assert_eq!(advice(observation), [""; 0], "{host}");
    }
}

#[test]
fn a_cluster_that_was_made_smaller_gets_no_new_warning() {
    for size in [1, 3] {
        let mut observation = over_ssh(size);
        set_flag(
            &mut observation,
            1,
            "initial-cluster",
            "a=https://10.0.0.4:2380,b=https://10.0.0.5:2380",
        );
        assert_eq!(assess(observation).verdict, Verdict::Healthy);
    }
    assert_eq!(finding_ids(&assess(over_ssh(2))), ["even-voters"]);
}

#[test]
fn a_learner_explains_the_missing_voter_and_is_promoted_once_it_has_caught_up() {
    for (index, expected) in [(50_000, &[REPLACE_COMMAND][..]), (100, &[])] {
        let mut observation = over_ssh(3);
        let member = member_mut(&mut observation, 3);
        member.listed.as_mut().unwrap().is_learner = true;
        member.process.as_mut().unwrap().started_at = Some(now());
        if let Probe::Answered { value, .. } = &mut member.status {
            (value.raft_index, value.raft_applied_index) = (index, index);
        }
        let found = findings(observation);
        let learner = found.iter().find(|it| it.id == "learner-present").unwrap();
        assert_eq!(learner.symptoms, ["even-voters"]);
        assert_eq!(learner.remedy.commands, expected);
    }
}

#[test]
fn a_learner_has_caught_up_only_if_its_data_agrees() {
    use etcd_files::Comparison;

    let differs = Comparison::Differs("its keys differ".to_owned());
    for (comparison, id, advice) in [
        (
            Some(Comparison::Agrees),
            "learner-present",
            "It has caught up",
        ),
        (None, "learner-present", "Its data was not compared"),
        (Some(differs), "learner-data-differs", "Do not promote it"),
    ] {
        let mut observation = over_ssh(3);
        let member = member_mut(&mut observation, 3);
        member.listed.as_mut().unwrap().is_learner = true;
        member.process.as_mut().unwrap().started_at = Some(now());
        member.learner_data = comparison;
        let found = findings(observation);
        let learner = found.iter().find(|it| it.id == id).unwrap();
        assert!(learner.remedy.text.starts_with(advice), "{learner:?}");
    }
}

#[test]
fn the_alarm_of_a_removed_member_is_no_second_finding() {
    let mut observation = over_ssh(3);
    let alarms = [model::MemberId(1), crate::testing::id(2)].map(|member_id| model::Alarm {
        member_id,
        kind: model::AlarmKind::NoSpace,
    });
    for member in &mut observation.members {
        member.alarms = Probe::answered(alarms.to_vec(), std::time::Duration::ZERO);
        if let Probe::Answered { value, .. } = &mut member.status {
            value.db_size_bytes = 8 << 30;
        }
    }
    let mut found = findings(observation);
    found.retain(|it| it.id == "alarm-nospace");
    assert_eq!(found.len(), 1, "{found:?}");
    assert_eq!(
        found[0]
            .evidence
            .iter()
            .filter(|it| it.source == "alarm list")
            .count(),
        2
    );
}

#[test]
fn a_wiped_member_is_replaced_and_not_started() {
    assert_eq!(advice(with_stopped_member(true)), [REPLACE_COMMAND]);
    assert_contains(
        &advice(with_stopped_member(false)).concat(),
        " restart etcd-n3",
    );
}

#[test]
fn an_unstarted_entry_is_finished_or_cancelled() {
    let mut observation = with_stopped_member(true);
    let entry = listed_mut(&mut observation, 3);
    (entry.name, entry.client_urls) = Default::default();
    let choices = findings(observation.clone()).remove(0).remedy.choices;
    assert_eq!(choices[0].commands, [REPLACE_COMMAND]);
    assert!(choices[1].commands[0].contains("etcd-replace remove"));

    // The settings were copied from another node, so `node` would select that member.
    set_flag(&mut observation, 3, "name", "etcd-n1");
    let remedy = findings(observation).remove(0).remedy;
    assert!(
        remedy.text.starts_with("Set `--name=etcd-n3`"),
        "{remedy:?}"
    );
}

#[test]
fn an_unlisted_node_with_unknown_data_is_not_joined() {
    let command = format!("{REPLACE_COMMAND} --ssh root@10.0.0.3");
    for (is_empty, expected) in [(true, &[command][..]), (false, &[])] {
        let mut observation = with_stopped_member(is_empty);
        member_mut(&mut observation, 3).listed = None;
        assert_eq!(advice(observation), expected);
    }
}

#[test]
fn a_node_that_a_recovery_left_out_can_join_again() {
    let mut observation = with_stopped_member(false);
    member_mut(&mut observation, 3).listed = None;
    for member in &mut observation.members {
        if let Probe::Answered { value, .. } = &mut member.linearizable_read {
            value.header.revision += model::REVISION_BUMP;
        }
    }
    let command = format!("{REPLACE_COMMAND} --ssh root@10.0.0.3");
    assert_eq!(advice(observation.clone()), [command]);

    let other_cluster = "etcd-n3=https://10.0.0.3:2380,other=https://10.0.9.1:2380";
    set_flag(&mut observation, 3, "initial-cluster", other_cluster);
    assert_eq!(advice(observation), [""; 0]);
}
