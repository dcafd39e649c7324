// SPDX-License-Identifier: Apache-2.0

//! Decides whether a member is healthy, unhealthy or in an unknown state.

use etcd_logs::MemberState;
use model::{
    Distribution, MemberObservation, Observation, Probe, ProbeError, ProbeErrorKind, ProcessState,
    ReadProbe, Version, Via,
};

use super::log_reading::LogReading;
use crate::report::MemberHealth;

/// From this Kubernetes release on, kubeadm points a control-plane kubelet at its own node's API
/// server, which uses only its own node's etcd member (`ControlPlaneKubeletLocalMode`).
const KUBELET_LOCAL_MODE: Version = Version::new(1, 33, 0);

/// Decides a member's health. A voter is healthy if it answered a linearizable read with the listed
/// cluster and member ids. A learner needs a serializable read. An unreachable member is unknown,
/// unless its process is seen to be down.
pub fn member_health(observation: &Observation, member: &MemberObservation) -> MemberHealth {
    match deciding_read(member) {
        Probe::Answered { value, .. } => health_by_identity(observation, member, value),
        Probe::Failed { error } => health_after_error(observation, member, error),
        // The member has no client URL, or the access method cannot reach it.
        Probe::NotTried | Probe::Skipped { .. } => match why_not_running(member) {
            Some(reason) => unhealthy(reason),
            None => unknown("was not checked"),
        },
    }
}

/// The state of the member's process, corrected by its log: a runtime reports a crash loop as running
/// during each start, and a NotReady node keeps reporting its last state.
pub fn process_state(member: &MemberObservation) -> Option<ProcessState> {
    let has_crashed = || {
        LogReading::from_member(member)
            .is_some_and(|log| log.diagnosis.state == MemberState::Crashed)
    };
    Some(match member.process.as_ref()?.state {
        ProcessState::Running if !member.answered() && has_crashed() => ProcessState::Restarting,
        state => state,
    })
}

/// Returns the read that decides the member's health. A learner serves no linearizable reads.
fn deciding_read(member: &MemberObservation) -> &Probe<ReadProbe> {
    if member.is_learner() {
        &member.serializable_read
    } else {
        &member.linearizable_read
    }
}

fn health_by_identity(
    observation: &Observation,
    member: &MemberObservation,
    read: &ReadProbe,
) -> MemberHealth {
    let Some(listed) = &member.listed else {
        return unknown("answers, but is not in the member list");
    };
    let Some(cluster_id) = observation.cluster_id else {
        return unknown("answers, but the id of the cluster is not known");
    };
    let (its_cluster, its_id) = (read.header.cluster_id, read.header.member_id);
    if its_cluster != cluster_id {
        let reason = format!("answers as a member of another cluster, {its_cluster}");
        return unhealthy(reason);
    }
    if its_id != listed.id {
        return unhealthy(format!("answers as another member, {its_id}"));
    }
    if is_split_off(observation, member) {
        return unhealthy("runs as a separate single-member cluster");
    }
    MemberHealth::Healthy
}

/// Whether the member responds with the listed member id and cluster id, and has not split off.
pub(super) fn answers_as_listed(observation: &Observation, member: &MemberObservation) -> bool {
    let (Some(listed), Some(header)) = (&member.listed, member.header()) else {
        return false;
    };
    header.member_id == listed.id
        && observation
            .cluster_id
            .is_none_or(|id| id == header.cluster_id)
        && !is_split_off(observation, member)
}

/// Whether the member serves a cluster of its own under this cluster's id. If the member that
/// founded the cluster restarts with an empty data directory, it derives its old ids again. Only
/// its member list then shows the split.
pub(crate) fn is_split_off(observation: &Observation, member: &MemberObservation) -> bool {
    lists_only_itself(member)
        && member.header().map(|header| header.cluster_id) == observation.cluster_id
        && observation
            .listed()
            .any(|(other, _)| !other.is_learner && Some(other.id) != member.id())
}

/// Whether the member runs as a single-member cluster. If it has the ids of its old cluster, that cluster's leader
/// keeps deposing it. It then serves no reads, and follows a leader that it does not list.
pub(super) fn lists_only_itself(member: &MemberObservation) -> bool {
    let list = member.member_list.value();
    let Some([only]) = list.map(Vec::as_slice) else {
        return false;
    };
    let leader = member.status.value().map(|it| it.leader);
    member.linearizable_read.value().is_some()
        || leader.is_some_and(|it| it.0 != 0 && it != only.id)
}

