// SPDX-License-Identifier: Apache-2.0

//! Refuses a replacement if new data would not fix the member. A new member gets the node, the address and
//! the settings of the old one, so it would fail in the same way.

use etcd_logs::{MemberState, Origin, Severity};
use model::url::host;
use model::{CertificateRole, Distribution, ProbeErrorKind, ProcessObservation, ProcessState, Via};
use planner::{Need, Refusal, RefusalId, Remedy};

use super::{Candidate, Check};
use crate::report::MemberHealth;
use crate::view::log_reading::signature;
use crate::view::{ClusterView, MemberView};

pub(super) const CHECKS: &[Check] = &[check_cause];

/// The time that etcd gets to open its ports. It opens them before it reads any data.
const LISTENS_WITHIN_SECONDS: i64 = 30;

struct Cause {
    description: String,
    /// The message that shows it.
    quote: Option<String>,
    remedy: String,
}

/// Refuses if new data would not fix the member. The check needs no quorum.
///
/// The evidence comes from the last time that etcd ran. Do not call this after changing the member, because
/// that evidence may then be outdated.
pub fn would_fail(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Refusal> {
    let refusals = [
        view.start_chain_refusal(member),
        view.data_elsewhere_refusal(member),
    ];
    // One that can be overridden must not hide the other.
    let refusals = refusals.into_iter().flatten();
    if let Some(refusal) = refusals.min_by_key(|it| it.override_flag.is_some()) {
        return Some(refusal);
    }
    let is_running = member.process_state() == ProcessState::Running;
    let ignores_log = has_outdated_permission_error(member);
    if let Some(refusal) = refusal_for_first_cause(view, member, is_running, ignores_log, None) {
        return Some(refusal);
    }
    let storage = member.storage().filter(|it| it.is_unwritable())?;
    let sentence = format!(
        "the user that runs etcd on {} cannot write to {:?}",
        member.label(),
        storage.data_dir
    );
    let remedy = "Give that directory to the user, with the command that this check prints.";
    let refusal = Refusal::new(RefusalId::WouldFail, sentence, remedy)
        .with_commands([view.commands().health_command()]);
    Some(view.with_repair_precaution(member, refusal))
}

/// Whether a stopped member's log says that access to its data directory was denied, although the
/// permissions are now correct. Only a start would update the log, and without a quorum it is unsafe to
/// start a member before its files have been checked.
fn has_outdated_permission_error(member: &MemberView<'_>) -> bool {
    let cause = member.log().and_then(|log| log.diagnosis.cause.as_ref());
    let process = member.observed.process.as_ref();
    let data_dir = process.and_then(|process| process.config.get("data-dir"));
    let ownership = member.storage().and_then(|it| it.ownership.as_ref());
    let (Some(cause), Some(data_dir), Some(ownership)) = (cause, data_dir, ownership) else {
        return false;
    };
    let was_denied = cause.id == "perm" && cause.last.text.contains(data_dir);
    let has_access_now = ownership.obstacle.is_none() && ownership.closed_parent.is_none();
    member.process_state() == ProcessState::Exited && was_denied && has_access_now
}

/// Whether a stopped member last failed to listen at an old address, which its settings no longer have.
fn has_outdated_bind_error(view: &ClusterView<'_>, member: &MemberView<'_>) -> bool {
    let cause = member.log().and_then(|log| log.diagnosis.cause.as_ref());
    let (Some(cause), Some(change)) = (cause, view.address_change(member)) else {
        return false;
    };
    let was_at_old_address = cause.id == "bind-addr" && cause.last.text.contains(&change.old);
    member.process_state() == ProcessState::Exited && was_at_old_address && !change.has_old_settings
}

/// Like [`would_fail`], for a proposed or resumed replacement (`candidate`). It ignores file ownership.
fn check_cause(candidate: &Candidate<'_>) -> Option<Refusal> {
    // Once the old member is removed, a refusal would protect nothing, and its log is outdated.
    let is_already_removed = candidate.is_resumed && candidate.removes.is_none();
    let (view, member) = (&candidate.view, candidate.member()?);
    // A reboot during the run can lose a mount.
    let broken = view
        .start_chain_refusal(member)
        .filter(|_| !candidate.is_resumed || member.missing_mount().is_some());
    if is_already_removed || broken.is_some() {
        return broken;
    }
    if let Some(refusal) = view
        .failing_disk_refusal(member)
        .filter(|_| !candidate.is_resumed)
    {
        return Some(refusal);
    }
    // `candidate.process` is observed only once, so it is outdated after the replacement has begun.
    let is_running = candidate.process == ProcessState::Running && !candidate.is_resumed;
    // A stopped member's log keeps its last error until the next start, so the start command goes first.
    let process = member.observed.process.as_ref()?;
    let is_stopped = matches!(process.state, ProcessState::Exited | ProcessState::Created);
    let start = view
        .safe_start_command(member)
        .filter(|_| is_stopped && view.may_start_members());
    // A start is the better evidence where it is allowed, because it also tests ACLs and SELinux labels.
    let ignores_log = start.is_none() && has_outdated_permission_error(member);
    refusal_for_first_cause(view, member, is_running, ignores_log, start)
}

/// Refuses an unhealthy member for the first cause found in its runtime, node, address or network.
fn refusal_for_first_cause(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    is_running: bool,
    ignores_log: bool,
    start: Option<planner::Command>,
) -> Option<Refusal> {
    let process = member.observed.process.as_ref()?;
    if member.health.is_healthy() {
        return None;
    }
    // A changed address also causes TLS errors, so it is checked before the connections.
    let cause = runtime_cause(view, member)
        .or_else(|| moved_node_cause(view, member))
        .or_else(|| {
            logged_cause(member, Origin::Node, is_running)
                .filter(|_| !ignores_log && !has_outdated_bind_error(view, member))
        })
        .or_else(|| address_cause(view, member, process, is_running))
        .or_else(|| connection_cause(view, member, is_running))
        .or_else(|| expiry_cause(view, member))?;
    let sentence = format!(
        "member {} fails for a reason that new data does not fix: {}",
        member.label(),
        cause.description
    );
    let next_step = if view.must_stay_stopped(member) {
        "Do not start it afterwards. If only the old error in its log remains, override this refusal."
    } else if view.may_start_members() || view.start_safety(member).is_safe() {
        "Then check it again. If its data is also damaged, replace it after that."
    } else {
        "Then check again. If the member stays stopped, its log keeps the error, so override this refusal."
    };
    let check = Remedy::new(
        Need::Attention,
        [],
        next_step,
        start.into_iter().chain([view.commands().health_command()]),
    );
    let mut refusal = view.with_repair_precaution(
        member,
        Refusal::from_remedy(RefusalId::WouldFail, sentence, check.first(cause.remedy)),
    );
    refusal
        .remedy
        .insert_str(0, &cause.quote.unwrap_or_default());
    Some(refusal)
}

/// Returns an expired certificate that would block a recovery. A stopped member's log need not show it.
fn expiry_cause(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Cause> {
    use CertificateRole::{Ca, Peer, Server};
    let renews_at_start = view
        .observation
        .distribution()
        .is_some_and(Distribution::renews_certificates_at_start);
    if view.may_start_members() || renews_at_start {
        return None;
    }
    let mut files = member.host()?.certificates.iter();
    let file = files
        .find(|it| matches!(it.role, Server | Peer | Ca) && it.facts.not_after < view.now())?;
    Some(Cause {
        description: format!("the certificate {:?} has expired", file.path),
        quote: None,
        remedy: "Renew it first, with the commands that a check over ssh prints.".to_owned(),
    })
}

/// Returns the cause if the kubelet or the container runtime does not start etcd, or kills it.
fn runtime_cause(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Cause> {
    let finding = view
        .pod_failure(member)
        .or_else(|| view.runtime_failure(member))?;
    let reported = finding.evidence.last()?;
    Some(Cause {
        description: finding.title,
        quote: Some(format!("The runtime reports \"{}\". ", reported.text)),
        remedy: finding.remedy.text,
    })
}

fn moved_node_cause(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Cause> {
    let moved = view.address_change(member)?;
    moved.has_old_settings.then(|| Cause {
        description: format!("its node no longer has the address {}", moved.old),
        quote: None,
        remedy: "Give the node that address again, or follow the steps that the health check \
                 prints for the new one."
            .to_owned(),
    })
}

/// Returns the cause of failure in the member's log, if it still applies. The log catalogue gives each cause
/// an origin, such as the node or a connection, and only a cause with this `origin` is returned.
fn logged_cause(member: &MemberView<'_>, origin: Origin, is_running: bool) -> Option<Cause> {
    let log = member.log()?;
    let cause = log.diagnosis.cause.as_ref()?;
    // A cause counts if it crashed etcd, or if it is not fatal and etcd is still running.
    let is_ongoing = is_running
        && log.diagnosis.state != MemberState::Stopped
        && cause.severity != Severity::Fatal;
    let is_current = log.is_crash_cause(cause) || is_ongoing;
    // The listen URLs may have been corrected since etcd failed to bind to them.
    let is_repaired = cause.id == "bind-addr" && member.has_listen_addresses();
    (is_current && !is_repaired && signature(cause)?.origin == origin).then(|| Cause {
        description: cause.cause.clone(),
        quote: Some(format!("Its log says \"{}\". ", cause.last.text)),
        remedy: cause.remedy.clone(),
    })
}

/// Returns a logged connection error if it keeps this member from serving while the others work.
fn connection_cause(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    is_running: bool,
) -> Option<Cause> {
    let observed = member.observed;
    let has_served = observed.answered() || member.log()?.diagnosis.state == MemberState::Serving;
    // An invalid certificate has its own refusal and its own override.
    let has_bad_cert = view.certificate_rejection(member).is_some();
    if has_served || has_bad_cert || !view.quorum_holds() {
        return None;
    }
    logged_cause(member, Origin::Connection, is_running)
}

/// Returns a cause if the node was reached, but not at the address that the new member would advertise.
/// etcd logs no error about this if it listens on 0.0.0.0.
fn address_cause(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    process: &ProcessObservation,
    is_running: bool,
) -> Option<Cause> {
    // Finding a pod does not show that its node was reached: the Kubernetes API keeps a lost node's pods.
    let is_node_reached = process.pod.is_none();
    // A probe that fails in a tunnel says nothing about the member's address.
    let is_tunnelled = matches!(
        view.observation.access.via,
        Via::ApiPortforward | Via::ApiExec | Via::ApiHelper
    );
    // After an address change, the member list keeps the old client URL until the member starts again. The
    // probe may therefore have gone to an address that the new member would not use.
    let probed_host = host(member.endpoint())?;
    let advertised = process.config.urls("advertise-client-urls");
    let has_moved =
        !advertised.is_empty() && advertised.iter().all(|url| host(url) != Some(probed_host));
    if !is_node_reached || is_tunnelled || has_moved {
        return None;
    }
    let unreachable = [ProbeErrorKind::DialTimeout, ProbeErrorKind::NoRoute];
    let peer_port = &member.observed.peer_tls;
    // Even a refusal or a TLS error on the peer port shows that the address is reachable.
    let peer_port_responds = peer_port.value().is_some()
        || peer_port
            .error()
            .is_some_and(|error| !unreachable.contains(&error.kind));
    let description = if member.no_response_error(&unreachable).is_some() && !peer_port_responds {
        format!("its node was reached, but its address {probed_host} does not respond")
    } else if is_running && listens_elsewhere(view, member, process) {
        format!("etcd is running, but its address {probed_host} refuses connections")
    } else {
        return None;
    };
    let remedy = format!(
        "Check that the node still has the address {probed_host}, that etcd listens on it, and that no \
         firewall blocks it. To keep a new address, put it in the member's URLs and certificates, \
         and run `etcdctl member update`."
    );
    Some(Cause {
        description,
        remedy,
        quote: None,
    })
}

/// Whether a running etcd's address refuses connections, as when another machine has taken it.
fn listens_elsewhere(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    process: &ProcessObservation,
) -> bool {
    // A refused connection proves nothing while etcd is still starting, or after it has exited.
    let should_listen_by_now = process.started_at.is_some_and(|started| {
        view.now().duration_since(started).as_secs() > LISTENS_WITHIN_SECONDS
    });
    let log_state = member.log().map(|log| log.diagnosis.state);
    let may_have_exited = matches!(
        log_state,
        None | Some(MemberState::Crashed | MemberState::Stopped)
    );
    // RKE2 and k3s keep running while their etcd does not.
    let distribution = view.observation.distribution();
    let is_rke2_or_k3s = distribution.is_some_and(Distribution::has_rancher_server);
    if !should_listen_by_now || may_have_exited || is_rke2_or_k3s {
        return false;
    }
    let refused = member.no_response_error(&[ProbeErrorKind::Refused]);
    refused.is_some() && matches!(member.health, MemberHealth::Unhealthy { .. })
}
