// SPDX-License-Identifier: Apache-2.0

//! Passes the findings to the planner, and gives each one the remedy that the planner has decided on.

use planner::{Activity, Hazard, Need, Plan, Proposal, Remedy, StartSafety, Urgency};

use super::family::membership::left_out;
use super::family::{files, identity, storage};
use super::rank;
use crate::blockers::would_fail;

use crate::report::{Evidence, Finding, Severity};
use crate::view::log_reading::MEMBER_ID_MISMATCH;
use crate::view::{ClusterView, MemberView};

pub(super) fn plan(view: &ClusterView<'_>, findings: &mut [Finding]) -> Plan {
    // A restore assumes that the running members have the only data, so a choice between members comes first.
    // So does the rebuild of a faulty log, if the leader may be on the wrong side of a split.
    let is_split = findings.iter().any(|it| it.id == identity::SPLIT.id);
    let is_last_resort = |it: &Finding| {
        (it.id == left_out::LOG_DIFFERS.id && is_split)
            || (it.id == identity::CLUSTER_REPLACED.id && !view.has_replaced_larger_cluster())
    };
    if findings.iter().any(is_last_resort) {
        let mut others = Vec::from_iter(findings.iter().filter(|it| !is_last_resort(it)).cloned());
        let steps = plan_all(view, &mut others).steps;
        let mut choices = steps.iter().flat_map(|it| &it.remedy.choices);
        if choices.any(|it| it.loses.is_some()) {
            for finding in findings.iter_mut().filter(|it| is_last_resort(it)) {
                let text = "Check again once you have chosen which data to keep.";
                finding.remedy = Remedy::new(Need::Attention, [], text, []);
            }
        }
    }
    plan_all(view, findings)
}

fn plan_all(view: &ClusterView<'_>, findings: &mut [Finding]) -> Plan {
    let mut proposals = Vec::new();
    for (position, finding) in findings.iter_mut().enumerate() {
        proposals.extend(proposals_of(view, position, finding));
    }
    let advice = planner::plan(&view.situation(), &proposals);
    for (position, remedy) in advice.remedies {
        findings[position].remedy = remedy;
    }
    #[cfg(test)]
    super::tests::steps::assert_readable(&advice.plan);
    advice.plan
}

/// Also adds to the finding the facts about the member's files on which its proposals rest.
fn proposals_of(view: &ClusterView<'_>, position: usize, finding: &mut Finding) -> Vec<Proposal> {
    let member = view
        .members
        .iter()
        .find(|it| it.subject() == finding.subject);

    let mut proposal = Proposal {
        finding: position,
        finding_id: finding.id.to_string(),
        urgency: match finding.severity {
            Severity::Info => Urgency::Optional,
            Severity::Warning | Severity::Degraded => Urgency::Normal,
            Severity::Critical => Urgency::Critical,
        },
        member: member.and_then(|it| view.index_of(it)),

        remedy: finding.remedy.clone(),
        replacement: None,
    };
    // Each member has one finding that explains why it does not respond.
    let is_main = |it: &&MemberView<'_>| {
        finding.rank >= rank::SYMPTOM && !it.observed.answered() && it.observed.process.is_some()
    };
    let Some(member) = member.filter(is_main) else {
        // The repair starts no member that is known to be down because of it.
        if proposal.remedy.need == Need::NodeRepair {
            proposal.remedy.need = Need::Attention;
        }
        return vec![proposal];
    };
    // What its data needs shows only once it can start on the right directory.
    if finding.rank == super::family::start::RANK {
        return vec![proposal];
    }
    if let Some(remedy) = files::advise_node_access(view, member, finding) {
        proposal.remedy = remedy;
    }
    let has_operation = finding.remedy.has_operation();
    if let StartSafety::Unsafe { hazard, evidence } = view.start_safety(member)
        && member.listed().is_some()
    {
        // The files explain this message, so nothing is left to investigate on the node.
        if hazard == Hazard::OtherIdentity && finding.id == MEMBER_ID_MISMATCH {
            proposal.remedy.need = Need::Attention;
        }
        let keeps_data =
            matches!(proposal.remedy.need, Need::Attention | Need::NodeRepair) && !has_operation;
        let is_repairable = matches!(
            hazard,
            Hazard::Damaged | Hazard::ForceFlag | Hazard::Displaced
        );
        if proposal.remedy.need == Need::Start || (keeps_data && !is_repairable) {
            proposal.replacement = Some(replacement(view, member, finding, hazard));
        }
        if (view.must_stay_stopped(member)
            || !member.has_lost_its_data() && hazard == Hazard::Damaged)
            && (proposal.replacement.is_some() || proposal.remedy.need == Need::Join)
        {
            finding.evidence.insert(
                0,
                Evidence {
                    source: "node".to_owned(),
                    text: evidence,
                },
            );
        }
        // These symptoms have other causes too, but here the files show which one it is.
        if hazard == Hazard::NewLog
            && ["member-no-answer", "member-not-found"].contains(&finding.id.as_str())
            && let Some(replacement) = proposal.replacement.take()
        {
            finding.cause = "its data was wiped or restored, and it has started under its old id with a new log".to_owned();
            proposal.remedy = replacement;
        }
    }

    let access = storage::unreported_ownership(view, member, finding).map(|repair| {
        finding.evidence.extend(repair.evidence);
        Proposal {
            remedy: repair.remedy,
            replacement: None,
            ..proposal.clone()
        }
    });
    access.into_iter().chain([proposal]).collect()
}

/// Says how to replace a member that must not be started.
fn replacement(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    finding: &Finding,
    hazard: Hazard,
) -> Remedy {
    if !matches!(
        view.activity(member),
        Activity::Stopped | Activity::Restarting
    ) {
        let text = "Once it is stopped, run the check again to get the command that replaces it.";
        return Remedy::new(
            Need::Attention,
            [],
            text,
            [view.commands().health_command()],
        );
    }
    // Only a start would clear a fault of the node from the log, and the replacement refuses while it is there.
    if let Some(flag) = would_fail(view, member).and_then(|it| it.id.override_flag())
        && finding.rank >= rank::CAUSE
    {
        let text = "Then replace the member instead of starting it. The override is needed because its \
            log keeps the old error.";
        return Remedy::new(
            Need::NewData,
            view.replacement_effects(member),
            text,
            [view.replace_command(member, &[]).overriding(flag)],
        );
    }
    let text = match hazard {
        Hazard::NoData => "Replace it, which gives it a copy of the cluster's data.",
        _ => "Replace it instead of starting it.",
    };
    let remedy = Remedy::new(Need::NewData, [], text, []);
    view.advise_replacement(
        Finding {
            remedy,
            ..finding.clone()
        },
        member,
    )
    .remedy
}
