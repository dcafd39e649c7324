// SPDX-License-Identifier: Apache-2.0

//! Refuses a member whose certificate is expired or not yet valid, lacks its address, or is from another CA.

use diagnosis::view::Target;
use etcd_api::Endpoint;
use jiff::Timestamp;
use member_manager::view::OwnCertificate;
use planner::RefusalId;
use rustls::CertificateError::{
    BadSignature, UnknownIssuer, UnsupportedSignatureAlgorithmForPublicKeyContext,
};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};

use super::Refusal;
use crate::member::state::TargetState;

/// Checks the certificate files, which can be read even if the member is down.
pub(super) fn check(state: &TargetState) -> Option<Refusal> {
    let mut certificates = state.node.data.certificates.iter();
    let now = state.observation.taken_at;
    let why = certificates.find_map(|certificate| {
        validity_problem(certificate, &state.target, now)
            .or_else(|| issuer_problem(certificate, state))
    })?;
    let name = &state.target.name;
    let sentence = format!("the certificate of {name} is not valid: {why}");
    // A valid certificate reconnects a running member to its peers.
    let remedy = format!(
        "If {name} was restored or forced, stop it first and leave it stopped. Give it a valid certificate."
    );
    Some(Refusal {
        steps: vec![state.node.wording.certificates.clone()],
        ..Refusal::new(RefusalId::CertificateAddress, sentence, remedy)
    })
}

/// Reports a certificate that the CA in `state.ca_verifier` did not sign.
fn issuer_problem(certificate: &OwnCertificate, state: &TargetState) -> Option<String> {
    let settings = &state.node.settings;
    let has_separate_peer_ca = certificate.setting == "peer-cert-file"
        && settings.get("peer-trusted-ca-file") != settings.get("trusted-ca-file");
    let healthy_member = state.most_advanced()?.observed;
    let tls = match has_separate_peer_ca {
        true => &healthy_member.peer_tls,
        false => &healthy_member.client_tls,
    };
    // This tool may have been given another CA than the one for this port. The check is then skipped.
    let ca_verified_port = tls.value().is_some_and(|tls| tls.is_verified());
    if !ca_verified_port {
        return None;
    }
    let chain = Vec::from_iter(certificate.chain.iter().cloned().map(CertificateDer::from));
    let (leaf, intermediates) = chain.split_first()?;
    let ca = state.ca_verifier.as_ref()?;
    // Any name will do, because rustls verifies the issuer first. `validity_problem` checks the names.
    let name = ServerName::try_from("localhost").ok()?;
    let ocsp_response = &[];
    match ca.verify_server_cert(leaf, intermediates, &name, ocsp_response, UnixTime::now()) {
        Err(rustls::Error::InvalidCertificate(
            UnknownIssuer | BadSignature | UnsupportedSignatureAlgorithmForPublicKeyContext { .. },
        )) => Some(format!(
            "{} is not signed by the cluster's CA",
            certificate.path
        )),
        _ => None,
    }
}

/// Describes why the certificate is not valid at `now` for the target's HTTPS URLs, if it is not.
pub(crate) fn validity_problem(
    certificate: &OwnCertificate,
    target: &Target,
    now: Timestamp,
) -> Option<String> {
    let urls = match certificate.setting.as_str() {
        "peer-cert-file" => &target.peer_urls,
        _ => &target.client_urls,
    };
    let https = urls.iter().filter(|url| url.starts_with("https://"));
    let hosts: Vec<String> = https
        .filter_map(|url| Some(Endpoint::parse(url, /* default_tls */ true).ok()?.host))
        .collect();
    let (path, facts) = (&certificate.path, &certificate.facts);
    // Without an HTTPS URL, the member does not serve this certificate.
    if hosts.is_empty() {
        return None;
    }
    if facts.not_after <= now {
        let date = format_date(facts.not_after);
        return Some(format!("{path} expired on {date}"));
    }
    if facts.not_before > now {
        let date = format_date(facts.not_before);
        return Some(format!("{path} is valid only from {date} on"));
    }
    // Without alternative names, it can only have worked in a cluster that does not check them.
    if facts.dns_names.is_empty() && facts.ip_addresses.is_empty() {
        return None;
    }
    let missing = hosts.iter().find(|host| !facts.is_valid_for_host(host))?;
    let names = facts.ip_addresses.iter().chain(&facts.dns_names);
    let names = Vec::from_iter(names.map(String::as_str)).join(", ");
    Some(format!("{path} does not name {missing}, but {names}"))
}

fn format_date(time: Timestamp) -> String {
    time.strftime("%Y-%m-%d").to_string()
}
