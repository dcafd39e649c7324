// SPDX-License-Identifier: Apache-2.0

//! Runs the probes of all members, and assembles their results into an `Observation`. `Collector::run`
//! follows member lists and processes to new endpoints, and hashes each cluster at one revision. `observe`
//! then chooses one member list, matches the results to its members, and adds the follow-up measurements.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;

use base::error::ShownError;
use etcd_api::Endpoint;
use etcd_api::config::endpoints_from_config;
use futures_util::future::{OptionFuture, join_all};
use jiff::Timestamp;
use model::{
    ClusterId, HashKv, KubernetesObservation, ListedMember, MemberObservation, OBSERVATION_SCHEMA,
    Observation, Probe, ProbeErrorKind, ProcessObservation, Via,
};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::assign::{PeerTls, assign, endpoints_by_member};
use super::hash_revision::{LATEST, lowest_revisions, most_common, with_several_compactions};
use super::http_listener::HttpListeners;
use super::process_match::peer_endpoints;
use super::recheck;
use super::reference_list::{self, ReferenceList};
use super::{
    EndpointProbes, GrpcSummary, Prober, SampleCache, lost_history, named, neighbours, peer_traffic,
};
use crate::access::nodes::message_with_source;
use crate::access::{Access, ExpectedCluster, SourceResult};

/// How long to wait for more answers after the first before choosing the revision for HashKV. A
/// member that answers later is asked for the same revision.
const HASH_REVISION_WAIT: Duration = Duration::from_millis(80);

/// How often the members are asked for their latest hashes until they answer for the same revision.
const LATEST_HASH_ROUNDS: u8 = 4;

#[derive(Clone, Debug, Default)]
pub struct ObserveOptions {
    /// Whether to skip HashKV and the check of the files, which read whole databases. `--watch` skips them.
    pub without_hash: bool,
    /// The size up to which a database is copied to this machine if it cannot be checked where it is.
    pub copy_bytes: Option<u64>,
    /// If set, signs of slowness start a measurement: a few seconds of sampling the metrics, read times and
    /// node load. The `Notify` is signalled when a measurement begins.
    pub investigate: Option<Arc<tokio::sync::Notify>>,
    /// Forces a measurement of this length, even without signs of slowness.
    pub sample: Option<Duration>,
    /// The metrics that the previous health check saved.
    pub samples: Option<SampleCache>,
    /// Whether to probe only the known members and those they list, ignoring the processes' flags.
    pub only_known: bool,
    /// The members of an earlier observation. Their peer ports are probed without waiting for a member list.
    pub earlier_members: Vec<ListedMember>,
}

enum TaskResult {
    EndpointProbes(Box<EndpointProbes>),
    Peer(PeerTls),
    Hash(Endpoint, Probe<HashKv>),
    ClusterUid(Endpoint, Option<String>),
}

