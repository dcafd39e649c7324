// SPDX-License-Identifier: Apache-2.0

//! The steps that only a defragmentation has.

use std::time::Instant;

use async_trait::async_trait;
use base::error::ShownError;
use base::retry::Retry;
use diagnosis::view::MemberView;
use engine::journal::Event;
use engine::{Failure, Step, StepId, StepText, refuse};
use etcd_files::Comparison;
use model::AlarmKind;
use planner::RefusalId;

use super::Defrag;
use super::operation::SelectedMember;
use crate::calls::{MaintenanceClient, test_write};
use crate::steps::ClusterOperation as _;

/// How long the members may take to agree on a revision at which their hashes can be compared.
const COMPARE_SECONDS: u32 = 10;
/// How often [`test_writes`] writes to a large database, which may grow with each of its first commits.
const TEST_WRITE_COUNT: u32 = 4;

/// Discards old revisions, but only during a NOSPACE alarm. At other times compaction is left to the API
/// server, because watchers that lag behind a compaction must list everything again.
pub struct Compact;

#[async_trait(?Send)]
impl Step<Defrag> for Compact {
    fn id(&self) -> StepId {
        StepId::Compact
    }

    fn is_done(&self, defrag: &Defrag) -> bool {
        !defrag.context.view().has_nospace_alarm()
    }

    fn describe(&self, defrag: &Defrag) -> StepText {
        let revision = defrag.context.view().revision().unwrap_or_default();
        let effect = format!("Discard the revisions before {revision}. Current values are kept.");
        let arguments = format!("compact --physical {revision}");
        StepText::new(effect, [defrag.candidate().etcdctl(&arguments)])
    }

    async fn run(&self, defrag: &mut Defrag) -> Result<(), Failure> {
        defrag.recheck().await?;
        let view = defrag.context.view();
        let revision = view
            .revision()
            .ok_or_else(|| defrag.context.no_survivor_error())?;
        // One request compacts the whole cluster, but it only waits for the member that receives it.
        for member in view.voters() {
            let client = MaintenanceClient::connect(&defrag.context, member.endpoint()).await?;
            client.compact(revision).await?;
        }
        defrag.observe(/* with_hashes */ false).await
    }
}

pub struct Defragment(pub SelectedMember);

#[async_trait(?Send)]
impl Step<Defrag> for Defragment {
    fn id(&self) -> StepId {
        StepId::Defragment
    }

    fn member(&self) -> Option<String> {
        Some(self.0.name.clone())
    }

    /// The step is done if the journal records it and the database has little left to reclaim. The sizes
    /// alone do not prove it, because a member reports too little free space after a compaction. The step is
    /// also skipped for a member that only needs the new quota.
    fn is_done(&self, defrag: &Defrag) -> bool {
        let view = defrag.context.view();
        let is_small = view
            .member(self.0.id)
            .is_some_and(|m| !m.may_shrink() && !m.is_nearly_full());
        (is_small && defrag.context.has_done(StepId::Defragment, self.member()))
            || defrag.only_needs_quota(self.0.id)
    }

    fn describe(&self, defrag: &Defrag) -> StepText {
        let condition = match defrag.raises_quota() {
            true => " if that frees space",
            false => "",
        };
        let SelectedMember { id, name, .. } = &self.0;
        let effect = format!("Defragment {name}{condition}, and wait until it has caught up.");
        let arguments = "--command-timeout=10m defrag";
        let command = defrag
            .context
            .view()
            .commands()
            .etcdctl(Some(*id), arguments);
        StepText::new(effect, [command])
    }

    async fn run(&self, defrag: &mut Defrag) -> Result<(), Failure> {
        let SelectedMember { id, name, .. } = &self.0;
        defrag.recheck_space(std::slice::from_ref(&self.0)).await?;
        defrag.recheck().await?;
        // An election may have made this member the leader since the plan.
        defrag.move_leader_from(*id).await?;
        let (context, view) = (&defrag.context, defrag.context.view());
        let member = view
            .member(*id)
            .ok_or_else(|| Failure::failed(format!("{name} is no longer a member")))?;
        let client = MaintenanceClient::connect(context, member.endpoint()).await?;
        // The member keeps defragmenting after a timeout, so any error must end the run before the next
        // member is paused.
        let failed = |error: ShownError| {
            ShownError::failed(format!("the defragmentation of {name} did not finish"))
                .caused_by(error.message())
                .with_hint(format!(
                    "No other member was paused. Check this one before you resume:\n  {}",
                    context.options.health_command()
                ))
        };
        let progress = context.progress("rewriting the database", None);
        client.defragment().await.map_err(failed)?;
        drop(progress);
        let _progress = context.progress("waiting for the member to catch up", None);
        let began = Instant::now();
        loop {
            defrag.observe(/* with_hashes */ false).await?;
            let view = defrag.context.view();
            let member = view.member(*id);
            if member.is_some_and(|m| m.health.is_healthy() && !view.is_behind(m)) {
                return defrag.context.renew_lock().await;
            }
            if began.elapsed() > defrag.context.options.wait_timeout() {
                return Err(Failure::failed(format!(
                    "{name} has not caught up after its defragmentation"
                )));
            }
            defrag.context.pause().await?;
        }
    }
}

/// Disarms the NOSPACE alarms once no member would raise one again.
pub struct Disarm;

#[async_trait(?Send)]
impl Step<Defrag> for Disarm {
    fn id(&self) -> StepId {
        StepId::Disarm
    }

