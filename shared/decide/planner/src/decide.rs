// SPDX-License-Identifier: Apache-2.0

//! Turns each proposal into the steps that are safe in this situation.

use crate::guard::{Guard, keep_stopped};
use crate::order::{Entry, Phase, Shown, assemble};
use crate::{
    Action, Activity, Advice, Command, Doubt, Effect, Hazard, MemberIndex, Need, Proposal, Quorum,
    Remedy, Situation, StepKind, Urgency,
};

/// Plans the repair of a cluster. `proposals` must be sorted with the most important first.
pub fn plan(situation: &Situation, proposals: &[Proposal]) -> Advice {
    let mut planner = Planner {
        situation,
        may_start: situation.has_quorum() || starts_restore_quorum(situation, proposals),
        has_alarm: proposals
            .iter()
            .any(|it| it.remedy.need == Need::Maintenance && it.urgency == Urgency::Critical),
        entries: Vec::new(),
    };
    for run in &situation.open_runs {
        let awaits_start = proposals
            .iter()
            .any(|it| it.remedy.need == Need::Start && it.member != run.member);
        let phase = match situation.quorum {
            Quorum::Lost if run.needs_quorum => Phase::Investigate,
            _ if run.needs_quorum && awaits_start => Phase::Replace,
            _ => Phase::Resume,
        };
        planner.entries.push(Entry {
            proposal: None,
            member: run.member,
            phase,
            is_precaution: false,
            kind: run.kind,
            shown: Shown::InPlan,
            remedy: run.remedy.clone(),
        });
    }
    // A remedy that waits for other steps is planned once those are known.
    let (waiting, ready): (Vec<_>, Vec<_>) = proposals.iter().partition(|it| it.remedy.is_blocked);
    for proposal in ready.into_iter().chain(waiting) {
        planner.add_proposal(proposal);
    }
    // Until etcd accepts this tool, the other steps would rest on a partial view of the cluster.
    if proposals
        .iter()
        .any(|it| it.remedy.need == Need::Access && it.urgency == Urgency::Critical)
    {
        planner
            .entries
            .retain(|it| it.phase <= Phase::Contain || it.shown != Shown::InPlan);
        let later = planner
            .entries
            .iter_mut()
            .filter(|it| it.phase > Phase::Contain);
        later.for_each(|entry| entry.shown = Shown::InFinding);
    }
    assemble(situation, planner.entries)
}

/// Whether the members that only need a start are enough for a quorum, and nothing suggests several histories.
fn starts_restore_quorum(situation: &Situation, proposals: &[Proposal]) -> bool {
    let is_suspect = situation.members.iter().any(|it| {
        it.safety.hazard().is_some_and(|it| it != Hazard::Damaged)
            || it.safety.doubt() == Some(&Doubt::History)
    });
    let will_start = |index| {
        let member = &situation[index];
        let mut own = proposals.iter().filter(|it| it.member == Some(index));
        own.any(|it| matches!(it.remedy.need, Need::Start | Need::NodeRepair))
            && matches!(
                member.activity,
                Activity::Stopped | Activity::Paused | Activity::Restarting
            )
            && member.checked_start().is_some()
            && (member.safety.is_safe() || member.safety.doubt() == Some(&Doubt::NoQuorum))
    };
    let voters = situation.voters();
    let starting = voters
        .clone()
        .filter(|(index, _)| will_start(*index))
        .count();
    let waiting = voters
        .clone()
        .filter(|(_, it)| it.activity == Activity::Waiting)
        .count();
    let is_majority = |count| 2 * count > voters.clone().count();
    situation.quorum == Quorum::Lost
        && !is_suspect
        && !is_majority(waiting)
        && is_majority(waiting + starting)
}

struct Planner<'p> {
    situation: &'p Situation,
    /// Whether the cluster has a quorum, or gets one from the starts in the plan.
    may_start: bool,
    /// Whether etcd rejects writes until it is defragmented.
    has_alarm: bool,
    entries: Vec<Entry<'p>>,
}