/// Probes all members concurrently and combines the results. Each call has its own timeout, and each
/// new endpoint is probed as soon as it is found, so a failed member delays no other.
pub async fn observe(access: Access, options: &ObserveOptions) -> Result<Observation, ShownError> {
    let settings = Arc::clone(&access.settings);
    let mut collector = Collector::new(&access, options)?;
    for member in &options.earlier_members {
        collector.probe_peer_ports(member);
    }
    let mut expected = access.expected.clone();
    let (mut report, cache_keys) = (access.report.clone(), access.cache_keys.clone());
    // The endpoints that the user named select the target cluster.
    let target = match report.via {
        Via::Endpoints => access.seeds.clone(),
        _ => expected.named.endpoints.clone(),
    };
    let manifest_folders = access.manifest_folders.clone();
    let stall = Box::pin(settings.nodes.wait_for_stall(
        settings.dial_timeout.min(settings.command_timeout) * 3 / 4,
        settings.is_repair,
    ));
    let has_stalled =
        match futures_util::future::select(Box::pin(collector.run(access)), stall).await {
            futures_util::future::Either::Left(_) => false,
            futures_util::future::Either::Right(((), run)) => {
                run.await;
                true
            }
        };
    if has_stalled && collector.has_timeout() {
        return Err(ShownError::unknown("an ssh connection stalled, so the state of the members is unknown").with_hint("check your network connection, and try again. If it is only slow, raise `--dial-timeout`"));
    }
    settings.nodes.check_connections()?;
    neighbours::reject_separate_servers(&collector.processes)?;

    if !settings.nodes.has_plain_routes() {
        neighbours::reject_lookalikes(&collector.probes)?;
    }
    if !settings.include_other_clusters {
        let (processes, probes) = (&mut collector.processes, &mut collector.probes);
        let note =
            neighbours::exclude_other_clusters(&target, &expected.members, processes, probes);
        collector.notes.extend(note);
    }
    let list = collector.choose_member_list(&expected).await;

    // The silence of a container's published port is reported as that of its member.
    expected
        .named
        .endpoints
        .retain(|it| !settings.nodes.containers.is_alias(it));
    let named_but_unresponsive: Vec<Endpoint> = collector
        .probes
        .iter()
        .filter(|probes| probes.header().is_none())
        .map(|probes| probes.endpoint.clone())
        .filter(|endpoint| expected.named.endpoints.contains(endpoint))
        .collect();
    let mut members = assign(
        &list,
        collector.probes,
        collector.processes,
        &collector.peer_handshakes,
        collector.kubernetes.as_ref(),
        &expected.named.endpoints,
    );
    let notes = named::unresponsive_url_notes(&named_but_unresponsive, &members);
    collector.notes.extend(notes);
    // Add the nodes that the user named and that match no member. If no member answered, the nodes cannot be
    // matched, and their failures appear only in the notes.
    if members.iter().any(MemberObservation::answered) {
        members.extend(named::unmatched_nodes(
            &expected.named.nodes,
            &members,
            &collector.without_process,
            report.distribution,
        ));
    }
    let distribution_from_api = || collector.kubernetes.as_ref()?.etcd.as_ref()?.distribution;
    let listeners = HttpListeners {
        prober: &collector.prober,
        nodes: &settings.nodes,
        via: report.via,
        distribution: report.distribution.or_else(distribution_from_api),
    };
    let each_member = members.iter_mut();
    join_all(each_member.map(|member| listeners.retry_on_other_listeners(member))).await;
    peer_traffic::measure(&listeners, &mut members).await;
    for member in &mut members {
        let mut hashes = collector.hashes.iter();
        if let Some((_, hash)) = hashes.find(|(url, _)| Some(url.to_string()) == member.endpoint) {
            member.hash_kv = hash.clone();
        }
        let endpoint = member.endpoint.as_ref();
        member.cluster_uid = endpoint.and_then(|it| collector.cluster_uids.remove(it));
        // If only one metrics sample was taken, compare it with the one from the previous check.
        if let (Some(cache), Some(id)) = (&options.samples, member.id())
            && let Probe::Answered { value, .. } = &mut member.metrics
            && value.before.is_none()
        {
            value.before = cache.replace_sample(id, &value.now);
        }
    }
    report.notes = collector.notes;
    let failures = collector.without_process.into_iter();
    report.without_process = failures.map(|(_, note)| note).collect();
    let revisions = collector.hash_revisions.unwrap_or_default();
    let mut observation = Observation {
        schema: OBSERVATION_SCHEMA.to_owned(),
        taken_at: Timestamp::now(),
        access: report,
        cluster_id: list.cluster_id,
        list_source: list.source,
        members,
        hash_revision: list.cluster_id.and_then(|id| revisions.get(&id).copied()),
        contents: None,
        unfinished_runs: Vec::new(),
        kubernetes: collector.kubernetes,
        manifest_folders,
    };
    if let Some(earlier) = &expected.earlier {
        lost_history::report(&mut observation, earlier, &cache_keys);
    }
    let is_repeated = options.only_known;
    super::member_files::read_talos_details(&mut observation, &settings.nodes, is_repeated).await;
    super::member_files::read_unresponsive(&mut observation, &settings.nodes).await;
    super::member_files::compare(&mut observation, &settings.nodes).await;
    if !options.without_hash && !options.only_known {
        crate::postmortem::check_members(&mut observation, &settings, options.copy_bytes).await;
    }
    // Measure any slowness. If the data differs, find out whether one member has all the writes of another.
    super::window::add(&mut observation, &listeners, &collector.responses, options).await;
    if !options.without_hash {
        super::history_hashes::add(&mut observation, &collector.prober, &collector.responses).await;
        let joins = super::joins::add(&mut observation, &collector.responses, &settings);
        Box::pin(joins).await;
    }
    Ok(observation)
}

