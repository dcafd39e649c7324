// SPDX-License-Identifier: Apache-2.0

//! Machines that have a network and nothing else.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use time::Duration;

use crate::error::Result;
use crate::etcd::{CertificateFor, Pki};
use crate::node::{Network, Node};
use crate::setup::{cache_root, ensure_tools};
use crate::spec::LabSpec;
use crate::test_run::TestRun;
use crate::{files, teardown};

/// Network namespaces on a bridge of their own, without a route out. Dropping it ends their processes.
#[derive(Debug)]
pub struct Hosts {
    pub(crate) spec: LabSpec,
    pub nodes: Vec<Node>,
}

#[expect(
    clippy::missing_errors_doc,
    reason = "each method fails if a command or a write fails"
)]
impl Hosts {
    pub fn up(name: &str, count: usize) -> Result<Self> {
        ensure_tools()?;
        let run = TestRun::current();
        let spec = LabSpec::named(format!("{name}--{}", run.pid()));
        spec.check()?;
        let directory = spec.folder();
        files::create_dir(&directory)?;
        // The teardown only removes a directory that has this marker.
        files::write(directory.join("unfinished"), &spec.name)?;
        teardown::watch(&spec, run, None)?;
        let network = Network::make(&spec.name, None, &cache_root().join("locks/network"))?;
        files::write(directory.join("bridge"), network.bridge())?;
        let node = |index| Node {
            name: format!("n{}", index + 1),
            index,
            address: network.node(index),
            namespace: network.namespace(index),
            cable: network.cable(index),
            lab: directory.clone(),
            kind: spec.kind,
        };
        let nodes = (0..count).map(node).collect();
        let hosts = Self { spec, nodes };
        for node in &hosts.nodes {
            network.connect(node.index)?;
            node.in_network(["ip", "route", "del", "default"]).ok()?;
        }
        Ok(hosts)
    }

    pub fn directory(&self) -> PathBuf {
        self.spec.folder()
    }

    /// Issues a certificate for a node or a client. Returns the files of its CA, of itself and of its key.
    pub fn certificate(&self, authority: &str, holder: Holder<'_>) -> Result<[PathBuf; 3]> {
        let folder = self.directory().join(authority);
        let pki = match Path::exists(&folder) {
            true => Pki::at(&folder),
            false => Pki::make(&folder, authority)?,
        };
        let (name, wanted) = match holder {
            Holder::Node(node) => {
                let names = vec![node.name.clone(), "localhost".to_owned()];
                let addresses = vec![node.address, Ipv4Addr::LOCALHOST];
                (
                    &*node.name,
                    CertificateFor::server("etcd", names, addresses),
                )
            }
            Holder::Client(group) => (group, CertificateFor::client("client", Some(group))),
            Holder::Expired(group) => {
                let (expired, client) = (
                    Some(Duration::days(1)),
                    CertificateFor::client("client", Some(group)),
                );
                ("expired", CertificateFor { expired, ..client })
            }
        };
        pki.issue(name, &wanted)?;
        Ok([pki.certificate("ca"), pki.certificate(name), pki.key(name)])
    }
}

/// A client is named by its organization.
#[derive(Clone, Copy, Debug)]
pub enum Holder<'a> {
    Node(&'a Node),
    Client(&'a str),
    Expired(&'a str),
}

impl Drop for Hosts {
    fn drop(&mut self) {
        // If this fails, the watchdog tries again when the test run ends.
        let _ = teardown::down(&self.directory(), &self.spec.name);
    }
}
