// SPDX-License-Identifier: Apache-2.0

//! Decides what a person is told about an assessment: the headline, the causes and the next action. The health
//! report and `repair` only lay this out.

use base::list::add_new;
use base::plugin::Plugin;
use planner::{Action, Command, Hazard, PlanEntry, StepKind, Task};

use super::alike::Names;
use super::family::{leftovers, process, quorum_loss};
use super::grouping::{grouped_by_problem, merge_commands};
use crate::report::{Assessment, Finding, FindingId, Severity, Subject};

/// The headline names at most this many causes, unless more are critical.
const CAUSES_IN_HEADLINE: usize = 2;

/// If they are longer than this together, it names only the first.
const HEADLINE_CHARACTERS: usize = 190;
/// The step that a health check words for `recover --dry-run`, as `repair` carries it out.
const COMPARE_FILES: &str = "The repair compares the members' files. It then starts the intact members, or recovers the \
    cluster if that loses no write. Do not start, remove or wipe any member yourself.";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Like `Essential`, without the steps that the next check will show again.
    UntilNextCheck,
    /// Only what changes a decision.
    Essential,
    /// Every finding, and every step with its own commands.
    Everything,
}

#[derive(Clone, Debug)]
pub struct Briefing {
    /// The main causes. It is `None` if `state` already names them.
    pub headline: Option<String>,
    /// The state of the members and the quorum.
    pub state: String,
    pub causes: Vec<Cause>,
    /// The symptoms, and the warnings that can wait, which `causes` leaves out.
    pub other_findings: Vec<FindingId>,
    pub steps: Vec<PlanEntry>,
    /// The steps that need the operator only after `repair` or the next check has run.
    pub later_steps: Vec<PlanEntry>,
    /// The `repair` command, if the plan begins with an automatic step, or with a choice for which it compares the data.
    pub repair: Option<Command>,
}

/// One problem, with all members that have it.
#[derive(Clone, Debug)]
pub struct Cause {
    pub members: Vec<String>,
    pub finding: Finding,
}

impl Briefing {
    /// Names the other findings. Beside a cause, their ids keep the report short. Otherwise they are all that it has to say.
    pub fn describe_other_findings(&self, assessment: &Assessment) -> Option<String> {
        let mut names = Vec::new();
        for id in &self.other_findings {
            names.push(match assessment.findings.iter().find(|it| it.id == *id) {
                Some(finding) if self.causes.is_empty() => format!("{} [{id}]", finding.title),
                _ => id.to_string(),
            });
        }
        let separator = if self.causes.is_empty() { "; " } else { ", " };
        (!names.is_empty()).then(|| format!("Other findings: {}.", names.join(separator)))
    }
}

impl Cause {
    /// The title, after the names of the members unless it has them.
    pub fn sentence(&self) -> String {
        let (title, names) = (&self.finding.title, self.members.join(", "));
        match &self.finding.subject {
            Subject::Node { .. } => format!("{}: {title}", self.finding.subject),
            _ if title.starts_with(&names) => title.clone(),
            _ => format!("{names}: {title}"),
        }
    }
}

pub fn brief(assessment: &Assessment, scope: Scope) -> Briefing {
    let names = Names::new(assessment.members.iter().map(|it| it.label.as_str()));
    let needed = needed_steps(assessment);
    let is_essential = |finding: &&Finding| is_cause(assessment, finding, needed);
    let essential = causes(assessment, assessment.findings.iter().filter(is_essential));
    let mut briefing = Briefing {
        headline: headline(&essential, &assessment.summary),
        state: assessment.summary.clone(),
        causes: essential,
        other_findings: Vec::new(),
        steps: merged(needed, &names),
        later_steps: Vec::new(),
        repair: repair_command(assessment),
    };
    if scope == Scope::Everything {
        briefing.causes = causes(assessment, &assessment.findings);
        briefing.steps.clone_from(&assessment.plan.steps);
        return briefing;
    }
    let others = assessment.findings.iter().filter(|it| !is_essential(it));
    add_new(&mut briefing.other_findings, others.map(|it| it.id.clone()));
    if briefing.repair.is_some() {
        // An operator who followed a later step now would lack its conditions, so only its members are named.
        let automatic = briefing
            .steps
            .iter()
            .take_while(|it| it.kind == StepKind::Automatic);
        briefing.later_steps = briefing.steps.split_off(automatic.count().max(1));
        briefing.steps.iter_mut().for_each(leave_to_repair);
    } else if scope == Scope::UntilNextCheck {
        let ends_with_check = |step: &PlanEntry| {
            step.remedy
                .commands
                .last()
                .is_some_and(|it| *it.action() == Action::Check)
        };
        let after_check = briefing
            .steps
            .iter()
            .position(ends_with_check)
            .map(|it| it + 1);
        // The answer to one question changes the next.
        let steps = briefing.steps.iter().enumerate();
        let second_question = steps.filter(|it| !it.1.remedy.choices.is_empty()).nth(1);
        if let Some(end) = after_check
            .into_iter()
            .chain(second_question.map(|it| it.0))
            .min()
        {
            briefing.later_steps = briefing.steps.split_off(end);
        }
    }
    briefing
}

