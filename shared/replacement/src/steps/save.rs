// SPDX-License-Identifier: Apache-2.0

use futures_util::future::LocalBoxFuture;

use super::step::{Facts, Step, StepFailure, StepId, StepText};
use crate::journal::{Event, Outcome, Run, definition_in, load_all};
use crate::node::{MemberManager, NodeStep, RunRecord, Saved};
use crate::options::Options;
use crate::run::Context;
use crate::state::ReplacementState;

/// Step 5.
pub struct Save;

impl Step for Save {
    fn id(&self) -> StepId {
        StepId::Save
    }

    fn is_done(&self, _: &ReplacementState, facts: &Facts, _: &Options) -> bool {
        facts.saved
    }

    fn describe(
        &self,
        state: &ReplacementState,
        _: &Facts,
        _: &Options,
        node: &dyn MemberManager,
    ) -> StepText {
        StepText {
            effect: format!(
                "keeps the definition of {} and scripts that make it by hand, as it is and as it \
                 will be, in the journal on this machine, and a record beside the data on the \
                 node, both readable by their owner only",
                state.node.place
            ),
            commands: node.commands(NodeStep::Save),
        }
    }

    fn run<'a>(
        &'a self,
        context: &'a mut Context<'_>,
    ) -> LocalBoxFuture<'a, Result<(), StepFailure>> {
        Box::pin(async move {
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
        })
    }
}

/// What lies beside the data for another person to resume.
pub(super) fn record(context: &Context<'_>, saved: &Saved) -> RunRecord {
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
fn withdrawn<'a>(runs: impl Iterator<Item = &'a Run>) -> Option<Saved> {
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
                let saved = Saved {
                    restart_policy,
                    ..Saved::default()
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
