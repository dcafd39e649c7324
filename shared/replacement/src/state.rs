// SPDX-License-Identifier: Apache-2.0

//! What a plan is made from.

use diagnosis::model::{
    Alarm, AlarmKind, ListedMember, MemberHealth, MemberId, MemberObservation, Observation,
    ProbeErrorKind, RefusalId, Version,
};
use diagnosis::rules::{Commands, member_health, quorum_size};
use serde::{Deserialize, Serialize};

use super::hashes;
use super::node::fatal_words;
use super::node_view::{LockHolder, NodeView, RuntimeState};
use super::options::Options;
use super::which_cluster::{header_of, is_at_port};

/// Everything that a plan is made from: what etcd says, what the target's node says, what an
/// earlier run left. Plain data; looking again gives a new one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ReplacementState {
    /// What etcd says (etcd-health's own observation).
    pub observation: Observation,
    /// Who is to be replaced.
    pub target: Target,
    /// What the target's node says.
    pub node: NodeView,
    /// Who else holds the cluster-wide lock, by the key in etcd.
    pub foreign_lock: Option<LockHolder>,
    /// What an unfinished run of ours knows that the state cannot tell.
    pub earlier: Option<Earlier>,
}

/// The member to be replaced, as it will be again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    /// Member name: what `--name` of its process says.
    pub name: String,
    /// Peer URLs that it advertises.
    pub peer_urls: Vec<String>,
    /// Client URLs that it advertises.
    pub client_urls: Vec<String>,
}

/// What an earlier, unfinished run knows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Earlier {
    /// The run's id.
    pub run: String,
    /// The entry that it set out to remove.
    pub old_id: Option<MemberId>,
}

/// What the process of the target does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProcessState {
    /// Runs, and what answers is the listed member of this cluster.
    RunningAsMember,
    /// Runs, and what answers belongs to another cluster: its `new` start made one.
    RunningForeign,
    /// Runs by the runtime's word and answers nothing: whether it lives is not known.
    RunningSilent,
    /// Ends and is started again, over and over.
    CrashLooping,
    /// Does not run.
    Stopped,
    /// There is no process, nor one that an earlier run set aside.
    Absent,
}

/// The member list's word on the target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EntryState {
    /// Listed, with a published name.
    ListedStarted,
    /// Listed at the target's peer URL, never started.
    ListedUnstarted,
    /// Not listed.
    NotListed,
}

/// A listed member with its health.
#[derive(Clone, Debug)]
pub struct Peer<'a> {
    /// The entry.
    pub listed: &'a ListedMember,
    /// What was seen.
    pub seen: &'a MemberObservation,
    /// Whether it does its work.
    pub health: MemberHealth,
}

impl ReplacementState {
    /// Whether the survivors' data could not be compared, and another attempt may succeed.
    pub fn should_compare_again(&self) -> bool {
        hashes::not_compared(self).is_some() && !hashes::take_too_long(self)
    }

    /// The target's entry in the member list: by peer URL, the only thing that etcd itself keeps
    /// unique, else by name (two members of one name are refused apart).
    pub fn entry(&self) -> Option<&ListedMember> {
        let by_url = self
            .observation
            .listed()
            .map(|(listed, _)| listed)
            .find(|listed| {
                listed
                    .peer_urls
                    .iter()
                    .any(|url| self.target.peer_urls.contains(url))
            });
        by_url.or_else(|| {
            self.observation
                .listed()
                .map(|(listed, _)| listed)
                .find(|listed| listed.is_started() && listed.name == self.target.name)
        })
    }

    /// What the list says of the target.
    pub fn entry_state(&self) -> EntryState {
        match self.entry() {
            None => EntryState::NotListed,
            Some(entry) if entry.is_started() => EntryState::ListedStarted,
            Some(_) => EntryState::ListedUnstarted,
        }
    }

    /// What was seen of the target through etcd's API.
    pub fn target_seen(&self) -> Option<&MemberObservation> {
        let id = self.entry().map(|entry| entry.id);
        self.observation
            .members
            .iter()
            .find(|m| id.is_some() && m.listed.as_ref().map(|l| l.id) == id)
            .or_else(|| {
                self.observation.members.iter().find(|m| {
                    m.listed.is_none()
                        && m.endpoint
                            .as_ref()
                            .is_some_and(|endpoint| self.is_target_endpoint(endpoint))
                })
            })
    }

