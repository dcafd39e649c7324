// SPDX-License-Identifier: Apache-2.0

//! Checks a member's node before `defrag --quota` restarts it: the member must come back with the same data
//! and version, and have room for the larger database.

use cluster::target::{self, ResolvedTarget};
use diagnosis::quota::{NodeCapacity, configured_bytes};
use diagnosis::view::MemberView;
use engine::{Failure, refuse};
use member_manager::NodeError;
use member_manager::view::{NodeView, Obstacle};
use planner::{Refusal, RefusalId};

use super::Defrag;
use super::quota_record::{Change, Voter};
use crate::nodes::{self, ReachedNode};
use crate::restart;

/// An obstacle is something on a node that blocks a replacement. The two in this list only prevent
/// moving the data. A quota change moves no data, so it ignores them.
const DATA_MOVE_OBSTACLES: [RefusalId; 2] = [RefusalId::DataSymlink, RefusalId::DataMountPoint];
/// Obstacles that prevent an automatic change. The user can still change the quota and restart etcd by hand.
const MANUAL_CHANGE_OBSTACLES: [RefusalId; 5] = [
    RefusalId::ComposeProject,
    RefusalId::ConfigFile,
    RefusalId::HeldByAService,
    RefusalId::NotOursToChange,
    RefusalId::ReferringContainers,
];

pub(super) struct CheckedChange {
    pub change: Change,
    pub capacity: NodeCapacity,
}

impl Defrag {
    /// Opens the voter's node, or refuses. It starts no helper pod, which etcd cannot store during NOSPACE.
    pub(super) async fn open_voter_node(&self, voter: &Voter) -> Result<ReachedNode, Failure> {
        let name = &voter.target.name;
        // Without a quorum, there may be no member list, so the process is also looked up by name.
        // With `is_node`, `find` takes `name` for a known node: no match is an empty result, not an error.
        let is_node = true;
        let by_name = || {
            target::find(&self.context.observation, name, is_node)
                .ok()?
                .process
        };
        let listed_process = self
            .context
            .view()
            .member(voter.id)
            .and_then(|member| member.observed.process.clone());
        let located = ResolvedTarget {
            target: voter.target.clone(),
            process: listed_process.or_else(by_name),
        };
        let request = nodes::open_request(&self.context, &self.context.observation, &located);
        let may_use_pod = false;
        if let Some(node) = nodes::try_open(&self.context, &request, may_use_pod).await? {
            return Ok(node);
        }
        if located.process.is_some() {
            return self.refuse_automatic_change(&format!(
                "{name} runs neither in Docker, nor as a static pod, nor as a systemd service"
            ));
        }
        let sentence = format!("the node of {name} was not reached, or shows no etcd process");
        let remedy =
            "Check the login to that node, or name it with another `--ssh` or `--docker-host`.";
        let refusal = Refusal::new(RefusalId::NodeUnreachable, sentence, remedy);
        refuse(refusal.with_commands([self.context.options.health_command()]))
    }

    /// Refuses a change that the operator can still make by hand, unlike `unsafe_restart`.
    fn refuse_automatic_change<T>(&self, why: &str) -> Result<T, Failure> {
        refuse(
            self.context
                .view()
                .cannot_raise_quota(self.quota.bytes, why),
        )
    }

    /// Refuses a start that would harm the cluster, or else returns the node's state. The member may be down.
    pub(super) async fn check_safe_to_start(
        &self,
        voter: &Voter,
        node: &ReachedNode,
    ) -> Result<NodeView, Failure> {
        let mut observation = match self
            .context
            .view()
            .member(voter.id)
            .is_some_and(|it| it.health.is_healthy())
        {
            true => self.context.observation.clone(),
            false => self.context.cluster.observe_without_hashes().await?,
        };
        // The edit of the quota is such a setting, and the member manager rejects all others.
        for host in observation
            .members
            .iter_mut()
            .filter_map(|it| it.process.as_mut()?.host.as_mut())
        {
            host.unchecked_settings = None;
        }
        let checked =
            restart::check_start(&self.context, observation, &voter.target, node, &mut None).await;
        let node_view = checked.map_err(Self::to_quota_refusal)?;
        let hazard = if node_view.settings.is_true("force-new-cluster") {
            "it has `force-new-cluster`, so it would remove all other members"
        } else if node_view.data.in_container_layer {
            "its data is not on a volume, so a new container would not have it"
        } else {
            return Ok(node_view);
        };
        refuse(self.unsafe_restart(voter, hazard))
    }

    /// Scripts know an unsafe restart of this operation as `cannot-raise-quota`.
    fn to_quota_refusal(mut failure: Failure) -> Failure {
        if let Failure::Refused(refusals) = &mut failure {
            for refusal in refusals
                .iter_mut()
                .filter(|it| it.id == RefusalId::StartUnsafe)
            {
                refusal.id = RefusalId::CannotRaiseQuota;
            }
        }
        failure
    }

    fn unsafe_restart(&self, voter: &Voter, why: &str) -> Refusal {
        let sentence = format!("{} cannot be restarted safely: {why}", voter.target.name);
        let remedy = "Correct that first, and do not restart it until then.";
        Refusal::new(RefusalId::CannotRaiseQuota, sentence, remedy)
            .with_commands([self.context.options.health_command()])
    }

