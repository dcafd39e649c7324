// SPDX-License-Identifier: Apache-2.0

//! Rules for a certificate's issuer, addresses and key usage. The `expiry` module checks its dates.

use model::url::host;
use model::{CertificateFacts, ProcessState, TlsObservation};
use planner::Need;

use crate::report::{Finding, Severity};
use crate::rules::{ClusterView, Family, MemberView, Rule, rank};

pub(crate) const FAMILY: Family = Family {
    name: "certificates",
    rules: &[FOREIGN_CA, MISSING_ADDRESS, MISSING_USAGE, EMPTY_FILE],
    check,
};

/// The `logs` family also reports this rule, if etcd logs an unknown certificate authority.
pub(super) const FOREIGN_CA: Rule = Rule {
    id: "cert-foreign",
    title: "the member's certificate is from another CA",
    severity: Severity::Degraded,
    rank: rank::CAUSE + 19,
    condition: "the certificate does not verify against the CA in use, and either its issuer \
                differs from the majority's or other members' certificates do verify",
    authority: "etcd security guide",
    meaning: "The other members and the API server reject its connections. The node generated its \
              own CA, or a CA rotation is incomplete.",
    need: Need::NodeRepair,
    remedy: "Install the cluster's etcd CA and certificates signed by it, then restart the \
             member.",
    reference: "https://etcd.io/docs/latest/op-guide/security/",
};
pub(crate) const MISSING_ADDRESS: Rule = Rule {
    id: "cert-address",
    title: "the certificate does not name the member's address",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "the host of the member's client or peer URL is not a subject alternative name of \
                its certificate",
    authority: "etcd#11770, etcd#13485",
    meaning: "Clients that connect to this address reject the certificate.",
    need: Need::NodeRepair,
    remedy: "Reissue the certificate with this address as a subject alternative name.",
    reference: "https://github.com/etcd-io/etcd/issues/13485",
};
/// The form of `MISSING_ADDRESS` for a member that is already unreachable because of the missing address.
pub(super) const ADDRESS_REFUSED: Rule = Rule {
    severity: Severity::Degraded,
    rank: rank::CAUSE + 18,
    ..MISSING_ADDRESS
};
const MISSING_USAGE: Rule = Rule {
    id: "cert-usage",
    title: "the certificate lacks a usage that etcd needs",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "the extended key usage lacks serverAuth or, on the peer port, clientAuth",
    authority: "etcd security guide",
    meaning: "Members use the peer certificate both as a server and as a client.",
    need: Need::Attention,
    remedy: "Reissue the certificate with serverAuth and clientAuth.",
    reference: "https://etcd.io/docs/latest/op-guide/security/",
};
pub(crate) const EMPTY_FILE: Rule = Rule {
    id: "cert-empty",
    title: "a certificate file holds no certificate",
    severity: Severity::Degraded,
    rank: rank::CAUSE + 22,
    condition: "with access to the node, a server, peer, client or CA certificate file is empty, \
                truncated or not in PEM format",
    authority: "RFC 7468",
    meaning: "New connections that need the file fail, and etcd cannot start without its own \
              certificates. The data is not affected, and a running etcd needs no restart once the file \
              is back.",
    need: Need::NodeRepair,
    remedy: "Restart nothing, because open connections still work. Put back a copy of each file, such \
             as NAME.before-TIME from a renewal, or issue it again from the same CA.",
    reference: "docs/guides/certificates.md",
};

struct Port<'a> {
    member: &'a MemberView<'a>,
    /// Either "client" or "peer".
    kind: &'static str,
    urls: &'a [String],
    tls: &'a TlsObservation,
}

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    let mut ports = Vec::new();
    for (listed, member) in view.listed() {
        for (kind, urls, probe) in [
            ("client", &listed.client_urls, &member.observed.client_tls),
            ("peer", &listed.peer_urls, &member.observed.peer_tls),
        ] {
            if let Some(tls) = probe.value() {
                ports.push(Port {
                    member,
                    kind,
                    urls,
                    tls,
                });
            }
        }
    }
    for port in &ports {
        findings.extend(missing_address(view, port));
        findings.extend(missing_usage(port));
    }
    for (_, member) in view.listed() {
        findings.extend(missing_address_in_files(view, member));
    }
    findings.extend(view.members.iter().filter_map(|it| empty_files(view, it)));
    for kind in ["client", "peer"] {
        foreign_issuers(&ports, kind, findings);
    }
}