    fn is_target_endpoint(&self, endpoint: &str) -> bool {
        self.target
            .client_urls
            .iter()
            .any(|url| url.trim_end_matches('/') == endpoint.trim_end_matches('/'))
    }

    /// What its process does: the runtime's word first, then what answers at its address.
    pub fn process_state(&self) -> ProcessState {
        match self.node.runtime {
            RuntimeState::Absent if self.node.kept.is_some() => ProcessState::Stopped,
            RuntimeState::Absent => ProcessState::Absent,
            RuntimeState::Stopped => ProcessState::Stopped,
            RuntimeState::CrashLooping => ProcessState::CrashLooping,
            RuntimeState::Paused => ProcessState::RunningSilent,
            // One restart says little, but the fatal end of the run before it says why it is silent.
            RuntimeState::Running => match self.answering_state() {
                ProcessState::RunningSilent if self.node.last_words.is_some() => {
                    ProcessState::CrashLooping
                }
                state => state,
            },
        }
    }

    fn answering_state(&self) -> ProcessState {
        let Some(seen) = self.target_seen() else {
            return ProcessState::RunningSilent;
        };
        match header_of(seen) {
            None => ProcessState::RunningSilent,
            Some(header) if Some(header.cluster_id) == self.observation.cluster_id => {
                ProcessState::RunningAsMember
            }
            Some(_) if is_at_port(seen, &self.target) => ProcessState::RunningForeign,
            // What answers is a member of another cluster on the same host.
            Some(_) => ProcessState::RunningSilent,
        }
    }

    /// Whether the target runs and takes connections, and no TLS handshake came of them in time.
    pub fn hangs_in_a_handshake(&self) -> bool {
        let seen = self.target_seen();
        let error = seen.and_then(|seen| seen.linearizable_read.error());
        self.node.runtime == RuntimeState::Running
            && error.is_some_and(|error| error.kind == ProbeErrorKind::HandshakeTimeout)
    }

