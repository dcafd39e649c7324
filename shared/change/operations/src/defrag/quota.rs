// SPDX-License-Identifier: Apache-2.0

//! Restarts one member at a time with the new quota, or with its old one in a rollback.

use std::time::{Duration, Instant};

use async_trait::async_trait;
use base::error::ShownError;
use engine::journal::Outcome;
use engine::{Failure, Step, StepId, StepText, refuse};
use member_manager::quota::Direction;
use model::MemberId;
use planner::RefusalId;

use super::Defrag;
use super::quota_record::{Change, Voter};
use super::report::format_size;
use crate::nodes::ReachedNode;
use crate::restart::{ApiServerBefore, CrashWatch, wait_for_api_server};
use crate::steps::{ClusterOperation as _, MoveLeader};

/// A kubelet reads its manifests at least every 20 s.
const KUBELET_DELAY: Duration = Duration::from_secs(25);
/// How long after the edit of its settings a member may still report its previous quota.
const RESTART_DEADLINE: Duration = Duration::from_secs(150);

pub(super) struct RaiseQuota(pub Voter);

#[async_trait(?Send)]
impl Step<Defrag> for RaiseQuota {
    fn id(&self) -> StepId {
        StepId::RaiseQuota
    }

    fn member(&self) -> Option<String> {
        Some(self.0.target.name.clone())
    }

    fn is_reversible(&self) -> bool {
        true
    }

    fn is_done(&self, defrag: &Defrag) -> bool {
        let id = self.0.id;
        let is_restarting = defrag.quota.restarting_member().map(|voter| voter.id) == Some(id);
        let has_new_quota = defrag.quota_if_ready(id) == Some(defrag.quota.bytes);
        !is_restarting && (has_new_quota || defrag.was_removed(id))
    }

    fn describe(&self, defrag: &Defrag) -> StepText {
        // `checked_changes` holds the planned changes, and `quota.changes` those that have begun.
        let checked = defrag.checked_changes.iter().map(|checked| &checked.change);
        let mut changes = checked.chain(&defrag.quota.changes);
        let change = changes.find(|change| change.member.id == self.0.id);
        let location =
            change.map_or_default(|planned| format!(" in {}", planned.change.location()));
        let (name, quota) = (&self.0.target.name, format_size(defrag.quota.bytes));
        let effect = format!(
            "Set the quota of {name} to {quota}{location}, restart it, and wait until it has caught up."
        );
        StepText::new(effect, [])
    }

    /// Finishes an interrupted restart, or else plans the member's change and makes it. The cluster
    /// is checked a second time just before the restart, because the leader may have been moved.
    async fn run(&self, defrag: &mut Defrag) -> Result<(), Failure> {
        // The interrupted restart is this voter's, because a resumed run puts its step first.
        if defrag.quota.is_restarting {
            defrag.apply_or_undo_last_change(Direction::Apply).await?;
            return defrag.check_data_is_equal().await;
        }
        let Self(voter) = self;
        let node = defrag.open_voter_node(voter).await?;
        defrag.recheck().await?;
        if let Some(blocker) = defrag.context.view().quota_blocker(defrag.quota.bytes) {
            return refuse(blocker);
        }
        if self.is_done(defrag) {
            return Ok(());
        }
        let checked = defrag.plan_quota_change(voter, &node).await?;
        Failure::check_refusals(defrag.capacity_refusals(&checked))?;
        defrag.move_leader_from(voter.id).await?;
        defrag.recheck().await?;
        defrag.context.check_before_change().await?;
        let (changes, change) = (&mut defrag.quota.changes, checked.change);
        changes.retain(|earlier| earlier.member.id != voter.id);
        changes.push(change.clone());
        defrag.restart(&node, &change, Direction::Apply).await?;
        defrag.end_restart(Direction::Apply).await
    }
}

impl Defrag {
    /// The member's quota, if it is healthy and has caught up.
    fn quota_if_ready(&self, id: MemberId) -> Option<u64> {
        let view = self.context.view();
        view.member(id)
            .filter(|member| member.health.is_healthy() && !view.is_behind(member))?
            .reported_quota()
    }

    /// Refuses further restarts if the data has diverged. An interrupted restart is finished without that check.
    async fn check_data_is_equal(&mut self) -> Result<(), Failure> {
        if self.context.view().has_nospace_alarm() {
            return Ok(());
        }
        self.context.observe(/* with_hashes */ true).await?;
        let mut blockers = self.context.view().defrag_blockers();
        blockers.retain(|blocker| blocker.id == RefusalId::HashUnequal);
        Failure::check_refusals(blockers)
    }

    pub(super) fn was_removed(&self, id: MemberId) -> bool {
        self.context.observation.has_current_list() && self.context.view().member(id).is_none()
    }

    pub(super) async fn move_leader_from(&mut self, id: MemberId) -> Result<(), Failure> {
        let transfer = MoveLeader { from: Some(id) };
        match transfer.is_done(self) || self.uses_talosctl() {
            true => Ok(()),
            false => transfer.run(self).await,
        }
    }

