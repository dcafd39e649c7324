// SPDX-License-Identifier: Apache-2.0

//! Every procedure of a distribution, for the snapshots and the evidence test.

use super::nodes::{DAMAGE, all_expired, expire, host, on_nodes, set_addresses, stopped};
use super::{at, crash_loop, findings, listed, silence};
use crate::blockers::Candidate;
use crate::model::{
    CertificateRole, CgroupDriver, Distribution, Observation, Probe, ProbeErrorKind, Remedy,
};
use crate::view::{ClusterView, Target};

/// `None` stands for etcd without a known distribution.
pub fn distributions() -> impl Iterator<Item = Option<Distribution>> {
    use Distribution::{
        Canonical, Etcdadm, K0s, K3s, Kops, Kubeadm, Kubespray, OpenShift, Operator, Rke1, Rke2,
        Talos,
    };
    let all = [
        Canonical, Etcdadm, K0s, K3s, Kops, Kubeadm, Kubespray, OpenShift, Operator, Rke1, Rke2,
        Talos,
    ];
    all.into_iter().map(Some).chain([None])
}

/// Returns the advice for each situation, with the situation's name.
pub fn all(distribution: Option<Distribution>) -> Vec<(&'static str, Remedy)> {
    let with = |change: fn(&mut Observation)| {
        let mut observation = on_nodes(3, distribution);
        change(&mut observation);
        observation
    };
    let advice = |observation| findings(observation).remove(0).remedy;
    let text = |text: String| Remedy::new(text, []);

    let damaged = with(|it| crash_loop(at(it, 2), &[DAMAGE]));
    let gone = with(|it| {
        silence(at(it, 2), ProbeErrorKind::NoRoute);
        at(it, 2).process = None;
    });
    let removed = with(|it| drop(it.members.remove(1)));
    let removed = Candidate::new(
        ClusterView::new(&removed),
        Target::of(Some(&listed(2)), None),
    );
    let old_ca = with(|it| {
        host(it, 2).certificates[0].role = CertificateRole::Ca;
        "/pki/ca.crt".clone_into(&mut host(it, 2).certificates[0].path);
        expire(it, 2, 3);
    });
    let moved = with(|it| {
        set_addresses(it, 2, &["192.168.0.2"]);
        silence(at(it, 2), ProbeErrorKind::NoRoute);
    });
    let full = with(|it| {
        if let Probe::Answered { value, .. } = &mut at(it, 2).status {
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
            text(
                ClusterView::new(&full)
                    .over_quota(None, &[])
                    .unwrap()
                    .remedy,
            ),
        ),
    ];
    if distribution == Some(Distribution::Kubeadm) {
        let mismatch = stopped(|it| it.runtime_driver = Some(CgroupDriver::Cgroupfs));
        all.push(("cgroup driver", advice(mismatch)));
    }
    all
}
