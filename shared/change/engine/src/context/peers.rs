// SPDX-License-Identifier: Apache-2.0

//! The members that an operation leaves running, through which it talks to the cluster.
//!
//! The target is the member that the operation changes. A survivor is any other healthy voter.

use std::cell::Cell;
use std::time::{Duration, Instant};

use base::error::ShownError;
use base::retry::{RETRY_PAUSE, Retry};
use diagnosis::blockers::Candidate;
use diagnosis::view::{ClusterView, MemberView, Target, labels, majority_leader};
use etcd_api::EtcdClient;
use model::{ClusterId, ListedMember, MemberId, Observation};

use crate::{Context, Failure};

/// How long to keep checking, after a step has failed, whether a lost quorum was the cause.
const QUORUM_LOSS_SECONDS: u32 = 5;

#[derive(Default)]
pub(crate) struct Peers {
    /// The member that the operation changes. It is empty if all members keep running.
    target: Target,
    cluster: Option<ClusterId>,
    /// Sorted by applied raft index, the highest first.
    survivor_endpoints: Vec<String>,
    majority_has_leader: bool,
    /// For messages: the members that stay in the cluster, and the voters among them that are down.
    other_names: String,
    down_names: String,
    /// The round-robin counter that selects an endpoint from `survivor_endpoints`.
    rotation: Cell<usize>,
}

impl Peers {
    pub fn rotate(&self) {
        self.rotation.set(self.rotation.get() + 1);
    }

    pub fn has_survivor(&self) -> bool {
        !self.survivor_endpoints.is_empty()
    }
}

