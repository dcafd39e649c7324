// SPDX-License-Identifier: Apache-2.0

//! What the steps work with.

use std::path::PathBuf;
use std::rc::Rc;

use base::error::ShownError;
use cli::output::Printer;
use cluster::etcd::{EtcdClient, EtcdError};
pub use containers::docker::recreate::stamp;
use diagnosis::model::{ListedMember, MemberId, Refusal, RefusalId};
use diagnosis::view::{followed_leader, labels};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::cluster::Cluster;
use crate::journal::{Event, Journal, JournalError};
use crate::lease::Lease;
use crate::options::Options;
use crate::refusals;
use crate::state::{Earlier, ReplacementState};
use crate::step_id::StepId;
use base::retry::{PAUSE, Retry};
use base::stop_flag::StopFlag;
use node::{MemberDefinition, MemberManager, NewStart, NodeError};

/// How many seconds and times it is looked again at what may pass by itself: an election takes up to twice the
/// election timeout, which is 5 s on RKE's and kubespray's clusters.
const PASSING: u32 = 15;
/// How many seconds and times a removal is repeated whose answer did not come.
const REMOVAL: u32 = 15;
/// How many seconds it may take until a lost quorum shows, which a step has just failed by.
const SHOWS: u32 = 5;

/// Everything that the steps work with.
pub struct Context<'a> {
    /// etcd.
    pub cluster: &'a Cluster,
    /// The target's node.
    pub node: &'a dyn MemberManager,
    /// The user's choices.
    pub options: &'a Options,
    /// The journal.
    pub journal: &'a Journal,
    /// The terminal.
    pub printer: Printer,
    /// A wish to stop.
    pub stop: StopFlag,
    /// The run's id.
    pub run: String,
    /// Tells this process from every other one that works on the run.
    pub token: String,
    /// The tokens of those that are known to have ended.
    pub ended: Vec<String>,
    /// `user@machine`.
    pub who: String,
    /// When it began.
    pub since: String,
    /// The entry to remove, as it was when the run began.
    pub old_id: Option<MemberId>,
    /// What the journal knows.
    pub facts: Facts,
    /// The definition before.
    pub saved: Option<MemberDefinition>,
    /// The last look.
    pub state: ReplacementState,
    /// The lease of the lock in etcd, and whom to ask to keep it alive.
    pub lease: Rc<Lease>,
    /// Which survivor to ask next.
    pub turn: usize,
    /// What the API server says of its readiness at the end, where a kubeconfig is in use: an error where it is
    /// not ready.
    pub api_server: Option<Result<String, String>>,
}

