// SPDX-License-Identifier: Apache-2.0

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;

use base::error::ShownError;
use diagnosis::model::{
    ClusterId, HashKv, KubernetesObservation, ListedMember, MemberObservation, OBSERVATION_SCHEMA,
    Observation, Probe, ProbeErrorKind, ProcessObservation, ResponseHeader, Via,
};
use futures_util::future::join_all;
use jiff::Timestamp;
use net::TlsMaterial;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::assign::{PeerTls, assign, own_endpoints};
use super::http_listener::HttpListeners;
use super::login::SharedLogin;
use super::owners::peer_endpoints;
use super::second_look::{self, Doubt};
use super::{Asked, Asker, Reached, SampleCache, named, neighbours, peer_traffic, reference_list};
use crate::access::{Access, Arrival, endpoints_of};
use crate::etcd::Endpoint;

/// After the first member has answered, how long the others may take at most before the revision
/// for HashKV is fixed. A member that answers later is asked for the same revision.
const SETTLE: Duration = Duration::from_millis(80);

/// What to observe.
#[derive(Clone, Debug, Default)]
pub struct ObserveOptions {
    /// Leave out HashKV (it reads the whole database; `--watch` does without).
    pub without_hash: bool,
    /// Take two samples of the metrics this far apart.
    pub sample: Option<Duration>,
    /// Where the last run's metrics are.
    pub samples: Option<SampleCache>,
    /// Ask only the members that are known already, and whom they name: not those that processes tell.
    pub only_known: bool,
}

enum Done {
    Asked(Box<Asked>),
    Peer(PeerTls),
    Hash(Endpoint, Probe<HashKv>),
}