fn causes<'a>(
    assessment: &Assessment,
    findings: impl IntoIterator<Item = &'a Finding>,
) -> Vec<Cause> {
    let mut findings = Vec::from_iter(findings.into_iter().cloned());
    for finding in &mut findings {
        // That a member has stopped is only a symptom if its files forbid a start.
        if let Some(hazard) = hazard_of_stopped(assessment, finding) {
            finding.title = format!("etcd is down and must not start: {hazard}");
            finding.cause.clone_from(&finding.title);
        }
    }
    let groups = grouped_by_problem(&findings);
    Vec::from_iter(groups.iter().map(|group| Cause {
        members: group.members(),
        finding: group.merged(),
    }))
}

fn hazard_of_stopped(assessment: &Assessment, finding: &Finding) -> Option<Hazard> {
    let Subject::Member { name, .. } = &finding.subject else {
        return None;
    };
    let member = assessment
        .members
        .iter()
        .find(|it| it.label == *name && finding.id == process::EXITED.id)?;
    member.start.hazard()
}

fn is_severe(finding: &Finding) -> bool {
    finding.severity >= Severity::Degraded
}

fn is_cause(assessment: &Assessment, finding: &Finding, steps: &[PlanEntry]) -> bool {
    let mut severe = assessment.findings.iter().filter(|it| is_severe(it));
    match finding.severity {
        Severity::Info => false,
        Severity::Warning => {
            severe.next().is_none()
                || steps
                    .iter()
                    .any(|it| it.findings.iter().any(|id| finding.id == id.as_str()))
        }
        // The finding about the flag says the same, and where it is set.
        _ if hazard_of_stopped(assessment, finding) == Some(Hazard::ForceFlag) => {
            !severe.any(|it| it.id == leftovers::FORCE_NEW.id && it.subject == finding.subject)
        }
        // The state already says that the quorum is lost, and the other findings say why.
        _ => finding.id != quorum_loss::LOST.id || severe.all(|it| it.id == finding.id),
    }
}

/// The plan without the warnings at its end, if something worse is wrong. A warning that comes earlier blocks a repair.
fn needed_steps(assessment: &Assessment) -> &[PlanEntry] {
    let (findings, steps) = (&assessment.findings, &assessment.plan.steps[..]);
    let is_severe_id = |id: &String| {
        findings
            .iter()
            .any(|it| it.id == id.as_str() && is_severe(it))
    };
    // A step without a finding continues an unfinished run.
    let is_needed =
        |step: &PlanEntry| step.findings.is_empty() || step.findings.iter().any(is_severe_id);
    match steps.iter().rposition(is_needed) {
        Some(last) if findings.iter().any(is_severe) => {
            &steps[..assessment.plan.automatic_steps().len().max(last + 1)]
        }
        _ => steps,
    }
}

fn headline(causes: &[Cause], state: &str) -> Option<String> {
    let critical = causes
        .iter()
        .filter(|it| it.finding.severity == Severity::Critical)
        .count();
    let mut main = causes.iter().take(critical.max(1));
    if main.all(|it| state.contains(&it.finding.title)) {
        return None;
    }
    let length: usize = causes
        .iter()
        .take(CAUSES_IN_HEADLINE)
        .map(|it| it.sentence().len())
        .sum();
    let count = critical.max(if length > HEADLINE_CHARACTERS {
        1
    } else {
        CAUSES_IN_HEADLINE
    });
    let mut parts = Vec::from_iter(causes.iter().take(count).map(Cause::sentence));
    if causes.len() > count {
        parts.push(format!("and {} more", causes.len() - count));
    }
    Some(parts.join("; "))
}

/// Makes one step of consecutive steps that do the same for several members, and states each condition once.
fn merged(steps: &[PlanEntry], names: &Names<'_>) -> Vec<PlanEntry> {
    let is_same = |a: &PlanEntry, b: &PlanEntry| {
        a.kind == b.kind
            && a.remedy.choices.is_empty()
            && b.remedy.choices.is_empty()
            && a.remedy.caveat == b.remedy.caveat
            && names.are_alike(&a.remedy.text, &b.remedy.text)
    };
    let mut merged: Vec<PlanEntry> = Vec::new();
    for same in steps.chunk_by(is_same) {
        let mut step = same[0].clone();
        for other in &same[1..] {
            add_new(&mut step.members, other.members.iter().cloned());
            add_new(&mut step.findings, other.findings.iter().cloned());
            merge_commands(&mut step.remedy.commands, &other.remedy.commands);
        }
        step.remedy.text = names.join(same.iter().map(|it| &it.remedy.text)).join(" ");
        step.notes = names.join(same.iter().flat_map(|it| &it.notes));
        step.conditions = names.join(same.iter().flat_map(|it| &it.conditions));
        step.conditions
            .retain(|text| merged.iter().all(|it| !it.conditions.contains(text)));
        merged.push(step);
    }
    merged
}

fn repair_command(assessment: &Assessment) -> Option<Command> {
    if let Some(command) = &assessment.plan.steps.first()?.remedy.comparison {
        return Some(command.clone());
    }
    let flags = match assessment.plan.automatic_steps().first()?.operation() {
        // The journal has the flags of the run, which may not reach the other members.
        Some((Task::Resume { .. }, _)) | None => &assessment.observation.access.flags[..],
        Some((_, flags)) => flags,
    };
    Some(Plugin::Replace.line_with("repair", flags).into())
}

/// Removes the commands of a step that `repair` runs.
fn leave_to_repair(step: &mut PlanEntry) {
    if let Some((Task::CompareFiles, _)) = step.operation() {
        COMPARE_FILES.clone_into(&mut step.remedy.text);
        step.members.clear();
    }
    step.remedy.commands.clear();
    step.remedy
        .choices
        .iter_mut()
        .for_each(|it| it.commands.clear());
}