/// Starts a probe for each endpoint that becomes known, and collects the results.
struct Collector {
    prober: Prober,
    wants_hashes: bool,
    tasks: JoinSet<TaskResult>,
    /// The client and peer endpoints whose probes have started.
    probed_addresses: HashSet<String>,
    /// The number of endpoints whose gRPC calls have not finished.
    awaited_responses: usize,
    /// Each endpoint's gRPC results. They arrive before its HTTP results, so further probes start early.
    responses: Vec<Arc<GrpcSummary>>,
    response_sender: mpsc::UnboundedSender<GrpcSummary>,
    response_receiver: mpsc::UnboundedReceiver<GrpcSummary>,
    /// Each endpoint's complete results.
    probes: Vec<EndpointProbes>,
    hashes: Vec<(Endpoint, Probe<HashKv>)>,
    wants_uid: bool,
    /// The UID that each endpoint has stored.
    cluster_uids: BTreeMap<String, String>,
    /// The latest time at which `hash_revisions` is chosen. The first answer sets it.
    hash_deadline: Option<Instant>,
    /// The revision for HashKV of each cluster that answers, once they are fixed.
    hash_revisions: Option<BTreeMap<ClusterId, i64>>,
    /// The clusters whose members have been asked for the hash of their latest revision, and how often.
    hashed_at_latest: BTreeMap<ClusterId, u8>,
    /// The clusters that were hashed again because their members reported different compactions.
    hashed_after_compaction: BTreeSet<ClusterId>,
    /// Whether to probe the endpoints in each etcd process's flags, even if the process is found late.
    should_probe_processes: bool,
    peer_handshakes: Vec<PeerTls>,
    processes: Vec<ProcessObservation>,
    kubernetes: Option<KubernetesObservation>,
    notes: Vec<String>,
    /// The engines and nodes that showed no process, as pairs of a URL and the reason.
    without_process: Vec<(String, String)>,
}

impl Collector {
    fn new(access: &Access, options: &ObserveOptions) -> Result<Self, ShownError> {
        let (response_sender, response_receiver) = mpsc::unbounded_channel();
        Ok(Self {
            prober: Prober::new(access)?,
            wants_hashes: !options.without_hash
                && !matches!(access.relay, Some(crate::access::Relay::Talosctl(_))),
            tasks: JoinSet::new(),
            probed_addresses: HashSet::new(),
            awaited_responses: 0,
            responses: Vec::new(),
            response_sender,
            response_receiver,
            probes: Vec::new(),
            hashes: Vec::new(),
            wants_uid: !options.only_known && !options.without_hash,
            cluster_uids: BTreeMap::new(),
            hash_deadline: None,
            hash_revisions: None,
            hashed_at_latest: BTreeMap::new(),
            hashed_after_compaction: BTreeSet::new(),
            should_probe_processes: matches!(
                access.report.via,
                Via::Docker | Via::Ssh | Via::Talos
            ) && !options.only_known,
            peer_handshakes: Vec::new(),
            processes: Vec::new(),
            kubernetes: None,
            notes: access.report.notes.clone(),
            without_process: Vec::new(),
        })
    }

