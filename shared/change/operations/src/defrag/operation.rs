// SPDX-License-Identifier: Apache-2.0

//! Plans a defragmentation, and holds its state between the steps. A *run* is one defragmentation, and a
//! later *process* resumes it after an interruption. With `--quota`, a run also restarts the voters.

use async_trait::async_trait;
use base::error::ShownError;
use cluster::access::Relay;
use cluster::target;
use diagnosis::view::{ClusterView, MemberView};
use engine::journal::{Outcome, Run};
use engine::{
    Cluster, Context, Environment, Failure, Kind, Operation, Report, StepId, Steps, Summary,
};
use futures_util::future::join_all;
use member_manager::view::LockHolder;
use model::{Contents, MemberId, Observation};
use planner::{Refusal, RefusalId};

use super::analysis::Analyze;
use super::quota::RaiseQuota;
use super::quota_checks::CheckedChange;
use super::quota_record::{QuotaRecord, Voter};
use super::space::MemberDiskSpace;
use super::steps::{Compact, Defragment, Disarm, Verify};
use crate::steps::{ClusterOperation, Lock, MoveLeader, Observe, Snapshot};

pub struct Defrag {
    pub(super) context: Context,
    /// The members to defragment, the leader last.
    pub(super) selected: Vec<SelectedMember>,
    /// Whether the NOSPACE alarm was active when this process began.
    pub(super) had_alarm: bool,
    /// Set by the step `Verify` if it could not compare the members' data.
    pub(super) not_compared_reason: Option<String>,
    /// The ids and names of the voters when this process began, if a quorum confirmed them.
    initial_voters: Vec<(MemberId, String)>,
    /// What the database held before the compaction. Set by the step `Analyze`.
    pub(super) contents: Option<Contents>,
    pub(super) quota: QuotaRecord,
    /// The quota changes that `check_nodes` planned. `quota_refusals` holds the problems that it found.
    pub(super) checked_changes: Vec<CheckedChange>,
    pub(super) quota_refusals: Vec<Refusal>,
    /// Whether an earlier process of this run has begun to restart members with the new quota.
    resumes_quota_change: bool,
    /// The member whose restart an earlier process did not finish.
    interrupted_restart: Option<Voter>,
    snapshot_stamp: String,
}

/// A member to defragment, as measured when this process began.
#[derive(Clone)]
pub(super) struct SelectedMember {
    pub id: MemberId,
    pub name: String,
    pub database_bytes: u64,
    pub space: MemberDiskSpace,
}

impl Defrag {
    /// Selects the member `name`, or else all members that are worth defragmenting. An unfinished run
    /// on the same cluster is continued. With `quota_bytes`, the quota of every voter is raised.
    pub async fn open(
        environment: Environment,
        name: Option<&str>,
        quota_bytes: Option<u64>,
    ) -> Result<Self, ShownError> {
        let (cluster, observation) = match quota_bytes {
            Some(_) => connect_for_quota(&environment).await?,
            None => connect(&environment, name.is_some()).await?,
        };
        let cluster_id = observation.cluster_id.map(|id| id.to_string());
        let mut run = Run {
            cluster: cluster_id.unwrap_or_default(),
            ..Run::new(Kind::Defrag, name.unwrap_or("defrag"))
        };
        if let Some(name) = name {
            let located = target::find(&observation, name, /* is_node */ false)?;
            let view = ClusterView::new(&observation);
            let entry = view.member_of(&located.target).and_then(MemberView::listed);
            let Some(voter) = entry.filter(|entry| !entry.is_learner) else {
                let message = format!("\"{name}\" is not a voting member");
                return Err(ShownError::usage(message));
            };
            // `old_id` is the journal's field for the member that a run acts on. No id changes here.
            (run.member, run.old_id) = (voter.name.clone(), Some(voter.id));
        }
        let run = environment.resume_or_begin(run)?;
        Self::new(environment.observed(cluster, run, observation), quota_bytes).await
    }

    pub(crate) async fn reopen(environment: Environment, run: &Run) -> Result<Self, ShownError> {
        let is_member_named = run.old_id.is_some();
        let quota_bytes = QuotaRecord::load(run)?.new_quota();
        let (cluster, observation) = match quota_bytes {
            Some(_) => connect_for_quota(&environment).await?,
            None => connect(&environment, is_member_named).await?,
        };
        run.check_cluster(&observation)?;
        let context = environment.observed(cluster, run.clone(), observation);
        Self::new(context, quota_bytes).await
    }

