// SPDX-License-Identifier: Apache-2.0

//! Rules for the validity period of the certificates on the members' ports and in their files.

use base::human::pluralize;
use jiff::Timestamp;
use model::{CertificateFacts, CertificateFile, CertificateRole, ProbeErrorKind, ProcessState};
use planner::Need;

use crate::report::{Finding, Severity};
use crate::rules::{ClusterView, Family, MemberView, Rule, rank};

pub(crate) const FAMILY: Family = Family {
    name: "expiry",
    rules: &[EXPIRED, EXPIRING, CA_NOT_LOADED, NOT_YET_VALID],
    check,
};

const DAY_SECONDS: i64 = 86_400;
const URGENT_DAYS: i64 = 7;

/// The `logs` family also reports this rule, if etcd logs an expired certificate.
pub(crate) const EXPIRED: Rule = Rule {
    id: "cert-expired",
    title: "a certificate has expired",
    severity: Severity::Degraded,
    rank: rank::CAUSE + 20, // The offset orders a member's causes. The highest one absorbs the others.
    condition: "a certificate on a port has expired or, with access to the node, a server, peer, \
                client or CA certificate file has",
    authority: "X.509",
    meaning: "New connections fail. Existing ones work until a restart. The data is not affected.",
    need: Need::NodeRepair,
    remedy: "Renew the certificates before you restart anything. `kubectl etcd-health --ssh \
             USER@HOST` prints the commands for your distribution.",
    reference: "docs/guides/certificates.md",
};
const EXPIRING: Rule = Rule {
    id: "cert-expiring",
    title: "a certificate expires soon",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "such a certificate expires within 30 days (warning) or 7 days (degraded)",
    authority: "kubeadm and RKE certificates are valid for a year; OpenShift SignerCAExpiration",
    meaning: "After it expires, new connections fail.",
    need: Need::Attention,
    remedy: "Renew it. `kubectl etcd-health --ssh USER@HOST` prints the commands for your \
             distribution.",
    reference: "docs/guides/certificates.md",
};
pub(crate) const CA_NOT_LOADED: Rule = Rule {
    id: "cert-ca-not-loaded",
    title: "etcd has not loaded its new CA file",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "the CA of an etcd systemd service was issued after the service started; the severity is \
                degraded if the member rejects the client certificate, and a changed file is then enough",
    authority: "observed on 3.5.30",
    meaning: "etcd reads its CA only at startup, and rejects new connections once that copy has expired.",
    need: Need::Attention,
    remedy: "Restart the members one at a time. `kubectl etcd-health --ssh USER@HOST` prints the commands.",
    reference: "docs/guides/certificates.md",
};
const NOT_YET_VALID: Rule = Rule {
    id: "cert-not-yet-valid",
    title: "the member's certificate is not valid yet",
    severity: Severity::Degraded,
    rank: rank::CAUSE + 21,
    condition: "the validity period of a certificate on a port starts in the future",
    authority: "X.509",
    meaning: "The clock of the issuer or of this machine is wrong.",
    need: Need::NodeRepair,
    remedy: "Check the clocks here and on the node.",
    reference: "https://etcd.io/docs/latest/op-guide/security/",
};

struct LocatedCertificate<'a> {
    location: String,
    facts: &'a CertificateFacts,
    file: Option<&'a CertificateFile>,
}

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    for member in &view.members {
        let mut on_ports = member_certificates(member)
            .into_iter()
            .filter(|located| located.file.is_none());
        if let Some(located) = on_ports.find(|located| located.facts.not_before > view.now()) {
            let facts = located.facts;
            let text = format!("{} valid from {}", facts.subject, facts.not_before);
            let cause = "the validity of its certificate starts in the future";
            let finding = NOT_YET_VALID.finding(member.subject(), cause);
            findings.push(finding.with_evidence(located.location, text));
        }
        findings.extend(expiry_finding(view, member));
    }
    // Nothing may be restarted before all certificates are renewed.
    if view
        .members
        .iter()
        .all(|it| due_for_renewal(view.now(), it).is_empty())
    {
        let outdated = view
            .members
            .iter()
            .filter_map(|it| Some((it, unloaded_ca_finding(view, it)?)));
        let (members, found): (Vec<_>, Vec<_>) = outdated.unzip();
        findings.extend(found.into_iter().map(|finding| Finding {
            remedy: view.ca_reload_remedy(&members),
            ..finding
        }));
    }
}