    fn is_done(&self, defrag: &Defrag) -> bool {
        !defrag.context.view().has_nospace_alarm()
    }

    fn describe(&self, defrag: &Defrag) -> StepText {
        let effect = "If every member is below 90% of its quota, disarm the NOSPACE alarm.";
        StepText::new(effect, [defrag.candidate().etcdctl("alarm disarm")])
    }

    async fn run(&self, defrag: &mut Defrag) -> Result<(), Failure> {
        defrag.recheck().await?;
        refuse_if_near_quota(defrag)?;
        let (context, view) = (&defrag.context, defrag.context.view());
        let alarms = view.alarms().into_iter();
        for alarm in alarms.filter(|alarm| alarm.kind == AlarmKind::NoSpace) {
            let client = MaintenanceClient::connect(context, context.survivor_endpoint()?).await?;
            client.disarm(alarm).await?;
            context.write_event(Event::Disarmed {
                id: alarm.member_id,
            })?;
        }
        Ok(())
    }
}

fn refuse_if_near_quota(defrag: &Defrag) -> Result<(), Failure> {
    // Here `old_id` is the only member to defragment, if the user named one.
    let (named_member, contents) = (defrag.context.run().old_id, defrag.contents.as_ref());
    let refusal = defrag
        .context
        .view()
        .over_quota_refusal(named_member, contents);
    let refusal = refusal.map(|refusal| match defrag.uses_talosctl() {
        true => {
            let remedy = "talosctl cannot discard old revisions. Run `defrag` with the role os:admin from a machine that reaches port 2379, or raise `quota-backend-bytes` in the machine configuration.";
            planner::Refusal::new(refusal.id, refusal.sentence, remedy)
        }
        false => refusal,
    });
    refusal.map_or(Ok(()), refuse)
}

/// Checks that etcd keeps accepting writes. A defragmented database has no free pages, so the first commits
/// grow the file: each copies the last page, and the old copies cannot be reused at once. With large values,
/// that growth can reach the quota again.
async fn test_writes(defrag: &mut Defrag) -> Result<(), Failure> {
    // Far below the quota, that growth is harmless and one write is enough.
    let is_far_below_quota = |m: &MemberView<'_>| {
        m.quota_bytes()
            .is_none_or(|quota| m.database_bytes() < quota / 4)
    };
    if defrag.context.view().voters().all(is_far_below_quota) {
        return test_write(&mut defrag.context).await;
    }
    for _ in 0..TEST_WRITE_COUNT {
        let written = test_write(&mut defrag.context).await;
        // Wait until the write shows in the database size. etcd commits every 100 ms.
        defrag.context.pause().await?;
        defrag.observe(/* with_hashes */ false).await?;
        let view = defrag.context.view();
        let is_full = view.voters().any(MemberView::is_at_quota) || view.has_nospace_alarm();
        // A run that clears an alarm must end below 90% of the quota. Any other may end below 100%.
        if defrag.had_alarm || is_full {
            refuse_if_near_quota(defrag)?;
        }
        // Report a failed write only now, because the quota refusal above explains it better.
        written?;
    }
    Ok(())
}

/// Checks that etcd accepts writes, that no voter has left, and that the members' hashes agree.
pub struct Verify;

#[async_trait(?Send)]
impl Step<Defrag> for Verify {
    fn id(&self) -> StepId {
        StepId::Verify
    }

    fn describe(&self, defrag: &Defrag) -> StepText {
        if defrag.uses_talosctl() {
            let command = defrag.candidate().etcdctl("endpoint status");
            return StepText::new("Check that all members are healthy.", [command]);
        }
        let effect = "Test a write, and check that all members hold the same data.";
        let command = defrag.candidate().etcdctl("endpoint hashkv --cluster");
        StepText::new(effect, [command])
    }

    async fn run(&self, defrag: &mut Defrag) -> Result<(), Failure> {
        test_writes(defrag).await?;
        // Retry while a healthy voter's hash is missing.
        let mut retry = Retry::for_seconds(COMPARE_SECONDS);
        loop {
            defrag.context.observe(/* with_hashes */ true).await?;
            if defrag.uses_talosctl()
                || !defrag.candidate().should_compare_again()
                || !retry.next_attempt()
            {
                break;
            }
            defrag.context.pause().await?;
        }
        defrag.check_voters_remain()?;
        let (candidate, health) = (defrag.candidate(), defrag.context.options.health_command());
        // A blocker in `ignored` prevents the next defragmentation, but does not mean that this run failed.
        let ignored = [RefusalId::DefragDefect, RefusalId::AnotherReplace];
        let mut blockers = candidate.view.defrag_blockers().into_iter();
        let hint = format!("Check the cluster:\n  {health}");
        if let Some(blocker) = blockers.find(|blocker| !ignored.contains(&blocker.id)) {
            return Err(Failure::failed_with_hint(blocker.sentence, hint));
        }
        let not_compared_reason = match candidate.view.compare_healthy_voters() {
            Comparison::Agrees => None,
            Comparison::NotCompared(why) => Some(why),
            Comparison::Differs(groups) => {
                let problem = format!("the members hold different data: {groups}");
                return Err(Failure::failed_with_hint(problem, hint));
            }
        };
        if candidate.view.has_nospace_alarm() {
            let problem = "the NOSPACE alarm has returned";
            return Err(Failure::failed_with_hint(problem, hint));
        }
        defrag.not_compared_reason = not_compared_reason;
        Ok(())
    }
}