    /// Selects and measures the members, and checks their nodes if a quota change is yet to begin.
    async fn new(mut context: Context, quota_bytes: Option<u64>) -> Result<Self, ShownError> {
        let quota = QuotaRecord::open(&context, &context.view(), quota_bytes)?;
        let resumes_quota_change = quota.has_changed_a_member();
        if !resumes_quota_change {
            // Take a new snapshot before rewriting the databases. This run's earlier one may be days old.
            context.run_mut().snapshot = None;
        }
        context.read_lock().await;
        let (view, observation, run) = (context.view(), &context.observation, context.run());
        let named_member = run.old_id;
        // The restarts follow the defragmentation, so a resumed quota change is already past that step.
        let selected = if resumes_quota_change && named_member.is_none() {
            Vec::new()
        } else {
            // Select the voters that are worth defragmenting, the leader last.
            let has_alarm = view.has_nospace_alarm();
            let mut voters = Vec::from_iter(view.voters());
            voters.retain(|voter| match named_member {
                Some(id) if id != voter.id() => false,
                // A named member is selected once a tenth of its file is free. `needs_defrag` is stricter.
                Some(_) => has_alarm || voter.may_shrink() || voter.is_at_quota(),
                None => has_alarm || voter.needs_defrag(),
            });
            voters.sort_by_key(|voter| voter.leader() == Some(voter.id()));
            voters
        };
        let selected = join_all(selected.into_iter().map(async |member| SelectedMember {
            id: member.id(),
            name: member.label().to_owned(),
            database_bytes: member.database_bytes(),
            space: MemberDiskSpace::measure(&context, observation, member).await,
        }))
        .await;
        if let Some(Relay::Talosctl(talos)) = context.cluster.relay()
            && talos.cluster.talosctl.config.role < model::TalosRole::Operator
            && !selected.is_empty()
        {
            return Err(talos
                .cluster
                .talosctl
                .lacks_role("defragment a member", model::TalosRole::Operator));
        }
        let mut initial_voters = Vec::new();
        if observation.has_current_list() {
            initial_voters.extend(view.voters().map(|it| (it.id(), it.label().to_owned())));
        }
        let mut defrag = Self {
            initial_voters,
            contents: None,
            checked_changes: Vec::new(),
            quota_refusals: Vec::new(),
            interrupted_restart: quota.restarting_member().cloned(),
            resumes_quota_change,
            quota,
            snapshot_stamp: engine::stamp(jiff::Timestamp::now()),
            not_compared_reason: None,
            selected,
            had_alarm: view.has_nospace_alarm(),
            context,
        };
        if !resumes_quota_change {
            defrag.check_nodes().await.map_err(Failure::into_error)?;
        }
        Ok(defrag)
    }

    pub(super) fn raises_quota(&self) -> bool {
        !self.quota.members.is_empty()
    }

    pub(super) fn has_work(&self) -> bool {
        !self.selected.is_empty() || self.raises_quota() || self.context.has_begun()
    }

    /// Fails if a voter has left. A member that starts with `force-new-cluster` looks healthy, but has
    /// removed all others.
    pub(super) fn check_voters_remain(&self) -> Result<(), Failure> {
        let voters = self.initial_voters.iter();
        let gone = voters.filter(|(id, _)| self.was_removed(*id));
        let names = Vec::from_iter(gone.map(|(_, name)| name.as_str())).join(", ");
        if names.is_empty() {
            return Ok(());
        }
        let health = self.context.options.health_command();
        let message = format!("these members have left the cluster during the run: {names}");
        let hint = format!("Check the cluster before you resume:\n  {health}");
        Err(Failure::failed_with_hint(message, hint))
    }

    /// Whether the member gets a larger quota, and a defragmentation would not be worth its pause.
    pub(super) fn only_needs_quota(&self, id: MemberId) -> bool {
        let view = self.context.view();
        // `live_share` is the fraction of the data that a compaction keeps.
        let has_little_history = self.contents.as_ref().and_then(Contents::live_share) > Some(0.9);
        let has_little_free_space = view.member(id).is_some_and(|member| !member.may_shrink());
        self.quota.includes(id) && has_little_history && has_little_free_space
    }

    /// Whether requests use the pods' etcdctl, which can neither hold the lock nor send a snapshot.
    pub(super) fn uses_etcdctl(&self) -> bool {
        matches!(self.context.cluster.relay(), Some(Relay::Etcdctl(_)))
    }

    /// talosctl can send a snapshot, but cannot lock, compact, write or compare.
    pub(super) fn uses_talosctl(&self) -> bool {
        matches!(self.context.cluster.relay(), Some(Relay::Talosctl(_)))
    }

    pub(super) async fn recheck_space(&self, members: &[SelectedMember]) -> Result<(), Failure> {
        let view = self.context.view();
        let refusals = join_all(members.iter().map(async |member| {
            let current = view.member(member.id)?;
            let space =
                MemberDiskSpace::measure(&self.context, &self.context.observation, current).await;
            let unreadable = space.refusal_if_now_unreadable(member.space, &member.name);
            unreadable.or_else(|| space.refusal(current, self.pending_snapshot_bytes()))
        }));
        let refusals = refusals.await.into_iter().flatten().collect();
        Failure::check_refusals(self.context.options.mark_overridden(refusals))
    }