    /// Probes the initial endpoints and the members that they list. Returns once all probes, the
    /// search for etcd processes and the Kubernetes query have finished.
    async fn run(&mut self, mut access: Access) {
        for seed in access.seeds {
            self.probe(seed);
        }
        self.probe_members(&access.expected.members);
        let mut kube_query = access.kubernetes.take();
        let mut awaits_processes = true;
        loop {
            // A queued response can start more probes, so record it before testing for the end.
            while let Ok(response) = self.response_receiver.try_recv() {
                self.record_response(response);
            }
            let needs_revisions = self.wants_hashes && self.hash_revisions.is_none();
            let hash_deadline = self.hash_deadline.filter(|_| needs_revisions);
            let is_idle = self.tasks.is_empty() && hash_deadline.is_none();
            if is_idle && !awaits_processes && kube_query.is_none() {
                self.probe_stored_members(&access.expected.members);
                self.hash_again_if_compacted();
                self.hash_again_if_compacting();
                if self.tasks.is_empty() {
                    self.align_latest_hashes();
                }
                if self.tasks.is_empty() {
                    break;
                }
                continue;
            }
            // The probes are done, so stop waiting for the Docker engines of unreachable hosts.
            if is_idle && awaits_processes {
                access.silent_hosts.mark_silent(self.silent_hosts());
            }
            if hash_deadline.is_some() && self.awaited_responses == 0 {
                self.choose_revisions_and_hash();
                continue;
            }
            // Each is `None` if there is nothing to wait for, which disables its branch below.
            let hash_wait = OptionFuture::from(hash_deadline.map(tokio::time::sleep_until));
            let kube = OptionFuture::from(kube_query.as_mut().map(|receiver| receiver.recv()));
            tokio::select! {
                Some(finished) = self.tasks.join_next() => {
                    // Tasks are never aborted, and a panic ends the program (`error::report_panics`).
                    if let Ok(finished) = finished {
                        self.record_result(finished);
                    }
                }
                Some(response) = self.response_receiver.recv() => self.record_response(response),
                result = access.processes.recv(), if awaits_processes => match result {
                    Some(result) => self.record_process(result),
                    None => awaits_processes = false,
                },
                Some(result) = kube => {
                    self.record_kubernetes(result);
                    kube_query = None;
                }
                Some(()) = hash_wait => self.choose_revisions_and_hash(),
            }
        }
    }

    fn probe(&mut self, endpoint: Endpoint) {
        if self.probed_addresses.insert(endpoint.authority()) {
            let prober = self.prober.clone();
            self.awaited_responses += 1;
            let response_sender = self.response_sender.clone();
            self.tasks.spawn(async move {
                // The receiver is only dropped after the observation has ended.
                let notify = |response| drop(response_sender.send(response));
                let probes = prober.probe_and_notify(endpoint, notify).await;
                TaskResult::EndpointProbes(Box::new(probes))
            });
        }
    }

    fn probe_members(&mut self, list: &[ListedMember]) {
        for (member, endpoints) in list.iter().zip(endpoints_by_member(list)) {
            // Probe one client endpoint, and the TLS handshake of each peer URL.
            let mut addresses = endpoints.iter().map(Endpoint::authority);
            let is_probed = addresses.any(|address| self.probed_addresses.contains(&address));
            if !is_probed && let Some(first) = endpoints.into_iter().next() {
                self.probe(first);
            }
            self.probe_peer_ports(member);
        }
    }

    /// If nobody has answered, tries the members that only a stopped member's files name.
    fn probe_stored_members(&mut self, cached: &[ListedMember]) {
        let list = reference_list::choose(&self.probes, &self.processes, cached);
        // A data directory that was copied from another cluster must not lead to that cluster.
        let is_listed = |process: &ProcessObservation| {
            let urls = process.config.urls("initial-advertise-peer-urls");
            list.members.iter().any(|member| member.peer_urls == urls)
        };
        if list.source == model::ListSource::Files && self.processes.iter().any(is_listed) {
            self.probe_members(&list.members);
        }
    }

    fn probe_peer_ports(&mut self, member: &ListedMember) {
        for peer in peer_endpoints(member) {
            let key = format!("peer {}", peer.authority());
            if self.prober.reaches_peers && peer.tls && self.probed_addresses.insert(key) {
                let prober = self.prober.clone();
                self.tasks.spawn(async move {
                    let probe = prober.probe_tls(&peer).await;
                    TaskResult::Peer((peer, probe))
                });
            }
        }
    }

    /// Records an endpoint's gRPC result, and starts the probes that follow from it.
    fn record_response(&mut self, response: GrpcSummary) {
        self.awaited_responses = self.awaited_responses.saturating_sub(1);
        self.probe_members(&response.members);
        if response.header.is_some() && self.hash_deadline.is_none() {
            self.hash_deadline = Some(Instant::now() + HASH_REVISION_WAIT);
        }
        if let Some(client) = response.client.clone()
            && response.header.is_some()
            && self.wants_uid
        {
            let endpoint = response.endpoint.clone();
            self.tasks.spawn(async move {
                TaskResult::ClusterUid(endpoint, lost_history::cluster_uid(&client).await)
            });
        }
        let response = Arc::new(response);
        // A member that answers after the revisions were chosen is hashed at once.
        if let (Some(revisions), Some(header)) = (&mut self.hash_revisions, response.header) {
            let revision = revisions.entry(header.cluster_id);
            let revision = *revision.or_insert(header.revision);
            self.spawn_hash(&response, revision);
        }
        self.responses.push(response);
    }

