// SPDX-License-Identifier: Apache-2.0

//! The observed state of a member that is being replaced or removed, and what follows from it.
//!
//! That member is the target, and its entry is its item in etcd's member list. The successor is the
//! new member that a replacement adds on the same node. A run is one resumable operation.

use std::sync::Arc;

use base::list::add_new;
use diagnosis::blockers::Candidate;
use diagnosis::report::MemberHealth;
use diagnosis::rules::Commands;
use model::{self, ListedMember, MemberId, MemberObservation, Observation, ProbeErrorKind};
use planner::RefusalId;

pub use diagnosis::view::Target;
use diagnosis::view::{ClusterView, MemberView, Responder};
use rustls::client::danger::ServerCertVerifier;
use serde::{Deserialize, Serialize};

use base::error::ShownError;
use cluster::target;
use engine::journal::Run;
use engine::{Cluster, Options, StepId};
use member_manager::view::{LockHolder, NodeView, RuntimeState};
use member_manager::{MemberManager, fatal_line};

/// The cluster, the target's node and the unfinished run at one moment.
#[derive(Clone, Debug)]
pub struct TargetState {
    /// Verifies a certificate against the CA that is used for the members.
    pub ca_verifier: Option<Arc<dyn ServerCertVerifier>>,
    pub observation: Observation,
    pub target: Target,
    pub node: NodeView,
    /// The other run that holds the lock in etcd.
    pub foreign_lock: Option<LockHolder>,
    pub(crate) old_data: super::comparison::OldData,
    /// What the target's next start would meet, if it worked when the operation was opened.
    pub(crate) way_back: crate::way_back::WayBack,
    /// The ids and names of the other healthy voters when the run began, and when this process began.
    pub planned_survivors: Vec<(MemberId, String)>,
    /// Whether a resumed run found its member unlisted, although it had not begun to remove it.
    pub was_removed_by_others: bool,

    /// `None` until the run has begun.
    pub unfinished_run: Option<UnfinishedRun>,
}

/// What the journal of an unfinished run adds to the observation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnfinishedRun {
    pub run: String,
    /// The entry that the run was started to remove.
    pub old_id: Option<MemberId>,
}

impl UnfinishedRun {
    pub(crate) fn from_run(run: &Run) -> Self {
        Self {
            run: run.run.clone(),
            old_id: run.old_id,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TargetProcess {
    /// It runs and responds as the listed member of this cluster.
    RunningAsMember,
    /// It runs and responds as a member of another cluster, which it has usually created itself.
    RunningForeign,
    /// The runtime reports it as running, but it does not respond.
    RunningSilent,
    CrashLooping,
    Stopped,
    /// There is no process, nor a container that an earlier run set aside.
    Absent,
}

/// The state of the target's entry in the member list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EntryState {
    ListedStarted,
    /// Listed at the target's peer URL, never started.
    ListedUnstarted,
    NotListed,
}

impl TargetState {
    pub(crate) async fn read(
        cluster: &Cluster,
        node: &dyn MemberManager,
        observation: Observation,
        mut target: Target,
    ) -> Result<Self, ShownError> {
        // The first read of the lock opens the connection that the later ones use.
        let (view, _) = tokio::join!(node.observe(), cluster.lock_holder(&observation));
        let view = view?;
        target::fill_from_config(&mut target, &view.settings);
        Ok(Self::new(cluster, observation, target, view).await)
    }

    pub(crate) async fn new(
        cluster: &Cluster,
        observation: Observation,
        target: Target,
        node: NodeView,
    ) -> Self {
        let planned_survivors = Candidate::new(ClusterView::new(&observation), target.clone())
            .survivors()
            .map(|member| (member.id(), member.label().to_owned()))
            .collect();
        Self {
            planned_survivors,
            was_removed_by_others: false,
            foreign_lock: cluster.lock_holder(&observation).await.unwrap_or_default(),
            ca_verifier: cluster.ca_verifier(),
            old_data: Default::default(),
            way_back: Default::default(),
            unfinished_run: None,
            observation,
            target,
            node,
        }
    }

    /// Adopts `run` as this process's own, so that its lock in etcd no longer counts as foreign.
    pub(crate) fn continue_run(&mut self, run: &Run) {
        let is_unlisted = run
            .old_id
            .is_some_and(|id| self.view().member(id).is_none());
        self.was_removed_by_others =
            is_unlisted && run.furthest.is_some_and(|step| step < StepId::Remove);
        add_new(&mut self.planned_survivors, run.survivors.iter().cloned());
        self.unfinished_run = Some(UnfinishedRun::from_run(run));
        self.foreign_lock.take_if(|holder| holder.run == run.run);
    }

    pub(crate) fn view(&self) -> ClusterView<'_> {
        ClusterView::new(&self.observation)
    }

    /// Divides the members into the target and the others, without regard to its node or the options.
    pub(crate) fn base_candidate(&self) -> Candidate<'_> {
        Candidate::new(self.view(), self.target.clone())
    }

