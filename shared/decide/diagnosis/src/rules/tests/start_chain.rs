// SPDX-License-Identifier: Apache-2.0

//! Tests what follows from a broken start, and from data in another directory.

use model::{
    Break, Observation, OtherData, ProbeErrorKind, ProcessState, Setting, StartChain, StartFault,
    WalIdentity,
};
use planner::RefusalId;

use crate::blockers::{Candidate, would_fail};
use crate::rules::assess;
use crate::testing::*;
use crate::view::ClusterView;

fn chain(observation: &mut Observation, member: usize) -> &mut StartChain {
    &mut nodes::process(observation, member).setup.start_chain
}

#[test]
fn a_broken_link_outranks_the_log_and_blocks_every_operation() {
    for (fault, id) in [
        (StartFault::KubeletSwap, "kubelet-swap"),
        (StartFault::PodImage, "pod-image"),
        (StartFault::DataNotMounted, "data-not-mounted"),
    ] {
        let mut observation = nodes::cluster_over_ssh(3, None);
        crash_loop(member_mut(&mut observation, 2), &[nodes::CORRUPT_DB_PANIC]);
        chain(&mut observation, 1).settings = vec![Setting::new("image", "right", None)];
        chain(&mut observation, 2).breaks =
            vec![Break::new(fault, "node", "failed").at(Setting::new("image", "wrong", None))];
        let view = ClusterView::new(&observation);
        let member = &view.members[1];
        let replace = Candidate::new(view.clone(), member.target())
            .blockers()
            .pop();
        for refusal in [
            replace,
            would_fail(&view, member),
            view.start_refusal(member),
        ] {
            assert_eq!(
                refusal.map(|it| (it.id, it.override_flag)),
                Some((RefusalId::CannotStart, None))
            );
        }
        let report = assess(observation);
        assert_eq!(report.findings[0].id, id);
        assert_eq!(report.findings[0].evidence[1].text, "image \"right\"");
        assert_contains(&format!("{:?}", report.findings[0].evidence), "freepages");
        assert_lacks(&format!("{:?}", report.plan), "replace node");
    }
}

#[test]
fn only_a_longer_history_beside_a_new_one_is_an_alarm() {
    for (revision, other_index, is_alarm) in [(2, 900, true), (2, 5, false), (800, 900, false)] {
        let mut observation = nodes::cluster_over_ssh(1, None);
        let mut own = status(1);
        (own.raft_index, own.raft_applied_index, own.header.revision) = (6, 6, revision);
        member_mut(&mut observation, 1).status = answered(own);
        chain(&mut observation, 1).other_data = vec![OtherData {
            path: "/old".to_owned(),
            identity: WalIdentity {
                member: id(1),
                cluster: CLUSTER,
            },
            commit_index: other_index,
            bytes: 0,
            modified: now(),
            correction: None,
            renamed_to: None,
            wal_dir: None,
        }];
        assert_eq!(
            findings(observation.clone())[0].id == "data-elsewhere",
            is_alarm
        );
        chain(&mut observation, 1).other_data[0].renamed_to = Some("member.bak".to_owned());
        let finding = findings(observation).remove(0);
        assert_eq!(finding.cause.contains("\"/old/member.bak\""), is_alarm);
    }
}

#[test]
fn a_check_that_failed_is_reported_as_skipped() {
    let mut observation = nodes::cluster_over_ssh(3, None);
    chain(&mut observation, 2).add_failure(model::NodeCheck::Mounts, "no realpath");
    let skipped = assess(observation.clone()).skipped_checks;
    assert!(
        skipped
            .iter()
            .any(|entry| entry.checks == ["mounts"] && entry.reason == "no realpath")
    );
    let (forecast, _) = crate::preflight::forecast(observation, &[(id(2), Default::default())]);
    assert_eq!(
        forecast.nodes[0].members[0].outcome,
        crate::preflight::Outcome::Unknown
    );
}

#[test]
fn an_error_about_missing_data_ends_when_the_data_is_back() {
    let mut observation = nodes::cluster_over_ssh(3, None);
    crash_loop(
        member_mut(&mut observation, 2),
        &[
            "2026-11-22 07:32:27.101112 C | etcdmain: member a100000000000002 has already been \
           bootstrapped",
        ],
    );
    nodes::process(&mut observation, 2).state = ProcessState::Exited;
    assert_eq!(findings(observation.clone())[0].id, "already-bootstrapped");
    nodes::set_sound_files(&mut observation, 2);
    assert_eq!(findings(observation)[0].id, "process-exited");
}

#[test]
fn a_node_that_was_reached_is_not_offered_as_destroyed() {
    for reached in [vec![], vec!["10.0.0.2".to_owned()]] {
        let mut observation = nodes::cluster_over_ssh(3, None);
        fail_all_probes(member_mut(&mut observation, 2), ProbeErrorKind::Refused);
        member_mut(&mut observation, 2).process = None;
        observation.access.reached_nodes.clone_from(&reached);
        assert_eq!(
            format!("{:?}", assess(observation).plan).contains("--destroyed"),
            reached.is_empty()
        );
    }
}

#[test]
fn members_that_run_without_their_disks_stop_together_only_if_all_do() {
    for (affected, stopped) in [(1, 1), (2, 1), (3, 3)] {
        let mut observation = nodes::cluster_over_ssh(3, None);
        for member in 1..=affected {
            chain(&mut observation, member).breaks =
                vec![Break::new(StartFault::DataNotMounted, "node", "")];
        }
        let steps = assess(observation).plan.steps;
        assert_eq!(steps.iter().flat_map(|step| &step.stops).count(), stopped);
        assert_eq!(steps[0].remedy.choices[0].loses.is_some(), affected == 3);
    }
}

#[test]
fn a_fault_that_only_a_log_shows_can_be_overridden() {
    let mut observation = nodes::cluster_over_ssh(3, None);
    crash_loop(member_mut(&mut observation, 2), &[nodes::CORRUPT_DB_PANIC]);
    chain(&mut observation, 2).breaks =
        vec![Break::new(StartFault::PodImage, "the kubelet's log", "failed").indirectly()];
    let view = ClusterView::new(&observation);
    let refusal = view.start_chain_refusal(&view.members[1]).unwrap();
    assert_eq!(refusal.id, RefusalId::CannotStart);
    assert_eq!(refusal.override_flag.unwrap(), "--even-if-would-fail");
}
