// SPDX-License-Identifier: Apache-2.0

//! Rules for problems with this tool's access to etcd, such as wrong endpoints or credentials.

use model::{ListSource, Probe, ProbeError, ProbeErrorKind, Via};
use planner::Need;

use crate::report::{Evidence, Finding, Severity, Subject};
use crate::rules::advice::SSH_USER_HINT;
use crate::rules::{ClusterView, Family, MemberView, Rule, rank};
use crate::view::labels;

pub(crate) const FAMILY: Family = Family {
    name: "access",
    rules: &[
        ALL_UNREACHABLE,
        ALL_REFUSED,
        CLIENT_CERT,
        WRONG_CA,
        PLAIN_HTTP,
        NOT_ETCD,
        AUTH,
        LOGIN_TIMEOUT,
        ONLY_LEARNER,
        UNEXPLAINED,
        FROM_CACHE,
    ],
    check,
};

const ALL_UNREACHABLE: Rule = Rule {
    id: "access-nothing-answers",
    title: "all endpoints are unreachable",
    severity: Severity::Critical,
    rank: rank::INDEPENDENT,
    condition: "every endpoint times out or has no route, and no etcd process is visible",
    authority: "--dial-timeout",
    meaning: "A VPN, a firewall or a wrong address is more likely than all members being down.",
    need: Need::Attention,
    remedy: "Check that this machine can reach port 2379 on the members, or use `--ssh`.",
    reference: "docs/guides/access.md",
};
const ALL_REFUSED: Rule = Rule {
    id: "access-refused",
    title: "every endpoint refuses the connection",
    severity: Severity::Critical,
    rank: rank::INDEPENDENT,
    condition: "every endpoint refuses the connection, and no etcd process is visible",
    authority: "TCP",
    meaning: "etcd is down on every host, a firewall rejects the connections, or the ports are \
              wrong.",
    need: Need::Attention,
    remedy: "Check the endpoints (the default port is 2379), or use `--ssh` to see the processes.",
    reference: "docs/guides/access.md",
};
pub(crate) const CLIENT_CERT: Rule = Rule {
    id: "access-client-certificate",
    title: "the client certificate is missing or was rejected",
    severity: Severity::Critical,
    rank: rank::INDEPENDENT,
    condition: "the TLS handshake fails because of the client certificate",
    authority: "TLS",
    meaning: "With --client-cert-auth, etcd accepts only certificates signed by its CA.",
    need: Need::Access,
    remedy: "Pass a certificate signed by etcd's CA with `--cert` and `--key`.",
    reference: "https://etcd.io/docs/latest/op-guide/security/",
};
const WRONG_CA: Rule = Rule {
    id: "access-ca",
    title: "etcd's certificate is not signed by the given CA",
    severity: Severity::Critical,
    rank: rank::INDEPENDENT,
    condition: "no member's certificate verifies against the CA in use",
    authority: "TLS",
    meaning: "The CA file is probably wrong. The members may be healthy.",
    need: Need::Access,
    remedy: "Pass etcd's CA with `--cacert`. It often differs from the Kubernetes CA.",
    reference: "https://etcd.io/docs/latest/op-guide/security/",
};
const PLAIN_HTTP: Rule = Rule {
    id: "access-plain-http",
    title: "the endpoint uses the wrong scheme",
    severity: Severity::Critical,
    rank: rank::INDEPENDENT,
    condition: "TLS was used on a plain HTTP port, or the reverse; degraded if TLS was chosen, and a member \
                has only a plain HTTP URL",
    authority: "TLS",
    meaning: "The scheme of the endpoint does not match the protocol of the port.",
    need: Need::Attention,
    remedy: "Change `https://` to `http://` in the endpoint, or the reverse.",
    reference: "https://etcd.io/docs/latest/op-guide/security/",
};
const NOT_ETCD: Rule = Rule {
    id: "access-not-etcd",
    title: "the endpoint does not serve etcd's v3 API",
    severity: Severity::Critical,
    rank: rank::INDEPENDENT,
    condition: "the response is not from etcd's gRPC API",
    authority: "etcd API",
    meaning: "Another server listens on that port, or an etcd without the v3 API.",
    need: Need::Attention,
    remedy: "Check the endpoint; etcd's client port is 2379 by default.",
    reference: "docs/guides/access.md",
};
const AUTH: Rule = Rule {
    id: "access-user",
    title: "etcd requires a user and password",
    severity: Severity::Critical,
    rank: rank::INDEPENDENT,
    condition: "a request fails authentication",
    authority: "etcd authentication",
    meaning: "Authentication is enabled, and the user is missing or lacks permission.",
    need: Need::Access,
    remedy: "Pass a user with the root role in `--user NAME`. The password is read from \
             ETCDCTL_PASSWORD or from the terminal.",
    reference: "https://etcd.io/docs/latest/op-guide/authentication/",
};
const LOGIN_TIMEOUT: Rule = Rule {
    id: "access-login-timeout",
    title: "no login is possible",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "a member requires a login, but cannot confirm a linearizable read",
    authority: "etcd authentication",
    meaning: "etcd checks a password only while the member has a quorum.",
    need: Need::Attention,
    remedy: "Restore the member's contact with a quorum, or raise `--command-timeout` if it is only \
             slow. With --client-cert-auth, a certificate whose common name is root needs no \
             login: pass it with `--cert` and `--key`, and omit `--user`.",
    reference: "https://etcd.io/docs/latest/op-guide/authentication/",
};
const ONLY_LEARNER: Rule = Rule {
    id: "access-learner",
    title: "only a learner responds",
    severity: Severity::Critical,
    rank: rank::INDEPENDENT,
    condition: "an endpoint belongs to a learner, and no voting member is known",
    authority: "etcd API",
    meaning: "A learner serves neither the member list nor a login.",
    need: Need::Access,
    remedy: "Add a voting member to the access flags.",
    reference: "https://etcd.io/docs/latest/learning/design-learner/",
};
const UNEXPLAINED: Rule = Rule {
    id: "cause-unknown",
    title: "the check could not confirm that the cluster works",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "the verdict is not healthy, and no other finding says why",
    authority: "kubectl-etcd",
    meaning: "The requests failed in different ways, or in a way that no rule describes.",
    need: Need::Attention,
    remedy: "Compare these errors with etcd's log, and change no member until you know the cause.",
    reference: "docs/guides/access.md",
};