impl Context<'_> {
    /// What goes on with this very run.
    pub fn resume_command(&self) -> String {
        self.options.resume_command(&self.state.target.name)
    }

    /// The user asked to stop.
    pub fn stopped(&self) -> Result<(), StepFailure> {
        if self.stop.is_set() {
            Err(StepFailure::Stopped)
        } else {
            Ok(())
        }
    }

    /// A moment between two tries, unless the user asked to stop.
    pub async fn pause(&mut self) -> Result<(), StepFailure> {
        self.stopped()?;
        self.turn += 1;
        tokio::time::sleep(PAUSE).await;
        self.stopped()
    }

    /// Looks at etcd and the node.
    pub async fn look(&mut self) -> Result<(), StepFailure> {
        self.look_at(false).await
    }

    /// Looks, HashKV included.
    pub(crate) async fn look_with_hashes(&mut self) -> Result<(), StepFailure> {
        self.look_at(true).await
    }

    /// Looks without believing anything that was seen of the node before.
    pub async fn look_afresh(&mut self) -> Result<(), StepFailure> {
        self.node.look_afresh();
        self.look_at(true).await
    }

    /// The same without HashKV: every member reads its whole database for that, and no refusal is
    /// checked after this look.
    pub(crate) async fn look_at_effect(&mut self) -> Result<(), StepFailure> {
        self.node.look_afresh();
        self.look_at(false).await
    }

    async fn look_at(&mut self, hashes: bool) -> Result<(), StepFailure> {
        let (observation, node) =
            futures_util::join!(self.cluster.observe_members(hashes), self.node.observe());
        self.state.observation = observation?;
        self.state.node = node?;
        self.state.earlier = Some(Earlier {
            run: self.run.clone(),
            old_id: self.old_id,
        });
        self.tell_lease_whom_to_ask();
        Ok(())
    }

    /// The lease is kept alive through every other member, healthy at this moment or not: an election makes all
    /// of them look unhealthy.
    pub(super) fn tell_lease_whom_to_ask(&self) {
        let others = self.state.others();
        let endpoints = others.iter().filter_map(|peer| peer.seen.endpoint.clone());
        *self.lease.endpoints.borrow_mut() = endpoints.collect();
    }

    /// Looks afresh and checks every refusal; what may be over in a moment is looked at again.
    ///
    /// # Errors
    /// What stands against it.
    pub async fn check_afresh(&mut self) -> Result<(), StepFailure> {
        let mut retry = Retry::for_seconds(PASSING);
        loop {
            self.look_afresh().await?;
            let checked = self.refuse_if_needed();
            let may_pass = matches!(&checked, Err(StepFailure::Refused(refusals))
                if refusals.iter().all(|refusal| may_pass(refusal, &self.state)));
            if !may_pass || !retry.again() {
                return checked;
            }
            self.pause().await?;
        }
    }

    /// A member that this run added and that is broken in turn, or lost its data, is replaced in
    /// the same run: what was saved and set aside of the one before does not count for it.
    ///
    /// # Errors
    /// The journal cannot be written.
    pub(crate) fn begin_again_if_needed(&mut self) -> Result<(), StepFailure> {
        let Some(id) = self.state.id_to_remove() else {
            return Ok(());
        };
        if Some(id) == self.old_id {
            return Ok(());
        }
        self.printer.warning(&format!(
            "the new member {id} cannot continue with its data, so it is replaced as well"
        ));
        self.journal.keep_earlier_definition(&self.facts.stamp)?;
        let stamp = stamp(Timestamp::now());
        self.journal.write(Event::BegunAgain {
            old_id: id,
            stamp: stamp.clone(),
        })?;
        self.old_id = Some(id);
        self.saved = None;
        self.facts = Facts {
            snapshot_stamp: stamp.clone(),
            stamp,
            locked: self.facts.locked,
            ..Facts::default()
        };
        self.state.earlier = Some(Earlier {
            run: self.run.clone(),
            old_id: self.old_id,
        });
        Ok(())
    }

    /// Removes a member, and believes it when the list behind a linearizable read no longer has it:
    /// an answer that was lost, or somebody who was faster, is no failure.
    ///
    /// # Errors
    /// It is still listed, or the list could not be read.
    pub async fn remove_member(&mut self, id: MemberId) -> Result<(), StepFailure> {
        let mut last = None;
        let mut retry = Retry::for_seconds(REMOVAL);
        while retry.again() {
            self.still_ours().await?;
            let endpoint = self.survivor_endpoint()?;
            let answer = match self.cluster.client(&endpoint).await {
                Ok(client) => client.member_remove(id).await.map(drop),
                Err(error) => Err(error),
            };
            match self.current_list().await {
                Ok(list) if list.iter().all(|member| member.id != id) => {
                    return self.look().await;
                }
                Ok(_) => last = answer.err().map(Into::into),
                Err(failure) => last = Some(failure),
            }
            self.pause().await?;
        }
        Err(last.unwrap_or_else(|| {
            StepFailure::failed(format!("member {id} is still listed after its removal"))
        }))
    }

    /// All refusals that stand, as a failure.
    pub(crate) fn refuse_if_needed(&self) -> Result<(), StepFailure> {
        let standing: Vec<Refusal> = refusals::check(&self.state, self.options)
            .into_iter()
            .filter(|refusal| !refusal.overridden)
            .collect();
        if standing.is_empty() {
            Ok(())
        } else {
            Err(StepFailure::Refused(standing))
        }
    }

    /// How the new start differs.
    pub fn new_start(&self) -> NewStart {
        NewStart {
            initial_cluster: self.state.initial_cluster(self.options),
            removed: self.state.node.forbidden.clone(),
        }
    }

    /// The saved definition.
    pub fn saved(&self) -> Result<&MemberDefinition, StepFailure> {
        self.saved.as_ref().ok_or_else(|| {
            StepFailure::failed("cannot start the member because its configuration was not saved")
        })
    }

    /// The endpoint of a healthy member, another one at each turn.
    pub(crate) fn survivor_endpoint(&self) -> Result<String, StepFailure> {
        self.endpoint_at(self.turn)
    }

    /// The same for a later turn.
    pub(super) fn endpoint_at(&self, turn: usize) -> Result<String, StepFailure> {
        let mut survivors = self.state.survivors();
        survivors.sort_by_key(|peer| {
            std::cmp::Reverse(peer.seen.status.value().map(|s| s.raft_applied_index))
        });
        let endpoints: Vec<String> = survivors
            .iter()
            .filter_map(|peer| peer.seen.endpoint.clone())
            .collect();
        let count = endpoints.len().max(1);
        endpoints
            .into_iter()
            .nth(turn % count)
            .ok_or_else(|| self.no_survivor())
    }

    /// When the quorum goes, what a step fails with is an echo of that: the news is whom to bring back.
    pub(super) async fn with_its_cause(&mut self, failure: StepFailure) -> StepFailure {
        let StepFailure::Failed(error) = failure else {
            return failure;
        };
        // What it broke on may be the first sign.
        let mut retry = Retry::for_seconds(SHOWS);
        loop {
            if let Ok(observation) = self.cluster.observe_members(false).await {
                self.state.observation = observation;
            }
            let is_led = followed_leader(&self.state.observation).is_some();
            if !is_led && self.state.survivors().is_empty() {
                break;
            }
            if self.stop.is_set() || !retry.again() {
                return StepFailure::Failed(error);
            }
            tokio::time::sleep(PAUSE).await;
        }
        match self.no_survivor() {
            StepFailure::Failed(cause) if cause.message() != error.message() => {
                let mut cause = cause.caused_by(error.message());
                for hint in error.hints() {
                    cause = cause.hinted(hint.clone());
                }
                StepFailure::Failed(Box::new(cause))
            }
            other => other,
        }
    }

    /// Names the members to bring back. If none is known to be down, the network may be at fault, and
    /// restarting a running member would cost the quorum.
    pub(super) fn no_survivor(&self) -> StepFailure {
        let error = match labels(&self.state.to_bring_back()).as_str() {
            "" => ShownError::failed(
                "no member confirms a read; the connection from this machine may have failed",
            )
            .hinted(format!(
                "Check {} on their nodes. Start only members that are not running, then resume.",
                labels(&self.state.others())
            )),
            down => ShownError::failed(format!("the cluster has no quorum without {down}"))
                .hinted(format!("Bring back {down}, then resume.")),
        };
        error.into()
    }

    /// A client of a healthy member.
    pub(super) async fn survivor(&self) -> Result<EtcdClient, StepFailure> {
        self.survivor_after(0).await
    }

    /// A client of another healthy member, after so many could not be asked.
    pub(super) async fn survivor_after(&self, failed: usize) -> Result<EtcdClient, StepFailure> {
        let endpoint = self.endpoint_at(self.turn + failed)?;
        Ok(self.cluster.client(&endpoint).await?)
    }

    /// The member list that is current: a linearizable read on an endpoint, then its list, then
    /// every survivor's compared with it. 3.4 answers the list from its own memory even when it
    /// is cut off, so the read before it is what makes it current.
    pub(crate) async fn current_list(&self) -> Result<Vec<ListedMember>, StepFailure> {
        let client = self.survivor().await?;
        let read = client.read(false).await?;
        if Some(read.header.cluster_id) != self.state.observation.cluster_id {
            return Err(StepFailure::failed(format!(
                "{} answers for another cluster, {}",
                client.endpoint(),
                read.header.cluster_id
            )));
        }
        let (_, list) = client.member_list(true).await?;
        let ids = |list: &[ListedMember]| {
            let mut ids: Vec<MemberId> = list.iter().map(|member| member.id).collect();
            ids.sort_unstable();
            ids
        };
        for peer in self.state.survivors() {
            let Some(endpoint) = &peer.seen.endpoint else {
                continue;
            };
            let other = self.cluster.client(endpoint).await?;
            other.read(false).await?;
            let (_, theirs) = other.member_list(true).await?;
            if ids(&theirs) != ids(&list) {
                return Err(StepFailure::failed(format!(
                    "the member lists of {} and {endpoint} differ",
                    client.endpoint()
                )));
            }
        }
        Ok(list)
    }

    /// Promotes a learner through the leader.
    pub async fn promote(&self, id: MemberId) -> Result<(), StepFailure> {
        self.still_ours().await?;
        let leader = self.state.leader();
        let endpoint = self
            .state
            .survivors()
            .into_iter()
            .find(|peer| Some(peer.id()) == leader)
            .and_then(|peer| peer.seen.endpoint.clone());
        let client = match endpoint {
            Some(endpoint) => self.cluster.client(&endpoint).await?,
            None => self.survivor().await?,
        };
        client.member_promote(id).await?;
        Ok(())
    }
}