impl<'p> Planner<'p> {
    fn add_proposal(&mut self, proposal: &'p Proposal) {
        let (situation, remedy) = (self.situation, proposal.remedy.clone());
        let needs_lock = matches!(remedy.need, Need::Start | Need::NewData | Need::Quorum)
            || remedy.has_operation();
        if let Some(run) = situation
            .open_runs
            .iter()
            .find(|it| it.is_exclusive && needs_lock)
        {
            self.push(proposal, Phase::Resume, run.remedy.clone()).shown = Shown::InFinding;
            return;
        }

        let first = self.entries.len();
        let is_critical = proposal.urgency == Urgency::Critical;
        match (proposal.remedy.need, proposal.member) {
            (Need::Start, Some(member)) => self.start(proposal, member),
            (Need::NodeRepair | Need::DataAccess, Some(member)) => {
                self.repair_node(proposal, member)
            }
            (Need::Attention, Some(member)) if proposal.replacement.is_some() => {
                self.replace_unsafe(proposal, member, Phase::Replace)
            }
            (Need::Quota, _) => self.run(proposal, Phase::Prepare, remedy),
            (Need::Procedure, _) => self.procedure(proposal),
            (Need::NewData, _) if is_critical => self.replace(proposal, Phase::ChooseData, remedy),
            (Need::NewData, Some(member))
                if self.has_alarm && !situation[member].is_voter && remedy.is_free_choice() =>
            {
                self.replace(proposal, Phase::Rejoin, remedy)
            }
            (Need::NewData, _) => self.replace(proposal, Phase::Replace, remedy),
            (Need::Join, _) => self.finish_join(proposal),
            (Need::Maintenance, _) => self.run_when_possible(proposal, Phase::Maintenance, remedy),
            (Need::Quorum, _) if self.may_start => {
                self.push(proposal, Phase::Quorum, remedy).shown = Shown::InFinding
            }
            (Need::Quorum, _) => self.run(proposal, Phase::Quorum, remedy),
            (Need::Access, _) => self.run(proposal, Phase::Access, remedy),
            (Need::Settings, _) => self.run(proposal, Phase::Prepare, remedy),
            (Need::DataChoice, _) => {
                // A choice for the whole cluster would undo the repairs of its members.
                let phase = if is_critical || proposal.member.is_none() {
                    Phase::ChooseData
                } else {
                    Phase::Investigate
                };
                self.push(proposal, phase, remedy).kind = StepKind::Decision;
            }
            _ => self.investigate(proposal),
        }

        // The resumed run stops, replaces or starts its member. It cannot repair the node.
        let mut runs = situation.open_runs.iter();
        if runs.any(|it| it.member.is_some() && it.member == proposal.member)
            && (needs_lock || proposal.remedy.need == Need::Attention)
        {
            let added = self.entries.split_off(first).into_iter();
            let own = added.filter(|it| it.shown != Shown::InPlan);
            self.entries.extend(own.map(|it| Entry {
                shown: Shown::InFinding,
                ..it
            }));
        }
    }

