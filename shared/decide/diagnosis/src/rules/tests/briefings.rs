// SPDX-License-Identifier: Apache-2.0

//! Checks what a person is told about every assessment that the model test, or any other test of this crate, makes.

use planner::StepKind;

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
        assert!(is_shown || finding.severity == Severity::Warning || finding.id == "quorum-lost");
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
    let first = assessment.plan.steps.first();
    assert_eq!(
        briefing.repair.is_some(),
        first.is_some_and(|it| it.kind == StepKind::Automatic)
    );
    assert!(
        briefing.repair.is_none()
            || briefing
                .steps
                .iter()
                .all(|it| it.remedy.commands.is_empty())
    );
}