    pub(super) async fn roll_back_quota(&mut self) -> Result<(Outcome, String), Failure> {
        while let Some(change) = self.quota.changes.last() {
            let (name, quota) = (&change.member.target.name, format_size(change.old_bytes));
            self.context.note(&format!(
                "the next member to roll back is {name}, to a quota of {quota}"
            ));
            self.apply_or_undo_last_change(Direction::Undo).await?;
        }
        // Another run, or the user, may have raised the quota of a member that this run had not reached.
        let voters = self.quota.members.iter();
        let raised = voters.filter(|voter| self.quota_if_ready(voter.id) >= Some(self.quota.bytes));
        let raised = Vec::from_iter(raised.map(|voter| voter.target.name.as_str())).join(", ");
        if !raised.is_empty() {
            self.context.warn(&format!(
                "the quota of {raised} was raised outside this run, so the quotas differ. Check the cluster:\n  {}",
                self.context.options.health_command()
            ));
        }
        let mut sentence =
            "rolled back: each member that this run changed has its previous quota".to_owned();
        if self.context.view().has_nospace_alarm() {
            sentence += ", and the NOSPACE alarm is still active";
        }
        Ok((Outcome::RolledBack, sentence))
    }

    /// Restarts the member of the last entry of `quota.changes`. That member may already be down.
    async fn apply_or_undo_last_change(&mut self, direction: Direction) -> Result<(), Failure> {
        let Some(change) = self.quota.changes.last().cloned() else {
            return Ok(());
        };
        let id = change.member.id;
        self.context.lock_locally()?;
        self.observe(/* with_hashes */ false).await?;
        // Take the lock in etcd only if there is a quorum, which may be lost until this member starts.
        // One healthy voter proves a quorum, because it has answered a linearizable read.
        if self.context.view().quorum.healthy_voters > 0 {
            let was_locked = self.context.is_locked();
            self.context.lock().await?;
            if !was_locked && direction == Direction::Apply {
                crate::nodes::check_other_locks(&self.context, &self.candidate()).await?;
            }
        }
        if !self.was_removed(id) {
            let node = self.open_voter_node(&change.member).await?;
            self.check_safe_to_start(&change.member, &node).await?;
            // Observe again, because inspecting the node takes time.
            self.observe(/* with_hashes */ false).await?;
            self.context
                .view()
                .restart_blocker(id)
                .map_or(Ok(()), refuse)?;
            self.move_leader_from(id).await?;
            self.context.check_before_change().await?;
            self.restart(&node, &change, direction).await?;
        }
        self.end_restart(direction).await
    }

    /// Records the restart, changes the quota, and waits for the member and its API server.
    async fn restart(
        &mut self,
        node: &ReachedNode,
        change: &Change,
        direction: Direction,
    ) -> Result<(), Failure> {
        let bytes = match direction {
            Direction::Apply => self.quota.bytes,
            Direction::Undo => change.old_bytes,
        };
        let had_wanted_quota = self.quota_if_ready(change.member.id) == Some(bytes);
        let is_pod = node.manager.pod_image().await?.is_some();
        let before = match direction {
            // A rollback has to reach every member.
            Direction::Undo => ApiServerBefore::NotWorking,
            Direction::Apply if self.quota.is_restarting => ApiServerBefore::Unknown,
            Direction::Apply => ApiServerBefore::observe(node).await,
        };
        self.quota.is_restarting = true;
        self.quota.save(&self.context)?;
        match node.manager.change_quota(&change.change, direction).await {
            // Someone else edited the settings. Ignore the refusal, because the member has the wanted quota.
            Err(member_manager::NodeError::Refused(refusal))
                if had_wanted_quota && refusal.id == RefusalId::CannotRaiseQuota => {}
            Err(refused @ member_manager::NodeError::Refused(_)) => return Err(refused.into()),
            other => other.map_err(|error| self.restart_failure(error.into_shown()))?,
        }
        // An interrupted attempt may have written a manifest that the kubelet has not read yet. A pod that
        // already has the wanted quota may therefore still restart, so wait for the kubelet first.
        let min_wait = match had_wanted_quota && is_pod {
            true => KUBELET_DELAY,
            false => Duration::ZERO,
        };
        self.wait_for_quota(node, &change.member, bytes, min_wait)
            .await?;
        wait_for_api_server(&self.context, &self.context.view(), node, before).await
    }

    /// Waits for at least `min_wait`, and until the voter is healthy with a quota of `bytes`.
    async fn wait_for_quota(
        &mut self,
        node: &ReachedNode,
        voter: &Voter,
        bytes: u64,
        min_wait: Duration,
    ) -> Result<(), Failure> {
        let (began, mut crashes) = (Instant::now(), CrashWatch::new());
        let cause = loop {
            self.observe(/* with_hashes */ false).await?;
            self.check_voters_remain()?;
            match self.quota_if_ready(voter.id) {
                Some(quota) if quota == bytes && began.elapsed() >= min_wait => return Ok(()),
                Some(quota) if began.elapsed() > RESTART_DEADLINE => {
                    break format!("it runs with a quota of {}", format_size(quota));
                }
                _ if began.elapsed() > self.context.options.wait_timeout() + min_wait => {
                    break "the time of `--wait` has passed".to_owned();
                }
                None => {
                    if let Some(cause) = crashes.check(node).await {
                        break cause;
                    }
                }
                _ => {}
            }
            self.context.pause().await?;
        };
        let error = ShownError::failed(format!(
            "{} has not come back with a quota of {}",
            voter.target.name,
            format_size(bytes)
        ));
        Err(self.restart_failure(error.caused_by(cause)))
    }

    fn restart_failure(&self, error: ShownError) -> Failure {
        let health = self.context.options.health_command();
        let hint = format!("No further member was restarted. Check this one:\n  {health}");
        error.with_hint(hint).into()
    }

    /// Records that the restart is over, and renews the lock in etcd, which may have expired.
    async fn end_restart(&mut self, direction: Direction) -> Result<(), Failure> {
        if direction == Direction::Undo {
            self.quota.changes.pop();
        }
        self.quota.is_restarting = false;
        self.quota.save(&self.context)?;
        self.context.renew_lock().await
    }
}
