// SPDX-License-Identifier: Apache-2.0

//! Rules that describe how the requests to an unhealthy member failed.

use base::shell::quote;
use model::url::host;
use model::{Distribution, ProbeErrorKind, ProcessState, Via};
use planner::{Command, Need};

use super::{certificates, expiry};
use crate::procedures::static_pod::moved_manifest_hint;
use crate::report::{Finding, MemberHealth, Severity};
use crate::rules::{ClusterView, Family, MemberView, Rule, rank};
use crate::view::health::listens_only_on_loopback;

pub(crate) const FAMILY: Family = Family {
    name: "reachability",
    rules: &[
        CONNECTION_DROPPED,
        TLS,
        PLAIN_HTTP,
        NOT_ETCD,
        UNREACHABLE,
        REFUSED,
        NO_ANSWER,
        NAME_UNRESOLVED,
        NO_QUORUM_READ,
        SERVER_ERROR,
        NOT_CHECKED,
    ],
    check,
};

const UNREACHABLE: Rule = Rule {
    id: "member-unreachable",
    title: "the member is unreachable",
    severity: Severity::Degraded,
    rank: rank::SYMPTOM + 4,
    condition: "the connection to its client URL times out, or there is no route",
    authority: "--dial-timeout",
    meaning: "The node is off, or packets are dropped on the way. etcd may still be running.",
    need: Need::Attention,
    remedy: "If the machine should be running, check its power, its network and any firewall on \
             ports 2379 and 2380. Do not replace the member while it may be running.",
    reference: "https://etcd.io/docs/latest/op-guide/failures/",
};
const REFUSED: Rule = Rule {
    id: "member-refused",
    title: "nothing listens on the member's client port",
    severity: Severity::Degraded,
    rank: rank::SYMPTOM + 3,
    condition: "the connection to its client URL is refused",
    authority: "TCP",
    meaning: "etcd has exited, crashes during startup, or has a wrong client URL.",
    need: Need::Attention,
    remedy: "Check the etcd process and its log on that host.",
    reference: "https://etcd.io/docs/latest/op-guide/failures/",
};
pub(crate) const NO_ANSWER: Rule = Rule {
    id: "member-no-answer",
    title: "the member accepts connections but does not respond",
    severity: Severity::Degraded,
    rank: rank::SYMPTOM + 5,
    condition: "the connection succeeds, but every request times out",
    authority: "--command-timeout",
    meaning: "etcd is frozen, or it is waiting for a quorum, its database lock or its disk.",
    need: Need::Attention,
    remedy: "Check the process, the lock on member/snap/db, and the disk.",
    reference: "https://etcd.io/docs/latest/faq/",
};
const NAME_UNRESOLVED: Rule = Rule {
    id: "member-name-unresolved",
    title: "the name in the member's client URL does not resolve here",
    severity: Severity::Degraded,
    rank: rank::SYMPTOM + 4,
    condition: "the host name of its client URL does not resolve",
    authority: "DNS",
    meaning: "This machine cannot resolve the name. The other members may be able to.",
    need: Need::Attention,
    remedy: "If only the nodes or a Docker network resolve it, add `--ssh` or `--docker-host`. Otherwise fix DNS.",
    reference: "https://etcd.io/docs/latest/op-guide/clustering/",
};
pub(crate) const NO_QUORUM_READ: Rule = Rule {
    id: "no-quorum-read",
    title: "the member is running but cannot serve linearizable reads",
    severity: Severity::Degraded,
    rank: rank::SYMPTOM + 2,
    condition: "a status request or serializable read succeeds, but a linearizable read fails",
    authority: "etcd API guarantees",
    meaning: "It has no contact with a leader that has a quorum.",
    need: Need::Attention,
    remedy: "Check its peer port (2380) to and from the other members.",
    reference: "https://etcd.io/docs/latest/learning/api_guarantees/",
};
const SERVER_ERROR: Rule = Rule {
    id: "member-error",
    title: "the member answers reads with an error",
    severity: Severity::Degraded,
    rank: rank::SYMPTOM + 6,
    condition: "etcd returns an error for a read",
    authority: "etcd API",
    meaning: "etcd is running but rejects the request.",
    need: Need::Attention,
    remedy: "Fix the cause that the error reports.",
    reference: "https://etcd.io/docs/latest/op-guide/failures/",
};
const CONNECTION_DROPPED: Rule = Rule {
    id: "member-connection-breaks",
    title: "the connection to the member is dropped",
    severity: Severity::Degraded,
    rank: rank::SYMPTOM + 3,
    condition: "the connection succeeds, then closes without a response",
    authority: "TCP",
    meaning: "etcd exited during the request, or a proxy or another process closed the connection.",
    need: Need::Attention,
    remedy: "Check the etcd process and its log on that host.",
    reference: "https://etcd.io/docs/latest/op-guide/failures/",
};
const TLS: Rule = Rule {
    id: "member-tls",
    title: "the TLS handshake with the member fails",
    severity: Severity::Degraded,
    rank: rank::SYMPTOM + 6,
    condition: "the TLS handshake fails or the client certificate is rejected, while other \
                members respond",
    authority: "TLS",
    meaning: "This member's certificate, key or CA file differs from the others'.",
    need: Need::Attention,
    remedy: "Compare its --cert-file, --key-file and --trusted-ca-file with the other members'.",
    reference: "https://etcd.io/docs/latest/op-guide/security/",
};
const PLAIN_HTTP: Rule = Rule {
    id: "member-plain-http",
    title: "the member uses plain HTTP where TLS is expected, or the reverse",
    severity: Severity::Degraded,
    rank: rank::SYMPTOM + 6,
    condition: "its port uses the other protocol, while other members respond",
    authority: "TLS",
    meaning: "Its --listen-client-urls and its advertised client URL have different schemes.",
    need: Need::Attention,
    remedy: "Make --listen-client-urls and --advertise-client-urls agree on http or https.",
    reference: "https://etcd.io/docs/latest/op-guide/security/",
};
const NOT_ETCD: Rule = Rule {
    id: "member-not-etcd",
    title: "something that is not etcd answers at the member's address",
    severity: Severity::Degraded,
    rank: rank::SYMPTOM + 7,
    condition: "its port does not serve etcd's v3 API, while other members respond",
    authority: "etcd API",
    meaning: "Another process is using the port, or the address now belongs to another machine.",
    need: Need::Attention,
    remedy: "Find the process that is listening by running `ss -ltnp` on the node.",
    reference: "https://etcd.io/docs/latest/op-guide/failures/",
};
const NOT_CHECKED: Rule = Rule {
    id: "member-not-asked",
    title: "the member could not be checked",
    severity: Severity::Degraded,
    rank: rank::SYMPTOM,
    condition: "a listed member has no endpoint that can be queried from this machine",
    authority: "kubectl-etcd",
    meaning: "The access method in use cannot reach this member.",
    need: Need::Attention,
    remedy: "Pass its endpoint with `--endpoints`, or reach its node with `--ssh`.",
    reference: "docs/guides/access.md",
};

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    for member in view.presumed_members() {
        if !member.health.is_healthy() {
            findings.extend(no_response(view, member).or_else(|| failed_read(view, member)));
        }
    }
}

