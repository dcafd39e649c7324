// SPDX-License-Identifier: Apache-2.0

//! Passes the findings to the planner, and gives each one the remedy that the planner has decided on.

use planner::evidence::{caveat, invokes};
use planner::{Action, Activity, Hazard, Need, Plan, Proposal, Remedy, StartSafety, Urgency};

use super::family::{alarms, consistency, identity, leftovers, process, space, storage};
use super::rank;
use crate::blockers::would_fail;
use crate::distributions::HasProcedures as _;
use crate::report::{Evidence, Finding, Severity};
use crate::view::log_reading::MEMBER_ID_MISMATCH;
use crate::view::{ClusterView, MemberView};

/// What the findings of these rules need, unless a finding says otherwise.
const NEEDS: &[(&str, Need)] = &[
    (identity::CLUSTER_REPLACED.id, Need::DataChoice),
    (identity::SEVERAL_CLUSTERS.id, Need::DataChoice),
    (identity::SPLIT.id, Need::DataChoice),
    (identity::MAJORITY_STARTED_OVER.id, Need::DataChoice),
    (consistency::HASH_MISMATCH.id, Need::DataChoice),
    (consistency::REVISION_MISMATCH.id, Need::DataChoice),
    (leftovers::FORCE_NEW.id, Need::DataChoice),
    (process::NON_MEMBER.id, Need::DataChoice),
    (process::COPIED.id, Need::DataChoice),
    (alarms::NOSPACE.id, Need::Maintenance),
    (alarms::CORRUPT.id, Need::Maintenance),
    (space::QUOTA.id, Need::Maintenance),
    (space::FRAGMENTED.id, Need::Maintenance),
];

pub(super) fn plan(view: &ClusterView<'_>, findings: &mut [Finding]) -> Plan {
    let mut proposals = Vec::new();
    for (position, finding) in findings.iter_mut().enumerate() {
        proposals.extend(proposals_of(view, position, finding));
    }
    let mut advice = planner::plan(&view.situation(), &proposals);
    for (position, remedy) in advice.remedies {
        findings[position].remedy = remedy;
    }
    let of_steps = advice.plan.steps.iter_mut().map(|it| &mut it.remedy);
    for remedy in findings.iter_mut().map(|it| &mut it.remedy).chain(of_steps) {
        add_caveats(view, remedy);
    }
    advice.plan
}

/// Also adds to the finding the facts about the member's files on which its proposals rest.
fn proposals_of(view: &ClusterView<'_>, position: usize, finding: &mut Finding) -> Vec<Proposal> {
    let member = view
        .members
        .iter()
        .find(|it| it.subject() == finding.subject);
    let usual = NEEDS
        .iter()
        .find(|(id, _)| finding.id == *id && finding.need == Need::Attention);
    let mut proposal = Proposal {
        finding: position,
        finding_id: finding.id.to_string(),
        urgency: match finding.severity {
            Severity::Info => Urgency::Optional,
            Severity::Warning | Severity::Degraded => Urgency::Normal,
            Severity::Critical => Urgency::Critical,
        },
        member: member.and_then(|it| view.index_of(it)),
        need: usual.map_or(finding.need, |(_, need)| *need),
        remedy: finding.remedy.clone(),
        replacement: None,
    };
    // Each member has one finding that explains why it does not respond.
    let is_main = |it: &&MemberView<'_>| {
        finding.rank >= rank::SYMPTOM && !it.observed.answered() && it.observed.process.is_some()
    };
    let Some(member) = member.filter(is_main) else {
        return vec![proposal];
    };

    let is_cause_known = finding.rank >= rank::CAUSE && finding.id != "unlisted-fatal";
    let has_operation = finding
        .remedy
        .all_commands()
        .any(|it| matches!(it.action(), Action::Run { .. } | Action::Consent));
    if proposal.need == Need::Attention && is_cause_known && !has_operation {
        proposal.need = Need::NodeRepair;
    }
    if let StartSafety::Unsafe { hazard, evidence } = view.start_safety(member)
        && member.listed().is_some()
    {
        // The files explain this message, so nothing is left to investigate on the node.
        if hazard == Hazard::OtherIdentity && finding.id == MEMBER_ID_MISMATCH {
            proposal.need = Need::Attention;
        }
        let keeps_data =
            matches!(proposal.need, Need::Attention | Need::NodeRepair) && !has_operation;
        let is_repairable = matches!(
            hazard,
            Hazard::Damaged | Hazard::ForceFlag | Hazard::Displaced
        );
        if proposal.need == Need::Start || (keeps_data && !is_repairable) {
            proposal.replacement = Some(replacement(view, member, finding, hazard));
        }
        if (view.must_stay_stopped(member)
            || !member.has_lost_its_data() && hazard == Hazard::Damaged)
            && (proposal.replacement.is_some() || proposal.need == Need::Join)
        {
            finding.evidence.insert(
                0,
                Evidence {
                    source: "node".to_owned(),
                    text: evidence,
                },
            );
        }
    }

    let access = storage::unreported_ownership(view, member, finding).map(|repair| {
        finding.evidence.extend(repair.evidence);
        Proposal {
            need: Need::DataAccess,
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
        let text = "Once it is stopped, the next check says how to replace it.";
        return Remedy::new(text, [view.commands().health_command()]);
    }
    // Only a start would clear a fault of the node from the log, and the replacement refuses while it is there.
    if let Some(flag) = would_fail(view, member).and_then(|it| it.id.override_flag())
        && finding.rank >= rank::CAUSE
    {
        let text = "Then replace the member instead of starting it. The override is needed because its \
            log keeps the old error.";
        return Remedy::new(text, [view.replace_command(member, &[]).overriding(flag)]);
    }
    let text = match hazard {
        Hazard::NoData => {
            "Check that the data volume is mounted. If the data is gone, replace the member."
        }
        _ => "Replace it instead.",
    };
    let remedy = Remedy::new(text, []);
    view.advise_replacement(
        Finding {
            remedy,
            ..finding.clone()
        },
        member,
    )
    .remedy
}

fn add_caveats(view: &ClusterView<'_>, remedy: &mut Remedy) {
    #[cfg(test)]
    super::tests::evidence::assert_known(&remedy.text, remedy.all_commands());
    if invokes(remedy.all_commands(), "etcdctl") {
        remedy
            .text
            .extend(view.observation.procedures().etcdctl_note());
    }
    let untested_warning = caveat(&remedy.text, remedy.all_commands());
    remedy.text.extend(untested_warning);
}
