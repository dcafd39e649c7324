// SPDX-License-Identifier: Apache-2.0

//! The steps of a restart.

use std::time::{Duration, Instant};

use async_trait::async_trait;
use base::retry::Retry;
use diagnosis::view::{ClusterView, Target};
use engine::{Failure, Step, StepId, StepText, refuse};
use member_manager::view::RuntimeState;
use member_manager::{MemberDefinition, MemberManager};
use model::{ProcessKind, ProcessState};
use planner::{Refusal, RefusalId};

use super::operation::{Restart, is_running};
use super::wait::{ApiServerBefore, CrashWatch, wait_for_api_server};
use crate::nodes::check_other_locks;
use crate::restart_policy::definition_before_stop;
use crate::steps::{ClusterOperation as _, MoveLeader};

/// An older observation is repeated before a start, because the user may have been slow to confirm.
const MAX_OBSERVATION_AGE: Duration = Duration::from_secs(2);
/// How long the other members may take to settle after the previous restart.
const SETTLE_SECONDS: u32 = 15;
const COMPARE_SECONDS: u32 = 5;
/// A member cannot catch up without a quorum, so waiting for all of `--wait` would only prolong the outage.
const QUORUM_DEADLINE: Duration = Duration::from_secs(180);

/// Starts a member that was not running ([`StepId::Start`]), or restarts one that was.
pub(super) struct Start {
    pub id: StepId,
    pub target: Target,
}

#[async_trait(?Send)]
impl Step<Restart> for Start {
    fn id(&self) -> StepId {
        self.id
    }

    fn member(&self) -> Option<String> {
        Some(self.target.name.clone())
    }

    fn is_done(&self, restart: &Restart) -> bool {
        restart.context.has_done(self.id, self.member())
    }

    fn describe(&self, _: &Restart) -> StepText {
        let name = &self.target.name;
        let effect = match self.id {
            StepId::Start => format!("Check the files of {name} again, and start or unpause it."),
            _ => format!(
                "Check the files of {name} and the quorum again, move the leadership away, and restart it."
            ),
        };
        StepText::new(effect, [])
    }

    async fn run(&self, restart: &mut Restart) -> Result<(), Failure> {
        restart.refresh().await?;
        let (node, node_view) = restart.check_member(&self.target).await?;
        let is_running =
            node_view.runtime == RuntimeState::Running || restart.is_running(&self.target);
        if is_running && self.id == StepId::Start {
            // Someone else has started it, or an interrupted process of this run.
            return Ok(());
        }
        // Until the members that were started have a leader, one more vote could elect an older log.
        let complete = restart
            .comparison
            .as_ref()
            .filter(|it| it.missing_votes == 0);
        if let Some(newest) = complete.and_then(|it| it.needed_first.clone())
            && restart.record.start.first() != Some(&self.target)
        {
            Wait(newest).run(restart).await?;
        }
        restart.lock().await?;
        if self.id != StepId::Start {
            restart.api_server = ApiServerBefore::observe(&node).await;
        }
        if is_running {
            restart.check_interruption(&self.target).await?;
            let transfer = MoveLeader {
                from: restart
                    .context
                    .view()
                    .member_of(&self.target)
                    .map(|it| it.id()),
            };
            if !transfer.is_done(restart) {
                transfer.run(restart).await?;
                restart.check_interruption(&self.target).await?;
            }
        }
        restart.context.check_before_change().await?;
        restart.checked_at = None;
        restart.revision = revision_of(&restart.context.view(), &self.target);
        match definition_with_lost_policy(restart, &self.target, &*node.manager).await? {
            Some(saved) => node.manager.start(&saved).await?,
            None => node.manager.restart().await?,
        }
        if let Some(comparison) = &mut restart.comparison {
            comparison.missing_votes = comparison.missing_votes.saturating_sub(1);
        }
        Ok(())
    }
}

/// The revision of a member that serves as part of the cluster.
fn revision_of(view: &ClusterView<'_>, target: &Target) -> Option<i64> {
    let member = view.member_of(target).filter(|it| it.health.is_healthy())?;
    Some(member.observed.header()?.revision)
}

pub(super) struct Wait(pub Target);

#[async_trait(?Send)]
impl Step<Restart> for Wait {
    fn id(&self) -> StepId {
        StepId::Wait
    }

    fn member(&self) -> Option<String> {
        Some(self.0.name.clone())
    }

    fn is_done(&self, restart: &Restart) -> bool {
        restart.context.has_done(self.id(), self.member())
    }

    fn describe(&self, _: &Restart) -> StepText {
        StepText::new(
            format!(
                "Wait until {} has caught up, if enough members run for a quorum.",
                self.0.name
            ),
            [],
        )
    }