const FROM_CACHE: Rule = Rule {
    id: "access-from-cache",
    title: "the list of members comes from the cache",
    severity: Severity::Info,
    rank: rank::INDEPENDENT,
    condition: "no member reported the member list",
    authority: "kubectl-etcd",
    meaning: "The list was saved by an earlier run and may be outdated.",
    need: Need::Attention,
    remedy: "No action is needed. The list is refreshed when etcd answers.",
    reference: "docs/guides/access.md",
};

const RULES_BY_ERROR_KIND: &[(ProbeErrorKind, &Rule)] = &[
    (ProbeErrorKind::ClientCertificate, &CLIENT_CERT),
    (ProbeErrorKind::UnknownCa, &WRONG_CA),
    (ProbeErrorKind::PlainHttp, &PLAIN_HTTP),
    (ProbeErrorKind::NotEtcd, &NOT_ETCD),
];

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    let is_cached = matches!(view.observation.list_source, ListSource::Cache);
    if let Some(when) = view.observation.access.from_cache.filter(|_| is_cached) {
        let finding = FROM_CACHE.finding(Subject::Access, "no member reported the member list");
        findings.push(finding.with_evidence("cache", format!("member list saved at {when}")));
    }
    findings.extend(view.members.iter().filter_map(without_tls));
    findings.extend(rejected_user(view));
    findings.extend(login_timeout(view));
    if let Some(error) = view.learner_only_error() {
        let finding = ONLY_LEARNER.finding(Subject::Access, "a learner cannot list the members");
        findings.push(finding.with_evidence("linearizable read", &error.message));
    }
    // The remaining errors point to this tool's access only if no member responds.
    if view.members.is_empty() || view.members.iter().any(|m| m.observed.answered()) {
        return;
    }
    for (kind, rule) in RULES_BY_ERROR_KIND {
        findings.extend(shared_failure(view, *kind, rule));
    }
    findings.extend(no_endpoint_connects(view));
}

/// Reports a member that was sent no request, because it would have left TLS.
fn without_tls(member: &MemberView<'_>) -> Option<Finding> {
    let status = &member.observed.status;
    if !matches!(status, Probe::Skipped { reason } if reason == ProbeError::WITHOUT_TLS) {
        return None;
    }
    let cause = "TLS was chosen, so no password or value may cross plain HTTP";
    let finding = PLAIN_HTTP
        .finding(member.subject(), cause)
        .with_title("only a plain HTTP URL of the member is known")
        .with_severity(Severity::Degraded)
        .with_evidence(member.endpoint(), "not checked")
        .with_remedy(
            "Add its `https://` URL to `--endpoints`, or to its `--advertise-client-urls`. To connect \
             without TLS, add its `http://` URL to `--endpoints`.",
        );
    Some(finding)
}

