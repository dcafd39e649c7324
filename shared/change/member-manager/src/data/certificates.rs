// SPDX-License-Identifier: Apache-2.0

//! Parses the member's server and peer certificates, which `inspect` has had the node helper read.

use etcd_api::certificate_facts;
use node_helper::{Outcome, Reply as _};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use super::layout::DataPaths;
use crate::view::OwnCertificate;

/// The certificates in the helper's output. Unreadable ones are skipped.
pub(super) fn from_output(lines: &[Outcome], paths: &DataPaths) -> Vec<OwnCertificate> {
    let read = |(setting, path): &(String, String)| {
        let text = lines.content(path)?;
        // etcd's own certificate comes first, followed by the intermediates.
        let chain = CertificateDer::pem_slice_iter(&text).map_while(Result::ok);
        let chain: Vec<_> = chain.map(|der| der.to_vec()).collect();
        Some(OwnCertificate {
            setting: setting.clone(),
            path: path.clone(),
            facts: certificate_facts(chain.first()?).ok()?,
            chain,
        })
    };
    paths.certificates.iter().filter_map(read).collect()
}
