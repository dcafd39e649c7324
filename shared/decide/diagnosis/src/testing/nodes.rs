// SPDX-License-Identifier: Apache-2.0

//! Clusters whose nodes were read over ssh, and faults that only the nodes show.

use jiff::SignedDuration;
use model::{
    CertificateFile, CertificateRole, CgroupDriver, Distribution, HostAddress, HostFacts,
    KubeletFacts, LogContent, Observation, ProbeErrorKind, ProcessKind, ProcessObservation,
    ProcessState, SigningFiles, StoredRaftState, Termination, Via, WalIdentity,
};

use super::{certificate, cluster, fail_all_probes, member_mut, now};

pub const CORRUPT_DB_PANIC: &str =
    "panic: freepages: failed to get all reachable pages (page 5: multiple references)";

/// A cluster that was reached over ssh, with one certificate on each node.
pub fn cluster_over_ssh(size: usize, distribution: Option<Distribution>) -> Observation {
    let mut observation = cluster(size);
    observation.access.via = Via::Ssh;
    observation.access.flags = vec!["--ssh n1".to_owned()];
    observation.access.distribution = distribution;
    for index in 1..=size {
        let file = |role| CertificateFile {
            role,
            path: "/pki/member.crt".to_owned(),
            facts: certificate(index),
            changed_at: None,
            request: None,
            signing: Some(SigningFiles {
                key: "/pki/member.key".to_owned(),
                ca: "/pki/ca.crt".to_owned(),
                ca_key: "/pki/ca.key".to_owned(),
            }),
        };
        let process = process(&mut observation, index);
        process.kind = match distribution {
            Some(Distribution::Kubeadm) => ProcessKind::Pod,
            _ => ProcessKind::LocalProcess,
        };
        process.host = Some(HostFacts {
            certificates: vec![file(CertificateRole::Server), file(CertificateRole::Peer)],
            settings_files: vec!["/etc/etcd.env".to_owned()],
            unit: Some("etcd.service".to_owned()),
            unit_forces_new_cluster: Some(false),
            ..HostFacts::default()
        });
        let address = format!("10.0.0.{index}");
        set_urls(&mut observation, index, &address, &address);
        set_addresses(&mut observation, index, &[&address]);
    }
    observation
}

pub fn process(observation: &mut Observation, index: usize) -> &mut ProcessObservation {
    member_mut(observation, index).process.as_mut().unwrap()
}

pub fn host(observation: &mut Observation, index: usize) -> &mut HostFacts {
    process(observation, index).host.as_mut().unwrap()
}

pub fn set_urls(observation: &mut Observation, index: usize, advertised: &str, listening: &str) {
    let flags = &mut process(observation, index).config.flags;
    for (flag, address, port) in [
        ("initial-advertise-peer-urls", advertised, 2380),
        ("advertise-client-urls", advertised, 2379),
        ("listen-peer-urls", listening, 2380),
        ("listen-client-urls", listening, 2379),
    ] {
        flags.insert(flag.to_owned(), format!("https://{address}:{port}"));
    }
}

pub fn set_addresses(observation: &mut Observation, index: usize, addresses: &[&str]) {
    let own = addresses.iter().map(|address| HostAddress {
        address: address.parse().unwrap(),
        interface: if address.starts_with("172.") {
            "docker0"
        } else {
            "eth0"
        }
        .to_owned(),
    });
    host(observation, index).addresses = own.collect();
}

pub fn expire(observation: &mut Observation, index: usize, days_left: i64) {
    for file in &mut host(observation, index).certificates {
        file.facts.not_after = now() + SignedDuration::from_hours(24 * days_left);
    }
}

pub fn all_expired(distribution: Option<Distribution>) -> Observation {
    let mut observation = cluster_over_ssh(3, distribution);
    for index in 1..=3 {
        expire(&mut observation, index, -3);
        fail_all_probes(
            member_mut(&mut observation, index),
            ProbeErrorKind::CertificateExpired,
        );
    }
    observation
}

pub fn with_moved_members(size: usize, members: &[usize]) -> Observation {
    let mut observation = cluster_over_ssh(size, None);
    for &index in members {
        set_addresses(
            &mut observation,
            index,
            &["172.17.0.1", &format!("192.168.0.{index}")],
        );
        fail_all_probes(member_mut(&mut observation, index), ProbeErrorKind::NoRoute);
        set_sound_files(&mut observation, index);
    }
    observation
}

/// The only member of a kubeadm cluster, which the kubelet has just stopped for the fifth time.
pub fn stopped_by_kubelet(change: impl FnOnce(&mut KubeletFacts)) -> Observation {
    let mut observation = cluster_over_ssh(1, Some(Distribution::Kubeadm));
    fail_all_probes(member_mut(&mut observation, 1), ProbeErrorKind::Refused);
    let mut facts = KubeletFacts {
        last_termination: Some(Termination {
            started_at: Some(now() - SignedDuration::from_mins(3)),
            finished_at: Some(now() - SignedDuration::from_mins(1)),
            ..Termination::default()
        }),
        kubelet_driver: Some(CgroupDriver::Systemd),
        runtime_driver: Some(CgroupDriver::Systemd),
        ..KubeletFacts::default()
    };
    change(&mut facts);
    set_sound_files(&mut observation, 1);
    host(&mut observation, 1).kubelet = Some(facts);
    let process = process(&mut observation, 1);
    (process.state, process.restart_count) = (ProcessState::Restarting, Some(5));
    observation
}

/// Gives the member files that were read, and that fit the cluster.
pub fn set_sound_files(observation: &mut Observation, index: usize) {
    let raft = StoredRaftState {
        log: LogContent::Used,
        is_database_read: true,
        log_reaches_database: Some(true),
        is_in_leader_log: Some(true),
        ..StoredRaftState::default()
    };
    let storage = process(observation, index)
        .host
        .get_or_insert_default()
        .storage
        .get_or_insert_default();
    storage.identity = Some(WalIdentity {
        member: super::id(index),
        cluster: super::CLUSTER,
    });
    storage.raft = Some(raft);
}
