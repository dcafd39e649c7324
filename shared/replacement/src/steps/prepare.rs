// SPDX-License-Identifier: Apache-2.0

//! The steps before the member is stopped, except for the snapshot.

use async_trait::async_trait;
use diagnosis::view::labels;
use jiff::{SignedDuration, Timestamp};

use super::{Facts, PlanInput, Step, StepFailure, StepId, StepText};
use crate::context::Context;
use crate::etcd_lock;
use crate::journal::{Event, Outcome, Run, definition_in, load_all};
use crate::options::Options;
use crate::state::ReplacementState;
use node::{MemberDefinition, NodeStep, RunRecord};

/// A look older than this is not believed: between the plan and a person's answer anything may have
/// happened.
const FRESH: SignedDuration = SignedDuration::from_secs(10);

/// Step 1.
pub struct Observe;

#[async_trait(?Send)]
impl Step for Observe {
    fn id(&self) -> StepId {
        StepId::Observe
    }

    fn is_done(&self, _: &ReplacementState, _: &Facts, _: &Options) -> bool {
        false
    }

    fn describe(&self, PlanInput { state, options, .. }: PlanInput<'_>) -> StepText {
        StepText {
            effect: format!(
                "Check every member and {}. This changes nothing.{}",
                state.node.place,
                not_checked(state)
            ),
            commands: vec![options.health_command()],
        }
    }

    async fn run(&self, context: &mut Context<'_>) -> Result<(), StepFailure> {
        let taken_at = context.state.observation.taken_at;
        let age = Timestamp::now().duration_since(taken_at);
        if age.is_negative() || age > FRESH {
            context.check_afresh().await?;
        } else {
            context.refuse_if_needed()?;
        }
        context.begin_again_if_needed()
    }
}

/// A member whose settings cannot be seen may run with `--force-new-cluster`.
fn not_checked(state: &ReplacementState) -> String {
    let mut hidden = state.others();
    // Once a configuration file was read, its content replaces the flag that names it.
    hidden.retain(|m| {
        m.seen
            .process
            .as_ref()
            .is_none_or(|p| p.config.get("config-file").is_some())
    });
    if hidden.is_empty() {
        return String::new();
    }
    format!(
        " The configuration of {} is not visible: make sure that it does not contain \
         --force-new-cluster.",
        labels(&hidden)
    )
}

/// Step 2.
pub struct Lock;

#[async_trait(?Send)]
impl Step for Lock {
    fn id(&self) -> StepId {
        StepId::Lock
    }

    fn is_done(&self, _: &ReplacementState, facts: &Facts, _: &Options) -> bool {
        facts.locked
    }

    fn describe(&self, PlanInput { state, .. }: PlanInput<'_>) -> StepText {
        StepText {
            effect: format!(
                "Lock out other replacements with the etcd key \"{}\" and a file in \"{}\".",
                etcd_lock::KEY,
                state.node.data.data_dir
            ),
            commands: Vec::new(),
        }
    }

    async fn run(&self, context: &mut Context<'_>) -> Result<(), StepFailure> {
        context.take_locks().await
    }
}

/// Step 3.
pub struct MoveLeader;

#[async_trait(?Send)]
impl Step for MoveLeader {
    fn id(&self) -> StepId {
        StepId::MoveLeader
    }

    fn is_done(&self, state: &ReplacementState, _: &Facts, _: &Options) -> bool {
        match (state.id_to_remove(), state.leader()) {
            (Some(target), Some(leader)) => target != leader,
            _ => true,
        }
    }

    fn describe(&self, PlanInput { state, .. }: PlanInput<'_>) -> StepText {
        let Some(heir) = state.most_advanced() else {
            return StepText::default();
        };
        // Only the leader itself can hand over.
        let leader = state.leader();
        let move_it = format!("move-leader {}", heir.id());
        StepText {
            effect: format!("Transfer the leadership to {}.", heir.label()),
            commands: vec![state.commands().etcdctl(leader, &move_it)],
        }
    }

    async fn run(&self, context: &mut Context<'_>) -> Result<(), StepFailure> {
        let heir = context.state.most_advanced().map(|peer| peer.id());
        let seen = context.state.target_seen();
        let endpoint = seen.and_then(|seen| seen.endpoint.clone());
        let (Some(heir), Some(endpoint)) = (heir, endpoint) else {
            return Ok(());
        };
        context.still_ours().await?;
        // Only a courtesy: a leader that is stopped is followed by an election, too. A target
        // too broken to hand over is stopped all the same.
        let moved = match context.cluster.client(&endpoint).await {
            Ok(client) => client.move_leader(heir).await,
            Err(error) => Err(error),
        };
        if let Err(error) = moved {
            context.printer.warning(&format!(
                "the leader could not be moved, so the other members will elect a leader: \
                 {error}"
            ));
        }
        context.look().await
    }
}