fn empty_files(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Finding> {
    let paths = &member.host()?.empty_certificates;
    if paths.is_empty() {
        return None;
    }
    let cause = "the file is empty, truncated or not in PEM format";
    let mut finding = EMPTY_FILE
        .finding(member.subject(), cause)
        .with_member_evidence("files", member, paths.join(", "))
        .with_command(view.commands().health_command());
    // The file is ranked as a cause only for a process that runs but does not answer. If the process has
    // stopped, its log shows whether the file is the reason.
    if member.observed.answered() || member.process_state() != ProcessState::Running {
        finding.rank = rank::INDEPENDENT;
    }
    Some(finding)
}

impl Port<'_> {
    fn source(&self) -> String {
        let name = self.member.label();
        format!("certificate on the {} port of {name}", self.kind)
    }

    fn leaf(&self) -> Option<&CertificateFacts> {
        self.tls.chain.first()
    }
}

/// Reports the hosts of the port's https URLs that its certificate does not name.
fn missing_address(view: &ClusterView<'_>, port: &Port<'_>) -> Option<Finding> {
    let leaf = port.leaf()?;
    let missing: Vec<_> = port
        .urls
        .iter()
        .filter(|url| url.starts_with("https://"))
        .filter_map(|url| host(url))
        .filter(|h| !leaf.is_valid_for_host(h))
        .collect();
    if missing.is_empty() {
        return None;
    }
    let mut valid_names: Vec<&str> = leaf.ip_addresses.iter().map(String::as_str).collect();
    valid_names.extend(leaf.dns_names.iter().map(String::as_str));
    let cause = format!(
        "its certificate has no subject alternative name {}",
        missing.join(", ")
    );
    let evidence = format!("valid for {}", valid_names.join(", "));
    let finding = MISSING_ADDRESS
        .finding(port.member.subject(), cause)
        .with_evidence(port.source(), evidence)
        .with_script([], view.add_configured_addresses(port.member));
    Some(finding)
}