/// Reports why a member answered no request. It skips a running member that cannot serve a login because it
/// has no quorum, which the `access` family reports.
fn no_response(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Finding> {
    if member.observed.answered() || member.observed.cannot_serve_login() {
        return None;
    }
    let Some(error) = member.api_error() else {
        return not_checked(view, member);
    };
    if view.waits_for_quorum(member) && view.quorum.voters != 1 {
        let cause = "a restarted member accepts connections but serves no requests until a leader \
                     is elected";
        let finding = NO_ANSWER
            .finding(member.subject(), cause)
            .with_title("the member is probably waiting for a quorum")
            .with_evidence(member.endpoint(), &error.message)
            .with_remedy("Keep this member and its data as they are, and restore the quorum.");
        return Some(finding);
    }
    if error.kind == ProbeErrorKind::Dns
        && member.observed.process.is_none()
        && let Some(site) = view.observation.site()
    {
        let finding = NAME_UNRESOLVED
            .finding(
                member.subject(),
                format!("no container in {site} has its name"),
            )
            .with_title("the member's container was not found")
            .with_evidence(member.endpoint(), &error.message)
            .with_remedy("Create the container again without starting it. The next check then says whether to start or replace the member.");
        return Some(finding);
    }
    let (rule, cause) = rule_and_cause(member, error.kind)?;
    // etcd serves no client until it has been part of a quorum.
    if rule.id == NO_ANSWER.id && view.lacks_pods_for_quorum() {
        let finding = rule
            .finding(
                member.subject(),
                "too few pods exist for a quorum, and etcd serves no client before it has one",
            )
            .with_title("the member waits for the other pods")
            .with_evidence(
                format!("connection to {}", member.endpoint()),
                &error.message,
            )
            .with_remedy("Leave it running, and bring back the missing pods.");
        return Some(finding);
    }
    let finding = rule.finding(member.subject(), cause).with_evidence(
        format!("connection to {}", member.endpoint()),
        &error.message,
    );
    Some(advise(view, member, finding))
}

/// Maps a request's error to a rule and a cause. `None` if this family does not report that error.
fn rule_and_cause(
    member: &MemberView<'_>,
    kind: ProbeErrorKind,
) -> Option<(&'static Rule, &'static str)> {
    Some(match kind {
        ProbeErrorKind::DialTimeout | ProbeErrorKind::NoRoute => (
            &UNREACHABLE,
            "its address does not respond, so it is unknown whether etcd is running",
        ),
        ProbeErrorKind::Refused if listens_only_on_loopback(member.observed) => {
            (&NOT_CHECKED, "it listens only on loopback")
        }
        ProbeErrorKind::Refused if member.health.is_unknown() => (
            &REFUSED,
            "it refuses connections: etcd is not running, or a firewall rejects them",
        ),
        ProbeErrorKind::Refused => (&REFUSED, "its host is reachable, but etcd is not listening"),
        ProbeErrorKind::NoAnswer | ProbeErrorKind::HandshakeTimeout => (
            &NO_ANSWER,
            "etcd is frozen, or it is waiting for its database or disk",
        ),
        ProbeErrorKind::Dns => (
            &NAME_UNRESOLVED,
            "this machine cannot resolve the host in its client URL",
        ),
        ProbeErrorKind::Server | ProbeErrorKind::NoLeader => {
            (&SERVER_ERROR, "etcd is running but rejects the request")
        }
        ProbeErrorKind::Other => (
            &CONNECTION_DROPPED,
            "the connection closed without a response",
        ),
        // The TLS and protocol errors below leave the health unknown only if no member responds. The
        // cause is then probably on this machine, and the `access` family reports it.
        _ if member.health.is_unknown() => return None,
        ProbeErrorKind::UnknownCa => (
            &certificates::FOREIGN_CA,
            "its certificate and those of the other members are signed by different CAs",
        ),
        ProbeErrorKind::CertificateExpired => (
            &expiry::EXPIRED,
            "its certificate is expired or not yet valid",
        ),
        ProbeErrorKind::CertificateName => (
            &certificates::ADDRESS_REFUSED,
            "its certificate is not valid for the address used to reach it",
        ),
        ProbeErrorKind::ClientCertificate | ProbeErrorKind::Tls => (
            &TLS,
            "its certificate, key or CA file differs from the other members'",
        ),
        ProbeErrorKind::PlainHttp => (
            &PLAIN_HTTP,
            "the scheme of its URL does not match the protocol of its port",
        ),
        ProbeErrorKind::NotEtcd => (&NOT_ETCD, "another process is listening on its client port"),
        _ => return None,
    })
}

/// Reports a member that was sent no request, unless the rules for unstarted members or processes apply.
fn not_checked(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Finding> {
    let unstarted = member.listed().is_some_and(|l| !l.is_started());
    if unstarted || member.observed.process.is_some() {
        return None;
    }
    let reason = member.health.reason().unwrap_or_default();
    let finding = NOT_CHECKED
        .finding(member.subject(), "the access method in use cannot reach it")
        .with_evidence("access", reason);
    Some(advise(view, member, finding))
}

/// Explains a member that answered some requests, but not the read that decides its health.
fn failed_read(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Finding> {
    if !member.observed.answered() || !matches!(member.health, MemberHealth::Unhealthy { .. }) {
        return None;
    }
    let error = member.observed.linearizable_read.error()?;
    let (rule, cause) = match error.kind {
        ProbeErrorKind::NoAnswer
        | ProbeErrorKind::NoLeader
        | ProbeErrorKind::DialTimeout
        | ProbeErrorKind::HandshakeTimeout
        | ProbeErrorKind::Refused => (
            &NO_QUORUM_READ,
            "it has no contact with a leader that has a quorum",
        ),
        ProbeErrorKind::Server => (&SERVER_ERROR, "it answered a read with an error"),
        _ => return None,
    };
    let finding = rule.finding(member.subject(), cause).with_evidence(
        format!("linearizable read of {}", member.endpoint()),
        &error.message,
    );
    Some(advise(view, member, finding))
}

/// Says how to reach a node whose host answers its peers, but to which ssh could not log in.
fn advise_login(view: &ClusterView<'_>, login: &model::FailedLogin, finding: Finding) -> Finding {
    let finding = finding.with_evidence("ssh", &login.message);
    let commands = view.commands();
    match &login.jump_host {
        Some(jump) => finding
            .with_remedy(format!(
                "ssh cannot reach its node from here, but the node answers {jump}. Check again through that host."
            ))
            .with_command(commands.health_with(&[format!("--ssh-jump {}", quote(jump))])),
        None => finding
            .with_remedy("Its node shows the cause. Make the ssh login work, and then check again.")
            .with_commands([
                Command::read(format!(
                    "ssh {} true",
                    commands.ssh_arguments(&login.destination)
                )),
                commands.health_command(),
            ]),
    }
}

/// Says how to start a kubeadm member for which a check over ssh saw no pod.
fn advise_on_missing_pod(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    finding: Finding,
) -> Finding {
    let is_kubeadm = view.observation.owner(Distribution::has_kubeadm_files);
    if !is_kubeadm && !member.is_seen_on_node() && view.has_reached_node(member) {
        return finding
            .with_remedy(
                "Restore etcd's unit or container on its node, where none was found, without \
                          starting it. Then run the check again.",
            )
            .with_command(view.commands().health_command());
    }
    if !is_kubeadm || view.observation.access.via != Via::Ssh || member.is_seen_on_node() {
        return finding;
    }

    finding
        .with_remedy(format!(
            "No etcd pod was seen on its node. {}",
            moved_manifest_hint()
        ))
        .with_command(match view.may_start_members() {
            true => view.commands().health_command(),
            false => view.recover_dry_run_command(),
        })
}

/// Adds the commands that investigate the failure, and a removal if the machine may be gone.
fn advise(view: &ClusterView<'_>, member: &MemberView<'_>, finding: Finding) -> Finding {
    let inspection = member.observed.process.as_ref().map(|process| {
        if process.state == ProcessState::Running {
            view.commands().inspect_command(process)
        } else {
            view.commands().log_command(process)
        }
    });
    let mut finding = finding.with_commands(inspection);
    if [UNREACHABLE.id, NAME_UNRESOLVED.id].contains(&finding.id.as_str()) {
        if let Some(sign) = view.running_evidence(member) {
            finding = finding.with_remedy(format!(
                "The member is running, because {sign}. Check the network and any firewall \
                 between this machine and its client port."
            ));
        }
        let ping =
            host(member.endpoint()).map(|host| Command::read(format!("ping -c 3 {}", quote(host))));
        return view.advise_removal_if_gone(finding.with_commands(ping), member);
    }
    if let Some(login) = view.failed_login(member) {
        return view.advise_removal_if_gone(advise_login(view, login, finding), member);
    }
    if finding.id == REFUSED.id {
        finding = advise_on_missing_pod(view, member, finding);
    }
    // `next_check` may switch to ssh. If it only repeats this check, it is useful only after another command.
    let next_check = view.commands().next_health_command();
    if !finding.remedy.commands.is_empty() || next_check != view.commands().health_command() {
        finding = finding.with_command(next_check);
    }
    let log_tells_why =
        [REFUSED.id, NO_ANSWER.id, CONNECTION_DROPPED.id].contains(&finding.id.as_str());
    if log_tells_why
        && member.observed.process.is_none()
        && view.observation.access.via == Via::Endpoints
    {
        finding.remedy.text.push_str(
            " To include its log, add `--ssh USER@HOST`, or pipe the log to `kubectl etcd-health \
             logs -`.",
        );
    }
    view.advise_removal_if_gone(finding, member)
}