    /// Extends `check_safe_to_start` for a running member, which must come back as it is now.
    async fn check_safe_to_restart(
        &self,
        voter: &Voter,
        node: &ReachedNode,
    ) -> Result<NodeView, Failure> {
        let node_view = self.check_safe_to_start(voter, node).await?;
        let view = self.context.view();
        let checked =
            restart::check_return(&self.context, &view, &voter.target, node, &node_view).await;
        let mut refusals = match checked.map_err(Self::to_quota_refusal) {
            Ok(_) => Vec::new(),
            Err(Failure::Refused(refusals)) => refusals,
            Err(failure) => return Err(failure),
        };
        let mut obstacles = Vec::from_iter(&node_view.obstacles);
        obstacles.retain(|obstacle| !DATA_MOVE_OBSTACLES.contains(&obstacle.refusal));
        // A missing certificate is also `cannot-start`, and scripts know it by either id.
        if let Some(obstacle) = obstacles
            .iter()
            .find(|it| !MANUAL_CHANGE_OBSTACLES.contains(&it.refusal))
        {
            refusals.push(self.unsafe_restart(voter, &describe_obstacle(obstacle)));
        }
        // This comes first, because the other obstacles advise a manual restart.
        Failure::check_refusals(refusals)?;
        if let Some(obstacle) = obstacles.first() {
            return self.refuse_automatic_change(&describe_obstacle(obstacle));
        }
        Ok(node_view)
    }

    /// Plans the change of a running member. Refuses if a restart is unsafe, or if the member
    /// reports a quota other than the one in its settings.
    pub(super) async fn plan_quota_change(
        &self,
        voter: &Voter,
        node: &ReachedNode,
    ) -> Result<CheckedChange, Failure> {
        let node_view = self.check_safe_to_restart(voter, node).await?;
        let view = self.context.view();
        let running_quota = view.member(voter.id).and_then(MemberView::reported_quota);
        let configured_quota = configured_bytes(&node_view.settings);
        let Some(old_bytes) = running_quota.filter(|bytes| Some(*bytes) == configured_quota) else {
            let place = &node_view.place;
            let why = format!("{place} does not run with the quota in its settings");
            return self.refuse_automatic_change(&why);
        };
        let plan = match node.manager.plan_quota(self.quota.bytes).await {
            Err(NodeError::Refused(refusal)) if refusal.id == RefusalId::CannotRaiseQuota => {
                return self.refuse_automatic_change(&refusal.sentence);
            }
            other => other?,
        };
        Ok(CheckedChange {
            change: Change {
                member: voter.clone(),
                old_bytes,
                change: plan.change,
            },
            capacity: NodeCapacity {
                disk_free_bytes: node_view.data.free_bytes,
                memory_available_bytes: available_memory(node).await,
                memory_limit_bytes: plan.memory_limit_bytes,
            },
        })
    }

    /// Returns the refusals for too little disk space or memory for the new quota. Any that the user
    /// overrode with a flag stay in the list, marked so that `Failure::check_refusals` skips them.
    pub(super) fn capacity_refusals(&self, checked: &CheckedChange) -> Vec<Refusal> {
        let view = self.context.view();
        let Some(member) = view.member(checked.change.member.id) else {
            return Vec::new();
        };
        let blockers = member.capacity_blockers(self.quota.bytes, checked.capacity);
        self.context.options.mark_overridden(blockers)
    }

    /// Checks every node before the first restart, so that no member restarts if another cannot. The results
    /// go to `checked_changes` and `quota_refusals`.
    pub(super) async fn check_nodes(&mut self) -> Result<(), Failure> {
        let view = self.context.view();
        // A blocked cluster is refused anyway, so its nodes need no check.
        if !self.raises_quota() || !view.defrag_blockers().is_empty() {
            return Ok(());
        }
        if let Some(blocker) = view.quota_blocker(self.quota.bytes) {
            self.quota_refusals.push(blocker);
            return Ok(());
        }
        let this = &*self;
        let checks = this.quota.members.iter().map(|voter| async move {
            this.plan_quota_change(voter, &this.open_voter_node(voter).await?)
                .await
        });
        let results = futures_util::future::join_all(checks).await;
        for result in results {
            match result {
                Ok(checked) => {
                    let refusals = self.capacity_refusals(&checked);
                    self.quota_refusals.extend(refusals);
                    self.checked_changes.push(checked);
                }
                Err(Failure::Refused(refusals)) => self.quota_refusals.extend(refusals),
                Err(failure) => return Err(failure),
            }
        }
        Ok(())
    }
}

/// The obstacle's sentence, without the words that only apply to a replacement.
fn describe_obstacle(obstacle: &Obstacle) -> String {
    obstacle.sentence.replace(" cannot be replaced safely", "")
}

async fn available_memory(node: &ReachedNode) -> Option<u64> {
    let machine = match &node.machine {
        Some(machine) => machine.clone(),
        None => node.manager.helper_container().await.ok()??,
    };
    let text = machine.read_text("/proc/meminfo").await.ok()?;
    let value = text
        .lines()
        .find_map(|line| line.strip_prefix("MemAvailable:"))?;
    let kibibytes: u64 = value.trim_end_matches("kB").trim().parse().ok()?;
    kibibytes.checked_mul(1024)
}