    fn record_result(&mut self, finished: TaskResult) {
        match finished {
            TaskResult::EndpointProbes(probes) => self.probes.push(*probes),
            TaskResult::Peer(peer) => self.peer_handshakes.push(peer),
            TaskResult::Hash(endpoint, hash) => self.hashes.push((endpoint, hash)),
            TaskResult::ClusterUid(endpoint, uid) => {
                self.cluster_uids
                    .extend(uid.map(|uid| (endpoint.to_string(), uid)));
            }
        }
    }

    fn has_timeout(&self) -> bool {
        use ProbeErrorKind::{DialTimeout, HandshakeTimeout, NoAnswer};
        let errors = self
            .probes
            .iter()
            .flat_map(|it| [it.status.error(), it.linearizable_read.error()]);
        errors
            .chain(self.hashes.iter().map(|(_, hash)| hash.error()))
            .flatten()
            .any(|it| matches!(it.kind, DialTimeout | HandshakeTimeout | NoAnswer))
    }

    /// Returns the unresponsive hosts, but only if another member's response shows that the network works.
    fn silent_hosts(&self) -> BTreeSet<String> {
        if self.probes.iter().all(|probes| probes.header().is_none()) {
            return BTreeSet::new();
        }
        let is_silent = |probes: &&EndpointProbes| {
            use ProbeErrorKind::{DialTimeout, HandshakeTimeout, NoRoute};
            let kind = probes.status.error().map(|error| error.kind);
            matches!(kind, Some(DialTimeout | HandshakeTimeout | NoRoute))
        };
        let silent = self.probes.iter().filter(is_silent);
        silent.map(|probes| probes.endpoint.host.clone()).collect()
    }

    /// Chooses the member list that the report is about, after probing again if an election or another
    /// transient state may have affected the answers.
    async fn choose_member_list(&mut self, expected: &ExpectedCluster) -> ReferenceList {
        let mut list = reference_list::choose(&self.probes, &self.processes, &expected.members);
        if let Some(reason) = recheck::reason_for(&list, &self.probes) {
            let result = recheck::run(&self.prober, &self.probes, reason).await;
            self.notes.extend(result.note);
            for answer in result.answers {
                let mut probes = self.probes.iter_mut();
                if let Some(old) = probes.find(|old| old.endpoint == answer.endpoint) {
                    // Keep the earlier metrics, which `peer_traffic::measure` uses as its baseline.
                    let metrics = std::mem::take(&mut old.metrics);
                    *old = EndpointProbes { metrics, ..answer };
                }
            }
            list = reference_list::choose(&self.probes, &self.processes, &expected.members);
        }
        super::overwritten::correct(&mut list.members, &self.processes, &self.probes);
        list
    }

    fn record_kubernetes(&mut self, result: Option<SourceResult<KubernetesObservation>>) {
        match result {
            Some(SourceResult::Found(observed)) => {
                self.notes.extend(observed.notes.iter().cloned());
                self.kubernetes = Some(observed);
            }
            Some(SourceResult::Missing { source_url, error }) => {
                self.kubernetes = Some(KubernetesObservation {
                    server: source_url,
                    reachable: Some(Err(error.message().to_owned())),
                    ..KubernetesObservation::default()
                });
            }
            None => {}
        }
    }

    fn record_process(&mut self, result: SourceResult<ProcessObservation>) {
        match result {
            SourceResult::Found(process) => {
                // Probe every process's endpoints. The member that was found first may have formed
                // its own cluster, and then lists no others.
                if self.should_probe_processes {
                    for endpoint in endpoints_from_config(&process.config) {
                        self.probe(endpoint);
                    }
                }
                self.processes.push(process);
                if self.should_probe_processes {
                    self.prober
                        .dialer
                        .set_frozen(super::no_quorum::frozen_endpoints(&self.processes));
                }
            }
            SourceResult::Missing { source_url, error } => {
                let note = message_with_source(&source_url, &error);
                self.notes.push(note.clone());
                self.without_process.push((source_url, note));
            }
        }
    }

