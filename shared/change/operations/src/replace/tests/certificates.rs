// SPDX-License-Identifier: Apache-2.0
//! Tests the refusal of a member whose certificate file is invalid.

use member_manager::view::OwnCertificate;
use model::CertificateFacts;

use super::fixtures::{crash_loop_state, options};
use crate::member::refusals;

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
        public_key_sha256: None,
        sha256: String::new(),
    }
}

/// Returns the text of the refusal, if any, for a crashed member that has this certificate.
fn refusal_sentence(setting: &str, facts: CertificateFacts) -> Option<String> {
    let mut state = crash_loop_state();
    state.observation.taken_at = "2026-11-22T08:00:00Z".parse().unwrap();
    state.node.wording.certificates = "make it anew".to_owned();
    state.node.data.certificates = vec![OwnCertificate {
        setting: setting.to_owned(),
        path: "/pki/it.crt".to_owned(),
        facts,
        chain: Vec::new(),
    }];
    let mut all = refusals::check(&state, &options()).into_iter();
    let refusal = all.find(|refusal| refusal.id == refusals::RefusalId::CertificateAddress)?;
    assert!(refusal.remedy.contains("leave it stopped."));
    assert_eq!(refusal.steps, ["make it anew"]);
    Some(refusal.sentence)
}

#[test]
fn the_certificate_file_of_a_crashed_member_is_checked() {
    let (from, to) = ("2026-01-01T00:00:00Z", "2027-01-01T00:00:00Z");
    for setting in ["cert-file", "peer-cert-file"] {
        let good = facts(&["127.0.0.1", "10.0.0.2"], from, to);
        assert_eq!(refusal_sentence(setting, good), None);
        let moved = refusal_sentence(setting, facts(&["10.0.0.9"], from, to)).unwrap();
        assert!(
            moved.ends_with("/pki/it.crt does not name 10.0.0.2, but 10.0.0.9, localhost"),
            "{moved}"
        );
        let expired =
            refusal_sentence(setting, facts(&["10.0.0.2"], from, "2026-11-01T00:00:00Z")).unwrap();
        assert!(expired.ends_with("expired on 2026-11-01"), "{expired}");
        let not_yet_valid =
            refusal_sentence(setting, facts(&["10.0.0.2"], "2026-12-01T00:00:00Z", to)).unwrap();
        assert!(
            not_yet_valid.ends_with("only from 2026-12-01 on"),
            "{not_yet_valid}"
        );
    }
}