fn unloaded_ca_finding(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Finding> {
    // k3s and similar programs create the CA after their own start.
    if !view.is_plain_service(member) || member.process_state() != ProcessState::Running {
        return None;
    }
    let started_at = member.observed.process.as_ref()?.started_at?;
    let files = &member.host()?.certificates;
    let is_ca = |file: &&CertificateFile| file.role == CertificateRole::Ca;
    let is_new = |time: Timestamp| started_at < time && time <= view.now();
    let rejections = [
        ProbeErrorKind::ClientCertificate,
        ProbeErrorKind::CertificateExpired,
    ];
    let is_rejecting = member.no_response_error(&rejections).is_some();
    // A CA can be backdated or installed long after it was issued. But a file can also be rewritten with the
    // same content, so its time counts only beside a rejection.
    let (ca, change) = files
        .iter()
        .filter(is_ca)
        .find_map(|ca| match ca.changed_at {
            _ if is_new(ca.facts.not_before) => {
                Some((ca, format!("is valid from {}", ca.facts.not_before)))
            }
            Some(time) if is_rejecting && is_new(time) => {
                Some((ca, format!("was changed at {time}")))
            }
            _ => None,
        })?;
    // If the file holds an unrelated CA, a restart would cut the member off.
    if !files
        .iter()
        .any(|file| !is_ca(&file) && file.facts.issuer == ca.facts.subject)
    {
        return None;
    }
    let evidence = format!("{:?} {change}, and etcd started at {started_at}", ca.path);
    let finding = CA_NOT_LOADED
        .finding(
            member.subject(),
            "the CA's certificate is newer than the etcd process",
        )
        .with_evidence(format!("certificates of {}", member.label()), evidence);
    Some(match is_rejecting {
        true => finding
            .with_severity(Severity::Degraded)
            .with_rank(EXPIRED.rank + 1),
        false => finding,
    })
}

/// Lists a member's certificates. Files come before ports, because they show what to renew.
fn member_certificates<'a>(member: &MemberView<'a>) -> Vec<LocatedCertificate<'a>> {
    let mut certificates: Vec<LocatedCertificate<'_>> = Vec::new();
    for file in member.host().into_iter().flat_map(|it| &it.certificates) {
        let is_new = certificates.iter().all(|known| known.location != file.path);
        // etcd does not use the API server's serving certificate. It matters only if an address changes.
        if is_new && file.role != CertificateRole::ApiServer {
            certificates.push(LocatedCertificate {
                location: file.path.clone(),
                facts: &file.facts,
                file: Some(file),
            });
        }
    }
    let seen = member.observed;
    for (port, probe) in [("client", &seen.client_tls), ("peer", &seen.peer_tls)] {
        let chain = probe.value().into_iter().flat_map(|tls| &tls.chain);
        certificates.extend(chain.map(|facts| LocatedCertificate {
            location: format!("the {port} port"),
            facts,
            file: None,
        }));
    }
    certificates
}

/// The certificates that have expired or will soon. One that is on a port and in a file counts once.
fn due_for_renewal<'a>(now: Timestamp, member: &MemberView<'a>) -> Vec<LocatedCertificate<'a>> {
    let mut due: Vec<LocatedCertificate<'_>> = Vec::new();
    for located in member_certificates(member) {
        let is_duplicate =
            located.file.is_none() && due.iter().any(|d| d.facts.sha256 == located.facts.sha256);
        if !is_duplicate && located.facts.needs_renewal(now) {
            due.push(located);
        }
    }
    due
}

/// Reports the member's expired certificates or, if there are none, those that expire soon.
fn expiry_finding(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Finding> {
    let mut due = due_for_renewal(view.now(), member);
    let earliest_expiry = due.iter().map(|located| located.facts.not_after).min()?;
    let seconds_until = |time: Timestamp| time.as_second() - view.now().as_second();
    let remaining_seconds = seconds_until(earliest_expiry);
    let days = match remaining_seconds.unsigned_abs() / DAY_SECONDS.unsigned_abs() {
        0 => "less than a day".to_owned(),
        days => pluralize(days, "day"),
    };
    let has_expired = remaining_seconds <= 0;
    if has_expired {
        due.retain(|located| seconds_until(located.facts.not_after) <= 0);
    }
    let base_names: Vec<_> = due
        .iter()
        .map(|located| located.location.rsplit('/').next().unwrap_or_default())
        .collect();
    let locations = base_names.join(", ");
    let expiry_time = earliest_expiry.strftime("%Y-%m-%d %H:%M UTC");
    let source = format!("certificates of {}", member.label());
    let evidence = format!("{locations} ({expiry_time})");
    if !has_expired {
        let severity = match remaining_seconds < URGENT_DAYS * DAY_SECONDS {
            true => Severity::Degraded,
            false => Severity::Warning,
        };
        let cause = format!("the first one expires in {days}");
        let finding = EXPIRING
            .finding(member.subject(), cause)
            .with_evidence(source, evidence);
        return Some(finding.with_severity(severity));
    }
    let cause = format!(
        "it expired {days} ago, which leaves the data intact; a restart would end the \
                         open connections"
    );
    let mut finding = EXPIRED
        .finding(member.subject(), cause)
        .with_evidence(source, evidence);
    // Rank the finding as independent if the expiry cannot explain the member's state. An expiry neither
    // stops etcd nor loses data, and an expired client certificate does not affect a member that answers.
    let may_be_running = matches!(
        member.process_state(),
        ProcessState::Running | ProcessState::Unknown
    );
    let is_client = |file: &CertificateFile| file.role == CertificateRole::Client;
    let only_clients = due.iter().all(|it| it.file.is_some_and(is_client));
    if !may_be_running || member.has_lost_its_data() || (only_clients && member.observed.answered())
    {
        finding.rank = rank::INDEPENDENT;
    }
    Some(finding)
}

/// Gives every finding about expiry the one procedure that renews all affected nodes.
pub(crate) fn advise_renewal(view: &ClusterView<'_>, findings: &mut [Finding]) {
    let is_about_expiry = |finding: &Finding| finding.id == EXPIRED.id || finding.id == EXPIRING.id;
    let affected = view.members.iter().filter_map(|member| {
        let due = due_for_renewal(view.now(), member);
        let mut member_findings = findings.iter().filter(|f| f.subject == member.subject());
        let is_affected = !due.is_empty() || member_findings.any(is_about_expiry);
        let files = due.iter().filter_map(|located| located.file).collect();
        is_affected.then_some((member, files))
    });
    let renewal = view.renewal_remedy(&affected.collect::<Vec<_>>());
    for finding in findings.iter_mut().filter(|f| is_about_expiry(f)) {
        finding.remedy = renewal.clone();
    }
}
