// SPDX-License-Identifier: Apache-2.0

//! Faults in a member's certificate.

use super::fault_type::Fault;
use super::settled;
use crate::error::Result;
use crate::etcd::{CertificateFor, Pki};
use crate::lab_type::Lab;
use crate::node::Node;

pub(super) const FAULTS: &[Fault] = &[
    Fault {
        name: "cert-expired",
        what: "the member's certificate expired three days ago",
        apply: |lab, node| replace(lab, node, &lab.pki(), Some(time::Duration::days(3))),
        settled: settled::is_refused,
    },
    Fault {
        name: "cert-foreign",
        what: "the member's certificate is from another CA",
        apply: |lab, node| {
            let foreign = Pki::make(&lab.folder().join("pki-foreign"), "kube-ca")?;
            replace(lab, node, &foreign, None)
        },
        settled: settled::is_refused,
    },
];

/// Gives the node a certificate of `authority`, ended `expired` ago or valid, and restarts etcd.
fn replace(lab: &Lab, node: &Node, authority: &Pki, expired: Option<time::Duration>) -> Result<()> {
    let names: Vec<String> = lab.nodes().iter().map(|node| node.name.clone()).collect();
    let mut addresses: Vec<_> = lab.nodes().iter().map(|node| node.address).collect();
    addresses.push(std::net::Ipv4Addr::LOCALHOST);
    let mut wanted = CertificateFor::server("kube-etcd", names, addresses);
    wanted.expired = expired;
    let name = format!("fault-{}", node.name);
    authority.issue(&name, &wanted)?;
    node.stop_etcd()?;
    for (certificate, key) in node.etcd_certificates() {
        authority.install(&name, &node.host_path(&certificate), &node.host_path(&key))?;
    }
    node.start_etcd()
}
