// SPDX-License-Identifier: Apache-2.0

//! Rules for etcd's `/health` and `/readyz` HTTP endpoints.

use model::{HttpHealth, Probe};
use planner::Need;

use crate::report::{Finding, Severity};
use crate::rules::{ClusterView, Family, MemberView, Rule, rank};

pub(crate) const FAMILY: Family = Family {
    name: "health pages",
    rules: &[HEALTH, READYZ],
    check,
};

pub(crate) const HEALTH: Rule = Rule {
    id: "health-page",
    title: "/health reports unhealthy",
    severity: Severity::Degraded,
    rank: rank::SYMPTOM + 1,
    condition: "/health reports that the member is unhealthy",
    authority: "etcd (etcdhttp/health.go)",
    meaning: "etcd reports an alarm, a missing leader or a failed read.",
    need: Need::Attention,
    remedy: "Fix the cause that it reports.",
    reference: "https://etcd.io/docs/latest/op-guide/monitoring/",
};
pub(crate) const READYZ: Rule = Rule {
    id: "readyz-page",
    title: "/readyz reports not ready",
    severity: Severity::Degraded,
    rank: rank::SYMPTOM + 1,
    condition: "/readyz reports a failed check (3.4.29, 3.5.11 and later)",
    authority: "etcd (etcdhttp/health.go)",
    meaning: "One of etcd's own checks fails: data_corruption, serializable_read, \
              linearizable_read or non_learner.",
    need: Need::Attention,
    remedy: "Fix the cause of the failed check.",
    reference: "https://etcd.io/docs/latest/op-guide/monitoring/",
};

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    for (listed, member) in view.listed() {
        // A healthy learner can fail both pages, because it serves no linearizable read. That affects
        // /health before 3.4.29. From 3.5.19, /readyz also has an explicit `non_learner` check.
        if !listed.is_learner {
            findings.extend(check_page(member, &HEALTH, &member.observed.http_health));
            findings.extend(check_page(member, &READYZ, &member.observed.http_readyz));
        }
    }
}

fn check_page(member: &MemberView<'_>, rule: &Rule, probe: &Probe<HttpHealth>) -> Option<Finding> {
    let page = probe.value()?;
    // Before 3.4.29 and 3.5.11 there is no /readyz.
    if page.healthy || page.status_code == 404 {
        return None;
    }
    let reason = if page.reason.is_empty() {
        "no reason given"
    } else {
        &page.reason
    };
    let mut finding = rule.finding(member.subject(), format!("etcd reports: {reason}"));
    if page.reason.is_empty() {
        finding = finding.with_remedy(
            "The page can fail during an election or a short stall, so check again \
                                 with `kubectl etcd-health --sample 30s`.",
        );
    }
    Some(finding.with_evidence(&page.url, format!("{} {reason}", page.status_code)))
}
