// SPDX-License-Identifier: Apache-2.0

//! What a health check over ssh sees of the model's cluster.

use model::{
    ACTIVE_MANIFEST, Alarm, AlarmKind, CertificateRole, Distribution, ListSource, ListedMember,
    LogContent, Observation, Probe, ProbeErrorKind, ProcessKind, ProcessState, STOPPED_MANIFEST,
    StorageFacts, StoredRaftState, WalIdentity,
};

use super::world::Fault::*;
use super::world::{Node, World};
use crate::testing::*;

const DISK_FULL: &str = "2026-11-22 07:32:27.101112 C | etcdmain: cannot access data directory: open /d/.touch: no space left on device";

impl World {
    pub fn observe(&self, distribution: Option<Distribution>) -> Observation {
        let mut observation = nodes::cluster_over_ssh(self.nodes.len(), distribution);
        let list = Vec::from_iter(
            (1..)
                .zip(&self.nodes)
                .filter_map(|(n, node)| entry(n, node)),
        );
        let leader = id(1 + self.nodes.iter().position(Node::is_connected).unwrap_or(0));
        let alarm = Alarm {
            member_id: leader,
            kind: AlarmKind::NoSpace,
        };
        for (n, node) in (1..).zip(&self.nodes) {
            self.describe_node(&mut observation, n, distribution);
            let member = member_mut(&mut observation, n);
            (member.listed, member.member_list) = (entry(n, node), answered(list.clone()));
            member.status = answered(model::Status {
                leader,
                ..status(n)
            });
            member.alarms = answered(Vec::from_iter(self.has_alarm.then_some(alarm)));
            member.metrics = Probe::NotTried;
            let (state, error) = match () {
                () if node.has(&[Gone]) => (None, Some(ProbeErrorKind::NoRoute)),
                () if node.has(&[Stopped]) => {
                    (Some(ProcessState::Exited), Some(ProbeErrorKind::Refused))
                }
                () if node.has(&[Paused]) => (
                    Some(ProcessState::Paused),
                    Some(ProbeErrorKind::HandshakeTimeout),
                ),
                () if !node.is_running() => (
                    Some(ProcessState::Restarting),
                    Some(ProbeErrorKind::Refused),
                ),
                () => (
                    Some(ProcessState::Running),
                    node.has(&[Expired])
                        .then_some(ProbeErrorKind::CertificateExpired),
                ),
            };
            match error {
                Some(kind) => fail_all_probes(member, kind),
                None if !self.has_quorum() => isolate(member),
                None => {}
            }
            if node.has(&[DiskFull, StaleLog]) {
                set_log(member, &[DISK_FULL]);
            } else if node.has(&[Corrupt]) {
                set_log(member, &[nodes::CORRUPT_DB_PANIC]);
            }
            match state {
                Some(state) => member.process.as_mut().unwrap().state = state,
                None => member.process = None,
            }
        }
        observation
            .members
            .retain(|it| it.listed.is_some() || it.process.is_some());
        if !self.has_quorum() {
            observation.list_source = ListSource::Cache;
        }
        observation
    }

    fn describe_node(
        &self,
        observation: &mut Observation,
        n: usize,
        distribution: Option<Distribution>,
    ) {
        let node = &self.nodes[n - 1];
        if node.has(&[Expired, Expiring, CaExpiring]) {
            nodes::expire(observation, n, if node.has(&[Expired]) { -3 } else { 3 });
        }
        let process = nodes::process(observation, n);
        process.config.flags.extend(
            node.has(&[ForceFlag])
                .then(|| ("force-new-cluster".to_owned(), "true".to_owned())),
        );
        let host = process.host.as_mut().unwrap();
        host.unit_forces_new_cluster = Some(node.has(&[ForceFlag]));
        if node.has(&[CaExpiring]) {
            let ca = &mut host.certificates[0];
            (ca.role, ca.facts.subject) = (CertificateRole::Ca, ca.facts.issuer.clone());
        }
        if matches!(
            distribution,
            Some(Distribution::Kubeadm | Distribution::Rke1)
        ) {
            (host.unit, host.unit_forces_new_cluster) = (None, None);
        }
        match distribution {
            Some(Distribution::Kubeadm) if node.has(&[Stopped]) => {
                host.settings_files = vec![STOPPED_MANIFEST.to_owned()]
            }
            Some(Distribution::Kubeadm) => host.settings_files = vec![ACTIVE_MANIFEST.to_owned()],
            Some(Distribution::Rke1) => process.kind = ProcessKind::DockerContainer,
            _ => {}
        }
        host.storage = (!node.is_connected() && !node.has(&[Unreadable])).then(|| self.files(n));
    }

    fn files(&self, n: usize) -> StorageFacts {
        let node = &self.nodes[n - 1];
        if node.has(&[Wiped, NeverJoined]) {
            return StorageFacts {
                is_empty: true,
                raft: Some(StoredRaftState::default()),
                ..StorageFacts::default()
            };
        }
        let removed = (1..=self.nodes.len()).filter(|peer| *peer != n && node.has(&[Forced]));
        let raft = StoredRaftState {
            log: if node.has(&[Restored]) {
                LogContent::New
            } else {
                LogContent::Used
            },
            removed_members: removed.map(id).collect(),
            is_database_read: true,
            log_reaches_database: Some(true),
            // Assume the worst: the removals of a forced start are not committed, so the leader has every entry.
            is_in_leader_log: self.has_quorum().then_some(true),
            ..StoredRaftState::default()
        };
        StorageFacts {
            identity: Some(WalIdentity {
                member: id(n),
                cluster: CLUSTER,
            }),
            raft: Some(raft),
            ..StorageFacts::default()
        }
    }
}

fn entry(n: usize, node: &Node) -> Option<ListedMember> {
    let mut entry = listed(n);
    if node.has(&[NeverJoined]) {
        (entry.name, entry.client_urls) = Default::default();
    }
    (!node.has(&[Removed])).then_some(entry)
}
