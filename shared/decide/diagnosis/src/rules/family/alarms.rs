// SPDX-License-Identifier: Apache-2.0

//! Rules for etcd's alarms, such as NOSPACE and CORRUPT.
//! The number added to a [`rank`] only orders the findings within that class. The higher one comes first.

use model::{Alarm, AlarmKind};
use planner::{Need, Remedy};

use crate::distributions::HasProcedures as _;
use crate::report::{Finding, Severity, Subject};
use crate::rules::{ClusterView, Family, MemberView, Rule, rank};

pub(crate) const FAMILY: Family = Family {
    name: "alarms",
    rules: &[NOSPACE, CORRUPT, OF_REMOVED_MEMBER, UNKNOWN_TYPE],
    check,
};

pub(crate) const NOSPACE: Rule = Rule {
    id: "alarm-nospace",
    title: "etcd rejects writes because of a NOSPACE alarm",
    severity: Severity::Critical,
    // The alarm stops the whole cluster: whatever else is wrong with that member must not hide it.
    rank: rank::INDEPENDENT + 8,
    condition: "a NOSPACE alarm is active",
    authority: "etcd",
    meaning: "A database reached --quota-backend-bytes (2 GiB by default). The cluster accepts only \
              reads and deletes until you free space and disarm the alarm. Meanwhile, Kubernetes can \
              neither scale a workload down nor delete an object that has a finalizer.",
    need: Need::Maintenance,
    remedy: "Compact, defragment one member at a time, and disarm the alarm. \
             If that is not enough, the command shows what fills the database.",
    reference: "https://etcd.io/docs/latest/op-guide/maintenance/#space-quota",
};
pub(crate) const CORRUPT: Rule = Rule {
    id: "alarm-corrupt",
    title: "CORRUPT alarm: members hold different data",
    severity: Severity::Critical,
    rank: rank::INDEPENDENT + 9,
    condition: "a CORRUPT alarm is active",
    authority: "etcd",
    meaning: "etcd detected inconsistent data and rejects writes with \"corrupt cluster\".",
    need: Need::Maintenance,
    remedy: "Replace the member whose HashKV differs. Disarm the alarm only after that.",
    reference: "https://etcd.io/docs/latest/op-guide/data_corruption/",
};
const OF_REMOVED_MEMBER: Rule = Rule {
    id: "alarm-of-removed-member",
    title: "an alarm of a removed member is still active",
    severity: Severity::Critical,
    rank: rank::CAUSE + 2,
    condition: "an alarm refers to a member id that is not in the member list",
    authority: "observed on 3.4.23",
    meaning: "The alarm blocks all writes until it is disarmed.",
    need: Need::Attention,
    remedy: "Disarm the alarm once all remaining members are known to hold the same data.",
    reference: "https://etcd.io/docs/latest/op-guide/maintenance/",
};
const UNKNOWN_TYPE: Rule = Rule {
    id: "alarm-other",
    title: "an alarm of an unknown type is active",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "an alarm other than NOSPACE or CORRUPT is active",
    authority: "etcd",
    meaning: "This tool does not know the alarm type.",
    need: Need::Attention,
    remedy: "Look it up in the documentation of that etcd version.",
    reference: "https://etcd.io/docs/latest/op-guide/maintenance/",
};

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    if view
        .members
        .iter()
        .all(|it| it.observed.alarms.value().is_none())
        && view.quorum_is_lost()
        && let Some(member) = view.voters().find(|it| it.has_stored_nospace_alarm())
    {
        findings.push(
            nospace_finding(view, member.subject())
                .with_evidence("node", "its database stores a NOSPACE alarm"),
        );
    }
    let mut alarms = view.alarms();
    alarms.sort_by_key(|alarm| view.member(alarm.member_id).is_none());
    for Alarm { member_id, kind } in alarms {
        let member = view.member(member_id);
        let subject = member.map_or(Subject::Cluster, MemberView::subject);
        let evidence = format!("{kind} raised by member {member_id}");
        // The alarm of a removed member is the same problem, with the same remedy.
        if member.is_none()
            && kind == AlarmKind::NoSpace
            && view.needs_nospace_alarm()
            && let Some(known) = findings.iter_mut().find(|it| it.id == NOSPACE.id)
        {
            *known = known.clone().with_evidence("alarm list", evidence);
            continue;
        }
        let mut finding = match kind {
            AlarmKind::Other => {
                UNKNOWN_TYPE.finding(subject, "this tool does not know the alarm type")
            }
            AlarmKind::NoSpace if view.needs_nospace_alarm() => nospace_finding(view, subject),
            // etcd raises CORRUPT under id 0 when it cannot tell which member is wrong.
            _ if member.is_none() && member_id.0 != 0 => OF_REMOVED_MEMBER
                .finding(subject, "the member that raised it was removed")
                .with_etcdctl(view, disarm_command(view).filter(|_| view.data_is_equal())),
            AlarmKind::NoSpace => nospace_finding(view, subject),
            AlarmKind::Corrupt => corrupt_finding(view, subject),
        };
        if let Some(text) = view.observation.procedures().answer_to(kind) {
            finding.remedy = Remedy::new(Need::Attention, [], text, []);
        }
        findings.push(finding.with_evidence("alarm list", evidence));
    }
}

fn nospace_finding(view: &ClusterView<'_>, subject: Subject) -> Finding {
    let mut finding = NOSPACE
        .finding(subject, "its database reached the quota")
        .with_command(view.commands().defrag_command());
    let Some(blocker) = view.defrag_blockers().into_iter().next() else {
        // `live_data_remedy` applies if current values fill the quota, so that defragmenting is not enough.
        if let Some(remedy) = view.live_data_remedy() {
            finding.remedy = remedy;
            finding.cause.extend(
                view.observation
                    .contents
                    .as_ref()
                    .map(|contents| format!(". {}", contents.text)),
            );
        }
        return finding;
    };
    finding.blocked_by("Do not defragment yet", &blocker)
}

fn corrupt_finding(view: &ClusterView<'_>, subject: Subject) -> Finding {
    let finding = CORRUPT.finding(subject, "etcd detected that members hold different data");
    if !view.data_is_equal() {
        return finding.with_command(view.commands().health_command());
    }
    let remedy = "All members hold the same data now. If you repaired or replaced the affected member, \
                  disarm the alarm, and otherwise read the logs first.";
    finding
        .with_remedy(remedy)
        .with_etcdctl(view, disarm_command(view))
}

fn disarm_command(view: &ClusterView<'_>) -> Option<String> {
    let voter = view.responding_members().find(|m| m.is_voter())?;
    let commands = view.commands();
    Some(commands.etcdctl_command(voter.observed, "alarm disarm"))
}
