// SPDX-License-Identifier: Apache-2.0

//! Caches each cluster's members and nodes, so that they can be found while the API server is down.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use etcd_api::Endpoint;
use etcetera::BaseStrategy as _;
use jiff::Timestamp;
use kubernetes::CurrentContext;
use model::{ClusterId, ListedMember, Observation};
use net::{TlsMaterial, fingerprint};
use serde::{Deserialize, Serialize};

/// The last known names, URLs and ids of a cluster. It never contains a secret.
///
/// The API server fails when etcd does, so this may be the only record of where the members are during
/// an outage. No repair is planned from it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Topology {
    /// The version of the file format.
    pub schema: String,
    pub cluster_id: ClusterId,
    pub saved_at: Timestamp,
    /// The cluster's latest revision when this was saved.
    #[serde(default)]
    pub revision: i64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub term: Option<u64>,
    /// The UID of the namespace kube-system.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_uid: Option<String>,
    /// The lookup keys. See [`CacheKeys`].
    #[serde(default)]
    pub keys: BTreeSet<String>,
    pub members: Vec<ListedMember>,
    /// The name and address of each node.
    pub nodes: Vec<(String, String)>,
}

impl Topology {
    pub fn matches_context(&self, context: &CurrentContext) -> bool {
        self.keys.contains(&context_key(context))
    }

    /// Returns the names and addresses of the nodes, or of the members if no nodes are known.
    pub(crate) fn node_addresses(&self) -> Vec<(String, String)> {
        if !self.nodes.is_empty() {
            return self.nodes.clone();
        }
        let name_and_host = |member: &ListedMember| {
            let peer = Endpoint::parse(member.peer_urls.first()?, /* default_tls */ true).ok()?;
            Some((member.label(), peer.host))
        };
        self.members.iter().filter_map(name_and_host).collect()
    }

    pub fn endpoints(&self) -> Vec<Endpoint> {
        let urls = self.members.iter().filter_map(|m| m.client_urls.first());
        urls.filter_map(|url| Endpoint::parse(url, /* default_tls */ true).ok())
            .collect()
    }
}

const SCHEMA: &str = "kubectl-etcd/topology/v1";

/// Stands in for the CA in the keys of [`CacheKeys::or_addresses`].
const ONLY_ADDRESSES: &str = "http";

/// The lookup keys of a topology: its kubeconfig context and its endpoints.
///
/// A key must never lead to another cluster, so it includes the CA. Two sites with the same private
/// network can share context names, addresses and even the cluster id, which derives from addresses.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CacheKeys {
    context: Option<String>,
    /// The `host:port` of each endpoint from which the search for members starts (the seeds).
    endpoints: BTreeSet<String>,
    /// The fingerprint of etcd's CA, or else of the ssh destinations. Without it, endpoints are not used as keys.
    ca: Option<String>,
}

impl CacheKeys {
    /// Creates the keys of one run. Pass no `context` if the user named endpoints or engines, because
    /// those may belong to another cluster.
    pub fn new(context: Option<&CurrentContext>, seeds: &[Endpoint], tls: &TlsMaterial) -> Self {
        Self {
            context: context.map(context_key),
            endpoints: seeds.iter().filter_map(endpoint_key).collect(),
            ca: tls.ca_fingerprint(),
        }
    }

    /// Lets the ssh flags stand in for the CA of a cluster that has none.
    pub(super) fn reached_with(mut self, flags: &[String]) -> Self {
        let logins = flags.iter().filter(|it| it.starts_with("--ssh"));
        let logins = Vec::from_iter(logins.map(String::as_bytes));
        if self.ca.is_none() && !logins.is_empty() {
            self.ca = Some(fingerprint(&logins));
        }
        self
    }

    /// Lets the addresses that the user named be keys, if they are plain HTTP and nothing else names the cluster.
    pub(super) fn or_addresses(mut self, named: &[Endpoint]) -> Self {
        let is_unnamed = self.context.is_none() && self.ca.is_none();
        if is_unnamed && !self.endpoints.is_empty() && named.iter().all(|it| !it.tls) {
            self.ca = Some(ONLY_ADDRESSES.to_owned());
        }
        self
    }

    /// Whether a match may be another site's cluster. It is then compared, but its members are not contacted.
    pub(super) fn may_match_another_site(&self) -> bool {
        self.ca.as_deref() == Some(ONLY_ADDRESSES)
    }