    /// Adds a step for the operator.
    fn push(&mut self, proposal: &'p Proposal, phase: Phase, remedy: Remedy) -> &mut Entry<'p> {
        let needs_consent = remedy.commands.iter().any(Command::needs_consent);
        let kind = match needs_consent || !remedy.choices.is_empty() {
            true => StepKind::Decision,
            false => StepKind::Manual,
        };
        self.entries.push_mut(Entry {
            proposal: Some(proposal),
            member: proposal.member,
            phase,
            is_precaution: false,
            kind,
            shown: Shown::Everywhere,
            remedy,
        })
    }

    /// Adds a step that `repair` runs if it consists of operations.
    fn run(&mut self, proposal: &'p Proposal, phase: Phase, remedy: Remedy) {
        let is_automatic = remedy.is_automatic();
        let entry = self.push(proposal, phase, remedy);
        if is_automatic {
            entry.kind = StepKind::Automatic;
        }
    }

    /// Like `run`. A remedy that other members block goes after the steps that repair those members.
    fn run_when_possible(&mut self, proposal: &'p Proposal, phase: Phase, mut remedy: Remedy) {
        if !remedy.is_blocked {
            return self.run(proposal, phase, remedy);
        }
        let Some(later) = remedy.later.take() else {
            self.push(proposal, phase.max(Phase::Investigate), remedy);
            return;
        };
        if later.need == Need::JoinAfterMaintenance {
            self.push(proposal, phase.max(Phase::Investigate), remedy);
            return self.run_in_plan_only(proposal, Phase::Rejoin, *later);
        }
        let phase = phase.max(Phase::Deferred);
        let has_earlier_step = self.entries.iter().any(|it| {
            it.phase < phase
                && it.shown != Shown::InFinding
                && it.proposal.is_none_or(|it| it.urgency != Urgency::Optional)
        });
        let is_left_to_recovery = !self.may_start && self.situation.quorum == Quorum::Lost;
        let entry = self.push(proposal, phase, remedy);
        if has_earlier_step {
            entry.shown = Shown::InFinding;
            if !is_left_to_recovery {
                self.run_in_plan_only(proposal, phase, *later);
            }
        }
    }

    fn run_in_plan_only(&mut self, proposal: &'p Proposal, phase: Phase, remedy: Remedy) {
        self.run(proposal, phase, remedy);
        self.entries
            .last_mut()
            .into_iter()
            .for_each(|it| it.shown = Shown::InPlan);
    }

    fn replace(&mut self, proposal: &'p Proposal, phase: Phase, remedy: Remedy) {
        // A replacement would discard the member's history without saying so.
        if self.situation.has_diverged {
            return self.leave_to_other_step(proposal, "Choose which data to keep first.");
        }
        self.run_when_possible(proposal, phase, remedy);
    }

    fn leave_to_other_step(&mut self, proposal: &'p Proposal, text: &str) {
        self.push(
            proposal,
            Phase::Rest,
            Remedy::new(Need::Attention, [], text, []),
        )
        .shown = Shown::InFinding;
    }

    /// Someone has already decided to add the member, so the plan finishes the join instead of asking.
    fn finish_join(&mut self, proposal: &'p Proposal) {
        let remedy = proposal.remedy.clone();
        let [finish, cancel] = &remedy.choices[..] else {
            return self.replace(proposal, Phase::Replace, remedy);
        };
        let is_ours = remedy
            .all_commands()
            .all(|it| *it.action() != Action::Shell);
        if remedy.is_blocked || !is_ours || finish.loses.is_some() || self.situation.has_diverged {
            return self.replace(proposal, Phase::Replace, remedy);
        }
        let text = format!(
            "{} To cancel the join instead, run `{}`.",
            finish.label,
            cancel.commands.join("; ")
        );
        let step = Remedy {
            text,
            choices: Vec::new(),
            ..remedy.clone()
        };
        self.run_in_plan_only(proposal, Phase::Replace, step);
        self.push(proposal, Phase::Replace, remedy).shown = Shown::InFinding;
    }

    fn start(&mut self, proposal: &'p Proposal, index: MemberIndex) {
        let (situation, member) = (self.situation, &self.situation[index]);
        if let Some(repair) = &member.settings_repair {
            let text = format!("{repair} Then run the check again.");
            let phase = if situation.has_quorum() {
                Phase::RepairNode
            } else {
                Phase::Prepare
            };
            self.push(
                proposal,
                phase,
                Remedy::new(Need::Attention, [], text, [situation.check_again.clone()]),
            );
        } else if member.safety.hazard().is_some() {
            self.replace_unsafe(proposal, index, Phase::Replace);
        } else if self.may_start {
            self.add_start(proposal, index, Phase::Start, proposal.remedy.clone());
        } else if situation.quorum == Quorum::Lost {
            self.leave_to_other_step(
                proposal,
                "Start it only as the finding about the quorum says.",
            );
        } else {
            let text = "Compare the members' files before you start it, because no quorum is \
                        confirmed.";
            self.run(
                proposal,
                Phase::Quorum,
                Remedy::new(Need::Quorum, [], text, [situation.compare_files.clone()]),
            );
        }
    }

    fn add_start(
        &mut self,
        proposal: &'p Proposal,
        index: MemberIndex,
        phase: Phase,
        mut remedy: Remedy,
    ) {
        let member = &self.situation[index];
        remedy.commands.extend(member.start.clone());
        remedy.effects.push((index, Effect::Start));
        if member.checked_start().is_none() {
            let guard = Guard::new(self.situation, &remedy.effects);
            self.guarded(proposal, phase, remedy, &guard);
            return;
        }
        if let Some(doubt) = member.safety.doubt() {
            remedy.text +=
                &format!(" The command first checks that a start is safe, because {doubt}.");
        }
        self.run(proposal, phase, remedy);
    }

    /// Keeps a member that must not start stopped, and replaces it.
    fn replace_unsafe(&mut self, proposal: &'p Proposal, index: MemberIndex, phase: Phase) {
        let member = &self.situation[index];
        let Some(precaution) = keep_stopped(index, member) else {
            return;
        };
        let mut replacement = proposal.replacement.clone().filter(|_| self.may_start);
        match &mut replacement {
            Some(replacement)
                if member.activity == Activity::Stopped
                    && phase == Phase::Replace
                    && replacement.is_automatic()
                    && !replacement.is_blocked =>
            {
                replacement.text = format!("{} {}", precaution.text, replacement.text);
            }
            // The plan waits for a decision here, and a stopped member has no step that would show the warning.
            Some(replacement)
                if member.activity == Activity::Stopped && !replacement.choices.is_empty() =>
            {
                let other = replacement.caveat.take().map(|text| format!(" {text}"));
                replacement.caveat = Some(precaution.text.clone() + &other.unwrap_or_default());
                self.add_precaution(proposal, index, Phase::Contain, precaution);
            }
            _ => {
                self.add_precaution(proposal, index, Phase::Contain, precaution);
            }
        }
        match replacement {
            Some(replacement) => self.replace(proposal, phase, replacement),
            None if self.may_start => {}
            None => {
                let text = "Compare the members' files with this dry run, which shows how to restore \
                            the quorum.";
                let remedy = Remedy::new(
                    Need::Quorum,
                    [],
                    text,
                    [self.situation.compare_files.clone()],
                );
                self.run(proposal, Phase::Quorum, remedy);
            }
        }
    }

    fn repair_node(&mut self, proposal: &'p Proposal, index: MemberIndex) {
        let (member, mut remedy) = (&self.situation[index], proposal.remedy.clone());
        remedy.effects.push((index, Effect::Cure));
        let guard = Guard::for_node(self.situation, index, &remedy.effects);
        if proposal.remedy.need == Need::DataAccess {
            self.guarded(proposal, Phase::Prepare, remedy, &guard);
            return;
        }

        let stays_down = member.activity == Activity::Stopped || guard.stopped.contains(&index);
        let must_be_replaced = proposal.replacement.is_some();
        let needs_start = stays_down
            && self.may_start
            && member.start.is_some()
            && matches!(member.safety.hazard(), None | Some(Hazard::ForceFlag));

        if must_be_replaced || needs_start {
            // The log keeps its error until the next start, so another check would report the same.
            remedy.commands.retain(|it| *it.action() != Action::Check);
        }
        self.guarded(proposal, Phase::RepairNode, remedy, &guard);
        if must_be_replaced {
            self.replace_unsafe(proposal, index, Phase::AfterRepair);
        } else if needs_start {
            self.add_start(
                proposal,
                index,
                Phase::AfterRepair,
                Remedy::new(Need::Start, [], "Then start the member.", []),
            );
        }
    }

    fn procedure(&mut self, proposal: &'p Proposal) {
        let remedy = proposal.remedy.clone();
        let guard = Guard::new(self.situation, &remedy.effects);
        let cures_member = remedy.effects.iter().any(|(_, it)| *it == Effect::Cure);
        let phase = match (cures_member, &guard.objection) {
            (true, None) => Phase::Prepare,
            (true, Some(_)) => Phase::RepairNode,
            (false, _) => Phase::Rest,
        };
        self.guarded(proposal, phase, remedy, &guard);
    }

    fn investigate(&mut self, proposal: &'p Proposal) {
        let mut remedy = proposal.remedy.clone();
        let activity = proposal.member.map(|it| self.situation[it].activity);
        // Whatever the operator finds and corrects, the member then starts by itself.
        if activity == Some(Activity::Restarting) {
            remedy
                .effects
                .extend(proposal.member.map(|it| (it, Effect::Expose)));
        }
        let is_down = activity.is_some_and(|it| it != Activity::Serving);
        let phase = if is_down {
            Phase::Investigate
        } else {
            Phase::Rest
        };
        let guard = Guard::new(self.situation, &remedy.effects);
        // Without a quorum, the complaints of a member that waits for it need no step of their own.
        let is_symptom =
            activity == Some(Activity::Waiting) && self.situation.quorum == Quorum::Lost;
        let entry = self.guarded(proposal, phase, remedy, &guard);
        if is_symptom {
            entry.shown = Shown::InFinding;
        }
    }

    /// Adds a repair after its precautions, or else the reason to wait.
    fn guarded(
        &mut self,
        proposal: &'p Proposal,
        phase: Phase,
        mut remedy: Remedy,
        guard: &Guard,
    ) -> &mut Entry<'p> {
        for (index, precaution) in &guard.precautions {
            let is_dangerous = self.situation[*index].safety.must_stay_stopped();
            let phase = if is_dangerous { Phase::Contain } else { phase };
            self.add_precaution(proposal, *index, phase, precaution.clone());
        }
        if let Some(objection) = &guard.objection {
            let text = format!("{objection} Then run the check again.");
            let entry = self.push(
                proposal,
                phase,
                Remedy::new(
                    Need::Attention,
                    [],
                    text,
                    [self.situation.check_again.clone()],
                ),
            );
            if guard.needs_other_repair {
                entry.kind = StepKind::Decision;
            }
            return entry;
        }

        let is_contained = |index| {
            guard.stopped.contains(&index) || self.situation[index].safety.must_stay_stopped()
        };
        remedy.effects.retain(|(index, _)| !is_contained(*index));
        let condition = guard.condition();
        let entry = self.push(proposal, phase, remedy);
        if let Some(condition) = condition {
            entry.remedy = entry.remedy.clone().first(condition);
            entry.kind = StepKind::Decision;
        }
        entry
    }

    fn add_precaution(
        &mut self,
        proposal: &'p Proposal,
        index: MemberIndex,
        phase: Phase,
        remedy: Remedy,
    ) {
        let member = &self.situation[index];
        // Leaving a member stopped takes no action, so it must not hold up the plan.
        let is_warning = member.activity == Activity::Stopped && member.settings_repair.is_none();
        let is_automatic = phase == Phase::Contain && remedy.is_automatic();
        let entry = self.push(proposal, phase, remedy);
        if is_automatic {
            entry.kind = StepKind::Automatic;
        }
        (entry.member, entry.is_precaution) = (Some(index), true);
        if is_warning {
            entry.shown = Shown::InFinding;
        }
    }
}
