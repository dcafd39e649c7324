// SPDX-License-Identifier: Apache-2.0

//! Every procedure of a distribution, for the snapshots and the evidence test.

use model::{
    CertificateRole, CgroupDriver, Distribution, MemberObservation, Observation, Probe,
    ProbeErrorKind, ProcessObservation, ProcessState,
};
use planner::{Need, Refusal, RefusalId, Remedy};

use super::nodes::{
    CORRUPT_DB_PANIC, all_expired, cluster_over_ssh, expire, host, set_addresses,
    stopped_by_kubelet,
};
use super::{crash_loop, fail_all_probes, findings, listed, member_mut};
use crate::blockers::quorum::RESTORE_STEPS;
use crate::blockers::{Candidate, cluster_api_refusal};
use crate::commands::Commands;
use crate::distributions::HasProcedures as _;
use crate::distributions::rancher::reset::restore_steps;
use crate::view::{ClusterView, Target};

/// `None` stands for etcd without a known distribution.
pub fn distributions() -> impl Iterator<Item = Option<Distribution>> {
    use Distribution::{
        Canonical, EtcdOperator, Etcdadm, K0s, K3s, Kops, Kubeadm, Kubespray, OpenShift, Operator,
        Rke1, Rke2, Talos,
    };
    let all = [
        Canonical,
        EtcdOperator,
        Etcdadm,
        K0s,
        K3s,
        Kops,
        Kubeadm,
        Kubespray,
        OpenShift,
        Operator,
        Rke1,
        Rke2,
        Talos,
    ];
    all.into_iter().map(Some).chain([None])
}

/// Returns the advice for each situation, with the situation's name.
pub fn all(distribution: Option<Distribution>) -> Vec<(&'static str, Remedy)> {
    let with = |change: fn(&mut Observation)| {
        let mut observation = cluster_over_ssh(3, distribution);
        change(&mut observation);
        observation
    };
    let advice = |observation| findings(observation).remove(0).remedy;
    let text = |text: String| Remedy::new(Need::Attention, [], text, []);

    let damaged = with(|it| crash_loop(member_mut(it, 2), &[CORRUPT_DB_PANIC]));
    let gone = with(|it| {
        fail_all_probes(member_mut(it, 2), ProbeErrorKind::NoRoute);
        member_mut(it, 2).process = None;
    });
    let removed = with(|it| drop(it.members.remove(1)));
    let removed = Candidate::new(
        ClusterView::new(&removed),
        Target::new(Some(&listed(2)), None),
    );
    let old_ca = with(|it| {
        host(it, 2).certificates[0].role = CertificateRole::Ca;
        "/pki/ca.crt".clone_into(&mut host(it, 2).certificates[0].path);
        "CN=kube-ca".clone_into(&mut host(it, 2).certificates[0].facts.subject);
        expire(it, 2, 3);
    });
    let moved = with(|it| {
        set_addresses(it, 2, &["192.168.0.2"]);
        super::nodes::set_sound_files(it, 2);
        fail_all_probes(member_mut(it, 2), ProbeErrorKind::NoRoute);
    });
    let full = with(|it| {
        if let Probe::Answered { value, .. } = &mut member_mut(it, 2).status {
            value.db_size_bytes = 2 << 30;
        }
    });
    let mut all = vec![
        ("damaged member", advice(damaged)),
        ("lost machine", advice(gone)),
        (
            "after a removal",
            text(removed.steps_after_removal("n2").join("\n")),
        ),
        ("expired certificates", advice(all_expired(distribution))),
        ("expiring CA", advice(old_ca)),
        ("changed address", advice(moved)),
        (
            "quota",
            refusal_as_remedy(
                ClusterView::new(&full)
                    .over_quota_refusal(None, None)
                    .unwrap(),
            ),
        ),
    ];
    if distribution == Some(Distribution::Kubespray) {
        all.push((
            "after the removal of a member without a Node",
            text(removed.steps_after_removal("etcd-n2").join("\n")),
        ));
    }
    all.push((
        "retired machine",
        text(removed.steps_to_retire("n2").join("\n")),
    ));
    all.push((
        "salvaged snapshot",
        crate::distributions::restore_snapshot(distribution, "/var/lib/FILE"),
    ));
    let procedures = full.procedures();
    all.push(("backup", text(procedures.extra_backup_items().to_owned())));
    if let Some((distribution, (clause, command))) = distribution.zip(procedures.recovery()) {
        let own = Remedy::new(
            Need::Attention,
            [],
            clause,
            command.map(|line| line.to_owned().into()),
        )
        .untested_on(distribution.name());
        let mut refusal = Refusal::from_remedy(RefusalId::NotOursToChange, "", own);
        if distribution.has_rancher_server() {
            refusal.steps = restore_steps(distribution, "/var/snap shots/daily.zip");
        }
        all.push(("recovery", refusal_as_remedy(refusal)));
    }
    if distribution == Some(Distribution::Kubeadm) {
        all.push(("Cluster API", refusal_as_remedy(cluster_api_refusal(None))));
        let mismatch = stopped_by_kubelet(|it| it.runtime_driver = Some(CgroupDriver::Cgroupfs));
        all.push(("cgroup driver", advice(mismatch)));
    }
    all
}

fn refusal_as_remedy(refusal: Refusal) -> Remedy {
    let text = [std::slice::from_ref(&refusal.remedy), &refusal.steps]
        .concat()
        .join("\n");

    Remedy::new(Need::Attention, [], text, refusal.commands)
}

/// Returns the general remedy of every rule and log signature, with its id.
pub fn catalogue_remedies() -> Vec<(&'static str, Remedy)> {
    let mut all = Vec::from_iter(
        crate::rules::catalogue()
            .map(|(_, rule)| (rule.id, Remedy::new(Need::Attention, [], rule.remedy, []))),
    );
    all.push((
        "quorum-lost",
        Remedy::new(Need::Attention, [], RESTORE_STEPS.join(" "), []),
    ));
    for signature in etcd_logs::catalogue().unwrap().signatures() {
        let texts = [None, Some(etcd_logs::Platform::Rancher)]
            .map(|platform| signature.full_advice(platform));
        all.extend(texts.map(|text| {
            (
                signature.id.as_str(),
                Remedy::new(
                    Need::Attention,
                    [],
                    text,
                    signature.command.clone().map(Into::into),
                ),
            )
        }));
    }
    all
}

/// Returns the commands that findings print to inspect, back up, start and unpause a member, or to end a paused one.
pub fn process_commands(observation: &Observation, member: &MemberObservation) -> Vec<String> {
    let (run, process) = (Commands(observation), member.process.as_ref().unwrap());
    let mut all = vec![
        run.log_command(process).into(),
        run.inspect_command(process).into(),
    ];
    all.extend(run.backup_commands(member));
    let paused = ProcessObservation {
        state: ProcessState::Paused,
        ..process.clone()
    };
    all.extend(
        [process, &paused]
            .into_iter()
            .filter_map(|it| run.start_unit_command(it)),
    );
    if process.kind == model::ProcessKind::DockerContainer {
        all.push(run.restart_always_command(process));
    }
    all.extend(
        run.stop_command(process)
            .filter(|_| process.state == ProcessState::Paused),
    );
    all
}