    /// The expected size of the snapshot. `None` if it is already saved, or none will be.
    fn pending_snapshot_bytes(&self) -> Option<u64> {
        if self.uses_etcdctl() || self.context.run().snapshot.is_some() {
            return None;
        }
        self.context
            .view()
            .voters()
            .map(MemberView::database_bytes)
            .max()
    }
}

/// Observes the cluster for a quota change, without a helper pod. The members' data is compared
/// unless a NOSPACE alarm is active, or only the pods' etcdctl reaches them.
async fn connect_for_quota(
    environment: &Environment,
) -> Result<(Cluster, Observation), ShownError> {
    let cluster = environment.cluster().without_helper_pod();
    let mut observation = cluster.observe_without_hashes().await?;
    if cluster.relay().is_none() && !ClusterView::new(&observation).has_nospace_alarm() {
        observation = cluster.observe_members(/* with_hashes */ true).await?;
    }
    Ok((cluster, observation))
}

/// Observes the cluster. Compares the members' data only if there is work and no NOSPACE alarm.
async fn connect(
    environment: &Environment,
    is_member_named: bool,
) -> Result<(Cluster, Observation), ShownError> {
    let cluster = environment.cluster().without_helper_pod();
    let observation = cluster.observe_without_hashes().await?;
    let view = ClusterView::new(&observation);
    let has_work = view
        .voters()
        .any(|member| member.needs_defrag() || (is_member_named && member.may_shrink()));
    // During the alarm, the data is compared later: before the leader is moved, and in the last step.
    if view.has_nospace_alarm() || !has_work {
        return Ok((cluster, observation));
    }
    // Observe again with hashes, because nothing may be written to members whose data differs.
    if !matches!(cluster.relay(), Some(Relay::Etcdctl(_))) {
        let observation = cluster.observe_members(/* with_hashes */ true).await?;
        return Ok((cluster, observation));
    }
    // Only the pods' etcdctl reaches the members, so connect again and let a helper pod read a client
    // certificate. The first connection allowed no helper pod, because creating a pod is a write to etcd.
    let cluster = environment.cluster();
    let observation = cluster.observe_fully().await?;
    Ok((cluster, observation))
}

#[async_trait(?Send)]
impl Operation for Defrag {
    fn context(&self) -> &Context {
        &self.context
    }

    fn context_mut(&mut self) -> &mut Context {
        &mut self.context
    }

    fn summary(&self) -> Summary {
        self.describe_plan()
    }

    fn steps(&self) -> Steps<Self> {
        if !self.has_work() {
            return Vec::new();
        }
        let mut steps: Steps<Self> = Vec::new();
        // Finish an interrupted restart first, because the other steps need that member to be running.
        if let Some(member) = &self.interrupted_restart {
            steps.push(Box::new(RaiseQuota(member.clone())));
        }
        let effect = "Check every member. This changes nothing.".to_owned();
        steps.push(Box::new(Observe { effect }));
        if self.context.cluster.relay().is_none() {
            steps.push(Box::new(Lock { data_dir: None }));
        }
        if !self.uses_etcdctl() {
            steps.push(Box::new(Snapshot {
                stamp: self.snapshot_stamp.clone(),
            }));
        }
        steps.push(Box::new(Analyze));
        if !self.resumes_quota_change && !self.uses_talosctl() {
            steps.push(Box::new(Compact));
        }
        for (position, member) in self.selected.iter().enumerate() {
            // The members are sorted with the leader last.
            let may_lead = position + 1 == self.selected.len();
            // In a quota change, `Defragment` and `RaiseQuota` move the leadership themselves.
            if may_lead && !self.raises_quota() && !self.uses_talosctl() {
                let from = Some(member.id);
                steps.push(Box::new(MoveLeader { from }));
            }
            steps.push(Box::new(Defragment(member.clone())));
        }
        for member in &self.quota.members {
            let interrupted_id = self.interrupted_restart.as_ref().map(|voter| voter.id);
            if interrupted_id != Some(member.id) {
                steps.push(Box::new(RaiseQuota(member.clone())));
            }
        }
        steps.push(Box::new(Disarm));
        steps.push(Box::new(Verify));
        steps
    }

    /// Saves the planned quota change at the start of the run, so that `resume` can load it.
    fn checkpoint(&mut self, next: StepId) -> Result<(), ShownError> {
        match next {
            StepId::Observe => self.quota.save(&self.context),
            _ => Ok(()),
        }
    }