impl Context {
    pub fn view(&self) -> ClusterView<'_> {
        ClusterView::new(&self.observation)
    }

    /// Whether no more than a few round trips have passed since [`Self::observe`].
    pub fn has_just_observed(&self) -> bool {
        self.observed_at
            .is_some_and(|at| at.elapsed() < Duration::from_secs(2))
    }

    /// Keeps the observation, and selects the members to talk to: the healthy voters other than `target`.
    pub fn adopt(&mut self, observation: Observation, target: &Target) {
        // `Candidate` is a view of the cluster that separates the target from the other members.
        let candidate = Candidate::new(ClusterView::new(&observation), target.clone());
        let endpoint = |member: &MemberView<'_>| member.observed.endpoint.clone();
        let mut survivors: Vec<_> = candidate.survivors().collect();
        survivors.sort_by_key(|member| {
            std::cmp::Reverse(member.observed.status.value().map(|s| s.raft_applied_index))
        });
        // The lock's lease may be renewed through unhealthy members too: in an election, all look unhealthy.
        *self.lease.endpoints.borrow_mut() =
            candidate.remaining_members().filter_map(endpoint).collect();
        self.peers = Peers {
            target: target.clone(),
            cluster: observation.cluster_id,
            survivor_endpoints: survivors.into_iter().filter_map(endpoint).collect(),
            majority_has_leader: majority_leader(&observation).is_some(),
            other_names: labels(candidate.remaining_members()),
            down_names: labels(candidate.voters_to_bring_back()),
            rotation: self.peers.rotation.clone(),
        };
        self.observation = observation;
    }

    /// Asks the members again. `with_hashes` makes each of them read its whole database.
    pub async fn observe(&mut self, with_hashes: bool) -> Result<(), ShownError> {
        let observation = self.observe_after_election(with_hashes).await?;
        self.adopt(observation, &self.peers.target.clone());
        self.observed_at = Some(Instant::now());
        Ok(())
    }

    /// Also finds the members' processes and reads their files again, and waits for no election.
    pub async fn observe_fully(&mut self) -> Result<(), ShownError> {
        let observation = self.cluster.observe_fully().await?;
        self.adopt(observation, &self.peers.target.clone());
        Ok(())
    }

    /// A client of a survivor. Each [`pause`](Self::pause) selects the next survivor.
    pub async fn survivor_client(&self) -> Result<EtcdClient, ShownError> {
        Ok(self
            .cluster
            .recent_client(self.survivor_endpoint()?)
            .await?)
    }

    pub fn survivor_endpoint(&self) -> Result<&str, ShownError> {
        let (endpoints, rotation) = (&self.peers.survivor_endpoints, &self.peers.rotation);
        let endpoint = endpoints.get(rotation.get() % endpoints.len().max(1));
        Ok(endpoint.ok_or_else(|| self.no_survivor_error())?)
    }

    /// Returns an error that names the members to bring back. If none is known to be down, the
    /// network may be at fault, so the hint warns against restarting a member that is running.
    pub fn no_survivor_error(&self) -> ShownError {
        let down = &self.peers.down_names;
        if !down.is_empty() {
            return ShownError::failed(format!("the cluster has no quorum without {down}"))
                .with_hint(format!("Bring back {down}, then resume."));
        }
        let names = match self.peers.other_names.as_str() {
            "" => "the members",
            names => names,
        };
        let message = "no member confirms a read; the connection from this machine may have failed";
        ShownError::failed(message).with_hint(format!(
            "Check {names} on their nodes. Start only members that are not running, then resume."
        ))
    }

    /// If a step failed because the quorum was lost, reports that instead of the symptom.
    pub(crate) async fn explain_if_quorum_lost(&mut self, failure: Failure) -> Failure {
        let error = match failure {
            // The cluster is unknown before `adopt`, so there is no quorum to check.
            Failure::Failed(error) if self.peers.cluster.is_some() => error,
            other => return other,
        };
        let mut retry = Retry::for_seconds(QUORUM_LOSS_SECONDS);
        loop {
            let _ = self.observe(/* with_hashes */ false).await;
            let is_quorum_lost = !self.peers.majority_has_leader && !self.peers.has_survivor();
            if is_quorum_lost {
                break;
            }
            if self.stop.is_set() || !retry.next_attempt() {
                return Failure::Failed(error);
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        let quorum_error = self.no_survivor_error();
        if quorum_error.message() == error.message() {
            return quorum_error.into();
        }
        // Keep the message, causes and hints of the step's error below the new message.
        let mut combined = quorum_error.caused_by(error.message());
        for cause in error.causes() {
            combined = combined.caused_by(cause);
        }
        for hint in error.hints() {
            combined = combined.with_hint(hint);
        }
        combined.into()
    }

    /// The member list on which all survivors agree. A failure is returned only after any
    /// election has ended, so that the caller's next attempt can succeed.
    pub async fn agreed_member_list(&self) -> Result<Vec<ListedMember>, ShownError> {
        let list = self.compare_member_lists().await;
        if list.is_err() {
            self.wait_for_election().await;
        }
        list
    }

    /// Starts with a linearizable read, because etcd 3.4 returns its own list even without a quorum.
    async fn compare_member_lists(&self) -> Result<Vec<ListedMember>, ShownError> {
        let mut agreed: Option<(&String, Vec<ListedMember>)> = None;
        let ids = |list: &[ListedMember]| {
            let mut ids: Vec<MemberId> = list.iter().map(|member| member.id).collect();
            ids.sort_unstable();
            ids
        };
        let endpoints = &self.peers.survivor_endpoints;
        let ask = async |client: &EtcdClient| {
            Ok((
                client.read(/* serializable */ false).await?,
                client.member_list(/* linearizable */ true).await?,
            ))
        };
        let answers = futures_util::future::try_join_all(
            endpoints.iter().map(|it| self.cluster.read(it, &ask)),
        )
        .await?;
        for (endpoint, (probe, (_, list))) in endpoints.iter().zip(answers) {
            let cluster = probe.header.cluster_id;
            if Some(cluster) != self.peers.cluster {
                return Err(ShownError::failed(format!(
                    "{endpoint} answers for another cluster, {cluster}"
                )));
            }

            let (first_endpoint, expected) = agreed.get_or_insert_with(|| (endpoint, list.clone()));
            if ids(&list) != ids(expected) {
                return Err(ShownError::failed(format!(
                    "the member lists of {first_endpoint} and {endpoint} differ"
                )));
            }
        }
        let (_, list) = agreed.ok_or_else(|| self.no_survivor_error())?;
        Ok(list)
    }
}
