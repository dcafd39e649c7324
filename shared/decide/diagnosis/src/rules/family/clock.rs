// SPDX-License-Identifier: Apache-2.0

//! The rule for a member whose clock differs from those of the other members.

use crate::report::{Finding, Severity};
use crate::rules::{ClusterView, Family, Rule, rank};
use planner::Need;

pub(crate) const FAMILY: Family = Family {
    name: "clock",
    rules: &[DIFFERS],
    check,
};

/// The offset at which etcd's prober warns (rafthttp/probing_status.go).
const MAX_OFFSET_SECONDS: f64 = 1.0;
/// The Date header counts whole seconds.
const HEADER_RESOLUTION_SECONDS: f64 = 1.0;

pub(super) const DIFFERS: Rule = Rule {
    id: "clock-differs",
    title: "a member's clock is out of sync",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "the clock differs from the other members' by more than 1 s, plus 1 s for the \
                resolution of the Date header",
    authority: "etcd (peer prober)",
    meaning: "Leases, certificates and log timestamps depend on the clock.",
    need: Need::Attention,
    remedy: "Check the time synchronisation (chrony, systemd-timesyncd) on that node.",
    reference: "https://etcd.io/docs/latest/faq/",
};

/// Compares each clock with the members' median, because the local clock may be the wrong one.
fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    let mut offsets: Vec<_> = view
        .listed()
        .filter_map(|(_, m)| m.observed.clock_offset_seconds)
        .filter(|o| o.is_finite())
        .collect();
    offsets.sort_by(f64::total_cmp);
    let Some(median) = offsets.get(offsets.len().saturating_sub(1) / 2).copied() else {
        return;
    };
    for (_, member) in view.listed() {
        let Some(offset) = member.observed.clock_offset_seconds else {
            continue;
        };
        let deviation = offset - median;
        if deviation.abs() <= MAX_OFFSET_SECONDS + HEADER_RESOLUTION_SECONDS {
            continue;
        }
        let cause = "its clock differs from the other members'";
        let evidence = format!(
            "{deviation:+.1} s relative to the other members, {offset:+.1} s relative \
             to this machine"
        );
        let finding = DIFFERS.finding(member.subject(), cause);
        findings.push(finding.with_member_evidence("Date header", member, evidence));
    }
}
