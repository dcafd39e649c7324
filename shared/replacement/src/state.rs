// SPDX-License-Identifier: Apache-2.0

//! What a plan is made from.

use std::sync::Arc;

use diagnosis::blockers::Candidate;
use diagnosis::model::{
    self, ListedMember, MemberHealth, MemberId, MemberObservation, Observation, ProbeErrorKind,
    RefusalId,
};
use diagnosis::rules::Commands;
pub use diagnosis::view::Target;
use diagnosis::view::{ClusterView, MemberView, Responder};
use rustls::client::danger::ServerCertVerifier;
use serde::{Deserialize, Serialize};

use super::options::Options;
use node::fatal_line;
use node::view::{LockHolder, NodeView, RuntimeState};

/// The cluster, the target's node and the unfinished run at one moment.
#[derive(Clone, Debug)]
pub struct ReplacementState {
    /// Verifies a certificate against the CA that is used for the members.
    pub ca: Option<Arc<dyn ServerCertVerifier>>,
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

impl ReplacementState {
    pub(crate) fn view(&self) -> ClusterView<'_> {
        ClusterView::new(&self.observation)
    }

    /// The target among the other members, without regard to its node or the options.
    fn listing(&self) -> Candidate<'_> {
        Candidate::new(self.view(), self.target.clone())
    }

    /// The same with what the node, the journal and the options add.
    pub(crate) fn candidate(&self, options: &Options) -> Candidate<'_> {
        let is_unlisted = self.node.data.identity.is_some_and(|identity| {
            // A member that was wiped and started alone usually gets another cluster id.
            let is_new_here = self.earlier.is_none() && self.entry().is_none();
            (Some(identity.cluster) == self.observation.cluster_id || is_new_here)
                && self.view().member(identity.member).is_none()
                && self.earlier.as_ref().and_then(|run| run.old_id) != Some(identity.member)
        });
        Candidate {
            process: match self.process_state() {
                _ if self.node.runtime == RuntimeState::Paused => model::ProcessState::Paused,
                ProcessState::CrashLooping => model::ProcessState::Restarting,
                ProcessState::Stopped | ProcessState::Absent => model::ProcessState::Exited,
                _ => model::ProcessState::Running,
            },
            removes: self.id_to_remove(),
            is_new_member: self.entry_is_ours(),
            is_resumed: self.earlier.is_some(),
            has_unlisted_data: is_unlisted,
            also_remove: options.also_remove.clone(),
            no_learner: options.no_learner,
            unsafe_learner: options.overrides(RefusalId::VoterBesideOne),
            ..self.listing()
        }
    }

    /// Whether the survivors' data could not be compared and another attempt is worthwhile. A HashKV call
    /// that timed out is not repeated: etcd keeps computing it and delays writes meanwhile.
    pub(crate) fn should_compare_again(&self) -> bool {
        let listing = self.listing();
        let mut errors = listing.survivors().filter_map(|m| m.seen.hash_kv.error());
        !listing.survivor_hashes().missing.is_empty()
            && !errors.any(|error| error.kind == ProbeErrorKind::NoAnswer)
    }

    /// The target's entry in the member list.
    pub fn entry(&self) -> Option<&ListedMember> {
        self.listing().entry()
    }

    /// What the list says of the target.
    pub(crate) fn entry_state(&self) -> EntryState {
        match self.entry() {
            None => EntryState::NotListed,
            Some(entry) if entry.is_started() => EntryState::ListedStarted,
            Some(_) => EntryState::ListedUnstarted,
        }
    }

    /// The target's answers.
    pub(crate) fn target_seen(&self) -> Option<&MemberObservation> {
        Some(self.listing().member()?.seen)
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
            RuntimeState::Running => match self.view().responder(&self.target) {
                Responder::ThisCluster => ProcessState::RunningAsMember,
                Responder::OtherCluster => ProcessState::RunningForeign,
                Responder::Nobody if self.node.last_words.is_some() => ProcessState::CrashLooping,
                Responder::Nobody => ProcessState::RunningSilent,
            },
        }
    }

    /// Whether the target runs and takes connections, and no TLS handshake came of them in time.
    pub(crate) fn hangs_in_a_handshake(&self) -> bool {
        let seen = self.target_seen();
        let error = seen.and_then(|seen| seen.linearizable_read.error());
        self.node.runtime == RuntimeState::Running
            && error.is_some_and(|error| error.kind == ProbeErrorKind::HandshakeTimeout)
    }

    /// Every listed member but the target.
    pub fn others(&self) -> Vec<MemberView<'_>> {
        self.listing().others().cloned().collect()
    }

    /// The healthy voters among them.
    pub fn survivors(&self) -> Vec<MemberView<'_>> {
        self.listing().survivors().cloned().collect()
    }

    /// The target's health, if it is listed.
    pub fn target_health(&self) -> Option<MemberHealth> {
        Some(self.view().member(self.entry()?.id)?.health.clone())
    }

    /// Whether the data belongs to the present entry: then it is the new member's and stays.
    pub(crate) fn data_is_the_entrys(&self) -> bool {
        match (self.entry(), self.node.data.identity) {
            (Some(entry), Some(identity)) => {
                identity.member == entry.id && Some(identity.cluster) == self.observation.cluster_id
            }
            _ => false,
        }
    }

    /// Whether the old data has left and what is there is the new member's.
    pub(crate) fn old_data_has_left(&self) -> bool {
        self.id_to_remove().is_none() && self.data_is_the_entrys()
    }

    /// The id that has to go: the target's entry, unless that entry is already the new one and can
    /// go on.
    pub(crate) fn id_to_remove(&self) -> Option<MemberId> {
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
        let view = self.view();
        if view.member(entry.id).is_some_and(|member| member.is_own) {
            return self.node.data.in_container_layer || !view.has_wrong_data(entry.id);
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
            RuntimeState::Stopped => last.is_some_and(|last| fatal_line([last]).is_some()),
            _ => false,
        }
    }

    /// Whether the entry was added by this replacement: it is not the one that it set out to
    /// remove.
    pub(crate) fn entry_is_ours(&self) -> bool {
        match (self.entry(), &self.earlier) {
            (Some(entry), Some(earlier)) => {
                earlier.old_id.is_some_and(|old| old != entry.id)
                    || (earlier.old_id.is_none() && entry.is_started())
            }
            _ => false,
        }
    }

    pub fn leader(&self) -> Option<MemberId> {
        self.listing().leader()
    }

    pub fn most_advanced(&self) -> Option<MemberView<'_>> {
        self.listing().most_advanced().cloned()
    }

    pub fn etcdctl(&self, arguments: &str) -> String {
        self.listing().etcdctl(arguments)
    }

    /// The voters beside the target that a person has to bring back: one that answers without a quorum lives,
    /// and where nobody answers it may be the way from here, so that only those count which are known to be down.
    pub(crate) fn to_bring_back(&self) -> Vec<MemberView<'_>> {
        let is_silent = |peer: &MemberView<'_>| peer.seen.status.value().is_none();
        let is_seen = !self.view().members.iter().all(is_silent);
        let mut down = self.others();
        down.retain(|peer| {
            let is_voter = peer.is_voter() && peer.listed().is_some_and(ListedMember::is_started);
            is_voter && is_silent(peer) && (is_seen || !peer.health.is_unknown())
        });
        down
    }

    /// Commands that reach the members as they were reached.
    pub fn commands(&self) -> Commands<'_> {
        Commands(&self.observation)
    }

    /// `--initial-cluster` for the new member: the members that stay, and the target.
    pub fn initial_cluster(&self, options: &Options) -> String {
        initial_cluster(&self.candidate(options))
    }

    /// Whether the process definition is already the one of the new start: `existing`, the live
    /// list, and nothing of what must not come along.
    pub(crate) fn definition_is_new(&self) -> bool {
        let parts = |text: &str| {
            let mut parts: Vec<String> = text.split(',').map(|p| p.trim().to_owned()).collect();
            parts.sort();
            parts
        };
        let settings = &self.node.settings;
        self.node.has_current
            && self.node.forbidden.is_empty()
            && settings.get("initial-cluster-state") == Some("existing")
            && (self.node.joins_itself
                || settings
                    .get("initial-cluster")
                    .is_some_and(|list| parts(list) == parts(&initial_cluster(&self.listing()))))
    }

    /// Whether the target is past the add: its entry is there to be joined (or is joined), and no
    /// old data is in its way.
    pub(crate) fn is_joining(&self) -> bool {
        (self.entry().is_some() || self.node.joins_itself)
            && self.id_to_remove().is_none()
            && (self.data_is_clear() || self.data_is_the_entrys())
    }

    /// Whether the process is, or will be at its next start, the member that the entry waits for.
    pub(crate) fn starts_as_it_should(&self) -> bool {
        let state = self.process_state();
        self.is_joining()
            && state != ProcessState::RunningForeign
            && (self.definition_is_new()
                || (self.data_is_the_entrys() && state == ProcessState::RunningAsMember))
    }

    /// Whether no data is in the new member's way.
    pub(crate) fn data_is_clear(&self) -> bool {
        let data = &self.node.data;
        if data.in_container_layer {
            // It stays with the old container; the new one begins empty.
            return self.definition_is_new();
        }
        !data.member_present && !data.wal_present
    }
}

fn initial_cluster(candidate: &Candidate<'_>) -> String {
    let target = &candidate.target;
    let own = candidate
        .entry()
        .map_or(&target.peer_urls, |e| &e.peer_urls);
    let others = candidate.others().filter_map(MemberView::listed);
    let mut members: Vec<_> = others
        .map(|entry| (&entry.name, &entry.peer_urls))
        .collect();
    members.push((&target.name, own));
    members.sort();
    let pairs = members
        .iter()
        .flat_map(|(name, urls)| urls.iter().map(move |url| format!("{name}={url}")));
    pairs.collect::<Vec<_>>().join(",")
}