    /// Chooses a revision that all responding members of a cluster have reached, and requests their hashes.
    fn choose_revisions_and_hash(&mut self) {
        let (alone, with_peers): (Vec<_>, Vec<_>) =
            self.responses.iter().partition(|it| it.members.len() == 1);
        // A member that started over alone can have the cluster's id, and a revision that the others have
        // compacted. So its revision is used only if no other member of that cluster answers.
        let mut revisions = lowest_revisions(alone.iter().filter_map(|it| it.header));
        let preferred = lowest_revisions(with_peers.iter().filter_map(|it| it.header));
        revisions.extend(preferred);
        for response in self.responses.clone() {
            let cluster = response.header.map(|header| header.cluster_id);
            if let Some(revision) = cluster.and_then(|cluster| revisions.get(&cluster)) {
                self.spawn_hash(&response, *revision);
            }
        }
        self.hash_revisions = Some(revisions);
    }

    /// A member can be further behind than the last compaction of the others. They are then compared without it.
    fn hash_again_if_compacted(&mut self) {
        let mut compacted = self.responses.clone();
        compacted.retain(|response| {
            self.hashes.iter().any(|(endpoint, hash)| {
                *endpoint == response.endpoint
                    && hash.error().map(|it| it.kind) == Some(ProbeErrorKind::Compacted)
            })
        });
        for (cluster, lowest) in lowest_revisions(compacted.iter().filter_map(|it| it.header)) {
            let revisions = self.hash_revisions.get_or_insert_default();
            let tried = revisions.entry(cluster).or_default();
            let revision = if lowest > *tried {
                *tried = lowest;
                lowest
            } else if let Entry::Vacant(rounds) = self.hashed_at_latest.entry(cluster) {
                rounds.insert(1);
                // etcd 3.4 rejects even the revision of the compaction, at which an idle cluster can stay.
                LATEST
            } else {
                continue;
            };
            for response in &compacted {
                if response.header.is_some_and(|it| it.cluster_id == cluster) {
                    self.hashes.retain(|(it, _)| *it != response.endpoint);
                    self.spawn_hash(response, revision);
                }
            }
        }
    }

    /// A compaction can arrive between the requests to two members. Only a difference that lasts is reported.
    fn hash_again_if_compacting(&mut self) {
        let answers = self.hashes.iter().filter_map(|(_, hash)| hash.value());
        for (cluster, revision) in with_several_compactions(answers) {
            if !self.hashed_after_compaction.insert(cluster) {
                continue;
            }
            if revision == LATEST {
                self.hashed_at_latest.entry(cluster).or_insert(1);
            }
            self.repeat_hashes(cluster, revision);
        }
    }

    /// A write can arrive between the requests for the latest hashes, or before them.
    fn align_latest_hashes(&mut self) {
        for (cluster, rounds) in self.hashed_at_latest.clone() {
            let answers = self.hashes.iter().filter_map(|(_, hash)| hash.value());
            let answers = Vec::from_iter(answers.filter(|it| it.header.cluster_id == cluster));
            let Some((revision, count)) = most_common(&answers) else {
                continue;
            };
            let revisions = self.hash_revisions.get_or_insert_default();
            revisions.insert(cluster, revision);
            if count < answers.len() && rounds < LATEST_HASH_ROUNDS {
                self.hashed_at_latest.insert(cluster, rounds + 1);
                self.repeat_hashes(cluster, LATEST);
            }
        }
    }

    /// Asks the members of `cluster` that have answered with a hash for another.
    fn repeat_hashes(&mut self, cluster: ClusterId, revision: i64) {
        for response in self.responses.clone() {
            let is_answer = |(endpoint, hash): &(Endpoint, Probe<HashKv>)| {
                *endpoint == response.endpoint
                    && hash
                        .value()
                        .is_some_and(|it| it.header.cluster_id == cluster)
            };
            if let Some(position) = self.hashes.iter().position(is_answer) {
                self.hashes.remove(position);
                self.spawn_hash(&response, revision);
            }
        }
    }

    fn spawn_hash(&mut self, response: &Arc<GrpcSummary>, revision: i64) {
        let prober = self.prober.clone();
        let response = Arc::clone(response);
        self.tasks.spawn(async move {
            let mut hash = prober.hash(&response, revision).await;
            if let (LATEST, Probe::Answered { value, .. }) = (revision, &mut hash) {
                value.revision = value.header.revision;
            }
            TaskResult::Hash(response.endpoint.clone(), hash)
        });
    }
}
