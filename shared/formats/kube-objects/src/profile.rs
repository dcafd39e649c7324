// SPDX-License-Identifier: Apache-2.0

//! What a backup shows of its Kubernetes cluster, and what an API server needs to read it.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io;
use std::path::Path;

use etcd_files::contents::visit_records;
use etcd_files::format::value_digest;
use serde::{Deserialize, Serialize};

use crate::token::ca_hashes;
use crate::wire::Message;
use crate::{BootstrapKey, DEFAULT_PREFIX, Node, ObjectKey, ResourceName, Sealing, pem};

/// The ConfigMaps in which kubeadm keeps a cluster's address and CA.
const SETTINGS: [(&str, &str); 3] = [
    ("kube-public", "cluster-info"),
    ("kube-system", "kube-proxy"),
    ("kube-system", "kubeadm-config"),
];
/// Each group keeps a sample, which may be large.
const MAX_GROUPS: usize = 10_000;

/// Takes a resource, a key and its encrypted value.
pub type Decryptor<'d> = &'d (dyn Fn(&ResourceName, &[u8], &[u8]) -> Option<Vec<u8>> + Sync);

/// A fact is missing if the backup lacks its object, or if that is encrypted.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Profile {
    pub prefix: String,
    /// The UID of the namespace kube-system.
    pub cluster_uid: Option<String>,
    /// The last renewal of a Lease, in Unix seconds. The components renew theirs every few seconds.
    pub last_written: Option<i64>,
    pub nodes: Vec<Node>,
    /// The image tags of the API servers.
    pub server_versions: BTreeSet<String>,
    pub ca_fingerprints: Vec<String>,
    /// The names by which a token of RKE2 or k3s can refer to that CA.
    pub ca_hashes: Vec<String>,
    /// Only RKE2 and k3s store these.
    pub bootstrap_keys: Vec<BootstrapKey>,
    pub service_range: Option<String>,
    /// The address of the Service `kubernetes`, which is the first in the range.
    pub service_address: Option<String>,
    /// The keys that signed the stored service-account tokens.
    pub token_key_ids: BTreeSet<String>,
    pub values: Vec<ValueGroup>,
    /// The data of kubeadm's ConfigMaps, which only a restore needs.
    #[serde(skip)]
    pub settings: BTreeMap<ObjectKey, BTreeMap<String, String>>,
    /// The workloads that are given the API server's host, because they cannot use its Service. Cilium is one.
    #[serde(skip)]
    pub fixed_api_hosts: BTreeMap<ObjectKey, String>,
    /// Whether it has [`Self::KUBELET_BINDING`].
    #[serde(skip)]
    pub has_kubelet_binding: bool,
}

/// The current values of one resource that are encrypted in one way.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ValueGroup {
    pub resource: ResourceName,
    /// `None` for plain values.
    pub sealing: Option<Sealing>,
    pub count: u64,
    /// The key and the encrypted value of the oldest and the newest, for a trial decryption.
    pub samples: Vec<(Vec<u8>, Vec<u8>)>,
}

impl Profile {
    /// The ClusterRoleBinding with which kubeadm lets the API server call the kubelets.
    pub const KUBELET_BINDING: &str = "kubeadm:apiserver-kubelet-client";

    /// Returns `None` for a database without Kubernetes objects.
    pub fn read(path: &Path, decrypt: Decryptor<'_>) -> io::Result<Option<Self>> {
        let (mut current, mut prefix) = (HashMap::new(), None::<String>);
        visit_records(path, &mut |revision, key, _| {
            let newest = current.entry(value_digest(key)).or_insert(revision);
            *newest = revision.max(*newest);
            if let Some(found) = ObjectKey::prefix_in(key)
                && prefix.as_ref().is_none_or(|it| {
                    it != DEFAULT_PREFIX && (found == DEFAULT_PREFIX || found.len() < it.len())
                })
            {
                prefix = Some(found.to_owned());
            }
        })?;
        let Some(prefix) = prefix else {
            return Ok(None);
        };
        let (mut profile, mut groups) = (
            Self {
                prefix,
                ..Self::default()
            },
            BTreeMap::<_, Tally>::new(),
        );
        visit_records(path, &mut |revision, key, value| {
            let value = value.filter(|_| current.get(&value_digest(key)) == Some(&revision));
            // An empty value is only a lock.
            if value.is_some_and(|it| !it.is_empty()) {
                profile.bootstrap_keys.extend(BootstrapKey::parse(key));
            }
            if let Some(value) = value
                && groups.len() <= MAX_GROUPS
                && let Some(object) = ObjectKey::parse(&profile.prefix, key)
            {
                let sealing = Sealing::of(value);
                profile.add(&object, value, || match sealing {
                    Some(_) => decrypt(&object.resource, key, value).unwrap_or_default(),
                    None => value.to_vec(),
                });
                let sample = sealing.is_some().then_some((key, value));
                groups
                    .entry((object.resource, sealing))
                    .or_default()
                    .add(revision, sample);
            }
        })?;
        if groups.len() > MAX_GROUPS {
            return Err(io::Error::other(format!(
                "it has more than {MAX_GROUPS} resources and keys"
            )));
        }
        for ((resource, sealing), tally) in groups {
            profile.values.push(ValueGroup {
                resource,
                sealing,
                count: tally.count,
                samples: tally.samples.into_values().collect(),
            });
        }
        profile
            .nodes
            .sort_by(|a, b| (!a.is_control_plane, &a.name).cmp(&(!b.is_control_plane, &b.name)));
        Ok(Some(profile))
    }

