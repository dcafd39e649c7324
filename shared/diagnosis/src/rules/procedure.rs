// SPDX-License-Identifier: Apache-2.0

//! Distributions that write etcd's settings themselves, and how a member is replaced there.

use crate::model::{Distribution, ProcessKind};

use super::{MemberView, RuleInput};

/// By whom etcd is run, and what to do instead of `kubectl etcd-replace`.
///
/// RKE2 and k3s: a server whose settings name no other server starts a new, empty cluster where it finds
/// no data (k3s pkg/etcd/etcd.go, newCluster), and the first server of a cluster names none.
const PROCEDURES: &[(Distribution, &str)] = &[
    (
        Distribution::Rke2,
        "RKE2 writes etcd's pod itself. See first that /etc/rancher/rke2/config.yaml on the node has \
         `server: https://ANOTHER_SERVER:9345` and the cluster's `token`: the first server has no \
         `server`, and without it the next start makes a new, empty cluster. Only then run \
         `rke2-killall.sh` on the node, take the member off the list on another one (`etcdctl member \
         remove`), move /var/lib/rancher/rke2/server/db/etcd aside, and start rke2-server, which joins it \
         anew.",
    ),
    (
        Distribution::K3s,
        "k3s runs etcd itself. See first that /etc/rancher/k3s/config.yaml on the node (or the flags of \
         its unit) has `server: https://ANOTHER_SERVER:6443` and the cluster's `token` instead of \
         `cluster-init`: the first server has no `server`, and without it the next start makes a new, \
         empty cluster. Only then stop k3s on the node, take the member off the list on another one \
         (`etcdctl member remove`), move /var/lib/rancher/k3s/server/db/etcd aside, and start k3s, which \
         joins it anew.",
    ),
    (
        Distribution::OpenShift,
        "OpenShift's operator writes etcd's pods itself: follow its procedure for replacing an unhealthy \
         etcd member.",
    ),
    (
        Distribution::Kops,
        "etcd-manager of kops looks after the members itself: move the data on the member's volume aside \
         and restart etcd-manager on that node.",
    ),
    (
        Distribution::Talos,
        "Talos runs etcd itself: follow its procedure for replacing a control-plane machine.",
    ),
    (
        Distribution::Operator,
        "An operator or StatefulSet looks after these pods: delete the broken pod together with its volume \
         claim, as the operator's documentation says.",
    ),
];

impl RuleInput<'_> {
    /// Its own procedure for this member. A container that nobody but its engine looks after is ours to replace.
    pub(super) fn procedure_for(&self, member: &MemberView<'_>) -> Option<&'static str> {
        let process = member.seen.process.as_ref();
        let is_container = process.is_some_and(|process| {
            process.kind == ProcessKind::DockerContainer && !process.is_kubelet_managed()
        });
        let distribution = self.observation.distribution().filter(|_| !is_container)?;
        let (_, procedure) = PROCEDURES
            .iter()
            .find(|(known, _)| *known == distribution)?;
        Some(procedure)
    }
}
