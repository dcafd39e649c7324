// SPDX-License-Identifier: Apache-2.0

//! Chooses one client certificate for all members from those that the nodes hold.
//!
//! The certificate on a broken node may be what is broken. The healthy members would reject it, and
//! the cluster would appear to have no quorum.

use etcd_api::certificate_facts;
use net::{TlsMaterial, ca_certificates, client_config};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

/// Returns the index of the certificate that most members are likely to accept. The first wins a tie.
pub fn best_index(candidates: &[TlsMaterial]) -> Option<usize> {
    let facts = |tls: &TlsMaterial| {
        certificate_facts(&CertificateDer::from_pem_slice(&tls.cert.as_ref()?.text).ok()?).ok()
    };
    let issuer = |tls| facts(tls).map(|facts| facts.issuer);
    // `max_by_key` keeps the last of equals, hence `rev`. The criteria are in order of importance.
    (0..candidates.len()).rev().max_by_key(|&index| {
        let tls = &candidates[index];
        let same_issuer = candidates
            .iter()
            .filter(|other| issuer(other) == issuer(tls));
        (
            facts(tls).map(|facts| facts.not_after > jiff::Timestamp::now()),
            count_with_same_ca(candidates, tls),
            tls.has_valid_certificate(),
            // This decides only where no CA can verify the certificates.
            same_issuer.count(),
        )
    })
}

/// Whether the best certificate is valid and a second node has its CA, so that no more nodes need
/// be read. Validity alone is not enough: a node's CA and certificate may both have been replaced.
pub fn is_confirmed(candidates: &[TlsMaterial]) -> bool {
    best_index(candidates).is_some_and(|index| {
        let tls = &candidates[index];
        count_with_same_ca(candidates, tls) > 1 && tls.has_valid_certificate()
    })
}

/// Removes from `tls` the unusable files that came from a node, so that the nodes can still be reported.
/// Returns a note for each. A file in `given`, which the user supplied, stays and causes an error later.
pub fn drop_unusable(tls: &mut TlsMaterial, given: &TlsMaterial) -> Vec<String> {
    let mut notes = Vec::new();
    if given.ca.is_none()
        && let Some(Err(error)) = tls.ca.as_ref().map(ca_certificates)
    {
        notes.push(format!("the node's CA is not used: {error}"));
        tls.ca = None;
    }
    if given.cert.is_none()
        && given.key.is_none()
        && tls.cert.is_some()
        && let Err(error) = client_config(tls)
    {
        notes.push(format!("no client certificate is used: {error}"));
        (tls.cert, tls.key) = (None, None);
    }
    notes
}

fn count_with_same_ca(candidates: &[TlsMaterial], tls: &TlsMaterial) -> usize {
    let ca = tls.ca_fingerprint();
    candidates
        .iter()
        .filter(|other| other.ca_fingerprint() == ca)
        .count()
}

#[cfg(test)]
pub(crate) mod tests {
    use net::Pem;
    use rcgen::{CertificateParams, CertifiedIssuer, KeyPair};

    use super::*;

    /// A valid certificate, an expired one, one from another CA, and one that comes with that CA.
    pub fn examples() -> [TlsMaterial; 4] {
        let key = || KeyPair::generate().unwrap();
        // Both CAs have the same name, as those of two Kubernetes clusters do.
        let [cluster_ca, other] = [key(), key()]
            .map(|key| CertifiedIssuer::self_signed(CertificateParams::default(), key).unwrap());
        let pem = |text: String| {
            Some(Pem {
                origin: String::new(),
                text: text.into_bytes(),
            })
        };
        [
            (&cluster_ca, &cluster_ca, 4000),
            (&cluster_ca, &cluster_ca, 2000),
            (&cluster_ca, &other, 4000),
            (&other, &other, 4000),
        ]
        .map(|(ca, issuer, expiry_year)| {
            let mut params = CertificateParams::default();
            params.not_after = rcgen::date_time_ymd(expiry_year, 1, 1);
            TlsMaterial {
                ca: pem(ca.pem()),
                cert: pem(params.signed_by(&key(), issuer).unwrap().pem()),
                ..TlsMaterial::default()
            }
        })
    }

    #[test]
    fn the_broken_node_is_never_chosen_in_any_order() {
        let [valid, broken @ ..] = examples();
        let wrong_keys = [
            "damaged".to_owned(),
            KeyPair::generate().unwrap().serialize_pem(),
        ];
        let with_wrong_key = wrong_keys.map(|text| TlsMaterial {
            key: Some(Pem {
                origin: String::new(),
                text: text.into_bytes(),
            }),
            ..valid.clone()
        });
        for broken in broken.into_iter().chain(with_wrong_key) {
            let mut candidates = [broken, valid.clone(), valid.clone()];
            for _ in 0..candidates.len() {
                assert_eq!(candidates[best_index(&candidates).unwrap()], valid);
                candidates.rotate_left(1);
            }
        }
    }

    #[test]
    fn an_invalid_certificate_is_used_if_there_is_no_other() {
        let [_, expired, ..] = examples();
        assert_eq!(best_index(&[expired]), Some(0));
        assert_eq!(best_index(&[]), None);
    }

    #[test]
    fn an_empty_file_is_dropped_unless_the_user_gave_it() {
        let [mut given, ..] = examples();
        given.cert.as_mut().unwrap().text.clear();
        given.key = given.cert.clone();
        let mut tls = given.clone();
        assert!(drop_unusable(&mut tls, &given).is_empty());
        assert_eq!(drop_unusable(&mut tls, &TlsMaterial::default()).len(), 1);
        assert!(client_config(&tls).is_ok() && tls.ca == given.ca);
    }

    #[test]
    fn a_choice_is_confirmed_by_a_second_node_with_the_same_ca() {
        let [valid, expired, foreign, other_ca] = &examples();
        let confirms =
            |candidates: [&TlsMaterial; 2]| is_confirmed(&candidates.map(TlsMaterial::clone));
        assert!(confirms([valid, valid]));
        assert!(confirms([expired, valid]));
        assert!(!confirms([expired, foreign]));
        assert!(!confirms([other_ca, valid]));
        assert!(!is_confirmed(std::slice::from_ref(valid)));
    }
}