    fn all(&self) -> BTreeSet<String> {
        let mut keys = BTreeSet::from_iter(self.context.clone());
        if let Some(ca) = &self.ca {
            let endpoints = self.endpoints.iter();
            keys.extend(endpoints.map(|endpoint| format!("{endpoint} {ca}")));
        }
        keys
    }

    /// Returns the cache file name, keyed by context, or else by cluster id and CA. A cluster with the
    /// same key is the same cluster or its successor, so it overwrites the file.
    fn file_name(&self, cluster: ClusterId) -> Option<String> {
        let identity = match (&self.context, &self.ca) {
            (Some(context), _) => context.clone(),
            (None, Some(ca)) => format!("{cluster} {ca}"),
            (None, None) => return None,
        };
        Some(format!("{}.json", fingerprint(&[identity.as_bytes()])))
    }
}

fn context_key(context: &CurrentContext) -> String {
    format!("context {} {}", context.name, context.fingerprint)
}

/// Returns `host:port`, except for loopback, where a forwarded port can lead to any cluster.
fn endpoint_key(endpoint: &Endpoint) -> Option<String> {
    let address = endpoint.host.parse::<std::net::IpAddr>();
    let is_loopback = endpoint.host == "localhost" || address.is_ok_and(|ip| ip.is_loopback());
    (!is_loopback).then(|| endpoint.authority())
}

fn read(file: &Path) -> Option<Topology> {
    let topology: Topology = serde_json::from_str(&fs::read_to_string(file).ok()?).ok()?;
    (topology.schema == SCHEMA).then_some(topology)
}

/// A directory with one topology file for each cluster.
#[derive(Clone, Debug)]
pub struct TopologyCache {
    directory: PathBuf,
}

impl TopologyCache {
    /// Uses `$XDG_CACHE_HOME/kubectl-etcd/topology`.
    pub fn in_home() -> Option<Self> {
        let base = etcetera::choose_base_strategy().ok()?;
        let directory = base.cache_dir().join("kubectl-etcd/topology");
        Some(Self::in_directory(&directory))
    }

    pub fn in_directory(directory: &Path) -> Self {
        Self {
            directory: directory.to_owned(),
        }
    }

    /// Returns the context's topology, or else the newest that matches a key, so that a failed member's
    /// endpoint still leads to the others. Unreadable files are skipped, because this is only a cache.
    pub fn find(&self, keys: &CacheKeys) -> Option<Topology> {
        // Try the context's own file first, so that a check of many contexts does not read all
        // files for each. That file's name does not depend on the cluster id, so any id will do.
        if keys.context.is_some()
            && let Some(file) = keys.file_name(ClusterId::default())
            && let Some(topology) = read(&self.directory.join(file))
        {
            return Some(topology);
        }
        let keys = keys.all();
        let mut matching = self.all();
        matching.retain(|topology| !topology.keys.is_disjoint(&keys));
        matching
            .into_iter()
            .max_by_key(|topology| topology.saved_at)
    }

    pub fn all(&self) -> Vec<Topology> {
        self.files().map(|(_, topology)| topology).collect()
    }

    /// Every file that [`find`](Self::find) could return for `keys`.
    pub(crate) fn files_for(&self, keys: &CacheKeys) -> Vec<String> {
        let keys = keys.all();
        let matching = self.files().filter(|(_, it)| !it.keys.is_disjoint(&keys));
        matching
            .map(|(path, _)| path.display().to_string())
            .collect()
    }

    fn files(&self) -> impl Iterator<Item = (PathBuf, Topology)> {
        let entries = fs::read_dir(&self.directory)
            .into_iter()
            .flatten()
            .flatten();
        entries.filter_map(|entry| Some((entry.path(), read(&entry.path())?)))
    }

    /// Updates the user's cache, unless the observed list may mislead a later command.
    pub fn remember(observation: &Observation, keys: &CacheKeys) {
        // Cache only a member list that a quorum confirmed, and not the incomplete list during a recovery. Keep
        // the cached list if a cluster without its history now answers at its addresses.
        if observation.has_current_list()
            && observation.cluster_id != Some(ClusterId(0))
            && observation.unfinished_recovery().is_none()
            && observation.access.replaced_cluster_note().is_none()
            && let Some(cache) = Self::in_home()
        {
            // No command needs the cache to succeed.
            let _ = cache.save(observation, keys);
        }
    }

