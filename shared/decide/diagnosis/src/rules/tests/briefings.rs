// SPDX-License-Identifier: Apache-2.0

//! Checks what a person is told about every assessment that the model test, or any other test of this crate, makes.

use planner::{PlanEntry, StepKind, Task};

use crate::report::{Assessment, Severity, Verdict};
use crate::rules::{Scope, brief};

pub(crate) fn assert_clear(assessment: &Assessment) {
    let briefing = brief(assessment, Scope::Essential);
    let top = format!(
        "{} {}",
        briefing.headline.as_deref().unwrap_or_default(),
        briefing.state
    );
    if let Some(cause) = briefing.causes.first() {
        assert!(
            top.contains(&cause.finding.title),
            "the headline lacks the cause: {top}"
        );
    }
    let has_alarm = assessment
        .findings
        .iter()
        .any(|it| it.id == "alarm-nospace" && it.title.contains("rejects"));
    if has_alarm || assessment.verdict == Verdict::QuorumLost {
        assert!(
            top.contains("rejects writes"),
            "the headline hides an outage: {top}"
        );
    }
    for finding in assessment
        .findings
        .iter()
        .filter(|it| it.severity > Severity::Info)
    {
        let is_shown = briefing.causes.iter().any(|it| it.finding.id == finding.id);
        assert!(
            is_shown || briefing.other_findings.contains(&finding.id),
            "{} is hidden",
            finding.id
        );
        assert!(
            is_shown
                || finding.severity == Severity::Warning
                || finding.id == "quorum-lost"
                || finding.id == "process-exited"
                    && briefing
                        .causes
                        .iter()
                        .any(|it| it.finding.id == "force-new-cluster-left")
        );
    }

    let masked = |text: &str| {
        let labels = assessment.members.iter().map(|it| &it.label);
        labels.fold(text.to_owned(), |text, label| text.replace(label, "MEMBER"))
    };
    for (position, cause) in briefing.causes.iter().enumerate() {
        let repeats = |it: &crate::rules::Cause| {
            (&it.finding.id, it.finding.severity) == (&cause.finding.id, cause.finding.severity)
                && !it.members.is_empty()
                && masked(&it.finding.title) == masked(&cause.finding.title)
        };
        assert!(
            !briefing.causes[..position].iter().any(repeats),
            "{} is repeated",
            cause.finding.id
        );
    }
    for step in &briefing.steps {
        let text = &step.remedy.text;
        assert!(
            !text.starts_with("Continue only if"),
            "a condition is a step: {text}"
        );
        let is_run_by_repair = briefing.repair.is_some() && step.kind == StepKind::Automatic;
        assert!(
            !is_run_by_repair || !text.contains("dry run"),
            "a change is called a dry run: {text}"
        );
    }
    assert_consistent(assessment);
    let first = assessment.plan.steps.first();
    assert_eq!(
        briefing.repair.is_some(),
        first.is_some_and(|it| it.kind == StepKind::Automatic || it.remedy.comparison.is_some())
    );
    assert!(
        briefing.repair.is_none()
            || briefing
                .steps
                .iter()
                .all(|it| it.remedy.all_commands().next().is_none())
    );
}

/// Checks each step of the whole plan against the others.
fn assert_consistent(assessment: &Assessment) {
    let steps = &assessment.plan.steps;
    let says =
        |step: &PlanEntry, words: &str| step.texts().any(|it| it.to_lowercase().contains(words));
    for (position, step) in steps.iter().enumerate() {
        if step.kind == StepKind::Automatic {
            let announced = step.operation().map(|(it, _)| it.announcement());
            assert!(
                announced.is_some_and(|it| !it.contains("dry run")),
                "repair cannot announce {step:?}"
            );
        }
        for choice in &step.remedy.choices {
            assert!(
                choice.text().matches("This loses").count() <= 1,
                "a loss is repeated: {choice:?}"
            );
        }
        for later in steps[position + 1..]
            .iter()
            .filter(|it| it.members == step.members && !it.members.is_empty())
        {
            assert_ne!(step.remedy, later.remedy, "a step is repeated");
            let is_forbidden = match later.operation() {
                Some((Task::Restart { .. }, _)) => says(step, "do not start it"),
                // "Do not replace this member yet" names the condition under which a later step may do so.
                Some((Task::Replace { .. }, _)) => {
                    says(step, "do not replace") && !says(step, " yet")
                }
                _ => false,
            };
            assert!(!is_forbidden, "{later:?} contradicts {step:?}");
        }
    }
    for (position, finding) in assessment.findings.iter().enumerate() {
        let is_its_symptom = |it: &&crate::report::Finding| {
            it.subject == finding.subject
                && it.id != finding.id
                && finding.symptoms.contains(&it.id)
        };
        let symptom = assessment.findings[..position].iter().find(is_its_symptom);
        assert!(
            symptom.is_none(),
            "{symptom:?} precedes its cause {}",
            finding.id
        );
    }
}
