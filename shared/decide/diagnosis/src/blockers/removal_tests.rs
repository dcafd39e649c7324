// SPDX-License-Identifier: Apache-2.0

//! Tests when the removal of a member is refused, and which advice is given.

use model::{
    ClusterApiMachine, Distribution, KubernetesObservation, NodeObservation, Observation, Probe,
    ProbeErrorKind, Via,
};
use planner::{Refusal, RefusalId, Remedy};

use super::{Candidate, MachineAccess};
use crate::testing::{cluster, fail_all_probes, findings, id, isolate, listed, member_mut};
use crate::view::{ClusterView, Target};

const ACCESS: &str = "--docker-host 'ssh://root@{address}'";

fn with_lost_machines(size: usize, members: &[usize]) -> Observation {
    let mut observation = cluster(size);
    for index in members {
        let member = member_mut(&mut observation, *index);
        fail_all_probes(member, ProbeErrorKind::DialTimeout);
        member.process = None;
    }
    observation
}

/// etcd-n1 has a stream to etcd-n2.
fn with_peer_connection(mut observation: Observation) -> Observation {
    if let Probe::Answered { value, .. } = &mut member_mut(&mut observation, 1).metrics {
        let (local, remote) = (id(1), id(2));
        let name = format!("etcd_network_active_peers{{Local=\"{local}\",Remote=\"{remote}\"}}");
        value.now.values.insert(name, 1.0);
    }
    observation
}

/// etcd-n1 still counts that stream, but receives nothing.
fn with_stale_peer_connection(observation: Observation) -> Observation {
    let mut observation = with_peer_connection(observation);
    member_mut(&mut observation, 2).is_heard_by_peers = Some(false);
    observation
}

/// etcd-n2 was added and never started.
fn unstarted(size: usize) -> Observation {
    let mut observation = with_lost_machines(size, &[2]);
    let mut list: Vec<_> = (1..=size).map(listed).collect();
    list[1].name.clear();
    for member in &mut observation.members {
        if let Probe::Answered { value, .. } = &mut member.member_list {
            value.clone_from(&list);
        }
    }
    member_mut(&mut observation, 2).listed = Some(list[1].clone());
    observation
}

fn second_member_candidate(observation: &Observation) -> Candidate<'_> {
    let target = Target::new(Some(&listed(2)), None);
    Candidate::new(ClusterView::new(observation), target)
}

fn blocker(observation: &Observation, machine: MachineAccess) -> Option<Refusal> {
    second_member_candidate(observation)
        .removal_blockers(machine)
        .into_iter()
        .next()
}

fn remedy(observation: Observation) -> Remedy {
    findings(observation).remove(0).remedy
}

#[test]
fn the_first_blocker_of_each_state() {
    use MachineAccess::{Destroyed, Reached, Unreachable};
    use RefusalId::{JoinInProgress, MemberRunning, NodeUnreachable, QuorumWouldBeLost};
    for (number, (observation, machine, expected)) in (1..).zip([
        (with_lost_machines(3, &[2]), Destroyed, None),
        (with_lost_machines(5, &[2, 3]), Destroyed, None),
        (
            with_lost_machines(3, &[2]),
            Unreachable,
            Some(NodeUnreachable),
        ),
        (
            with_peer_connection(with_lost_machines(3, &[2])),
            Destroyed,
            Some(MemberRunning),
        ),
        (
            with_stale_peer_connection(with_lost_machines(3, &[2])),
            Destroyed,
            None,
        ),
        (cluster(3), Destroyed, Some(MemberRunning)),
        (cluster(3), Reached, None),
        (cluster(2), Reached, None),
        (
            with_lost_machines(3, &[3]),
            Reached,
            Some(QuorumWouldBeLost),
        ),
        (unstarted(4), Unreachable, None),
        (
            with_peer_connection(unstarted(4)),
            Destroyed,
            Some(JoinInProgress),
        ),
    ]) {
        let found = blocker(&observation, machine).map(|refusal| refusal.id);
        assert_eq!(found, expected, "case {number}");
    }
}

#[test]
fn an_unreachable_member_gets_a_check_and_a_removal() {
    let remedy = remedy(with_lost_machines(3, &[2]));
    let removal = format!("kubectl etcd-replace remove etcd-n2 --destroyed etcd-n2 {ACCESS}");
    assert_eq!(remedy.commands, ["ping -c 3 10.0.0.2"]);
    assert_eq!(remedy.choices[0].commands, remedy.commands);
    assert_eq!(remedy.choices[1].commands, [removal]);
    assert!(
        remedy.choices[1]
            .label
            .starts_with("Only if the machine is permanently gone")
    );
}

#[test]
fn no_removal_is_advised_while_a_peer_is_connected() {
    let remedy = remedy(with_peer_connection(with_lost_machines(3, &[2])));
    assert_eq!(remedy.commands, ["ping -c 3 10.0.0.2"]);
    assert!(remedy.text.contains("it is connected to etcd-n1"));
}