/// Whether a refusal may be over in a moment. A target that is replaced because its data differs
/// looks healthy while its hash cannot be compared.
pub(super) fn may_pass(refusal: &Refusal, state: &ReplacementState) -> bool {
    match refusal.id {
        RefusalId::QuorumLost
        | RefusalId::QuorumWouldBeLost
        | RefusalId::ChangeWouldBeRefused
        | RefusalId::ListNotCurrent
        | RefusalId::ListsDiffer => true,
        RefusalId::HashUnknown => state.should_compare_again(),
        RefusalId::TargetHealthy => {
            let view = state.view();
            let mut compared = view
                .compare_hashes(|_| true)
                .groups
                .into_iter()
                .flat_map(|g| g.1);
            !compared.any(|member| member.listed() == state.entry())
        }
        _ => false,
    }
}

/// What only the run itself knows: the journal's word, never the state's.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Facts {
    /// The verified snapshot.
    pub snapshot: Option<PathBuf>,
    /// Whether the definition of the process was saved.
    pub saved: bool,
    /// Restart policy to be restored.
    pub restart_policy: Option<String>,
    /// Stamp in the names of what is set aside.
    pub stamp: String,
    /// Stamp in the name of a snapshot that is yet to be taken.
    pub snapshot_stamp: String,
    /// Whether the locks are held by this process.
    pub locked: bool,
    /// The furthest step that this run ever began.
    pub furthest: Option<StepId>,
}

