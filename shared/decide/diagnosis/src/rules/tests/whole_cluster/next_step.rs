// SPDX-License-Identifier: Apache-2.0

//! Checks that no report leaves the operator without something to do.

use model::{ListSource, Probe, ProbeErrorKind};

use super::{FAULTS, World};
use crate::report::{Assessment, Severity, Verdict};
use crate::rules::{Commands, assess};

pub(super) fn check(report: &Assessment) -> Result<(), String> {
    if report.verdict == Verdict::Healthy {
        return Ok(());
    }
    let again = Commands(&report.observation).health_command();
    let leads_on = |step: &planner::PlanEntry| {
        let (text, commands) = (
            step.remedy.text.to_lowercase(),
            Vec::from_iter(step.remedy.all_commands()),
        );
        let only_repeats = !commands.is_empty() && commands.iter().all(|it| **it == again);
        // A blocked step says what to correct before the check.
        !text.is_empty()
            && (!only_repeats
                || step.remedy.is_blocked
                || ["then ", "wait", "once "]
                    .iter()
                    .any(|word| text.contains(word)))
    };
    let only_removes = |it: &&crate::report::Finding| {
        it.id == "member-refused"
            && it
                .remedy
                .commands
                .first()
                .is_some_and(|it| it.contains("--destroyed"))
    };
    if let Some(finding) = report.findings.iter().find(only_removes) {
        return Err(format!(
            "a host that answers is only offered a removal: {finding:?}"
        ));
    }
    match report
        .findings
        .iter()
        .any(|it| it.severity > Severity::Info)
        && report.plan.steps.iter().any(leads_on)
    {
        true => Ok(()),
        false => Err(format!(
            "no next step for {:?}: {:?}",
            report.summary, report.plan
        )),
    }
}

#[test]
fn a_partial_view_has_a_next_step() {
    use ProbeErrorKind::*;
    let errors = [
        Refused,
        DialTimeout,
        HandshakeTimeout,
        NoAnswer,
        Dns,
        UnknownCa,
        CertificateExpired,
        CertificateName,
        Tls,
        Unsupported,
        Server,
        Other,
    ];
    for (size, fault) in FAULTS
        .into_iter()
        .flat_map(|fault| [(1, fault), (3, fault)])
    {
        for (has_list, has_process) in [(true, true), (true, false), (false, true), (false, false)]
        {
            for error in errors {
                let mut observation = World::new(size, &[(0, fault)]).observe(None);
                for member in observation
                    .members
                    .iter_mut()
                    .filter(|it| !has_list || !it.answered())
                {
                    *member = model::MemberObservation {
                        label: member.label.clone(),
                        endpoint: member.endpoint.take(),
                        listed: member.listed.take().filter(|_| has_list),
                        process: member.process.take().filter(|_| has_process),
                        status: Probe::failed(error, "failed"),
                        linearizable_read: Probe::failed(error, "failed"),
                        ..Default::default()
                    };
                }
                if !has_list {
                    (observation.list_source, observation.cluster_id) = (ListSource::None, None);
                }
                assert_eq!(
                    check(&assess(observation)),
                    Ok(()),
                    "{size} {fault:?} {error:?} {has_list} {has_process}"
                );
            }
        }
    }
}
