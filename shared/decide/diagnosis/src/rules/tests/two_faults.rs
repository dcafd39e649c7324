// SPDX-License-Identifier: Apache-2.0

//! Tests that the repair of one fault neither starts an unsafe member nor interrupts the quorum.

use model::{Distribution, Observation, PodFacts, ProbeErrorKind, ProcessKind, ProcessState};

use super::starts::{FORCED, with_files};
use crate::testing::*;

fn commands(observation: Observation) -> String {
    let all = findings(observation)
        .into_iter()
        .flat_map(|it| it.remedy.commands);
    Vec::from_iter(all).join("\n")
}

#[test]
fn a_renewal_on_k3s_or_rke2_waits_for_a_member_that_is_down() {
    for distribution in [Distribution::K3s, Distribution::Rke2] {
        let mut observation = nodes::cluster_over_ssh(3, Some(distribution));
        nodes::expire(&mut observation, 1, 3);
        crash_loop(member_mut(&mut observation, 3), &[]);
        let commands = commands(observation);
        assert!(!commands.contains("restart"), "{commands}");
    }
}

#[test]
fn an_early_renewal_on_k3s_does_not_start_a_forced_member() {
    let mut observation = nodes::cluster_over_ssh(3, Some(Distribution::K3s));
    nodes::expire(&mut observation, 3, 3);
    fail_all_probes(member_mut(&mut observation, 3), ProbeErrorKind::Refused);
    nodes::process(&mut observation, 3).state = ProcessState::Exited;
    nodes::host(&mut observation, 3).storage =
        nodes::host(&mut with_files(FORCED), 3).storage.take();
    let commands = commands(observation);
    assert!(!commands.contains("start"), "{commands}");
}

#[test]
fn the_kubelet_is_not_restarted_for_the_rejected_pod_of_a_forced_member() {
    let mut observation = with_files(FORCED);
    let process = nodes::process(&mut observation, 3);
    (process.kind, process.node) = (ProcessKind::Pod, Some("n3".to_owned()));
    process.pod = Some(PodFacts {
        phase: "Failed".to_owned(),
        reason: Some("Evicted".to_owned()),
        ..PodFacts::default()
    });
    let commands = commands(observation);
    assert!(!commands.contains("restart kubelet"), "{commands}");
}

#[test]
fn a_paused_member_that_was_forced_is_ended_without_running_again() {
    let mut observation = with_files(FORCED);
    nodes::process(&mut observation, 3).state = ProcessState::Paused;
    let commands = commands(observation);
    assert_lacks(&commands, "unpause");
    assert_lacks(&commands, "restart");
    assert!(
        commands.starts_with("kubectl etcd-replace stop etcd-n3"),
        "{commands}"
    );
}
