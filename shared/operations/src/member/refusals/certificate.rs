// SPDX-License-Identifier: Apache-2.0

use diagnosis::model::RefusalId;
use diagnosis::view::Target;
use etcd_api::Endpoint;
use jiff::Timestamp;
use node::view::OwnCertificate;
use rustls::CertificateError::{
    BadSignature, UnknownIssuer, UnsupportedSignatureAlgorithmForPublicKeyContext,
};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};

use super::Refusal;
use crate::member::state::ReplacementState;

/// Checks the certificate files, which can be read even if the member is down.
pub(super) fn check(state: &ReplacementState) -> Option<Refusal> {
    let mut certificates = state.node.data.certificates.iter();
    let now = state.observation.taken_at;
    let why = certificates
        .find_map(|own| fault(own, &state.target, now).or_else(|| other_ca(own, state)))?;
    Some(Refusal::new(
        RefusalId::CertificateAddress,
        format!(
            "the certificate of {} is not valid: {why}",
            state.target.name
        ),
        &*state.node.words.certificates,
    ))
}

/// Applies only if the CA in use is known to be the survivors' CA for the same port.
fn other_ca(own: &OwnCertificate, state: &ReplacementState) -> Option<String> {
    let settings = &state.node.settings;
    let has_peer_ca = own.setting == "peer-cert-file"
        && settings.get("peer-trusted-ca-file") != settings.get("trusted-ca-file");
    let survivor = state.most_advanced()?.seen;
    let tls = if has_peer_ca {
        &survivor.peer_tls
    } else {
        &survivor.client_tls
    };
    tls.value()?.verified.as_ref().ok()?;
    let chain: Vec<_> = own
        .chain
        .iter()
        .cloned()
        .map(CertificateDer::from)
        .collect();
    let (leaf, rest) = chain.split_first()?;
    // The issuer is verified before the name, which `fault` checks.
    let (ca, name) = (state.ca.as_ref()?, ServerName::try_from("localhost").ok()?);
    match ca.verify_server_cert(leaf, rest, &name, &[], UnixTime::now()) {
        Err(rustls::Error::InvalidCertificate(
            UnknownIssuer | BadSignature | UnsupportedSignatureAlgorithmForPublicKeyContext { .. },
        )) => Some(format!("{} is not signed by the cluster's CA", own.path)),
        _ => None,
    }
}

pub(crate) fn fault(own: &OwnCertificate, target: &Target, now: Timestamp) -> Option<String> {
    let urls = match own.setting.as_str() {
        "peer-cert-file" => &target.peer_urls,
        _ => &target.client_urls,
    };
    let https = urls.iter().filter(|url| url.starts_with("https://"));
    let hosts: Vec<String> = https
        .filter_map(|url| Some(Endpoint::parse(url, true).ok()?.host))
        .collect();
    let (path, facts) = (&own.path, &own.facts);
    if hosts.is_empty() {
        return None;
    }
    if facts.not_after <= now {
        return Some(format!("{path} expired on {}", day(facts.not_after)));
    }
    if facts.not_before > now {
        return Some(format!(
            "{path} is valid only from {} on",
            day(facts.not_before)
        ));
    }
    // Without any of these names it was never checked against one.
    if facts.dns_names.is_empty() && facts.ip_addresses.is_empty() {
        return None;
    }
    let missing = hosts.iter().find(|host| !facts.is_for(host))?;
    let names: Vec<&str> = facts
        .ip_addresses
        .iter()
        .chain(&facts.dns_names)
        .map(String::as_str)
        .collect();
    Some(format!(
        "{path} does not name {missing}, but {}",
        names.join(", ")
    ))
}

fn day(at: Timestamp) -> String {
    at.strftime("%Y-%m-%d").to_string()
}

#[cfg(test)]
mod tests {
    use crate::member::refusals;
    use crate::replace::tests::fixtures::{incident, options};
    use diagnosis::model::CertificateFacts;
    use node::view::OwnCertificate;

    fn facts(addresses: &[&str], from: &str, to: &str) -> CertificateFacts {
        CertificateFacts {
            subject: "CN=n2".to_owned(),
            issuer: "CN=etcd-ca".to_owned(),
            not_before: from.parse().unwrap(),
            not_after: to.parse().unwrap(),
            dns_names: vec!["localhost".to_owned()],
            ip_addresses: addresses.iter().map(|a| (*a).to_owned()).collect(),
            server_auth: Some(true),
            client_auth: Some(true),
            is_ca: false,
            sha256: String::new(),
        }
    }

    /// What is said of a dead member whose files hold this.
    fn said(setting: &str, facts: CertificateFacts) -> Option<String> {
        let mut state = incident();
        state.observation.taken_at = "2026-11-22T08:00:00Z".parse().unwrap();
        state.node.words.certificates = "make it anew".to_owned();
        state.node.data.certificates = vec![OwnCertificate {
            setting: setting.to_owned(),
            path: "/pki/it.crt".to_owned(),
            facts,
            chain: Vec::new(),
        }];
        let mut all = refusals::check(&state, &options()).into_iter();
        let refusal = all.find(|refusal| refusal.id == refusals::RefusalId::CertificateAddress)?;
        assert_eq!(refusal.remedy, "make it anew");
        Some(refusal.sentence)
    }

    #[test]
    fn a_dead_members_certificate_is_judged_by_its_file() {
        let (from, to) = ("2026-01-01T00:00:00Z", "2027-01-01T00:00:00Z");
        for setting in ["cert-file", "peer-cert-file"] {
            let good = facts(&["127.0.0.1", "10.0.0.2"], from, to);
            assert_eq!(said(setting, good), None);
            let moved = said(setting, facts(&["10.0.0.9"], from, to)).unwrap();
            assert!(
                moved.ends_with("/pki/it.crt does not name 10.0.0.2, but 10.0.0.9, localhost"),
                "{moved}"
            );
            let old = said(setting, facts(&["10.0.0.2"], from, "2026-11-01T00:00:00Z")).unwrap();
            assert!(old.ends_with("expired on 2026-11-01"), "{old}");
            let new = said(setting, facts(&["10.0.0.2"], "2026-12-01T00:00:00Z", to)).unwrap();
            assert!(new.ends_with("only from 2026-12-01 on"), "{new}");
        }
    }
}