/// Asks every member at once and puts the answers together. Nothing waits for a dead member:
/// each call has its own deadline, and what is found on the way is asked as soon as it is known.
pub async fn observe(access: Access, options: &ObserveOptions) -> Result<Observation, ShownError> {
    let settings = Arc::clone(&access.settings);
    let asker = Asker {
        dialer: access.dialer()?,
        etcdctl: access.etcdctl.clone(),
        // A forward ends at the pod's loopback, where the peer port does not listen.
        reaches_peers: !matches!(
            access.report.via,
            Via::ApiPortforward | Via::ApiExec | Via::ApiHelper
        ),
        verifier: true_verifier(&access.tls)?,
        trusts_anyone: access.tls.insecure,
        call_timeout: settings.command_timeout,
        login: access.login.clone().map(SharedLogin::new),
        sample: options.sample,
    };
    let (tell, heard) = mpsc::unbounded_channel();
    let mut gathering = Gathering {
        asker,
        hash: !options.without_hash,
        tasks: JoinSet::new(),
        started: HashSet::new(),
        asking: 0,
        reached: Vec::new(),
        news: tell,
        heard,
        asked: Vec::new(),
        hashes: Vec::new(),
        hash_revisions: None,
        by_processes: matches!(access.report.via, Via::Docker | Via::Ssh) && !options.only_known,
        peers: Vec::new(),
        processes: Vec::new(),
        kubernetes: None,
        notes: access.report.notes.clone(),
        without_process: Vec::new(),
    };
    let expected = access.expected.clone();
    let mut report = access.report.clone();
    let seeds = access.seeds.clone();
    // Who names endpoints says which cluster is meant.
    let meant = match report.via {
        Via::Endpoints => seeds.clone(),
        _ => expected.named.endpoints.clone(),
    };
    let manifest_folders = access.manifest_folders.clone();
    gathering.run(seeds, access).await;
    settings.nodes.check_connections()?;

    let (processes, asked) = (&mut gathering.processes, &mut gathering.asked);
    if !settings.with_neighbours {
        let apart = neighbours::set_apart(&meant, &expected.members, processes, asked);
        gathering.notes.extend(apart);
    }
    let mut list =
        reference_list::choose(&gathering.asked, &gathering.processes, &expected.members);
    if let Some(doubt) = second_look::due(&list, &gathering.asked) {
        gathering.look_again(doubt).await;
        list = reference_list::choose(&gathering.asked, &gathering.processes, &expected.members);
    }
    gathering.notes.extend(reference_list::estrangement(
        &list,
        &gathering.asked,
        &expected,
    ));
    let hash_revisions = gathering.hash_revisions.take().unwrap_or_default();
    let hash_revision = list.cluster_id.and_then(|id| hash_revisions.get(&id));
    let hash_revision = hash_revision.copied();
    let hashes = std::mem::take(&mut gathering.hashes);
    let silent: Vec<Endpoint> = gathering
        .asked
        .iter()
        .filter(|asked| asked.header().is_none())
        .map(|asked| asked.endpoint.clone())
        .filter(|endpoint| expected.named.endpoints.contains(endpoint))
        .collect();
    let mut members = assign(
        &list,
        gathering.asked,
        gathering.processes,
        &gathering.peers,
        gathering.kubernetes.as_ref(),
        &expected.named.endpoints,
    );
    let notes = named::silent_listed_urls(&silent, &members);
    gathering.notes.extend(notes);
    // Without an answer there is no list to compare a node with, and the notes report its failure.
    if members.iter().any(MemberObservation::answered) {
        members.extend(named::unmatched_nodes(
            &expected.named.nodes,
            &members,
            &gathering.without_process,
            report.distribution,
        ));
    }
    let from_api = || gathering.kubernetes.as_ref()?.etcd.as_ref()?.distribution;
    let listeners = HttpListeners {
        asker: &gathering.asker,
        nodes: &settings.nodes,
        via: report.via,
        distribution: report.distribution.or_else(from_api),
    };
    join_all(members.iter_mut().map(|member| listeners.complete(member))).await;
    peer_traffic::measure(&listeners, &mut members).await;
    for member in &mut members {
        let hash = hashes
            .iter()
            .find(|(e, _)| Some(e.to_string()) == member.endpoint);
        if let Some((_, hash)) = hash {
            member.hash_kv = hash.clone();
        }
        if let (Some(cache), Some(id)) = (&options.samples, member.id())
            && let Probe::Answered { value, .. } = &mut member.metrics
            && value.before.is_none()
        {
            value.before = cache.exchange(id, &value.now);
        }
    }
    report.notes = gathering.notes;
    let failures = gathering.without_process.into_iter();
    report.without_process = failures.map(|(_, note)| note).collect();
    let mut observation = Observation {
        schema: OBSERVATION_SCHEMA.to_owned(),
        taken_at: Timestamp::now(),
        access: report,
        cluster_id: list.cluster_id,
        list_source: list.source,
        members,
        hash_revision,
        kubernetes: gathering.kubernetes,
        manifest_folders,
    };
    if !options.without_hash {
        super::history_hashes::add(&mut observation, &gathering.asker, &gathering.reached).await;
    }
    Ok(observation)
}

/// The verifier that tells whether a certificate is good, also where `insecure` accepts any.
fn true_verifier(
    tls: &TlsMaterial,
) -> Result<Arc<dyn rustls::client::danger::ServerCertVerifier>, ShownError> {
    let strict = TlsMaterial {
        insecure: false,
        cert: None,
        key: None,
        ..tls.clone()
    };
    Ok(net::server_verifier(&strict)?)
}

struct Gathering {
    asker: Asker,
    hash: bool,
    tasks: JoinSet<Done>,
    /// Client and peer endpoints that were begun.
    started: HashSet<String>,
    /// Members of which it is not known yet whether they answer.
    asking: usize,
    /// Those of which it is known.
    reached: Vec<Arc<Reached>>,
    news: mpsc::UnboundedSender<Reached>,
    heard: mpsc::UnboundedReceiver<Reached>,
    asked: Vec<Asked>,
    hashes: Vec<(Endpoint, Probe<HashKv>)>,
    /// The revision for HashKV of each cluster that answers, once they are fixed.
    hash_revisions: Option<BTreeMap<ClusterId, i64>>,
    /// Whether the processes told the endpoints, so that one that comes late tells more.
    by_processes: bool,
    peers: Vec<PeerTls>,
    processes: Vec<ProcessObservation>,
    kubernetes: Option<KubernetesObservation>,
    notes: Vec<String>,
    /// The places that showed no process, each with its note.
    without_process: Vec<(String, String)>,
}

