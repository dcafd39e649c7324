// SPDX-License-Identifier: Apache-2.0

//! Finds the nodes whose CA key is encrypted or belongs to another CA, after `--ssh` has inspected them all.
//! The commands that the report prints to renew a certificate then sign with another node's key.
//!
//! openssl reads the key on its node and prints only the public part. A health check should not
//! open a CA's key without need, so this happens only if a certificate may have to be issued.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use machine::Machine;
use model::HostFacts;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use super::discovery::NodeVisit;

/// Clears `signing` (the files needed to issue a certificate again) wherever the CA key is unusable. Does
/// nothing if only one node has a key, because there is no other to choose.
pub async fn rule_out_wrong_ca_keys(visits: &mut [NodeVisit]) {
    let hosts = visits.iter_mut().filter_map(|visit| {
        let mut processes = visit.survey.as_mut()?.processes.iter_mut();
        let host = processes.find_map(|process| process.host.as_mut())?;
        Some((visit.node.machine.as_ref().ok()?.as_ref(), host))
    });
    let mut hosts: Vec<_> = hosts.collect();
    let now = jiff::Timestamp::now();
    let is_needed = hosts.iter().any(|(_, host)| host.may_need_certificate(now));
    hosts.retain(|(_, host)| host.certificates.iter().any(|file| file.signing.is_some()));
    if is_needed && hosts.len() > 1 {
        let mut checks = Vec::new();
        for (machine, host) in hosts {
            checks.push(drop_mismatched_keys(machine, host));
        }
        join_all(checks).await;
    }
}

async fn drop_mismatched_keys(machine: &dyn Machine, host: &mut HostFacts) {
    let mut pairs = BTreeSet::new();
    for signing in host.certificates.iter().flat_map(|file| &file.signing) {
        pairs.insert((signing.ca.clone(), signing.ca_key.clone()));
    }
    for (ca, key) in pairs {
        if key_matches_ca(machine, &key, &ca).await == Some(false) {
            for file in &mut host.certificates {
                file.signing.take_if(|signing| signing.ca_key == key);
            }
        }
    }
}

/// Whether `key` belongs to `ca`. False for an encrypted key, and `None` without openssl.
async fn key_matches_ca(machine: &dyn Machine, key: &str, ca: &str) -> Option<bool> {
    let command = [
        "openssl", "pkey", "-passin", "pass:", "-pubout", "-outform", "DER", "-in", key,
    ];
    let (public, ca) = tokio::join!(machine.run(&command), machine.read_text(ca));
    let (public, ca) = (public.ok()?, ca.ok()?);
    let mut certificates = CertificateDer::pem_slice_iter(ca.as_bytes()).map_while(Result::ok);
    match (public.code?, public.stdout.as_slice()) {
        // A certificate holds its public key in this same encoding.
        (0, public_key @ [_, ..]) => Some(certificates.any(|der| {
            der.windows(public_key.len())
                .any(|window| window == public_key)
        })),
        // openssl exits with 1 if it cannot load the key with the empty password given above.
        (1, _) => Some(false),
        _ => None,
    }
}