/// Step 5.
pub struct Save;

#[async_trait(?Send)]
impl Step for Save {
    fn id(&self) -> StepId {
        StepId::Save
    }

    fn is_done(&self, _: &ReplacementState, facts: &Facts, _: &Options) -> bool {
        facts.saved
    }

    fn describe(&self, PlanInput { state, node, .. }: PlanInput<'_>) -> StepText {
        StepText {
            effect: format!(
                "Save the configuration of {} in the journal and on the node.",
                state.node.place
            ),
            commands: node.commands(NodeStep::Save),
        }
    }

    async fn run(&self, context: &mut Context<'_>) -> Result<(), StepFailure> {
        let new = context.new_start();
        context.still_ours().await?;
        let mut saved = context.node.definition(&new).await?;
        let cluster = context.state.observation.cluster_id;
        let cluster = cluster.map(|id| id.to_string()).unwrap_or_default();
        if !saved.was_running && !context.state.node.restarts_by_itself {
            let runs = load_all(&context.options.runs()?)?;
            let name = &context.state.target.name;
            let of_it = |run: &&Run| run.member == *name && run.cluster == cluster;
            if let Some(before) = withdrawn(runs.iter().filter(of_it)) {
                saved.restart_policy = before.restart_policy;
                saved.restart_maximum = before.restart_maximum;
            }
        }
        context.journal.keep_definition(&saved)?;
        let written = context.node.record(&record(context, &saved)).await;
        context.unless_full(written)?;
        context.journal.write(Event::Saved {
            restart_policy: saved.restart_policy.clone(),
            was_running: saved.was_running,
        })?;
        context.facts.saved = true;
        context.facts.restart_policy = Some(saved.restart_policy.clone());
        context.saved = Some(saved);
        Ok(())
    }
}

/// What lies beside the data for another person to resume.
pub(super) fn record(context: &Context<'_>, saved: &MemberDefinition) -> RunRecord {
    let holder = context.holder();
    let cluster = context.state.observation.cluster_id;
    RunRecord {
        run: holder.run,
        who: holder.who,
        since: holder.since,
        member: context.state.target.name.clone(),
        cluster: cluster.map(|id| id.to_string()).unwrap_or_default(),
        old_id: context.old_id,
        stamp: context.facts.stamp.clone(),
        aside_dir: context.options.aside_dir.clone(),
        saved: saved.clone(),
    }
}

/// A rollback after the removal left the process stopped and kept from starting by itself: how it was
/// restarted before, only that run knows. `runs` are the member's, the newest first.
fn withdrawn<'a>(runs: impl Iterator<Item = &'a Run>) -> Option<MemberDefinition> {
    // One that was refused early has saved nothing and changed nothing.
    let mut saved = runs.filter_map(|run| Some((run, definition_in(&run.folder).ok()??)));
    let (last, saved) = saved.next()?;
    (last.outcome == Some(Outcome::Withdrawn)).then_some(saved)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal::Journal;

    #[test]
    fn a_member_that_a_rollback_left_stopped_gets_its_restart_policy_back() {
        let runs = tempfile::tempdir().unwrap();
        let run = |name: &str, policy: Option<&str>, outcome| {
            let journal = Journal::open(runs.path(), name).unwrap();
            if let Some(policy) = policy {
                let restart_policy = policy.to_owned();
                let saved = MemberDefinition {
                    restart_policy,
                    ..MemberDefinition::default()
                };
                journal.keep_definition(&saved).unwrap();
            }
            Run {
                folder: journal.folder().to_owned(),
                outcome,
                ..Run::default()
            }
        };
        let now = run("now", None, None);
        let refused = run("refused", None, Some(Outcome::Refused));
        let withdrawn_run = run("withdrawn", Some("always"), Some(Outcome::Withdrawn));
        let replaced = run("replaced", Some("on-failure"), Some(Outcome::Replaced));
        let policy = |runs: &[&Run]| Some(withdrawn(runs.iter().copied())?.restart_policy);
        let all = [&now, &refused, &withdrawn_run, &replaced];
        assert_eq!(policy(&all).as_deref(), Some("always"));
        assert_eq!(policy(&[&now, &replaced, &withdrawn_run]), None);
    }
}