impl Gathering {
    async fn run(&mut self, seeds: Vec<Endpoint>, mut access: Access) {
        for seed in seeds {
            self.ask(seed);
        }
        self.ask_members(&access.expected.members);
        let mut kubernetes = access.kubernetes.take();
        let mut processes_open = true;
        let mut settle: Option<Instant> = None;
        loop {
            while let Ok(reached) = self.heard.try_recv() {
                if self.reach(reached) && settle.is_none() {
                    settle = Some(Instant::now() + SETTLE);
                }
            }
            let hashing = self.hash && self.hash_revisions.is_none() && settle.is_some();
            if self.tasks.is_empty() && !processes_open && kubernetes.is_none() && !hashing {
                break;
            }
            if self.tasks.is_empty() && processes_open && !hashing {
                access.silent.tell(self.silent_hosts());
            }
            if hashing && self.asking == 0 {
                self.fix_hash_revisions();
                continue;
            }
            let settled = async {
                match settle {
                    Some(at) if hashing => tokio::time::sleep_until(at).await,
                    _ => std::future::pending().await,
                }
            };
            let kube = async {
                match &mut kubernetes {
                    Some(receiver) => receiver.recv().await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                Some(done) = self.tasks.join_next() => {
                    // None is ever aborted, and a panic ends the program (`error::report_panics`).
                    if let Ok(done) = done {
                        self.take(done);
                    }
                }
                Some(reached) = self.heard.recv() => {
                    if self.reach(reached) && settle.is_none() {
                        settle = Some(Instant::now() + SETTLE);
                    }
                }
                arrival = access.processes.recv(), if processes_open => match arrival {
                    Some(arrival) => self.process(arrival),
                    None => processes_open = false,
                },
                arrival = kube => {
                    match arrival {
                        Some(Arrival::Found(found)) => {
                            self.notes.extend(found.notes.iter().cloned());
                            self.kubernetes = Some(found);
                        }
                        Some(Arrival::Missing { place, error }) => {
                            self.kubernetes = Some(KubernetesObservation {
                                server: place,
                                reachable: Some(Err(error.message().to_owned())),
                                ..KubernetesObservation::default()
                            });
                        }
                        None => {}
                    }
                    kubernetes = None;
                }
                () = settled => self.fix_hash_revisions(),
            }
        }
    }

    fn ask(&mut self, endpoint: Endpoint) {
        if self.started.insert(endpoint.authority()) {
            let asker = self.asker.clone();
            self.asking += 1;
            let news = self.news.clone();
            self.tasks.spawn(async move {
                // Nobody to tell: all is over.
                let tell = |reached| drop(news.send(reached));
                Done::Asked(Box::new(asker.ask_telling(endpoint, tell).await))
            });
        }
    }

    /// Asks the members of a list, but those of which an endpoint is being asked already.
    fn ask_members(&mut self, list: &[ListedMember]) {
        for (member, endpoints) in list.iter().zip(own_endpoints(list)) {
            self.ask_member(member, endpoints);
        }
    }

    fn ask_member(&mut self, member: &ListedMember, endpoints: Vec<Endpoint>) {
        let begun = endpoints
            .iter()
            .any(|e| self.started.contains(&e.authority()));
        if let (false, Some(first)) = (begun, endpoints.into_iter().next()) {
            self.ask(first);
        }
        for peer in peer_endpoints(member) {
            if !self.asker.reaches_peers {
                break;
            }
            if peer.tls && self.started.insert(format!("peer {}", peer.authority())) {
                let asker = self.asker.clone();
                self.tasks.spawn(async move {
                    let probe = asker.tls(&peer).await;
                    Done::Peer((peer, probe))
                });
            }
        }
    }

    /// Takes note that a member answers, or does not; tells whether it does.
    fn reach(&mut self, reached: Reached) -> bool {
        self.asking = self.asking.saturating_sub(1);
        self.ask_members(&reached.list);
        let answers = reached.header.is_some();
        let reached = Arc::new(reached);
        if let (Some(revisions), Some(header)) = (&mut self.hash_revisions, reached.header) {
            let revision = revisions.entry(header.cluster_id);
            let revision = *revision.or_insert(header.revision);
            self.spawn_hash(&reached, revision);
        }
        self.reached.push(reached);
        answers
    }

    fn take(&mut self, done: Done) {
        match done {
            Done::Asked(asked) => self.asked.push(*asked),
            Done::Peer(peer) => self.peers.push(peer),
            Done::Hash(endpoint, hash) => self.hashes.push((endpoint, hash)),
        }
    }

    /// Hosts whose member gives no sign, where another's answer shows that there is a way from here.
    fn silent_hosts(&self) -> BTreeSet<String> {
        if self.asked.iter().all(|asked| asked.header().is_none()) {
            return BTreeSet::new();
        }
        let is_silent = |asked: &&Asked| {
            asked.status.error().is_some_and(|error| {
                matches!(
                    error.kind,
                    ProbeErrorKind::DialTimeout
                        | ProbeErrorKind::HandshakeTimeout
                        | ProbeErrorKind::NoRoute
                )
            })
        };
        let silent = self.asked.iter().filter(is_silent);
        silent.map(|asked| asked.endpoint.host.clone()).collect()
    }

    /// Asks once more, and puts the new answers in the place of the old ones.
    async fn look_again(&mut self, doubt: Doubt) {
        let look = second_look::take(&self.asker, &self.asked, doubt).await;
        self.notes.extend(look.note);
        for answer in look.answers {
            let old = self
                .asked
                .iter_mut()
                .find(|a| a.endpoint == answer.endpoint);
            if let Some(old) = old {
                // Those have their two samples.
                let metrics = std::mem::take(&mut old.metrics);
                *old = Asked { metrics, ..answer };
            }
        }
    }

    fn process(&mut self, arrival: Arrival<ProcessObservation>) {
        match arrival {
            Arrival::Found(process) => {
                // The first engine to answer may be that of a member which has made a cluster of its
                // own, and knows nobody else.
                if self.by_processes {
                    for endpoint in endpoints_of(&process.config) {
                        self.ask(endpoint);
                    }
                }
                self.processes.push(process);
            }
            Arrival::Missing { place, error } => {
                let message = error.message();
                let note = if message.contains(&place) {
                    message.to_owned()
                } else {
                    format!("{place}: {message}")
                };
                self.notes.push(note.clone());
                self.without_process.push((place, note));
            }
        }
    }

    /// Fixes a revision that every member of a cluster so far has reached, and asks all for its hash.
    fn fix_hash_revisions(&mut self) {
        let headers = |is_alone: bool| {
            let members = self
                .reached
                .iter()
                .filter(move |r| (r.list.len() == 1) == is_alone);
            members.filter_map(|reached| reached.header)
        };
        // A member that started over alone can have the cluster's id and a long compacted revision.
        let mut revisions = common_revisions(headers(true));
        revisions.extend(common_revisions(headers(false)));
        for reached in self.reached.clone() {
            let cluster = reached.header.map(|header| header.cluster_id);
            if let Some(revision) = cluster.and_then(|cluster| revisions.get(&cluster)) {
                self.spawn_hash(&reached, *revision);
            }
        }
        self.hash_revisions = Some(revisions);
    }

    fn spawn_hash(&mut self, reached: &Arc<Reached>, revision: i64) {
        let asker = self.asker.clone();
        let reached = Arc::clone(reached);
        self.tasks.spawn(async move {
            let hash = asker.hash(&reached, revision).await;
            Done::Hash(reached.endpoint.clone(), hash)
        });
    }
}

/// The lowest revision of each cluster: a stranger's says nothing of the others, and may long be
/// compacted away there.
fn common_revisions(headers: impl Iterator<Item = ResponseHeader>) -> BTreeMap<ClusterId, i64> {
    let mut revisions = BTreeMap::new();
    for header in headers.filter(|header| header.revision > 0) {
        let lowest = revisions
            .entry(header.cluster_id)
            .or_insert(header.revision);
        *lowest = header.revision.min(*lowest);
    }
    revisions
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_young_stranger_does_not_set_the_revision_that_the_others_are_compared_at() {
        let header = |cluster, revision| ResponseHeader {
            cluster_id: ClusterId(cluster),
            revision,
            ..ResponseHeader::default()
        };
        let headers = [header(2, 1), header(1, 905), header(1, 900), header(1, 0)];
        let revisions = common_revisions(headers.into_iter());
        assert_eq!(
            revisions,
            BTreeMap::from([(ClusterId(1), 900), (ClusterId(2), 1)])
        );
    }
}