    /// Like [`Self::base_candidate`], with the process state, the run's progress and the user's flags.
    pub(crate) fn candidate(&self, options: &Options) -> Candidate<'_> {
        Candidate {
            process: match self.process_state() {
                _ if self.node.runtime == RuntimeState::Paused => model::ProcessState::Paused,
                TargetProcess::CrashLooping => model::ProcessState::Restarting,
                TargetProcess::Stopped | TargetProcess::Absent => model::ProcessState::Exited,
                _ => model::ProcessState::Running,
            },
            removes: self.id_to_remove(),
            is_new_member: self.entry_is_successor(),
            is_resumed: self.unfinished_run.is_some(),
            has_unlisted_data: self.has_unlisted_data(),
            has_damaged_files: self.way_back.damage.is_some()
                || self.base_candidate().has_damaged_files,
            also_remove: options.choices.also_remove.clone(),
            no_learner: options.choices.no_learner,
            unsafe_learner: options.overrides(RefusalId::VoterBesideOne),
            ..self.base_candidate()
        }
    }

    /// Whether the data belongs to a member that is not listed and that this run did not remove.
    fn has_unlisted_data(&self) -> bool {
        let Some(identity) = self.node.data.identity else {
            return false;
        };
        if self.view().member(identity.member).is_some() {
            return false;
        }
        let is_same_cluster = Some(identity.cluster) == self.observation.cluster_id;
        match &self.unfinished_run {
            Some(run) => is_same_cluster && run.old_id != Some(identity.member),
            // A member that was wiped and started alone usually gets another cluster id.
            None => is_same_cluster || self.entry().is_none(),
        }
    }

    pub fn entry(&self) -> Option<&ListedMember> {
        self.base_candidate().entry()
    }

    pub(crate) fn entry_state(&self) -> EntryState {
        match self.entry() {
            None => EntryState::NotListed,
            Some(entry) if entry.is_started() => EntryState::ListedStarted,
            Some(_) => EntryState::ListedUnstarted,
        }
    }

    pub(crate) fn target_observation(&self) -> Option<&MemberObservation> {
        Some(self.base_candidate().member()?.observed)
    }

    /// Whether the target serves clients, even if only with an error, as a learner does without a login.
    pub(crate) fn target_answers(&self) -> bool {
        self.target_observation().is_some_and(|it| {
            let error = it.serializable_read.error();
            it.answered() || error.is_some_and(|error| error.kind.is_rejection())
        })
    }

    /// Classifies the process. The runtime's report takes precedence over the member's response.
    pub fn process_state(&self) -> TargetProcess {
        match self.node.runtime {
            RuntimeState::Absent if self.node.set_aside_definition.is_some() => {
                TargetProcess::Stopped
            }
            RuntimeState::Absent => TargetProcess::Absent,
            RuntimeState::Stopped => TargetProcess::Stopped,
            RuntimeState::CrashLooping => TargetProcess::CrashLooping,
            RuntimeState::Paused => TargetProcess::RunningSilent,
            RuntimeState::Running => match self.view().responder(&self.target) {
                Responder::ThisCluster => TargetProcess::RunningAsMember,
                Responder::OtherCluster => TargetProcess::RunningForeign,
                // A single restart counts as a crash loop if etcd last exited with a fatal error.
                Responder::Nobody if self.node.exit_log_line.is_some() => {
                    TargetProcess::CrashLooping
                }
                Responder::Nobody => TargetProcess::RunningSilent,
            },
        }
    }

    /// Whether the target accepts connections, but did not complete a TLS handshake in time.
    pub(crate) fn has_handshake_timeout(&self) -> bool {
        let observed = self.target_observation();
        let error = observed.and_then(|observed| observed.linearizable_read.error());
        self.node.runtime == RuntimeState::Running
            && error.is_some_and(|error| error.kind == ProbeErrorKind::HandshakeTimeout)
    }

    /// Every listed member but the target.
    pub fn others(&self) -> Vec<MemberView<'_>> {
        self.base_candidate().remaining_members().cloned().collect()
    }

    /// The healthy voters other than the target.
    pub fn survivors(&self) -> Vec<MemberView<'_>> {
        self.base_candidate().survivors().cloned().collect()
    }

    /// The target's health, if it is listed.
    pub fn target_health(&self) -> Option<MemberHealth> {
        Some(self.view().member(self.entry()?.id)?.health.clone())
    }

    /// Whether the data on the node belongs to the entry that is listed now.
    pub(crate) fn data_matches_entry(&self) -> bool {
        let (Some(entry), Some(identity)) = (self.entry(), self.node.data.identity) else {
            return false;
        };
        identity.member == entry.id && Some(identity.cluster) == self.observation.cluster_id
    }

    /// Whether the data on the node is already the new member's.
    pub(crate) fn has_successor_data(&self) -> bool {
        self.id_to_remove().is_none() && self.data_matches_entry()
    }

    /// Returns the id to remove from the member list. `None` if the target has no entry, or if its entry can
    /// be reused: it has never started, or it is a successor that passes [`Self::can_keep_id`].
    pub(crate) fn id_to_remove(&self) -> Option<MemberId> {
        let entry = self.entry()?;
        // A restore of the other members lists this one as never started, under the id that its old files have.
        let has_old_data = match &self.unfinished_run {
            Some(run) => run.old_id == Some(entry.id),
            None => {
                let is_unfit = self
                    .old_data
                    .comparison
                    .as_ref()
                    .is_some_and(|it| it.judgement.start_hazard.is_some());
                // Talos adds an entry of its own, and cannot while another has its address.
                (self.data_matches_entry() || self.node.reset.is_some())
                    && (self.node.runtime != RuntimeState::Running || is_unfit)
            }
        };
        if (!entry.is_started() && !has_old_data)
            || (self.entry_is_successor() && self.can_keep_id(entry))
        {
            return None;
        }
        Some(entry.id)
    }

    /// Whether a member that has started can keep its id. If it answers, its data must not be wrong, unless
    /// that data is in the container's writable layer. Otherwise it must still have its original data.
    ///
    /// A member that restarts under the same id without its data forgets its vote and the entries that
    /// it acknowledged, which can lose committed writes. etcd then panics with "tocommit is out of range".
    fn can_keep_id(&self, entry: &ListedMember) -> bool {
        let view = self.view();
        if view.member(entry.id).is_some_and(|m| m.answers_as_listed) {
            return self.node.data.in_container_layer || !view.has_wrong_data(entry.id);
        }
        if self.node.data.in_container_layer {
            // The WAL cannot be read, because it is not on a volume. If the container has the join settings,
            // it was re-created and holds only the new member's data.
            return self.has_join_settings();
        }
        // A process has crashed if it crash-loops, or has exhausted a restart policy such as `on-failure:5`.
        let line = self.node.exit_log_line.as_deref();
        let has_crashed = match self.node.runtime {
            RuntimeState::CrashLooping => true,
            RuntimeState::Stopped => line.is_some_and(|line| fatal_line([line]).is_some()),
            _ => false,
        };
        self.data_matches_entry() && !has_crashed
    }

    /// Whether the entry is the one that this run added, rather than the one it set out to remove.
    pub(crate) fn entry_is_successor(&self) -> bool {
        let (Some(entry), Some(run)) = (self.entry(), &self.unfinished_run) else {
            return false;
        };
        // A run without an `old_id` found no started entry, so any started entry is new.
        run.old_id.map_or(entry.is_started(), |old| old != entry.id)
    }

    pub fn leader(&self) -> Option<MemberId> {
        self.base_candidate().leader()
    }

    pub fn most_advanced(&self) -> Option<MemberView<'_>> {
        self.base_candidate().most_advanced().cloned()
    }

    pub fn etcdctl(&self, arguments: &str) -> String {
        self.base_candidate().etcdctl(arguments)
    }

    /// Returns the builder of manual commands, which use the same access as this observation.
    pub fn commands(&self) -> Commands<'_> {
        Commands(&self.observation)
    }

    /// `--initial-cluster` for the new member: the members that stay, and the target.
    pub fn initial_cluster(&self, options: &Options) -> String {
        initial_cluster(&self.candidate(options))
    }

    pub(crate) fn join_settings(&self, options: &Options) -> member_manager::JoinSettings {
        member_manager::JoinSettings {
            initial_cluster: self.initial_cluster(options),
            removed: self.node.forbidden_flags.clone(),
        }
    }

    /// Whether the process already has the new settings: `--initial-cluster-state=existing`, the current
    /// member list, and no flag that a join must remove. RKE2 and k3s (`joins_itself`) fetch their own list.
    pub(crate) fn has_join_settings(&self) -> bool {
        if self.node.joins_separately {
            return self.data_matches_entry();
        }
        if self.node.reset.is_some() {
            return true;
        }
        let sorted_peers = |text: &str| {
            let mut peers: Vec<String> = text.split(',').map(|p| p.trim().to_owned()).collect();
            peers.sort();
            peers
        };
        let settings = &self.node.settings;
        let configured_peers = settings.get("initial-cluster").map(sorted_peers);
        let current_peers = sorted_peers(&initial_cluster(&self.base_candidate()));
        // An older release kept some discovery settings, which no longer matter once the new member has joined.
        let has_joined =
            self.entry_is_successor() && self.entry().is_some_and(ListedMember::is_started);
        let mut forbidden = self.node.forbidden_flags.iter();
        self.node.has_current_definition
            && forbidden.all(|flag| has_joined && flag.starts_with("discovery"))
            && settings.get("initial-cluster-state") == Some("existing")
            && (self.node.joins_itself || configured_peers == Some(current_peers))
    }

    /// Whether the old data is gone and the new entry exists. RKE2 and k3s (`joins_itself`) need no entry.
    pub(crate) fn is_ready_to_join(&self) -> bool {
        (self.entry().is_some() || self.node.joins_itself)
            && self.id_to_remove().is_none()
            && (self.is_old_data_gone() || self.data_matches_entry())
    }

    /// Whether the node's etcd is the successor, or will be at its next start.
    pub(crate) fn runs_successor(&self) -> bool {
        match self.process_state() {
            TargetProcess::RunningForeign => false,
            // It has already joined, and etcd ignores the join settings once it has data.
            TargetProcess::RunningAsMember if self.data_matches_entry() => self.is_ready_to_join(),
            _ => self.is_ready_to_join() && self.has_join_settings(),
        }
    }

    /// Whether the new member would start without old data.
    pub(crate) fn is_old_data_gone(&self) -> bool {
        let data = &self.node.data;
        if data.in_container_layer {
            // The data stays in the old container, so the new one starts empty.
            return self.has_join_settings();
        }
        !data.member_present && !data.wal_present
    }
}

fn initial_cluster(candidate: &Candidate<'_>) -> String {
    let target = &candidate.target;
    let target_urls = candidate
        .entry()
        .map_or(&target.peer_urls, |e| &e.peer_urls);
    let others = candidate.remaining_members().filter_map(MemberView::listed);
    let mut members = Vec::from_iter(others.map(|entry| (&entry.name, &entry.peer_urls)));
    members.push((&target.name, target_urls));
    members.sort();
    let pairs = members
        .iter()
        .flat_map(|(name, urls)| urls.iter().map(move |url| format!("{name}={url}")));
    pairs.collect::<Vec<_>>().join(",")
}
