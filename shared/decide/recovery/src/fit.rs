// SPDX-License-Identifier: Apache-2.0

//! Decides whether a cluster's API servers could use a backup. A restore and `preflight` both ask here.

mod rancher;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::IpAddr;

use kube_objects::{EncryptionConfig, Node, Profile, Sealing, Undecryptable, ValueGroup};
use serde::Serialize;

pub use self::rancher::{Server, Token, TokenUse};
use crate::nodes::is_outside;

/// The settings of one API server. An empty list means that its file was not read.
#[derive(Clone, Default)]
pub struct ApiServer {
    pub node: String,
    /// Its manifest, or a phrase for its command line.
    pub definition: String,
    pub version: Option<String>,
    pub prefix: String,
    pub encryption: Encryption,
    pub ca_fingerprints: Vec<String>,
    pub token_key_ids: Vec<String>,
    pub service_range: Option<String>,
    pub pod_range: PodRange,
    /// Set on RKE2 and k3s, whose restore replaces the CAs and the keys with those in the backup.
    pub server: Option<Server>,
}

/// The range from which the controller manager on the API server's node gives each Node its own.
#[derive(Clone, Default)]
pub enum PodRange {
    #[default]
    Unknown,
    Unused,
    Of(String),
}

#[derive(Clone, Default)]
pub enum Encryption {
    #[default]
    Off,
    File {
        path: String,
        config: EncryptionConfig,
    },
    /// The API server could not start with this file.
    Invalid {
        path: String,
        reason: String,
    },
    Unread {
        path: String,
        reason: String,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Aspect {
    ApiServers,
    Version,
    Prefix,
    Encryption,
    Ca,
    ServiceAccountKey,
    ServiceRange,
    PodRange,
    ServerToken,
}

/// From the best to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    Matches,
    NotChecked,
    /// The cluster starts, but something in it breaks.
    Differs,
    Unreadable,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Check {
    pub aspect: Aspect,
    pub outcome: Outcome,
    /// Empty if it applies to every node and there is nothing to correct.
    pub nodes: Vec<String>,
    pub detail: String,
    /// What to correct, if the backup is unreadable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remedy: Option<String>,
}

impl Aspect {
    pub fn label(self) -> &'static str {
        match self {
            Self::ApiServers => "API servers",
            Self::Version => "Kubernetes version",
            Self::Prefix => "key prefix",
            Self::Encryption => "encryption",
            Self::Ca => "cluster CA",
            Self::ServiceAccountKey => "service-account key",
            Self::ServiceRange => "service range",
            Self::PodRange => "pod range",
            Self::ServerToken => "server token",
        }
    }

    pub fn check(self, outcome: Outcome, detail: impl Into<String>) -> Check {
        Check {
            aspect: self,
            outcome,
            nodes: Vec::new(),
            detail: detail.into(),
            remedy: None,
        }
    }

    fn unreadable(self, detail: String, remedy: String) -> Check {
        Check {
            remedy: Some(remedy),
            ..self.check(Outcome::Unreadable, detail)
        }
    }
}

impl Check {
    pub fn text(&self) -> String {
        let mut text = match self.outcome {
            Outcome::Matches => "matches",
            Outcome::NotChecked => "not checked",
            Outcome::Differs => "differs",
            Outcome::Unreadable => "does not fit",
        }
        .to_owned();
        if !self.nodes.is_empty() {
            text += &format!(" on {}", self.nodes.join(", "));
        }
        if !self.detail.is_empty() {
            text += &format!(": {}", self.detail);
        }
        base::terminal::printable(&text)
    }
}

/// `unread` names the members beside which no API server was found.
pub fn compare(backup: &Profile, servers: &[ApiServer], unread: &[String]) -> Vec<Check> {
    let mut checks: Vec<Check> = Vec::new();
    if servers.is_empty() || !unread.is_empty() {
        let keys = String::from_iter(backup.encrypted().keys().map(|it| format!(", and {it}")));
        let version = backup.version().unwrap_or("of the backup's version");
        let detail = format!(
            "no settings were found or reached. Each API server needs Kubernetes {version}{keys}"
        );
        checks.push(Check {
            nodes: unread.to_vec(),
            ..Aspect::ApiServers.check(Outcome::NotChecked, detail)
        });
    }
    for server in servers {
        let mut found = match &server.server {
            Some(own) => own.compare(backup, &server.definition),
            None => [
                encryption(backup, server),
                vec![ca(backup, server), token_key(backup, server)],
            ]
            .concat(),
        };
        found.extend([version(backup, server), service_range(backup, server)]);
        if server.prefix.trim_matches('/') != backup.prefix.trim_matches('/') {
            found.push(Aspect::Prefix.unreadable(
                format!(
                    "the objects are below {:?}, but the API server looks below {:?}",
                    backup.prefix, server.prefix
                ),
                format!(
                    "Set `--etcd-prefix` to {:?} in {}.",
                    backup.prefix, server.definition
                ),
            ));
        }
        for check in found {
            let is_same = |it: &&mut Check| {
                Check {
                    nodes: Vec::new(),
                    ..(**it).clone()
                } == check
            };
            match checks.iter_mut().find(is_same) {
                Some(known) => base::list::add_new(&mut known.nodes, [server.node.clone()]),
                None => checks.push(Check {
                    nodes: vec![server.node.clone()],
                    ..check
                }),
            }
        }
    }
    for check in &mut checks {
        if check.remedy.is_none() && unread.is_empty() && check.nodes.len() == servers.len() {
            check.nodes.clear();
        }
    }
    if !servers.is_empty() && backup.nodes.iter().any(|it| !it.pod_ranges.is_empty()) {
        checks.push(pod_range(backup, servers));
    }
    checks.sort_by_key(|it| it.aspect);
    checks
}

fn version(backup: &Profile, server: &ApiServer) -> Check {
    let aspect = Aspect::Version;
    let Some(stored) = backup.version() else {
        return aspect.check(Outcome::NotChecked, "the backup shows no version");
    };
    let running = server.version.as_deref().unwrap_or_default();
    let Some((old, new)) = Profile::minor_of(stored).zip(Profile::minor_of(running)) else {
        return aspect.check(
            Outcome::NotChecked,
            format!("the backup is from {stored}, and the API server's version is unknown"),
        );
    };
    let both = format!("the backup is from {stored}, and the API server is {running}");
    // During an upgrade, the API servers of two releases share the data.
    let ran_there = backup
        .server_versions
        .iter()
        .any(|it| Profile::minor_of(it) == Some(new));
    if new < old && !ran_there {
        aspect.unreadable(
            format!("{both}, which may not read its objects"),
            format!(
                "Install Kubernetes {stored}, which changes {}.",
                server.definition
            ),
        )
    } else if new.saturating_sub(old) > 1 {
        aspect.check(
            Outcome::Differs,
            format!("{both}. Objects in API versions that were removed since cannot be read"),
        )
    } else {
        aspect.check(
            Outcome::Matches,
            if stored == running {
                stored.to_owned()
            } else {
                both
            },
        )
    }
}

fn encryption(backup: &Profile, server: &ApiServer) -> Vec<Check> {
    let aspect = Aspect::Encryption;
    let (path, config) = match &server.encryption {
        Encryption::Off => (None, &EncryptionConfig::default()),
        Encryption::File { path, config } => (Some(path), config),
        Encryption::Unread { path, reason } => {
            return vec![aspect.check(
                Outcome::NotChecked,
                format!("{path} was not read ({reason})"),
            )];
        }
        Encryption::Invalid { path, reason } => {
            return vec![aspect.unreadable(
                format!("{path} cannot be used: {reason}"),
                format!("Correct {path}."),
            )];
        }
    };
    let mut failed = BTreeMap::<(Option<&Sealing>, Undecryptable), Vec<&ValueGroup>>::new();
    for group in &backup.values {
        let plain = [(Vec::new(), Vec::new())];
        let samples = if group.sealing.is_some() {
            &group.samples[..]
        } else {
            &plain
        };
        if let Some(problem) = samples
            .iter()
            .find_map(|(key, value)| config.decrypt(&group.resource, key, value).err())
        {
            failed
                .entry((group.sealing.as_ref(), problem))
                .or_default()
                .push(group);
        }
    }
    if failed.is_empty() {
        let keys = Vec::from_iter(backup.encrypted().keys().map(ToString::to_string)).join(" and ");
        let detail = if keys.is_empty() {
            "the backup has no encrypted values".to_owned()
        } else {
            format!("values were decrypted with {keys}")
        };
        return vec![aspect.check(Outcome::Matches, detail)];
    }
    let mut checks = Vec::new();
    for ((sealing, problem), groups) in failed {
        let values = ValueGroup::describe(&groups);
        let needed = sealing.map_or(
            "the provider `identity`, because they are not encrypted".to_owned(),
            ToString::to_string,
        );
        checks.push(match (problem, path) {
            (Undecryptable::Kms, _) => aspect.check(Outcome::NotChecked, format!("{values} need {needed}. It is configured, but only its plugin can decrypt")),
            (_, None) => aspect.unreadable(
                format!("{values} need {needed}, and the API server has no encryption configuration"),
                format!("Copy the old cluster's EncryptionConfiguration to the node, and name it with `--encryption-provider-config` in {}.", server.definition),
            ),
            (Undecryptable::NoProvider, Some(path)) => aspect.unreadable(
                format!("{values} need {needed}"),
                format!("Add it for these resources in {path}, and restart the API server."),
            ),
            (Undecryptable::WrongKey, Some(path)) => aspect.unreadable(
                format!("{values} need {needed}, and the key of that name does not decrypt them"),
                format!("Replace the key of that name in {path} with the backup's, and restart the API server. That makes this cluster's own encrypted values unreadable. If you still need them, first rotate them to a key with another name."),
            ),
        });
    }
    checks
}

fn ca(backup: &Profile, server: &ApiServer) -> Check {
    if backup.ca_fingerprints.is_empty() || server.ca_fingerprints.is_empty() {
        Aspect::Ca.check(Outcome::NotChecked, "one of the certificates was not found")
    } else if backup
        .ca_fingerprints
        .iter()
        .any(|it| server.ca_fingerprints.contains(it))
    {
        Aspect::Ca.check(Outcome::Matches, "")
    } else {
        Aspect::Ca.check(
            Outcome::Differs,
            "old kubeconfigs stop working, and the old nodes must join again",
        )
    }
}

fn token_key(backup: &Profile, server: &ApiServer) -> Check {
    let aspect = Aspect::ServiceAccountKey;
    if backup.token_key_ids.is_empty() {
        aspect.check(Outcome::NotChecked, "no token is stored, or the Secrets were not decrypted, as in a file on a node. With another key, pods that kept running need a restart")
    } else if server.token_key_ids.is_empty() {
        aspect.check(Outcome::NotChecked, "no public key was found")
    } else if backup
        .token_key_ids
        .iter()
        .all(|it| server.token_key_ids.contains(it))
    {
        aspect.check(Outcome::Matches, "")
    } else {
        aspect.check(Outcome::Differs, "stored tokens will be rejected, so create their Secrets again, and restart pods that kept running")
    }
}

fn service_range(backup: &Profile, server: &ApiServer) -> Check {
    let aspect = Aspect::ServiceRange;
    let range = server
        .service_range
        .as_deref()
        .and_then(|it| it.split(',').next());
    let (Some(range), Some(stored)) = (
        range,
        backup
            .service_range
            .as_ref()
            .or(backup.service_address.as_ref()),
    ) else {
        return aspect.check(Outcome::NotChecked, "one of the ranges was not found");
    };
    let number = |text: &str| match text.split('/').next()?.parse().ok()? {
        IpAddr::V4(address) => Some(u128::from(address.to_bits())),
        IpAddr::V6(address) => Some(address.to_bits()),
    };
    if stored == range {
        aspect.check(Outcome::Matches, range)
    } else if backup.service_range.is_none()
        && number(stored) == number(range).and_then(|it| it.checked_add(1))
    {
        aspect.check(
            Outcome::Matches,
            format!("both begin with {stored}, but the backup's size is unknown"),
        )
    } else {
        aspect.check(Outcome::Differs, format!(
            "the backup has {stored}, and the API server {range}. Services keep their addresses, so pods may reach neither the API server nor DNS. Install the cluster with the old range"
        ))
    }
}

/// The Nodes of the backup whose pod range keeps a controller manager from starting (`range_allocator.go`).
pub fn outside_pod_range<'a>(backup: &'a Profile, servers: &[ApiServer]) -> Vec<&'a str> {
    let is_rejected = |node: &&Node| {
        servers
            .iter()
            .any(|it| matches!(&it.pod_range, PodRange::Of(range) if is_outside(node, range)))
    };
    Vec::from_iter(
        backup
            .nodes
            .iter()
            .filter(is_rejected)
            .map(|it| it.name.as_str()),
    )
}

fn pod_range(backup: &Profile, servers: &[ApiServer]) -> Check {
    let aspect = Aspect::PodRange;
    let range = servers.iter().find_map(|it| match &it.pod_range {
        PodRange::Of(range) => Some(range.as_str()),
        _ => None,
    });
    let outside = outside_pod_range(backup, servers);
    if servers
        .iter()
        .all(|it| matches!(it.pod_range, PodRange::Unknown))
    {
        aspect.check(Outcome::NotChecked, "no controller manager was found")
    } else if let (Some(range), Some(first)) = (range, outside.first()) {
        let count = base::human::pluralize(outside.len() as u64, "Node");
        aspect.check(Outcome::Differs, format!(
            "{range} does not cover {count} of the backup, such as {first}. The controller manager exits until those are deleted, and the network plugin keeps the old range. Install the cluster with the old range"
        ))
    } else {
        aspect.check(Outcome::Matches, range.unwrap_or_default())
    }
}