    fn can_roll_back(&self) -> bool {
        self.quota.has_changed_a_member() && self.rollback_refusal().is_none()
    }

    /// Refuses if etcd accepts writes and a database no longer fits its old quota.
    fn rollback_refusal(&self) -> Option<Refusal> {
        let view = self.context.view();
        let needs_new_quota = self.quota.changes.iter().any(|change| {
            let member = view.member(change.member.id);
            member.is_some_and(|member| member.database_bytes() >= change.old_bytes)
        });
        let sentence = "etcd accepts writes, and the previous quota would raise the NOSPACE alarm";
        let refusal = Refusal::new(RefusalId::TooLate, sentence, "Resume the run instead.");
        let accepts_writes = view.quorum.healthy_voters > 0 && !view.has_nospace_alarm();
        (accepts_writes && needs_new_quota).then_some(refusal)
    }

    async fn roll_back(&mut self) -> Result<(Outcome, String), Failure> {
        if self.quota.has_changed_a_member() {
            return self.roll_back_quota().await;
        }
        let sentence = "nothing to roll back: a defragmentation changes no key; the run is closed";
        Ok((Outcome::ClosedIncomplete, sentence.to_owned()))
    }

    /// Returns the outcome that closes a refused run. There is nothing to undo, as no member is half changed
    /// between steps. Returns `None`, which keeps the run open, if the members' quotas may now differ.
    async fn undo_refused(&mut self) -> Result<Option<Outcome>, Failure> {
        let furthest_step = self.context.run().furthest;
        if self.quota.has_changed_a_member() && furthest_step < Some(StepId::Disarm) {
            return Ok(None);
        }
        // The steps after `Analyze` change the databases. `ClosedIncomplete` means that those changes stay.
        if furthest_step > Some(StepId::Analyze) {
            return Ok(Some(Outcome::ClosedIncomplete));
        }
        Ok(Some(Outcome::Refused))
    }

    fn report(&self) -> Result<Report, ShownError> {
        Ok(self.describe_result())
    }
}

#[async_trait(?Send)]
impl ClusterOperation for Defrag {
    /// During a NOSPACE alarm, the plan has not compared the members' data, and `observe` never does. A member with
    /// wrong data must not become the leader.
    async fn before_transfer(&mut self) -> Result<(), Failure> {
        if self.context.view().has_nospace_alarm()
            && self.context.observation.hash_revision.is_none()
        {
            self.context.observe(/* with_hashes */ true).await?;
        }
        Ok(())
    }

    /// Returns the reasons not to continue. A member that is restarting for a new quota is expected to be
    /// down, so in that case the only check is whether its restart is safe.
    fn refusals(&self) -> Vec<Refusal> {
        let view = self.context.view();
        if let Some(member) = self.quota.restarting_member() {
            return Vec::from_iter(view.restart_blocker(member.id));
        }
        let mut blockers = view.defrag_blockers();
        blockers.extend(self.quota_refusals.clone());
        if !self.has_work() {
            // A defect in etcd's defragmentation does not matter if none is planned. The other blockers stay,
            // because they mean that the database sizes are unknown or too large.
            blockers.retain(|refusal| refusal.id != RefusalId::DefragDefect);
            return blockers;
        }
        if self.uses_etcdctl() {
            let run = self.context.run();
            let named = run.old_id.map(|id| format!(" {id}")).unwrap_or_default();
            let refusal = view.defrag_without_snapshot(&format!("defrag{named}"));
            // A run that has begun to change the databases is better finished.
            let has_changed_data = run.furthest > Some(StepId::Analyze);
            blockers.extend(
                refusal.filter(|refusal| refusal.id != RefusalId::NoSnapshot || !has_changed_data),
            );
        }
        blockers.extend(self.context.foreign_lock.as_ref().map(LockHolder::refusal));
        let snapshot = self.pending_snapshot_bytes();
        let no_room =
            |member: &SelectedMember| member.space.refusal(view.member(member.id)?, snapshot);
        blockers.extend(self.selected.iter().filter_map(no_room));
        self.context.options.mark_overridden(blockers)
    }

    /// Takes the lock on this machine, because etcd cannot store the lock key during a NOSPACE alarm.
    fn after_first_check(&mut self) -> Result<(), Failure> {
        self.context.lock_locally()
    }

    /// Checks the space again, because the user may have taken a long time to confirm the plan.
    async fn before_snapshot(&self) -> Result<(), Failure> {
        self.recheck_space(&self.selected).await
    }

    /// Observes the cluster without hashes, because computing one reads the whole database. Steps that need
    /// hashes call `Context::observe` directly.
    async fn observe(&mut self, _with_hashes: bool) -> Result<(), Failure> {
        self.context.observe(/* with_hashes */ false).await?;
        Ok(())
    }
}