#[test]
fn a_refusing_address_never_gets_only_the_same_check_again() {
    for (via, words) in [(Via::Endpoints, " --ssh "), (Via::Ssh, " journalctl ")] {
        let mut observation = cluster(3);
        for member in &mut observation.members {
            member.process = None;
        }
        fail_all_probes(member_mut(&mut observation, 2), ProbeErrorKind::Refused);
        (observation.access.via, observation.access.flags) = (via, Vec::new());
        let commands = remedy(observation).commands;
        assert!(
            matches!(&commands[..], [only] if only.contains(words)),
            "{commands:?}"
        );
    }
}

#[test]
fn an_unstarted_entry_is_removed_by_its_id() {
    let mut observation = unstarted(4);
    observation.access.distribution = Some(Distribution::Kubeadm);
    let finding = findings(observation).remove(0);
    let removal = format!("kubectl etcd-replace remove {} {ACCESS}", id(2));
    assert_eq!(finding.remedy.commands, [removal]);
    assert!(finding.cause.contains("kubeadm join"), "{finding:?}");
}

#[test]
fn a_failed_join_is_finished_or_recovered() {
    let mut observation = unstarted(2);
    isolate(member_mut(&mut observation, 1));
    let refusal = blocker(&observation, MachineAccess::Destroyed);
    assert_eq!(refusal.map(|it| it.id), Some(RefusalId::QuorumLost));
    let remedy = remedy(observation);
    assert!(remedy.text.contains("Start etcd at https://10.0.0.2:2380"));
    let recovery = format!("kubectl etcd-replace recover --dry-run {ACCESS}");
    assert_eq!(remedy.commands, [recovery]);
}

/// The removal is refused, and both the refusal and health's advice have the owner's procedure.
#[track_caller]
fn assert_externally_managed(observation: Observation, words: &str) {
    let refusal = blocker(&observation, MachineAccess::Destroyed).unwrap();
    assert_eq!(refusal.id, RefusalId::NotOursToChange);
    for text in [format!("{refusal:?}"), format!("{:?}", remedy(observation))] {
        assert!(
            text.contains(words) && !text.contains("etcd-replace"),
            "{text}"
        );
    }
}

#[test]
fn each_owner_has_its_procedure() {
    for (distribution, words) in [
        (Distribution::OpenShift, "oc get machines"),
        (Distribution::Talos, "etcd remove-member a100000000000002"),
        (Distribution::K0s, "k0s etcd leave --peer-address 10.0.0.2"),
        (Distribution::Canonical, "k8s remove-node --force etcd-n2"),
        (Distribution::Kops, "kops edit cluster"),
        (Distribution::Operator, "number of replicas"),
    ] {
        let mut observation = with_lost_machines(3, &[2]);
        observation.access.distribution = Some(distribution);
        assert_externally_managed(observation, words);
    }
}

#[test]
fn cluster_api_owns_only_the_members_on_its_machines() {
    let with_machine_at = |address: &str| {
        let node = NodeObservation {
            name: "n2".to_owned(),
            addresses: vec![address.to_owned()],
            machine: Some(ClusterApiMachine {
                namespace: "prod".to_owned(),
                name: "cp-x7".to_owned(),
            }),
            ..NodeObservation::default()
        };
        let mut observation = with_lost_machines(3, &[2]);
        member_mut(&mut observation, 2).node = (address == "10.0.0.2").then(|| node.clone());
        observation.kubernetes = Some(KubernetesObservation {
            nodes: vec![node],
            ..KubernetesObservation::default()
        });
        observation
    };
    let deletion = "kubectl delete machines.cluster.x-k8s.io --namespace prod cp-x7";
    assert_externally_managed(with_machine_at("10.0.0.2"), deletion);
    assert!(blocker(&with_machine_at("10.9.0.1"), MachineAccess::Destroyed).is_none());
}

#[test]
fn the_next_steps_fit_the_distribution_and_spare_a_successor() {
    for (distribution, words) in [
        (Distribution::Kubeadm, "kubeadm token create"),
        (Distribution::Kubespray, "remove-node.yml -e node=n2 "),
        (Distribution::Rke1, "rke up"),
        (Distribution::Rke2, ":9345"),
    ] {
        let mut observation = cluster(3);
        observation.access.distribution = Some(distribution);
        let steps = |it: &Observation| {
            second_member_candidate(it)
                .steps_after_removal("n2")
                .concat()
        };
        // A member with the old name is still listed.
        assert!(!steps(&observation).contains(" n2"), "{distribution:?}");
        observation.members.remove(1);
        let text = steps(&observation);
        assert!(text.contains("delete node --ignore-not-found n2"), "{text}");
        assert!(text.contains(words), "{text}");
    }
}