    /// Every listed member with its health, the target included.
    pub fn peers(&self) -> Vec<Peer<'_>> {
        self.observation
            .listed()
            .map(|(listed, seen)| Peer {
                listed,
                seen,
                health: member_health(&self.observation, seen),
            })
            .collect()
    }

    /// Every listed member but the target.
    pub fn others(&self) -> Vec<Peer<'_>> {
        let id = self.entry().map(|entry| entry.id);
        let mut peers = self.peers();
        peers.retain(|peer| Some(peer.listed.id) != id);
        peers
    }

    /// The other members whose settings cannot be seen: no engine or node showed their process, or
    /// they stand in a file that could not be read.
    pub fn with_hidden_settings(&self) -> Vec<String> {
        let others = self.others();
        let is_hidden = |peer: &&Peer<'_>| match &peer.seen.process {
            None => true,
            // What was read of the file takes the place of the flag that names it.
            Some(process) => process.config.get("config-file").is_some(),
        };
        let hidden = others.iter().filter(is_hidden);
        hidden
            .map(|peer| format!("\"{}\"", peer.listed.label()))
            .collect()
    }

    /// Healthy voters other than the target.
    pub fn survivors(&self) -> Vec<Peer<'_>> {
        let mut others = self.others();
        others.retain(|peer| !peer.listed.is_learner && peer.health.is_healthy());
        others
    }

    /// The target's health by etcd's word, where it is listed.
    pub fn target_health(&self) -> Option<MemberHealth> {
        let id = self.entry()?.id;
        self.peers()
            .into_iter()
            .find(|peer| peer.listed.id == id)
            .map(|peer| peer.health)
    }

    /// Lowest version among the survivors: the cluster's version for all that matters here.
    pub fn cluster_version(&self) -> Option<Version> {
        self.survivors()
            .iter()
            .filter_map(|peer| peer.seen.version())
            .min()
    }

    /// Whether the data belongs to the present entry: then it is the new member's and stays.
    pub fn data_is_the_entrys(&self) -> bool {
        match (self.entry(), self.node.data.identity) {
            (Some(entry), Some(identity)) => {
                identity.member == entry.id && Some(identity.cluster) == self.observation.cluster_id
            }
            _ => false,
        }
    }

    /// Whether the old data has left and what is there is the new member's.
    pub fn old_data_has_left(&self) -> bool {
        self.id_to_remove().is_none() && self.data_is_the_entrys()
    }

    /// The id that has to go: the target's entry, unless that entry is already the new one and can
    /// go on.
    pub fn id_to_remove(&self) -> Option<MemberId> {
        let entry = self.entry()?;
        if !entry.is_started() || (self.entry_is_ours() && self.can_go_on(entry)) {
            return None;
        }
        Some(entry.id)
    }

    /// Whether a started member answers with the right data, or has the data that it started with.
    ///
    /// What it acknowledged counts for the quorum. Started under the same id with an empty folder it
    /// would have forgotten that, and its vote: entries that only a quorum with it had can then be
    /// lost (raft's paper, figure 2: term, vote and log are persistent state); etcd itself panics
    /// at what a leader tells it ("tocommit is out of range", raft/log.go).
    fn can_go_on(&self, entry: &ListedMember) -> bool {
        let answers = self.target_seen().is_some_and(|seen| {
            let status = seen.status.value().map(|status| status.header);
            let read = seen.serializable_read.value().map(|read| read.header);
            status.or(read).is_some_and(|header| {
                header.member_id == entry.id
                    && Some(header.cluster_id) == self.observation.cluster_id
            })
        });
        if answers {
            return self.node.data.in_container_layer || !self.has_wrong_data(entry.id);
        }
        if self.node.data.in_container_layer {
            // Its log cannot be read there; it stays with the container that was made for it.
            return self.definition_is_new();
        }
        self.data_is_the_entrys() && !self.has_died()
    }

    /// Whether the process ends over and over, or ended for good with a fatal word: `on-failure:5` gives up.
    fn has_died(&self) -> bool {
        let last = self.node.last_words.as_deref();
        match self.node.runtime {
            RuntimeState::CrashLooping => true,
            RuntimeState::Stopped => last.is_some_and(|last| fatal_words([last]).is_some()),
            _ => false,
        }
    }

    /// Whether a member's data is known to be wrong: etcd has marked it CORRUPT, or it differs from what
    /// the majority has.
    pub fn has_wrong_data(&self, id: MemberId) -> bool {
        let survivors = self.survivors();
        let alarms = survivors.iter().filter_map(|p| p.seen.alarms.value());
        let is_marked = |alarm: &Alarm| alarm.member_id == id && alarm.kind == AlarmKind::Corrupt;
        hashes::differs_from_majority(self, id) || alarms.flatten().any(is_marked)
    }

    /// Whether the entry was added by this replacement: it is not the one that it set out to
    /// remove.
    pub fn entry_is_ours(&self) -> bool {
        match (self.entry(), &self.earlier) {
            (Some(entry), Some(earlier)) => {
                earlier.old_id.is_some_and(|old| old != entry.id)
                    || (earlier.old_id.is_none() && entry.is_started())
            }
            _ => false,
        }
    }

    /// The leader by the survivors' word.
    pub fn leader(&self) -> Option<MemberId> {
        self.survivors()
            .iter()
            .filter_map(|peer| peer.seen.status.value())
            .map(|status| status.leader)
            .find(|leader| leader.0 != 0)
    }

    /// The survivor with the highest applied index (then raft index): the one to take a snapshot
    /// from.
    pub fn most_advanced(&self) -> Option<Peer<'_>> {
        self.survivors().into_iter().max_by_key(|peer| {
            peer.seen
                .status
                .value()
                .map(|status| (status.raft_applied_index, status.raft_index))
        })
    }

    /// `etcdctl …` to a survivor, complete, for a person.
    pub fn etcdctl(&self, arguments: &str) -> String {
        let to = self.most_advanced().map(|peer| peer.listed.id);
        self.commands().etcdctl(to, arguments)
    }

    /// What takes an entry off the list; nothing where no majority stands behind that list, which is no ground
    /// for removing anything then.
    pub fn removal(&self, id: MemberId) -> Option<String> {
        let is_current = self.observation.has_current_list();
        let can_be = is_current && !self.survivors().is_empty();
        can_be.then(|| self.etcdctl(&format!("member remove {id}")))
    }

    /// The voters beside the target that a person has to bring back: one that answers without a quorum lives,
    /// and where nobody answers it may be the way from here, so that only those count which are known to be down.
    pub fn to_bring_back(&self) -> Vec<Peer<'_>> {
        let is_silent = |peer: &Peer<'_>| peer.seen.status.value().is_none();
        let is_seen = !self.peers().iter().all(is_silent);
        let mut down = self.others();
        down.retain(|peer| {
            let is_voter = peer.listed.is_started() && !peer.listed.is_learner;
            is_voter && is_silent(peer) && (is_seen || !peer.health.is_unknown())
        });
        down
    }

    /// Commands that reach the members as they were reached.
    pub fn commands(&self) -> Commands<'_> {
        Commands(&self.observation)
    }

    /// Voters that the cluster has, and what is a quorum of them.
    pub fn voters_and_quorum(&self) -> (usize, usize) {
        let voters = self
            .observation
            .listed()
            .filter(|(listed, _)| !listed.is_learner)
            .count();
        (voters, quorum_size(voters))
    }

    /// `--initial-cluster` for the new start: every entry of the live list, the target under its
    /// own name even while its entry has none.
    pub fn initial_cluster(&self) -> String {
        let entry = self.entry().map(|entry| entry.id);
        let mut pairs: Vec<(String, String)> = Vec::new();
        for (listed, _) in self.observation.listed() {
            let name = if Some(listed.id) == entry {
                self.target.name.clone()
            } else {
                listed.name.clone()
            };
            for url in &listed.peer_urls {
                pairs.push((name.clone(), url.clone()));
            }
        }
        if entry.is_none() {
            for url in &self.target.peer_urls {
                pairs.push((self.target.name.clone(), url.clone()));
            }
        }
        pairs.sort();
        pairs
            .iter()
            .map(|(name, url)| format!("{name}={url}"))
            .collect::<Vec<_>>()
            .join(",")
    }

    /// Whether the process definition is already the one of the new start: `existing`, the live
    /// list, and nothing of what must not come along.
    pub fn definition_is_new(&self) -> bool {
        let parts = |text: &str| {
            let mut parts: Vec<String> = text.split(',').map(|p| p.trim().to_owned()).collect();
            parts.sort();
            parts
        };
        let settings = &self.node.settings;
        self.node.has_current
            && self.node.forbidden.is_empty()
            && settings.get("initial-cluster-state") == Some("existing")
            && settings
                .get("initial-cluster")
                .is_some_and(|list| parts(list) == parts(&self.initial_cluster()))
    }

    /// Whether the target is past the add: its entry is there to be joined (or is joined), and no
    /// old data is in its way.
    pub fn is_joining(&self) -> bool {
        self.entry().is_some()
            && self.id_to_remove().is_none()
            && (self.data_is_clear() || self.data_is_the_entrys())
    }

    /// Whether the process is, or will be at its next start, the member that the entry waits for.
    pub fn starts_as_it_should(&self) -> bool {
        let state = self.process_state();
        self.is_joining()
            && state != ProcessState::RunningForeign
            && (self.definition_is_new()
                || (self.data_is_the_entrys() && state == ProcessState::RunningAsMember))
    }

    /// Whether no data is in the new member's way.
    pub fn data_is_clear(&self) -> bool {
        let data = &self.node.data;
        if data.in_container_layer {
            // It stays with the old container; the new one begins empty.
            return self.definition_is_new();
        }
        !data.member_present && !data.wal_present
    }

    /// Whether this run may add a learner, by version and choice.
    pub fn adds_learner(&self, options: &Options) -> bool {
        let is_chosen =
            !options.no_learner && self.cluster_version().is_some_and(learners_are_safe);
        // A learner of a version that may not store its promotion everywhere is still better than
        // a cluster that stands still.
        is_chosen || (self.has_one_other_voter() && options.overrides(RefusalId::VoterBesideOne))
    }

    /// Whether one voter is left beside the target.
    pub fn has_one_other_voter(&self) -> bool {
        let others = self.others();
        others.iter().filter(|peer| !peer.listed.is_learner).count() == 1
    }
}

/// Learners exist from 3.4. In 3.5.0 to 3.5.25 a promotion may not be stored on every member, and
/// 3.6 then refuses to start (etcd#19557 fixed in 3.5.20, #20793 in 3.5.24, #20967 in 3.5.26).
pub fn learners_are_safe(version: Version) -> bool {
    match version.minor_pair() {
        (3, 4) => true,
        (3, 5) => version >= Version::new(3, 5, 26),
        pair => pair >= (3, 6),
    }
}
