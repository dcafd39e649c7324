// SPDX-License-Identifier: Apache-2.0

//! The facts that can only be read on a member's machine, with `--ssh` or `--via local`.

use std::collections::BTreeMap;
use std::net::IpAddr;

use derive_more::Display;
use serde::{Deserialize, Serialize};

use super::{CertificateFacts, MovedManifest, StorageFacts, Termination};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostFacts {
    /// The machine's IP addresses. Empty if they could not be read.
    pub addresses: Vec<HostAddress>,
    pub certificates: Vec<CertificateFile>,
    /// The certificate files that were read, but hold no certificate.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub empty_certificates: Vec<String>,
    /// The files in which the machine's own address is configured.
    pub settings_files: Vec<String>,
    /// Where each of etcd's flags is set.
    #[serde(skip)]
    pub setting_places: BTreeMap<String, Vec<Place>>,
    /// The name of the systemd unit that runs etcd. If a program such as k3s or k0s manages etcd, this is
    /// that program's unit.
    pub unit: Option<String>,
    /// Why the unit may start with other settings than those that were read, such as an unloaded drop-in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unchecked_settings: Option<String>,
    /// Whether the unit's next start uses `force-new-cluster`. `None` unless all its settings were read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unit_forces_new_cluster: Option<bool>,
    /// Why the kubelet may be restarting etcd. Only read for a static pod that has restarted.
    pub kubelet: Option<KubeletFacts>,
    /// The state of the data directory. Only read if etcd does not respond, or has a problem with its files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<StorageFacts>,
    /// The path that the kernel reports for etcd's open database. It is set only if the file was deleted or
    /// renamed after etcd opened it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub displaced_database: Option<String>,
    /// Whether the open database was deleted or renamed, and no new data is at the old path. etcd then exits
    /// within 30 seconds, when it next looks for old files to purge.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub data_directory_missing: bool,
    /// The id of the recovery whose lock is in the data directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery_run: Option<String>,
    /// The id of any other run whose lock is in the data directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_run: Option<String>,
    /// What a member that joins would lack. Only read from the leader, while a member waits to join.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_gap: Option<etcd_files::contents::LogGap>,
    /// The voters in the data that a repair has set aside here. Only read if the cluster may have lost members.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_voters: Vec<crate::ListedMember>,
    /// The etcd manifests that were found elsewhere on the node, if the kubelet's directory has none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub moved_manifests: Vec<MovedManifest>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server: Option<ServerFacts>,
}

/// A line of a file on a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Display)]
#[display("line {line} of {path:?}")]
pub struct Place {
    pub path: String,
    pub line: usize,
}

/// The settings with which an RKE2 or k3s server would start next.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerFacts {
    pub is_provisioned_by_rancher: bool,
    /// The host in its `server` setting.
    pub join_host: Option<String>,
    pub quota_bytes: Option<u64>,
    pub quota_place: QuotaPlace,
}

/// Where a new quota takes effect.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum QuotaPlace {
    /// A file of our own, at this path.
    DropIn(String),
    /// This file is read after ours, and would override it.
    LaterFile(String),
    #[default]
    Flag,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostAddress {
    pub address: IpAddr,
    pub interface: String,
}

impl HostFacts {
    /// Whether a certificate is due for renewal, or names only addresses that the machine lacks.
    pub fn may_need_certificate(&self, now: jiff::Timestamp) -> bool {
        self.certificates.iter().any(|file| {
            let addresses = file.facts.ip_addresses.iter();
            let certified = addresses.flat_map(|it| it.parse::<IpAddr>());
            let certified = Vec::from_iter(certified.filter(|it| !it.is_loopback()));
            let mut host_addresses = self.addresses.iter();
            let matches_host = host_addresses.any(|it| certified.contains(&it.address));
            let can_compare = !certified.is_empty() && !self.addresses.is_empty();
            file.facts.needs_renewal(now) || (can_compare && !matches_host)
        })
    }
}

/// A certificate on disk. For private keys, only the path is recorded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateFile {
    pub role: CertificateRole,
    pub path: String,
    pub facts: CertificateFacts,
    /// When the file was written or moved into place. It is read only for a CA.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed_at: Option<jiff::Timestamp>,
    /// The files needed to reissue this certificate on the member's own node. `None` if `request` is `None`,
    /// or if the CA's key is not on this node or is known to be bad.
    pub signing: Option<SigningFiles>,
    /// The files needed to have another node sign this certificate. `None` if the CA is unknown, or if the
    /// file also holds a chain or a key, which a reissued file would lose.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<RequestFiles>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestFiles {
    /// The certificate's private key. `None` for a CA, whose certificate is signed again without a request.
    pub key: Option<String>,
    pub ca: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SigningFiles {
    pub key: String,
    pub ca: String,
    pub ca_key: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CertificateRole {
    Server,
    Peer,
    /// A client of etcd, such as the health check or the API server.
    Client,
    Ca,
    /// The API server's serving certificate. etcd does not use it, but it names the same address.
    ApiServer,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KubeletFacts {
    pub last_termination: Option<Termination>,
    /// Whether the pod's sandbox outlived the container of `last_termination`, as after a failed probe.
    pub has_kept_sandbox: bool,
    /// The kubelet's cgroup driver. `None` if it is unknown, or if the kubelet takes it from the runtime.
    pub kubelet_driver: Option<CgroupDriver>,
    pub runtime_driver: Option<CgroupDriver>,
    /// The ports of the liveness and startup probes.
    pub probe_ports: Vec<u16>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Display)]
#[serde(rename_all = "lowercase")]
#[display(rename_all = "kebab-case")]
pub enum CgroupDriver {
    Systemd,
    Cgroupfs,
}
