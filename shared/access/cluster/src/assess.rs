// SPDX-License-Identifier: Apache-2.0

//! Logs the decisions of the rules, which have no side effects themselves.

use base::log;
use diagnosis::report::Assessment;

/// Calls [`diagnosis::rules::assess`], and logs the verdict, each member's state and the plan.
pub fn assess(observation: model::Observation) -> Assessment {
    let timer = log::Timer::start("verdict".to_owned());
    let assessment = diagnosis::rules::assess(observation);
    timer.end(format!("{}: {}", assessment.verdict, assessment.summary));
    for member in &assessment.members {
        let (name, health, start) = (&member.label, &member.health, &member.start);
        log::event(format!("member {name}: {health:?}, start: {start:?}"));
    }
    for step in &assessment.plan.steps {
        let (kind, members, ids) = (step.kind, &step.members, &step.findings);
        log::event(format!("plan: {kind:?} step on {members:?} for {ids:?}"));
    }
    assessment
}
