// SPDX-License-Identifier: Apache-2.0

//! Tells the user, after a step was refused, what the operation had already changed and what was undone.

use crate::{Context, Kind, StepId};
use journal::{Outcome, Run};

pub(crate) fn print_before_refusal(context: &Context) {
    let text = describe_before_refusal(&context.run(), context.may_have_changed.get());
    context.note(&text);
}

/// Describes the changes so far. `may_have_changed` is about the refused step.
fn describe_before_refusal(run: &Run, may_have_changed: bool) -> String {
    // The refused step is the last that began. It is left out if it changed nothing.
    let left_out = usize::from(!may_have_changed);
    let count = run.begun.len().saturating_sub(left_out);
    let mut lines = Vec::new();
    for step in run.begun.iter().take(count) {
        // A resumed run repeats steps.
        let line = describe(run, step).filter(|line| !lines.contains(line));
        lines.extend(line);
    }
    // `run.furthest` also counts the steps of a machine from which the run was taken over.
    let furthest_on_this_machine = run.begun.iter().map(|(id, _)| *id).max();
    if run.furthest > furthest_on_this_machine {
        let line = "the steps that another machine took are only in its journal";
        lines.insert(0, line.to_owned());
    }
    match lines.is_empty() {
        true => "nothing was changed".to_owned(),
        false => format!("Before the refusal:\n  {}", lines.join("\n  ")),
    }
}

/// Describes one step that has begun. Returns `None` if it has left nothing to report.
fn describe(run: &Run, step @ (id, member): &(StepId, Option<String>)) -> Option<String> {
    use StepId::*;
    let is_done = run.done.contains(step);
    let disposition = match id {
        Observe | Analyze | Save | Choose | Verify | Unlock => return None,
        Wait if run.operation == Kind::Restart => return None,
        Snapshot => &format!("kept as {}", run.snapshot.as_ref()?.display()),
        Lock if !run.is_unfinished() => "undone",
        // A run ends as `Refused` only after the previous state was restored.
        Stop | Replay | Restore | Swap if run.outcome == Some(Outcome::Refused) => "undone",
        Add | Recreate | Wait if run.outcome == Some(Outcome::ClosedIncomplete) => "undone",
        // The refusal itself says whether the leadership was moved back.
        MoveLeader if run.operation == Kind::MoveLeader && !is_done => "not completed",
        _ => "not undone",
    };
    let state = if is_done { "done" } else { "begun" };
    let member = member.as_ref().map_or_default(|name| format!(" {name}"));
    Some(format!("{id}{member}: {state}, and {disposition}"))
}

#[cfg(test)]
mod tests {
    use super::StepId::*;
    use super::*;

    fn describe_refusal_in_last_step(
        steps: &[StepId],
        outcome: Option<Outcome>,
        has_changed: bool,
    ) -> String {
        let begun: Vec<_> = steps.iter().map(|id| (*id, None)).collect();
        let run = Run {
            done: begun[..begun.len() - 1].to_vec(),
            snapshot: Some("a.db".into()),
            begun,
            outcome,
            ..Run::default()
        };
        describe_before_refusal(&run, has_changed)
    }

    #[test]
    fn a_moved_leader_and_a_stopped_member_are_listed() {
        let steps = [Observe, Lock, MoveLeader, Snapshot, Save, Stop, Remove];
        assert_eq!(
            describe_refusal_in_last_step(&steps, Some(Outcome::Refused), false),
            "Before the refusal:\n  lock: done, and undone\n  move leader: done, and not undone\n  \
             snapshot: done, and kept as a.db\n  stop: done, and undone"
        );
        assert!(
            describe_refusal_in_last_step(&steps, None, false)
                .ends_with("stop: done, and not undone")
        );
    }

    #[test]
    fn the_refused_step_counts_only_if_it_reached_a_change() {
        let text = |has_changed| {
            describe_refusal_in_last_step(&[Observe, Stop], Some(Outcome::Refused), has_changed)
        };
        assert_eq!(text(false), "nothing was changed");
        assert!(text(true).ends_with("stop: begun, and undone"));
    }
}
