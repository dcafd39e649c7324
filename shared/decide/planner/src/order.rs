// SPDX-License-Identifier: Apache-2.0

//! Puts the steps in order, and derives each finding's remedy from them.

use base::list::add_new;

use crate::script::chain;
use crate::{
    Action, Activity, Command, Effect, MemberIndex, Need, Plan, PlanEntry, Proposal, Remedy,
    Situation, StepKind, Urgency,
};

/// The order of a plan. Within a phase, the steps follow the order of the findings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    /// Every operation needs to log in.
    Access,
    Resume,
    /// A member that endangers the others is stopped before anything can reconnect it.
    Contain,
    /// Every later step assumes that the running cluster has the right data.
    ChooseData,
    /// Neither a start nor new data helps a member that has, for example, an expired certificate.
    Prepare,
    /// A start is the quickest way to tolerate a failure again.
    Start,
    Replace,
    RepairNode,
    AfterRepair,
    Quorum,
    Investigate,
    /// These replacements wait for other members.
    Deferred,
    /// A defragmentation needs every voter.
    Maintenance,
    /// An RKE2 or k3s server cannot join during a NOSPACE alarm, and an optional join must not prolong one.
    Rejoin,
    Rest,
}

/// Where an entry appears. A finding's remedy must be right without the steps of the other findings.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shown {
    Everywhere,
    InPlan,
    InFinding,
}

pub(crate) struct Entry<'p> {
    pub proposal: Option<&'p Proposal>,
    pub member: Option<MemberIndex>,
    pub phase: Phase,
    /// Precautions come first in their phase, because the repairs of several members can become one step.
    pub is_precaution: bool,
    pub kind: StepKind,
    pub shown: Shown,
    pub remedy: Remedy,
}

/// The planner's result.
pub struct Advice {
    pub plan: Plan,
    /// The steps of each finding as one remedy, with the finding's position.
    pub remedies: Vec<(usize, Remedy)>,
}

pub(crate) fn assemble(situation: &Situation, mut entries: Vec<Entry<'_>>) -> Advice {
    entries.sort_by_key(|entry| (entry.phase, !entry.is_precaution));
    let mut remedies: Vec<(usize, Remedy)> = Vec::new();
    for (position, entry) in entries.iter().enumerate() {
        let Some(proposal) = entry.proposal.filter(|_| entry.shown != Shown::InPlan) else {
            continue;
        };
        let is_repeated = entries[..position].iter().any(|it| {
            it.proposal.map(|it| it.finding) == Some(proposal.finding)
                && it.shown != Shown::InPlan
                && it.remedy == entry.remedy
        });
        match remedies.iter_mut().find(|(it, _)| *it == proposal.finding) {
            Some(_) if is_repeated => {}
            Some((_, earlier)) => {
                *earlier = sequence(
                    earlier,
                    entry.remedy.clone().flattened(),
                    proposal.remedy.need,
                )
            }
            None => remedies.push((proposal.finding, entry.remedy.clone().flattened())),
        }
    }

    let mut steps = Vec::new();
    for entry in &entries {
        let is_optional = entry
            .proposal
            .is_some_and(|it| it.urgency == Urgency::Optional);
        if entry.shown != Shown::InFinding && !is_optional {
            add_step(&mut steps, entry.phase, to_step(situation, entry));
        }
    }
    // One check after the last repair of a node is enough.
    let repairs = steps.iter_mut().filter(|(phase, step)| {
        *phase == Phase::RepairNode && !step.remedy.commands.iter().all(Command::is_read_only)
    });
    for (_, step) in repairs.rev().skip(1) {
        step.remedy
            .commands
            .retain(|it| *it.action() != Action::Check);
    }
    let steps = steps
        .into_iter()
        .flat_map(|(_, step)| step.split())
        .collect();
    Advice {
        plan: Plan { steps },
        remedies,
    }
}

fn sequence(first: &Remedy, mut second: Remedy, need: Need) -> Remedy {
    let mut commands = first.commands.clone();
    commands.retain(|it| *it.action() != Action::Check || second.commands.is_empty());
    second.text = format!("{} {}", first.text, second.text);
    match second.commands.first_mut() {
        // A procedure is pasted as a whole, and must not run if a stop before it fails.
        Some(script) if need == Need::Procedure && !script.is_read_only() => {
            commands.push(script.clone());
            *script = chain(commands.into_iter().map(String::from)).into();
        }
        _ => second.prepend_commands(&commands),
    }
    second
}

fn to_step(situation: &Situation, entry: &Entry<'_>) -> PlanEntry {
    let mut step = PlanEntry {
        kind: entry.kind,
        findings: Vec::from_iter(entry.proposal.map(|it| it.finding_id.clone())),
        members: Vec::from_iter(entry.member.map(|it| situation[it].name.clone())),
        conditions: Vec::new(),
        remedy: entry.remedy.clone(),
        notes: Vec::new(),
        stops: Vec::new(),
        starts: Vec::new(),
        reconnects: Vec::new(),
    };
    for &(index, effect) in &entry.remedy.effects {
        use Activity::{Paused, Restarting, Serving, Silent, Stopped, Unknown, Waiting};
        let lists = match (effect, situation[index].activity) {
            (Effect::Stop, _) => vec![&mut step.stops],
            (Effect::Start, Serving | Waiting | Silent) => vec![&mut step.stops, &mut step.starts],
            (Effect::Start, _) | (_, Restarting) => vec![&mut step.starts],
            (_, Silent | Waiting | Unknown) => vec![&mut step.reconnects],
            (_, Serving | Paused | Stopped) => Vec::new(),
        };
        for list in lists {
            add_new(list, [situation[index].name.clone()]);
        }
    }
    step
}

/// Appends a step, or merges it into an earlier one that makes the same change or gives the same advice.
fn add_step(steps: &mut Vec<(Phase, PlanEntry)>, phase: Phase, step: PlanEntry) {
    let changes = |it: &PlanEntry| {
        Vec::from_iter(
            it.remedy
                .all_commands()
                .filter(|it| !it.is_read_only())
                .cloned(),
        )
    };
    let is_same = |(its_phase, earlier): &&mut (Phase, PlanEntry)| {
        let (ours, theirs) = (&step.remedy, &earlier.remedy);
        let is_same_member = matches!(&step.members[..], [name] if earlier.members.contains(name));
        let is_same_advice = match is_same_member {
            // The later step may add only that the check is to be repeated.
            true => ours.text.starts_with(&theirs.text),
            false => *its_phase == phase && ours.text == theirs.text,
        };
        changes(earlier) == changes(&step)
            && (earlier.kind == step.kind
                || is_same_member && ours == theirs && earlier.kind != StepKind::Automatic)
            && (!changes(&step).is_empty()
                || (is_same_advice && ours.choices == theirs.choices && ours.after == theirs.after))
    };
    let Some((_, earlier)) = steps.iter_mut().find(is_same) else {
        return steps.push((phase, step));
    };
    add_new(&mut earlier.remedy.before, step.remedy.before);
    add_new(&mut earlier.findings, step.findings);
    add_new(&mut earlier.members, step.members);
    add_new(&mut earlier.stops, step.stops);
    add_new(&mut earlier.starts, step.starts);
    add_new(&mut earlier.reconnects, step.reconnects);
    if earlier.remedy.commands.iter().all(Command::is_read_only) {
        earlier.remedy.text = step.remedy.text;
        add_new(&mut earlier.remedy.commands, step.remedy.commands);
        earlier
            .remedy
            .commands
            .sort_by_key(|it| *it.action() == Action::Check);
    }
}
