// SPDX-License-Identifier: Apache-2.0

//! What a backup of Kubernetes is, and what a cluster needs to use it. It holds no value of any object.

use base::human::{human_age, human_time};
use jiff::Timestamp;
use kube_objects::{Node, Profile, ResourceName, Sealing, ValueGroup};
use serde::Serialize;

const SHOWN_NODES: usize = 8;

#[derive(Serialize)]
pub struct BackupFacts<'a> {
    last_written: Option<Timestamp>,
    kubernetes_version: Option<&'a str>,
    nodes: &'a [Node],
    ca_fingerprints: &'a [String],
    service_range: Option<&'a str>,
    encryption: Vec<Encrypted<'a>>,
    /// Whether it is a backup of RKE2 or k3s, which has its CAs and keys.
    needs_server_token: bool,
    #[serde(skip)]
    profile: &'a Profile,
}

#[derive(Serialize)]
struct Encrypted<'a> {
    resource: &'a ResourceName,
    #[serde(flatten)]
    sealing: &'a Sealing,
    count: u64,
}

impl<'a> BackupFacts<'a> {
    pub fn new(profile: &'a Profile) -> Self {
        let encrypted = |it: &'a ValueGroup| {
            Some(Encrypted {
                resource: &it.resource,
                sealing: it.sealing.as_ref()?,
                count: it.count,
            })
        };
        Self {
            last_written: profile
                .last_written
                .and_then(|it| Timestamp::from_second(it).ok()),
            kubernetes_version: profile.version(),
            nodes: &profile.nodes,
            ca_fingerprints: &profile.ca_fingerprints,
            service_range: profile.service_range.as_deref(),
            encryption: profile.values.iter().filter_map(encrypted).collect(),
            needs_server_token: !profile.bootstrap_keys.is_empty(),
            profile,
        }
    }

    pub fn last_written(&self) -> String {
        self.last_written
            .map_or("at an unknown time".to_owned(), |it| {
                format!("{} ({} ago)", human_time(it), human_age(it))
            })
    }

    pub fn nodes(&self) -> String {
        let mut names = Vec::from_iter(
            self.nodes
                .iter()
                .take(SHOWN_NODES)
                .map(|it| it.name.clone()),
        );
        if self.nodes.len() > SHOWN_NODES {
            names.push(format!("and {} more", self.nodes.len() - SHOWN_NODES));
        }
        if names.is_empty() {
            "none".to_owned()
        } else {
            names.join(", ")
        }
    }

    pub(crate) fn lines(&self) -> Vec<String> {
        let unknown = "unknown, because its object is missing or encrypted";
        let mut lines = vec![
            format!("last written {}", self.last_written()),
            format!(
                "Kubernetes version: {}",
                self.kubernetes_version.unwrap_or(unknown)
            ),
            format!("nodes: {}", self.nodes()),
        ];
        lines.extend(self.service_range.map(|it| format!("service range: {it}")));
        lines.extend(
            self.ca_fingerprints
                .iter()
                .map(|it| format!("CA (SHA-256): {it}")),
        );
        if self.ca_fingerprints.is_empty() {
            lines.push(format!("CA: {unknown}"));
        }
        if self.needs_server_token {
            lines.push("needs the server token of its RKE2 or k3s cluster, which decrypts the CAs and keys in it".to_owned());
        }
        let verb = if self.needs_server_token {
            "uses"
        } else {
            "needs"
        };
        for (sealing, groups) in self.profile.encrypted() {
            lines.push(format!(
                "{verb} {sealing} for {}",
                ValueGroup::describe(&groups)
            ));
        }
        if self.encryption.is_empty() && !self.needs_server_token {
            lines.push("needs no encryption key".to_owned());
        }
        lines
    }
}