/// Reports a rejected user. If reads still confirm the quorum, only the status was denied: that is a warning.
fn rejected_user(view: &ClusterView<'_>) -> Option<Finding> {
    view.login_error()?;
    let mut finding = if view.quorum_holds() {
        let cause = "the members' sizes, versions and leader were not checked";
        AUTH.finding(Subject::Access, cause)
            .with_title("this user may not read the members' status")
            .with_severity(Severity::Warning)
    } else {
        let cause = "the user is missing or lacks permission, or the password is wrong";
        AUTH.finding(Subject::Access, cause)
    };
    for member in &view.members {
        if let Some(error) = member.login_error() {
            finding = finding.with_evidence(member.endpoint(), &error.message);
        }
    }
    Some(finding)
}

fn login_timeout(view: &ClusterView<'_>) -> Option<Finding> {
    let members = view
        .members
        .iter()
        .filter(|m| m.observed.cannot_serve_login());
    let cause = format!(
        "a login needs a quorum, which {} could not confirm",
        labels(members.clone())
    );
    let mut finding = LOGIN_TIMEOUT.finding(Subject::Access, cause);
    for member in members {
        let error = member.observed.linearizable_read.error()?;
        finding = finding.with_evidence(member.endpoint(), &error.message);
    }
    Some(finding).filter(|finding| !finding.evidence.is_empty())
}

/// Returns one finding for all members that fail with `kind`. Only called if no member responds.
fn shared_failure(view: &ClusterView<'_>, kind: ProbeErrorKind, rule: &Rule) -> Option<Finding> {
    let failing = errors_of_kind(view, &[kind]);
    if failing.is_empty() {
        return None;
    }
    let cause = format!(
        "{} of {} endpoints fail with this error, and none responds",
        failing.len(),
        view.members.len()
    );
    let mut finding = rule.finding(Subject::Access, cause);
    finding.evidence = failing;
    if rule.id == CLIENT_CERT.id && view.observation.access.via == Via::Api {
        finding.remedy.text += " Alternatively, use the nodes' own certificates over ssh.";
        finding.remedy.caveat = Some(SSH_USER_HINT.to_owned());
        finding = finding.with_command(view.commands().health_over_ssh());
    }
    Some(finding)
}

/// Blames the access if every connection fails alike and no etcd process is visible to explain it.
fn no_endpoint_connects(view: &ClusterView<'_>) -> Option<Finding> {
    use ProbeErrorKind::{DialTimeout, Dns, NoRoute, Refused};
    if view.members.iter().any(|m| m.observed.process.is_some()) {
        return None;
    }
    let failure_of_all = |kinds: &[ProbeErrorKind], rule: &Rule, cause: &str| {
        let evidence = errors_of_kind(view, kinds);
        (evidence.len() == view.members.len()).then(|| Finding {
            evidence,
            ..rule.finding(Subject::Access, cause)
        })
    };
    let unreachable = "every connection attempt timed out or had no route";
    let refused = "the hosts are reachable, but nothing listens on these ports";
    failure_of_all(
        &[Dns],
        &ALL_UNREACHABLE,
        "no endpoint's name could be resolved",
    )
    .map(|it| it.with_remedy("Check the names and this machine's DNS, or use IP addresses."))
    .or_else(|| failure_of_all(&[DialTimeout, NoRoute, Dns], &ALL_UNREACHABLE, unreachable))
    .or_else(|| failure_of_all(&[Refused], &ALL_REFUSED, refused))
}

fn errors_of_kind(view: &ClusterView<'_>, kinds: &[ProbeErrorKind]) -> Vec<Evidence> {
    let error_of = |member: &MemberView<'_>| {
        Some(Evidence {
            source: member.endpoint().to_owned(),
            text: member.no_response_error(kinds)?.message.clone(),
        })
    };
    view.members.iter().filter_map(error_of).collect()
}

pub(crate) fn unexplained(view: &ClusterView<'_>) -> Finding {
    let mut finding = UNEXPLAINED.finding(Subject::Access, "the cause is unknown");
    for member in view.members.iter().filter(|it| !it.health.is_healthy()) {
        let reason = member
            .api_error()
            .map(|it| it.message.as_str())
            .or(member.health.reason());
        finding = finding
            .with_evidence(member.label(), reason.unwrap_or_default())
            .with_commands(
                member
                    .observed
                    .process
                    .iter()
                    .map(|it| view.commands().log_command(it)),
            );
    }
    if finding.remedy.commands.is_empty() {
        finding.remedy.text +=
            " To include the log, run the check with `--ssh USER@HOST` for a node that runs etcd.";
    }
    finding
}
