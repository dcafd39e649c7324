// SPDX-License-Identifier: Apache-2.0

use cluster::etcd::certificate_facts;
use node_helper::Outcome;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use super::places::Places;
use crate::view::OwnCertificate;

/// The certificates among the helper's lines; what cannot be read says nothing.
pub(super) fn found(lines: &[Outcome], places: &Places) -> Vec<OwnCertificate> {
    let read = |(setting, path): &(String, String)| {
        let text = node_helper::read_content(lines, path)?;
        // The first one is etcd's own, the rest lead to the CA.
        let chain = CertificateDer::pem_slice_iter(&text).map_while(Result::ok);
        let chain: Vec<_> = chain.map(|der| der.to_vec()).collect();
        Some(OwnCertificate {
            setting: setting.clone(),
            path: path.clone(),
            facts: certificate_facts(chain.first()?).ok()?,
            chain,
        })
    };
    places.certificates.iter().filter_map(read).collect()
}