/// Checks the addresses in the certificate files of a member whose ports show no certificate.
fn missing_address_in_files(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Finding> {
    if member.observed.client_tls.value().is_some() || member.observed.peer_tls.value().is_some() {
        return None;
    }
    let incomplete_files = member.certificates_missing_hosts(|role| member.hosts_to_certify(role));
    let (file, missing) = incomplete_files.first()?;
    let cause = format!(
        "its certificate has no subject alternative name {}",
        missing.join(", ")
    );
    let finding = MISSING_ADDRESS
        .finding(member.subject(), cause)
        .with_evidence(member.label(), &file.path)
        .with_script([], view.add_configured_addresses(member));
    Some(finding)
}

fn missing_usage(port: &Port<'_>) -> Option<Finding> {
    let leaf = port.leaf()?;
    let mut missing = Vec::new();
    if leaf.server_auth == Some(false) {
        missing.push("serverAuth");
    }
    if port.kind == "peer" && leaf.client_auth == Some(false) {
        missing.push("clientAuth");
    }
    if missing.is_empty() {
        return None;
    }
    let cause = format!("its extended key usage lacks {}", missing.join(" and "));
    let finding = MISSING_USAGE.finding(port.member.subject(), cause);
    Some(finding.with_evidence(port.source(), &leaf.subject))
}

/// Reports the certificates that fail verification and come from another CA than the other members'.
fn foreign_issuers(ports: &[Port<'_>], kind: &str, findings: &mut Vec<Finding>) {
    let ports: Vec<_> = ports.iter().filter(|p| p.kind == kind).collect();
    let leaves = ports.iter().filter_map(|port| port.leaf());
    let issuers = Vec::from_iter(leaves.map(|leaf| leaf.issuer.as_str()));
    let count = |issuer: &str| issuers.iter().filter(|other| **other == issuer).count();
    let majority_issuer = issuers
        .iter()
        .copied()
        .find(|issuer| count(issuer) * 2 > ports.len());
    let any_verified = ports.iter().any(|p| p.tls.is_verified());
    for port in &ports {
        let Some(leaf) = port.leaf() else { continue };
        // Another issuer is fine if the certificate verifies: it is an intermediate of the same CA.
        let Some(reason) = port.tls.rejection() else {
            continue;
        };
        let has_other_issuer = majority_issuer.is_some_and(|issuer| issuer != leaf.issuer);
        // Two CAs can have the same name. Then only the failed verification tells them apart.
        let has_unknown_ca = any_verified && says_unknown_ca(reason);
        if !has_other_issuer && !has_unknown_ca {
            continue;
        }
        let cause = "its certificate and those of the other members are signed by different CAs";
        let mut finding = FOREIGN_CA
            .finding(port.member.subject(), cause)
            .with_evidence(port.source(), format!("issued by {}", leaf.issuer));
        if has_other_issuer && let Some(majority_issuer) = majority_issuer {
            let evidence = format!("issued by {majority_issuer}");
            finding = finding.with_evidence("the other members' certificates", evidence);
        }
        findings.push(finding.with_evidence(port.source(), reason));
    }
}

impl<'a> ClusterView<'a> {
    /// Why one of the member's certificates is invalid. Only the clients' CA is known, so a peer certificate
    /// from another CA passes if a healthy member has one from that CA too.
    pub(crate) fn certificate_rejection(&self, member: &MemberView<'a>) -> Option<&'a String> {
        let foreign_issuer = |it: &MemberView<'a>| {
            let tls = it.observed.peer_tls.value()?;
            tls.rejection()
                .filter(|it| says_unknown_ca(it))
                .and(Some(&tls.chain.first()?.issuer))
        };
        let mut others = self
            .voters()
            .filter(|it| it.health.is_healthy() && it.id() != member.id());
        let has_peer_ca = foreign_issuer(member)
            .is_some_and(|own| others.any(|it| foreign_issuer(it) == Some(own)));
        let peer = member.observed.peer_tls.value().filter(|_| !has_peer_ca);
        peer.into_iter()
            .chain(member.observed.client_tls.value())
            .find_map(TlsObservation::rejection)
    }
}

/// Matches our own message for an unknown CA, and those of rustls and Go.
fn says_unknown_ca(reason: &str) -> bool {
    let reason = reason.to_lowercase();
    [
        "unknown issuer",
        "unknownissuer",
        "unknown authority",
        "unknown ca",
        "another ca",
        "not signed by",
        "badsignature",
        "does not match the ca",
    ]
    .iter()
    .any(|words| reason.contains(words))
}

/// Whether all peer certificates are from one CA that signs no client certificate. A connection that a member
/// rejected then came from a client that tried the peer port, as earlier releases of this tool do.
pub(super) fn have_separate_peer_ca(view: &ClusterView<'_>) -> bool {
    use model::CertificateRole::{Ca, Peer, Server};
    let mut issuers = view.voters().filter_map(MemberView::host).map(|host| {
        let with_role = |role| host.certificates.iter().filter(move |it| it.role == role);
        let issuer = &with_role(Peer).next()?.facts.issuer;
        (with_role(Ca).any(|it| it.facts.subject == *issuer)
            && with_role(Server).all(|it| it.facts.issuer != *issuer))
        .then_some(issuer)
    });
    let Some(first) = issuers.next().flatten() else {
        return false;
    };
    let mut presented = view
        .voters()
        .filter_map(|it| it.observed.peer_tls.value()?.chain.first());
    issuers.all(|it| it == Some(first)) && presented.all(|it| it.issuer == *first)
}

/// Whether the member's certificates were verified, so that TLS errors in its log concern another party.
pub(super) fn are_verified(member: &MemberView<'_>) -> bool {
    let seen = [&member.observed.client_tls, &member.observed.peer_tls];
    let mut observed = seen.iter().filter_map(|probe| probe.value()).peekable();
    observed.peek().is_some() && observed.all(|tls| tls.is_verified())
}
