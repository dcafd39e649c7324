// SPDX-License-Identifier: Apache-2.0

use base::human::counted;
use jiff::Timestamp;

use crate::model::{
    CertificateFacts, CertificateFile, CertificateRole, Finding, ProcessState, Severity,
};
use crate::rules::{ClusterView, Family, MemberView, Rule, rank};

/// The validity of the certificates on the members' ports and in their files.
pub(crate) const FAMILY: Family = Family {
    name: "expiry",
    rules: &[EXPIRED, EXPIRING, NOT_YET],
    check,
};

const DAY_SECONDS: i64 = 86_400;
const URGENT_DAYS: i64 = 7;

/// Also covers the log signature for expired certificates.
pub(crate) const EXPIRED: Rule = Rule {
    id: "cert-expired",
    title: "a certificate has expired",
    severity: Severity::Degraded,
    rank: rank::CAUSE + 20,
    condition: "a certificate on a port has expired or, with access to the node, a server, peer, \
                client or CA certificate file has",
    authority: "X.509",
    meaning: "New connections fail. Existing ones work until a restart. The data is not affected.",
    remedy: "Renew the certificates before you restart anything. `kubectl etcd-health --ssh \
             USER@HOST` prints the commands for your distribution.",
    reference: "docs/guides/certificates.md",
};
const EXPIRING: Rule = Rule {
    id: "cert-expiring",
    title: "a certificate expires soon",
    severity: Severity::Warning,
    rank: rank::OWN,
    condition: "such a certificate expires within 30 days (warning) or 7 days (degraded)",
    authority: "kubeadm and RKE certificates are valid for a year; OpenShift SignerCAExpiration",
    meaning: "After it expires, new connections fail.",
    remedy: "Renew it. `kubectl etcd-health --ssh USER@HOST` prints the commands for your \
             distribution.",
    reference: "docs/guides/certificates.md",
};
const NOT_YET: Rule = Rule {
    id: "cert-not-yet-valid",
    title: "the member's certificate is not valid yet",
    severity: Severity::Degraded,
    rank: rank::CAUSE + 21,
    condition: "the validity period of a certificate on a port starts in the future",
    authority: "X.509",
    meaning: "The clock of the issuer or of this machine is wrong.",
    remedy: "Check the clocks here and on the node.",
    reference: "https://etcd.io/docs/latest/op-guide/security/",
};

/// A certificate, and where it was seen.
struct Sighting<'a> {
    place: String,
    facts: &'a CertificateFacts,
    file: Option<&'a CertificateFile>,
}

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    for member in &view.members {
        let mut on_ports = sightings(member).into_iter().filter(|it| it.file.is_none());
        findings.extend(
            on_ports
                .find(|it| it.facts.not_before > view.now())
                .map(|it| {
                    let text = format!("{} valid from {}", it.facts.subject, it.facts.not_before);
                    NOT_YET
                        .finding(
                            member.subject(),
                            "the validity of its certificate starts in the future",
                        )
                        .shown_by(it.place, text)
                }),
        );
        findings.extend(expiry(view, member));
    }
}

/// Lists a member's certificates. Files come before ports, because they show what to renew.
fn sightings<'a>(member: &MemberView<'a>) -> Vec<Sighting<'a>> {
    let mut found: Vec<Sighting<'_>> = Vec::new();
    for file in member
        .host()
        .into_iter()
        .flat_map(|host| &host.certificates)
    {
        let is_new = found.iter().all(|known| known.place != file.path);
        if is_new && file.role != CertificateRole::ApiServer {
            found.push(Sighting {
                place: file.path.clone(),
                facts: &file.facts,
                file: Some(file),
            });
        }
    }
    let seen = member.seen;
    for (port, probe) in [("client", &seen.client_tls), ("peer", &seen.peer_tls)] {
        let chain = probe.value().into_iter().flat_map(|tls| &tls.chain);
        found.extend(chain.map(|facts| Sighting {
            place: format!("the {port} port"),
            facts,
            file: None,
        }));
    }
    found
}

/// The certificates that have expired or will soon. One that is on a port and in a file counts once.
fn due<'a>(now: Timestamp, member: &MemberView<'a>) -> Vec<Sighting<'a>> {
    let mut due: Vec<Sighting<'_>> = Vec::new();
    for it in sightings(member) {
        let is_known = it.file.is_none() && due.iter().any(|d| d.facts.sha256 == it.facts.sha256);
        if !is_known && it.facts.is_due(now) {
            due.push(it);
        }
    }
    due
}

fn seconds_left(now: Timestamp, certificate: &CertificateFacts) -> i64 {
    certificate.not_after.as_second() - now.as_second()
}

fn expiry(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Finding> {
    let mut due = due(view.now(), member);
    let left = due
        .iter()
        .map(|it| seconds_left(view.now(), it.facts))
        .min()?;
    let days = match left.unsigned_abs() / DAY_SECONDS.unsigned_abs() {
        0 => "less than a day".to_owned(),
        days => counted(days, "day"),
    };
    due.retain(|it| left > 0 || seconds_left(view.now(), it.facts) <= 0);
    let first = due.iter().map(|it| it.facts.not_after).min()?;
    let places: Vec<_> = due
        .iter()
        .map(|it| it.place.rsplit('/').next().unwrap_or_default())
        .collect();
    let (places, day) = (places.join(", "), first.strftime("%Y-%m-%d %H:%M UTC"));
    let source = format!("certificates of {}", member.label());
    if left > 0 {
        let severity = match left < URGENT_DAYS * DAY_SECONDS {
            true => Severity::Degraded,
            false => Severity::Warning,
        };
        let finding =
            EXPIRING.finding(member.subject(), format!("the first one expires in {days}"));
        return Some(
            finding
                .rated(severity)
                .shown_by(source, format!("{places} ({day})")),
        );
    }
    let cause = format!("it expired {days} ago, so new connections fail");
    let mut finding = EXPIRED
        .finding(member.subject(), cause)
        .shown_by(source, format!("{places} ({day})"));
    // etcd starts with expired certificates, so they do not explain a member that is down.
    let is_running = matches!(
        member.process_state(),
        ProcessState::Running | ProcessState::Unknown
    );
    let only_clients = due
        .iter()
        .all(|it| it.file.is_some_and(|f| f.role == CertificateRole::Client));
    if !is_running || member.has_lost_its_data() || (only_clients && member.seen.answered()) {
        finding.rank = rank::OWN;
    }
    Some(finding)
}

/// Gives every finding about expiry the one procedure that renews all affected nodes.
pub(crate) fn advise_renewal(view: &ClusterView<'_>, findings: &mut [Finding]) {
    let is_about_expiry = |finding: &Finding| finding.id == EXPIRED.id || finding.id == EXPIRING.id;
    let affected = view.members.iter().filter_map(|member| {
        let due = due(view.now(), member);
        let mut own = findings.iter().filter(|f| f.subject == member.subject());
        let is_affected = !due.is_empty() || own.any(is_about_expiry);
        is_affected.then(|| (member, due.iter().filter_map(|it| it.file).collect()))
    });
    let renewal = view.renewal(&affected.collect::<Vec<_>>());
    for finding in findings.iter_mut().filter(|f| is_about_expiry(f)) {
        finding.remedy = renewal.clone();
        if finding.id == EXPIRED.id {
            let first = "Expiry leaves the data intact. Restart nothing before you renew, because \
                         open connections still work. ";
            finding.remedy.text.insert_str(0, first);
        }
    }
}