    async fn run(&self, restart: &mut Restart) -> Result<(), Failure> {
        let (name, node) = (&self.0.name, restart.open_node(&self.0).await?);
        let progress = restart
            .context
            .progress(&format!("waiting for {name}"), None);
        let (began, mut crashes) = (Instant::now(), CrashWatch::new());
        let lacks_votes = restart
            .comparison
            .as_ref()
            .is_some_and(|it| it.missing_votes > 0);
        let cause = loop {
            let pending = node.manager.pending_start().await?;
            restart.observe(/* with_hashes */ false).await?;
            let view = restart.context.view();
            if let Some(text) = &pending {
                progress.set_message(text.clone());
            } else if view
                .member_of(&self.0)
                .is_some_and(|it| it.health.is_healthy() && !view.is_behind(it))
            {
                drop(progress);
                let revisions = restart.revision.zip(revision_of(&view, &self.0));
                if let Some((before, now)) = revisions.filter(|(before, now)| now < before) {
                    break format!(
                        "it was at revision {before} before, and is now at {now}, so it has started on other data"
                    );
                }
                let before = if restart.record.restart.contains(&self.0) {
                    restart.api_server
                } else {
                    ApiServerBefore::NotWorking
                };
                wait_for_api_server(&restart.context, &view, &node, before).await?;
                // From here on, the running cluster shows more than the files did.
                restart.comparison = None;
                return restart.context.renew_lock().await;
            }
            if lacks_votes && node.manager.observe().await?.runtime == RuntimeState::Running {
                return Ok(());
            }
            if let Some(cause) = crashes.check(&node).await {
                break cause;
            }
            if began.elapsed() > QUORUM_DEADLINE && pending.is_none() && !view.may_start_members() {
                break "no quorum has formed".to_owned();
            }
            if began.elapsed() > restart.context.options.wait_timeout() {
                break pending.unwrap_or_else(|| "the time of `--wait` has passed".to_owned());
            }
            restart.context.pause().await?;
        };
        // This closes the run, because resuming it could not help.
        let sentence = format!("{name} was started, but has not become healthy: {cause}");
        let refusal = Refusal::new(
            RefusalId::MemberUnhealthy,
            sentence,
            "No further member was restarted. Check the cluster.",
        );
        refuse(refusal.with_commands([restart.context.view().commands().health_command()]))
    }
}

pub(super) struct Verify;

#[async_trait(?Send)]
impl Step<Restart> for Verify {
    fn id(&self) -> StepId {
        StepId::Verify
    }

    fn describe(&self, _: &Restart) -> StepText {
        StepText::new("Compare the data of the healthy members.", [])
    }

    async fn run(&self, restart: &mut Restart) -> Result<(), Failure> {
        if restart.context.view().quorum.healthy_voters == 0 {
            return Ok(());
        }
        // A member that has just started can still be behind the last compaction.
        let mut retry = Retry::for_seconds(COMPARE_SECONDS);
        loop {
            restart.observe(/* with_hashes */ true).await?;
            if !restart.candidate().should_compare_again() || !retry.next_attempt() {
                break;
            }
            restart.context.pause().await?;
        }
        if !restart.context.is_locked() {
            // An interrupted process may have left its key, which otherwise expires.
            let _ = restart.context.release_etcd_lock().await;
        }
        restart
            .candidate()
            .data_mismatch_refusal()
            .map_or(Ok(()), refuse)
    }
}

impl Restart {
    pub(super) fn is_running(&self, target: &Target) -> bool {
        let view = self.context.view();
        view.member_of(target)
            .is_some_and(|it| is_running(&view, it))
    }

    /// Reads the processes and their files again.
    async fn refresh(&mut self) -> Result<(), Failure> {
        let is_current = match self.checked_at {
            Some(at) => at.elapsed() < MAX_OBSERVATION_AGE,
            // The members that were compared together start together, although the first then changes its files.
            None => self.comparison.is_some(),
        };
        if !is_current {
            self.context.observe_fully().await?;
            self.comparison = None;
        }
        Ok(self
            .context
            .run()
            .check_cluster(&self.context.observation)?)
    }

    async fn lock(&mut self) -> Result<(), Failure> {
        self.context.lock_locally()?;
        // Without a quorum, the comparison of the files has checked every node for a lock.
        if self.context.view().quorum.healthy_voters > 0 && !self.context.is_locked() {
            self.context.lock().await?;
            check_other_locks(&self.context, &self.candidate()).await?;
        }
        Ok(())
    }

    async fn check_interruption(&mut self, target: &Target) -> Result<(), Failure> {
        let mismatch = self.candidate().data_mismatch_refusal();
        mismatch.map_or(Ok(()), refuse)?;
        engine::poll(self, SETTLE_SECONDS, async |restart| {
            restart.observe(/* with_hashes */ false).await?;
            let view = restart.context.view();
            let member = view
                .member_of(target)
                .ok_or_else(|| Failure::failed(format!("{} is no longer a member", target.name)))?;
            Ok(view
                .interruption_blocker(member)
                .map(|it| Failure::Refused(vec![it])))
        })
        .await
    }
}

/// The saved definition of a stopped container whose restart policy an abandoned run has disabled.
async fn definition_with_lost_policy(
    restart: &Restart,
    target: &Target,
    node: &dyn MemberManager,
) -> Result<Option<MemberDefinition>, Failure> {
    let view = restart.context.view();
    if let Some(process) = view
        .member_of(target)
        .and_then(|it| it.observed.process.as_ref())
        && process.kind == ProcessKind::DockerContainer
        && process.state == ProcessState::Exited
        && !node.observe().await?.restarts_by_itself
    {
        return Ok(definition_before_stop(
            &restart.context,
            process.id.as_deref(),
        )?);
    }
    Ok(None)
}
