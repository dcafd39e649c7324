// SPDX-License-Identifier: Apache-2.0

//! Describes the etcd that is installed on a machine, and reads its client certificates.

use base::error::ShownError;
use etcd_api::Endpoint;
use etcd_api::config::endpoints_or_loopback;
use machine::systemd::{RancherServer, Unit};
use machine::{Machine, NodeFiles};
use model::{Distribution, EtcdConfig, MovedManifest};
use net::{Pem, TlsError, TlsMaterial};

/// How etcd is set up on one machine.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Installation {
    /// `None` if etcd was set up without a known distribution.
    pub distribution: Option<Distribution>,
    /// The file from which the installation was recognized.
    pub file: String,
    /// The systemd unit that runs etcd, or the program that manages it.
    pub unit: Option<String>,
    /// The files from which that unit takes etcd's settings.
    pub(crate) unit_files: Vec<String>,
    pub config: EtcdConfig,
    /// The manifests that were found elsewhere, if the kubelet has none. `file` is then the first of them.
    pub moved_manifests: Vec<MovedManifest>,
    /// The paths of the CA, certificate and key for a client, if it uses TLS.
    pub certificates: Option<[String; 3]>,
}

impl Installation {
    /// Returns `None` unless it is RKE2 or k3s, and its settings can be read.
    pub async fn rancher_server(&self, machine: &dyn Machine) -> Option<RancherServer> {
        let distribution = self.distribution.filter(|it| it.has_rancher_server())?;
        let unit = Unit::list(machine, &[self.unit.as_deref()?])
            .await
            .ok()?
            .pop()?;
        RancherServer::load(machine, distribution, Some(&unit))
            .await
            .ok()
    }

    /// Reads the client certificates that `given` lacks, so that users who bring their own need no
    /// access to the node's. They are kept in memory only.
    pub(crate) async fn read_client_tls(
        &self,
        machine: &dyn NodeFiles,
        given: &TlsMaterial,
    ) -> Result<TlsMaterial, ShownError> {
        let mut tls = given.clone();
        let Some([ca, cert, key]) = &self.certificates else {
            return Ok(tls);
        };
        let (ca, cert, key) = tokio::join!(
            read_pem(machine, "CA", ca),
            read_pem(machine, "certificate", cert),
            read_pem(machine, "key", key),
        );
        if tls.ca.is_none() {
            tls.ca = Some(ca?);
        }
        if tls.cert.is_none() && tls.key.is_none() {
            (tls.cert, tls.key) = (Some(cert?), Some(key?));
        }
        Ok(tls)
    }

    /// Returns the static pod directory, if the manifest is in it.
    pub(crate) fn manifest_directory(&self) -> Option<&str> {
        let (directory, _) = self.file.rsplit_once('/')?;
        (directory.ends_with("/manifests") && self.moved_manifests.is_empty()).then_some(directory)
    }

    /// Returns the configured client endpoints, or else the machine's loopback address.
    pub(crate) fn endpoints(&self) -> Vec<Endpoint> {
        let configured = endpoints_or_loopback(&self.config);
        if !configured.is_empty() {
            return configured;
        }
        let (tls, port) = (self.certificates.is_some(), 2379);
        let host = "127.0.0.1".to_owned();
        vec![Endpoint { tls, host, port }]
    }
}

async fn read_pem(
    machine: &dyn NodeFiles,
    role: &'static str,
    path: &str,
) -> Result<Pem, TlsError> {
    let origin = match machine.is_local() {
        true => path.to_owned(),
        false => format!("{}{path}", machine.name()),
    };
    match machine.read_text(path).await {
        Ok(text) => Ok(Pem {
            origin,
            text: text.into_bytes(),
        }),
        Err(error) => Err(TlsError::Unreadable {
            role,
            path: origin,
            why: error.to_string(),
        }),
    }
}