/// Why a step did not get done.
#[derive(Debug)]
pub enum StepFailure {
    /// It must not be done; nothing was changed by it.
    Refused(Vec<Refusal>),
    /// It failed; it can be done again.
    Failed(Box<ShownError>),
    /// Another process has the lock, or may have it: nothing is done any more, not even to put
    /// something back.
    LockLost(Box<ShownError>),
    /// The user stopped it between two effects.
    Stopped,
}

impl StepFailure {
    /// A failure with one sentence.
    pub fn failed(message: impl Into<String>) -> Self {
        Self::Failed(Box::new(ShownError::failed(message)))
    }
}

impl From<ShownError> for StepFailure {
    fn from(error: ShownError) -> Self {
        Self::Failed(Box::new(error))
    }
}

impl From<JournalError> for StepFailure {
    fn from(error: JournalError) -> Self {
        Self::Failed(Box::new(error.into()))
    }
}

impl From<EtcdError> for StepFailure {
    fn from(error: EtcdError) -> Self {
        Self::Failed(Box::new(error.into()))
    }
}

impl From<NodeError> for StepFailure {
    fn from(error: NodeError) -> Self {
        match error {
            NodeError::Refused(refusal) => Self::Refused(vec![*refusal]),
            NodeError::Stopped => Self::Stopped,
            other => Self::Failed(Box::new(other.into())),
        }
    }
}
