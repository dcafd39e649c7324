// SPDX-License-Identifier: Apache-2.0

//! Extracts the names, validity period and key usage of an X.509 certificate.

use std::net::IpAddr;

use jiff::Timestamp;
use model::CertificateFacts;
use sha2::{Digest as _, Sha256};
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer as _, X509Certificate};

/// Parses a DER certificate.
pub fn certificate_facts(der: &[u8]) -> Result<CertificateFacts, String> {
    let (_, certificate) = X509Certificate::from_der(der).map_err(|error| error.to_string())?;
    let time = |time: x509_parser::time::ASN1Time| {
        Timestamp::from_second(time.timestamp()).map_err(|error| error.to_string())
    };
    let mut dns_names = Vec::new();
    let mut ip_addresses = Vec::new();
    if let Ok(Some(names)) = certificate.subject_alternative_name() {
        for name in &names.value.general_names {
            match name {
                GeneralName::DNSName(dns) => dns_names.push((*dns).to_owned()),
                GeneralName::IPAddress(bytes) => {
                    let ipv4 = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
                    let address = ipv4.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from));
                    ip_addresses.extend(address.ok().map(|it| it.to_string()));
                }
                _ => {}
            }
        }
    }
    let usage = certificate.extended_key_usage().ok().flatten();
    Ok(CertificateFacts {
        subject: certificate.subject().to_string(),
        issuer: certificate.issuer().to_string(),
        not_before: time(certificate.validity().not_before)?,
        not_after: time(certificate.validity().not_after)?,
        dns_names,
        ip_addresses,
        server_auth: usage.as_ref().map(|u| u.value.server_auth || u.value.any),
        client_auth: usage.as_ref().map(|u| u.value.client_auth || u.value.any),
        is_ca: certificate.is_ca(),
        sha256: sha256(der),
        public_key_sha256: Some(sha256(certificate.public_key().raw)),
    })
}

/// The user as which etcd logs in a client with this DER certificate. Like Go, it takes the last common name.
pub fn common_name(der: &[u8]) -> Option<String> {
    let (_, certificate) = X509Certificate::from_der(der).ok()?;
    let name = certificate.subject().iter_common_name().last()?;
    name.as_str().ok().map(str::to_owned)
}

fn sha256(bytes: &[u8]) -> String {
    let digest = Sha256::digest(bytes);
    digest.iter().map(|byte| format!("{byte:02x}")).collect()
}