    /// Saves the observed topology if `keys` has a context or a CA.
    fn save(&self, observation: &Observation, keys: &CacheKeys) -> std::io::Result<()> {
        let Some(cluster_id) = observation.cluster_id else {
            return Ok(());
        };
        let members: Vec<ListedMember> = observation.listed().map(|(l, _)| l.clone()).collect();
        let Some(file) = keys.file_name(cluster_id).filter(|_| !members.is_empty()) else {
            return Ok(());
        };
        // A later run may start from any member, so every member's endpoint becomes a key.
        let mut keys = keys.clone();
        let urls = members.iter().flat_map(|member| &member.client_urls);
        let member_keys = urls
            .filter_map(|url| endpoint_key(&Endpoint::parse(url, /* default_tls */ true).ok()?));
        keys.endpoints.extend(member_keys);
        // Save the Kubernetes nodes only if a member runs on one. Otherwise they belong to another cluster.
        let is_on_nodes = observation.members.iter().any(|m| m.node.is_some());
        let kubernetes = observation.kubernetes.iter().filter(|_| is_on_nodes);
        let nodes = kubernetes.flat_map(|k| &k.nodes);
        let progress = observation.confirmed_progress();
        // A quick check does not read the UID. A restore of another cluster's backup changes the cluster's id.
        let earlier_uid = || {
            let earlier = read(&self.directory.join(&file));
            earlier
                .filter(|it| it.cluster_id == cluster_id)?
                .cluster_uid
        };
        let topology = Topology {
            schema: SCHEMA.to_owned(),
            cluster_id,
            saved_at: observation.taken_at,
            revision: progress.map_or(0, |it| it.revision),
            term: progress.map(|it| it.raft_term),
            cluster_uid: observation
                .cluster_uid()
                .map(str::to_owned)
                .or_else(earlier_uid),
            keys: keys.all(),
            members,
            nodes: nodes
                .filter_map(|n| Some((n.name.clone(), n.addresses.first()?.clone())))
                .collect(),
        };
        fs::create_dir_all(&self.directory)?;
        // The rename is atomic, so concurrent runs never leave a partial file.
        let pid = std::process::id();
        let temporary = self.directory.join(format!(".{file}.{pid}"));
        fs::write(&temporary, serde_json::to_string_pretty(&topology)?)?;
        fs::rename(&temporary, self.directory.join(file))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::{AccessReport, ListSource, MemberObservation, OBSERVATION_SCHEMA, Via};
    use net::Pem;

    /// Returns an observation of a one-member cluster at this address.
    fn observation_at(id: u64, address: &str) -> Observation {
        let listed = ListedMember {
            client_urls: vec![format!("https://{address}:2379")],
            ..ListedMember::default()
        };
        Observation {
            schema: OBSERVATION_SCHEMA.to_owned(),
            taken_at: Timestamp::now(),
            access: AccessReport::new(Via::Endpoints, String::new()),
            cluster_id: Some(ClusterId(id)),
            list_source: ListSource::default(),
            members: vec![MemberObservation {
                listed: Some(listed),
                ..MemberObservation::default()
            }],
            hash_revision: None,
            contents: None,
            unfinished_runs: Vec::new(),
            kubernetes: None,
            manifest_folders: Vec::new(),
        }
    }

    /// Returns a context that differs from the others only in its fingerprint.
    fn context(site: &str) -> CurrentContext {
        CurrentContext {
            name: "kubernetes-admin@kubernetes".to_owned(),
            fingerprint: site.to_owned(),
            server: String::new(),
            ca: None,
        }
    }

    fn tls(ca: &str) -> TlsMaterial {
        let text = format!("-----BEGIN CERTIFICATE-----\n{ca}\n-----END CERTIFICATE-----\n");
        TlsMaterial {
            ca: Some(Pem {
                origin: String::new(),
                text: text.into_bytes(),
            }),
            ..TlsMaterial::default()
        }
    }

    fn by_endpoint(url: &str, tls: &TlsMaterial) -> CacheKeys {
        CacheKeys::new(None, &[Endpoint::parse(url, true).unwrap()], tls)
    }

    /// Returns the first host of the matching cluster, which identifies it in these tests.
    fn cached_host(cache: &TopologyCache, keys: &CacheKeys) -> Option<String> {
        let topology = cache.find(keys)?;
        Some(topology.endpoints()[0].host.clone())
    }

    #[test]
    fn a_cluster_is_found_by_its_context_or_any_member_endpoint() {
        let directory = tempfile::tempdir().unwrap();
        let cache = TopologyCache::in_directory(directory.path());
        let own = CacheKeys::new(Some(&context("a")), &[], &tls("AAAA"));
        cache.save(&observation_at(1, "10.0.0.1"), &own).unwrap();
        assert_eq!(cached_host(&cache, &own).as_deref(), Some("10.0.0.1"));
        // The context is enough before any certificate is known.
        let early = CacheKeys::new(Some(&context("a")), &[], &TlsMaterial::default());
        assert_eq!(cached_host(&cache, &early).as_deref(), Some("10.0.0.1"));
        let member = by_endpoint("10.0.0.1", &tls("AAAA"));
        assert_eq!(cached_host(&cache, &member).as_deref(), Some("10.0.0.1"));
        let text = fs::read_dir(directory.path())
            .unwrap()
            .flatten()
            .next()
            .unwrap();
        let text = fs::read_to_string(text.path()).unwrap();
        assert!(!text.contains("BEGIN"), "{text}");
    }

    #[test]
    fn two_sites_with_the_same_names_addresses_and_ids_stay_apart() {
        let directory = tempfile::tempdir().unwrap();
        let cache = TopologyCache::in_directory(directory.path());
        // Only the second members differ: the first one's address makes the same cluster id.
        for (site, ca, address) in [("a", "AAAA", "10.0.0.2"), ("b", "BBBB", "10.0.0.3")] {
            let first = Endpoint::parse("10.0.0.1", true).unwrap();
            let keys = CacheKeys::new(Some(&context(site)), &[first], &tls(ca));
            cache.save(&observation_at(1, address), &keys).unwrap();
        }
        let host_by_context =
            |site: &str| cached_host(&cache, &CacheKeys::new(Some(&context(site)), &[], &tls("")));
        assert_eq!(host_by_context("a").as_deref(), Some("10.0.0.2"));
        assert_eq!(host_by_context("b").as_deref(), Some("10.0.0.3"));
        assert_eq!(host_by_context("c"), None);
        let host_by_ca = |tls: &TlsMaterial| cached_host(&cache, &by_endpoint("10.0.0.1", tls));
        assert_eq!(host_by_ca(&tls("AAAA")).as_deref(), Some("10.0.0.2"));
        assert_eq!(host_by_ca(&tls("BBBB")).as_deref(), Some("10.0.0.3"));
        // Without a matching CA, the site is unknown.
        let unverified = TlsMaterial {
            insecure: true,
            ..tls("AAAA")
        };
        for tls in [tls("CCCC"), unverified, TlsMaterial::default()] {
            assert_eq!(host_by_ca(&tls), None);
        }
    }

    #[test]
    fn other_ports_and_loopback_endpoints_do_not_match() {
        let directory = tempfile::tempdir().unwrap();
        let cache = TopologyCache::in_directory(directory.path());
        let forwarded = by_endpoint("https://127.0.0.1:2379", &tls("AAAA"));
        cache
            .save(&observation_at(1, "10.0.0.1"), &forwarded)
            .unwrap();
        assert_eq!(cached_host(&cache, &forwarded), None);
        let events = by_endpoint("https://10.0.0.1:2381", &tls("AAAA"));
        assert_eq!(cached_host(&cache, &events), None);
        let own = by_endpoint("https://10.0.0.1:2379", &tls("AAAA"));
        assert!(cached_host(&cache, &own).is_some());
    }

    #[test]
    fn a_new_cluster_replaces_the_entry_of_its_context() {
        let directory = tempfile::tempdir().unwrap();
        let cache = TopologyCache::in_directory(directory.path());
        let by_context = CacheKeys::new(Some(&context("a")), &[], &tls("AAAA"));
        cache
            .save(&observation_at(1, "10.0.0.1"), &by_context)
            .unwrap();
        cache
            .save(&observation_at(2, "10.0.0.9"), &by_context)
            .unwrap();
        // Saving the old cluster under its endpoint does not overwrite the entry of the context.
        let old = by_endpoint("10.0.0.1", &tls("AAAA"));
        cache.save(&observation_at(1, "10.0.0.1"), &old).unwrap();
        assert_eq!(
            cached_host(&cache, &by_context).as_deref(),
            Some("10.0.0.9")
        );
        assert_eq!(cached_host(&cache, &old).as_deref(), Some("10.0.0.1"));
    }
}