/// Judges a failed read: unhealthy if the member is at fault, unknown if the path to it may be.
fn health_after_error(
    observation: &Observation,
    member: &MemberObservation,
    error: &ProbeError,
) -> MemberHealth {
    if let Some(reason) = why_not_running(member) {
        return unhealthy(reason);
    }
    // A pod's status is not trusted here, because the Kubernetes API keeps it after the machine is gone.
    let is_seen_on_node = member.process.as_ref().is_some_and(|p| p.pod.is_none());
    let is_crashing = process_state(member) == Some(ProcessState::Restarting);
    // Its log ends in a crash, which also explains why its kubelet opens no tunnel.
    let is_tunnelled = matches!(
        observation.access.via,
        Via::ApiPortforward | Via::ApiExec | Via::ApiHelper
    );
    let has_crashed_pod = is_tunnelled
        && is_crashing
        && kubelet_depends_on(observation, member)
        && member.is_heard_by_peers != Some(true);
    match error.kind {
        ProbeErrorKind::NoRoute | ProbeErrorKind::Other if has_crashed_pod => {
            unhealthy("is in a crash loop")
        }
        ProbeErrorKind::DialTimeout | ProbeErrorKind::NoRoute => unknown("is unreachable"),
        // etcd opens its ports before its database, so each failing start accepts connections briefly.
        ProbeErrorKind::HandshakeTimeout | ProbeErrorKind::Other
            if is_seen_on_node && is_crashing =>
        {
            unhealthy("is in a crash loop")
        }
        // A busy machine may just be slow.
        ProbeErrorKind::HandshakeTimeout => unknown("does not complete the TLS handshake"),
        ProbeErrorKind::Dns => unknown("its name does not resolve here"),
        ProbeErrorKind::Refused if listens_only_on_loopback(member) => {
            unknown("listens only on loopback")
        }
        // If every member refuses connections, a firewall may be the cause.
        ProbeErrorKind::Refused if all_refuse(observation) => unknown("refuses connections"),
        ProbeErrorKind::Refused => unhealthy("nothing listens on its client port"),
        ProbeErrorKind::Auth => unknown("requires a user and password"),
        // Without a list entry, a learner shows itself by how it rejects a linearizable read.
        _ if member.listed.is_none() && member.learner_error().is_some() => unknown("is a learner"),
        // A login needs a quorum, but a timeout alone does not prove that there is none.
        _ if member.cannot_serve_login() => {
            match member.answered() || member.has_leader() == Some(false) {
                true => unhealthy("is running but cannot reach a quorum"),
                false => unknown("is running, but the login timed out"),
            }
        }
        ProbeErrorKind::NoAnswer if member.serializable_read.value().is_none() => {
            unhealthy("accepts connections but does not respond")
        }
        ProbeErrorKind::NoAnswer | ProbeErrorKind::NoLeader => {
            unhealthy("is running but cannot reach a quorum")
        }
        ProbeErrorKind::Other => unknown("could not be checked"),
        kind => health_after_rejection(observation, member, kind),
    }
}

/// Judges a failure of the handshake, the protocol or the read, where the network itself works.
fn health_after_rejection(
    observation: &Observation,
    member: &MemberObservation,
    kind: ProbeErrorKind,
) -> MemberHealth {
    let reason = match kind {
        ProbeErrorKind::UnknownCa => "its certificate is from another CA",
        ProbeErrorKind::CertificateExpired => "its certificate is expired or not yet valid",
        ProbeErrorKind::CertificateName => "its certificate does not name its address",
        ProbeErrorKind::ClientCertificate => "rejects the client certificate, or requires one",
        ProbeErrorKind::PlainHttp => "uses plain HTTP where TLS is expected, or the reverse",
        ProbeErrorKind::NotEtcd => "something else answers on its client port",
        ProbeErrorKind::Tls => "its TLS handshake fails",
        _ => return unhealthy("is running but fails reads"),
    };
    // If no listed member answers, this tool's own settings may be wrong.
    let access_works = observation.listed().any(|(_, other)| other.answered());
    if access_works && member.listed.is_some() {
        unhealthy(reason)
    } else {
        unknown(reason)
    }
}

pub(crate) fn kubelet_depends_on(observation: &Observation, member: &MemberObservation) -> bool {
    let kubernetes = observation.kubernetes.as_ref();
    let version = kubernetes.and_then(|k| k.version.as_ref()?.parse().ok());
    observation.owner(Distribution::has_kubeadm_files)
        && version >= Some(KUBELET_LOCAL_MODE)
        && member.node.is_some()
}

fn all_refuse(observation: &Observation) -> bool {
    let mut listed = observation.listed();
    listed.all(|(_, member)| {
        let error = deciding_read(member).error();
        error.is_some_and(|error| error.kind == ProbeErrorKind::Refused)
    })
}

/// Whether a remote member is listed only with loopback client URLs, as k0s writes them (k0s
/// pkg/component/controller/etcd.go).
pub(crate) fn listens_only_on_loopback(member: &MemberObservation) -> bool {
    let Some(listed) = &member.listed else {
        return false;
    };
    let is_loopback = |url: &String| model::url::host(url).is_some_and(model::url::is_loopback);
    // A member that was queried at a loopback address is on this machine.
    let is_here = member.endpoint.as_ref().is_some_and(is_loopback);
    !is_here && !listed.client_urls.is_empty() && listed.client_urls.iter().all(is_loopback)
}

/// Says why the member is known not to run. That makes it unhealthy, regardless of the network.
fn why_not_running(member: &MemberObservation) -> Option<&'static str> {
    let is_unstarted = member.listed.as_ref().is_some_and(|it| !it.is_started());
    let has_no_starts = member.process.iter().any(|it| !it.may_be_crashing());
    match member.process.as_ref().map(|process| process.state) {
        Some(ProcessState::Restarting) if has_no_starts => Some("is not running"),
        Some(ProcessState::Paused) => Some("its process is paused"),
        Some(ProcessState::Restarting) => Some("is in a crash loop"),
        Some(ProcessState::Exited) => Some("is not running"),
        Some(ProcessState::Created) => Some("its process was never started"),
        _ if is_unstarted => Some("was added and never started"),
        Some(ProcessState::Running | ProcessState::Unknown) | None => None,
    }
}

fn unhealthy(reason: impl Into<String>) -> MemberHealth {
    MemberHealth::Unhealthy {
        reason: reason.into(),
    }
}

fn unknown(reason: impl Into<String>) -> MemberHealth {
    MemberHealth::Unknown {
        reason: reason.into(),
    }
}