    /// The highest version of an API server or, if none is stored, of a kubelet, which is never newer.
    pub fn version(&self) -> Option<&str> {
        let kubelets = self.nodes.iter().map(|it| &it.kubelet_version);
        let known = kubelets
            .chain(&self.server_versions)
            .filter(|it| Self::minor_of(it).is_some());
        known
            .max_by_key(|it| Self::minor_of(it))
            .map(String::as_str)
    }

    /// Returns 34 for `v1.34.3`.
    pub fn minor_of(version: &str) -> Option<u32> {
        version.strip_prefix("v1.")?.split('.').next()?.parse().ok()
    }

    pub fn image_version(image: &str) -> Option<&str> {
        let (_, tag) = image.split('@').next()?.rsplit_once(':')?;
        Self::minor_of(tag).and(Some(tag))
    }

    /// For each key or KMS provider, what it encrypts.
    pub fn encrypted(&self) -> BTreeMap<&Sealing, Vec<&ValueGroup>> {
        let mut all = BTreeMap::<_, Vec<_>>::new();
        for group in &self.values {
            if let Some(sealing) = &group.sealing {
                all.entry(sealing).or_default().push(group);
            }
        }
        all
    }

    fn add(&mut self, key: &ObjectKey, stored: &[u8], plain: impl Fn() -> Vec<u8>) {
        let text_at = |path: &[u32]| {
            Some(Message::stored(&plain()).at(path).text().to_owned()).filter(|it| !it.is_empty())
        };
        let data = || {
            BTreeMap::from_iter(
                Message::stored(&plain())
                    .entries(2)
                    .map(|(name, text)| (name.to_owned(), text.to_owned())),
            )
        };
        match (
            key.resource.as_str(),
            key.namespace.as_deref().unwrap_or_default(),
            key.name.as_str(),
        ) {
            // metadata.uid
            ("namespaces", _, "kube-system") => self.cluster_uid = text_at(&[1, 5]),
            // spec.renewTime
            ("leases.coordination.k8s.io", ..) => {
                self.last_written = self
                    .last_written
                    .max(Message::stored(&plain()).at(&[2, 4, 1]).number())
            }
            ("clusterrolebindings.rbac.authorization.k8s.io", _, Self::KUBELET_BINDING) => {
                self.has_kubelet_binding = true
            }
            ("nodes", _, name) => self.nodes.push(Node::parse(name, stored, &plain())),
            (resource @ ("daemonsets.apps" | "deployments.apps"), ..) => {
                let (value, template) =
                    (plain(), if resource == "daemonsets.apps" { 2 } else { 3 });
                // spec.template.spec.containers.env
                let containers = Message::stored(&value).at(&[2, template, 2]).all(2);
                for (name, host) in containers.flat_map(|it| it.entries(7)) {
                    if name == "KUBERNETES_SERVICE_HOST" && !host.is_empty() {
                        self.fixed_api_hosts.insert(key.clone(), host.to_owned());
                    }
                }
            }
            // spec.containers.image
            ("pods", "kube-system", name) if name.starts_with("kube-apiserver-") => {
                let image = text_at(&[2, 2, 2])
                    .filter(|it| it.contains("kube-apiserver") || it.contains("kubernetes"));
                self.server_versions.extend(
                    image
                        .as_deref()
                        .and_then(Self::image_version)
                        .map(str::to_owned),
                );
            }
            // spec.cidrs
            ("servicecidrs.networking.k8s.io", _, "kubernetes") => {
                self.service_range = text_at(&[2, 1])
            }
            // spec.clusterIP
            ("services", "default", "kubernetes") => self.service_address = text_at(&[2, 3]),
            ("configmaps", "kube-system", "kube-root-ca.crt") => {
                let file = data().remove("ca.crt").unwrap_or_default();
                (self.ca_fingerprints, self.ca_hashes) =
                    (pem::fingerprints(&file), ca_hashes(&file));
            }
            ("configmaps", namespace, name) if SETTINGS.contains(&(namespace, name)) => {
                drop(self.settings.insert(key.clone(), data()))
            }
            ("secrets", ..)
                if text_at(&[3]).as_deref() == Some("kubernetes.io/service-account-token") =>
            {
                self.token_key_ids
                    .extend(data().get("token").and_then(|it| pem::key_id_of_token(it)));
            }
            _ => {}
        }
    }
}

impl ValueGroup {
    /// As in `secrets (412), configmaps (9)`.
    pub fn describe(groups: &[&Self]) -> String {
        let mut groups = groups.to_vec();
        groups.sort_by_key(|it| {
            (
                it.resource.as_str() != "secrets",
                std::cmp::Reverse(it.count),
            )
        });
        let mut parts = Vec::from_iter(
            groups
                .iter()
                .take(3)
                .map(|it| format!("{} ({})", it.resource, it.count)),
        );
        if groups.len() > parts.len() {
            parts.push(format!("and {} more", groups.len() - parts.len()));
        }
        parts.join(", ")
    }
}

#[derive(Default)]
struct Tally {
    count: u64,
    samples: BTreeMap<i64, (Vec<u8>, Vec<u8>)>,
}

impl Tally {
    fn add(&mut self, revision: i64, sample: Option<(&[u8], &[u8])>) {
        self.count += 1;
        self.samples
            .extend(sample.map(|(key, value)| (revision, (key.to_vec(), value.to_vec()))));
        if let [_, &middle, _] = Vec::from_iter(self.samples.keys())[..] {
            self.samples.remove(&middle);
        }
    }
}
