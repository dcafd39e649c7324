// SPDX-License-Identifier: Apache-2.0

//! Checks the wording of every step that the model test, or any other test of this crate, produces.

use planner::Plan;
use planner::evidence::{caveat, commands_without_evidence};

/// Paths and member names make a step longer than its template.
const MAX_CHARACTERS: usize = 320;
const REFERENCES: [&str; 6] = [
    "health report",
    "this report",
    "the finding",
    "other finding",
    "its refusal",
    "needs no step",
];

fn fault(text: &str) -> Option<&'static str> {
    let sentences = text
        .split_whitespace()
        .filter(|word| word.ends_with('.'))
        .count();
    if !(1..=2).contains(&sentences) || !text.ends_with('.') {
        Some("must be one or two sentences")
    } else if text.len() > MAX_CHARACTERS {
        Some("is too long")
    } else {
        REFERENCES
            .iter()
            .any(|words| text.contains(words))
            .then_some("refers to other output")
    }
}

pub(crate) fn assert_readable(plan: &Plan) {
    for step in &plan.steps {
        let remedy = &step.remedy;
        let labels = remedy.choices.iter().map(|choice| &choice.label);
        for text in labels.chain(step.texts()) {
            assert_eq!(fault(text), None, "{text}");
        }
        let unknown = commands_without_evidence(&remedy.text, remedy.all_commands());
        assert!(
            unknown.is_empty(),
            "add evidence to evidence/table.rs for {unknown:?}"
        );
        let has_caveat = plan.steps.iter().any(|step| step.remedy.caveat.is_some());
        assert!(
            has_caveat || caveat(&remedy.text, remedy.all_commands()).is_none(),
            "no test runs {remedy:?}"
        );
    }
}

#[test]
fn every_rule_has_a_short_remedy() {
    let faults =
        crate::rules::catalogue().filter_map(|(_, rule)| Some((rule.id, fault(rule.remedy)?)));
    assert_eq!(Vec::from_iter(faults), []);
    assert!(fault("This command was refused. Do what its refusal says.").is_some());
    assert!(fault("Stop it. Repair it. Start it.").is_some());
}
