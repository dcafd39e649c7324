// SPDX-License-Identifier: Apache-2.0

//! Rules for a database that is close to its quota or fragmented.

use base::human::human_bytes;
use model::Status;
use planner::Need;

use crate::report::{Finding, Severity};
use crate::rules::{ClusterView, Family, MemberView, Rule, rank};

pub(crate) const FAMILY: Family = Family {
    name: "space",
    rules: &[QUOTA, FRAGMENTED],
    check,
};

const NEAR_QUOTA_SHARE: f64 = 0.80;
const DEFAULT_SOURCE: &str = "etcd's default";
const MIB: i64 = 1024 * 1024;

pub(crate) const QUOTA: Rule = Rule {
    id: "db-near-quota",
    title: "the database is close to its quota",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "the database has reached 80 % (warning) or 95 % (critical) of its quota; if the \
                quota cannot be read, it is between 80 % and 100 % of etcd's default (warning)",
    authority: "etcd-diagnosis (80 %), OpenShift runbook (85 %), etcd mixin (95 %)",
    meaning: "At the quota, etcd raises NOSPACE and rejects writes.",
    need: Need::Maintenance,
    remedy: "If much of it is free, defragment one member at a time, the leader last. Otherwise \
             find out what fills it, or raise the quota with \
             `kubectl etcd-replace defrag --quota SIZE`, to at most 8 GiB.",
    reference: "https://etcd.io/docs/latest/op-guide/maintenance/#space-quota",
};
pub(crate) const FRAGMENTED: Rule = Rule {
    id: "db-fragmented",
    title: "much of the database file is free space",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "more than 45 % of a file of at least 100 MB is free, or more than half is free \
                and over 100 MiB is in use",
    authority: "cluster-etcd-operator (45 %, 100 MB), etcd mixin (0.5, 100 MiB)",
    meaning: "Free pages count towards the quota until the database is defragmented.",
    need: Need::Maintenance,
    remedy: "Defragment one member at a time, the leader last. A member is unavailable meanwhile.",
    reference: "https://etcd.io/docs/latest/op-guide/maintenance/#defragmentation",
};

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    for member in view.responding_members() {
        if let Some(status) = member.observed.status.value() {
            findings.extend(near_quota_finding(view, member, status));
            findings.extend(fragmentation(view, member, status));
        }
    }
}

/// Reports a database near its quota. Advises a defragmentation if that may free space, and
/// otherwise `top`, which shows what fills the database.
fn near_quota_finding(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    status: &Status,
) -> Option<Finding> {
    let (quota, quota_source) = quota_bytes(member, status)?;
    let share = share(status.db_size_bytes, quota)?;
    let is_guessed = is_quota_guessed(member);
    let severity = match share {
        // A database above the guessed quota shows that the guess is wrong. If it had reached its real quota,
        // etcd would raise an alarm.
        s if s > 1.0 && is_guessed => return None,
        s if s >= 0.95 && !is_guessed => Severity::Critical,
        s if s >= NEAR_QUOTA_SHARE => Severity::Warning,
        _ => return None,
    };
    let limit = match is_guessed {
        true => "etcd's default quota; its actual quota could not be read and may be larger",
        false => "its quota",
    };
    let cause = format!("its database has reached {:.0} % of {limit}", share * 100.0);
    let mut evidence = format!(
        "size {}, quota {} ({quota_source}), {:.1} % full",
        human_bytes(status.db_size_bytes),
        human_bytes(quota),
        share * 100.0
    );
    // etcd 3.3 and the tables of etcdctl before 3.6 lack this figure.
    if status.db_size_in_use_bytes > 0 {
        evidence += &format!(", {} in use", human_bytes(status.db_size_in_use_bytes));
    }
    let finding = QUOTA
        .finding(member.subject(), cause)
        .with_severity(severity)
        .with_member_evidence("status", member, evidence);
    let top = (!may_shrink(status)).then(|| view.commands().top_command());
    Some(advise_defrag(view, member, finding, may_shrink(status)).with_commands(top))
}

/// Advises a defragmentation if it would free space and is safe. Every voter must be healthy,
/// because the member does not respond while it rewrites its database.
fn advise_defrag(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    finding: Finding,
    would_free_space: bool,
) -> Finding {
    let defrag = (would_free_space && !member.observed.is_learner())
        .then(|| view.commands().defrag_command());
    let finding = finding.with_commands(defrag);
    if let Some(blocker) = view.defrag_blockers().into_iter().next() {
        return finding.blocked_by("Do not defragment yet", &blocker);
    }
    if member.observed.is_learner() && would_free_space {
        return finding
            .with_remedy("etcd cannot defragment a learner. Promote or remove it first.");
    }
    finding
}

/// Whether over 10 % of the file may be free. Always true before 3.4, which reports no size in use.
pub(crate) fn may_shrink(status: &Status) -> bool {
    let used_share = share(status.db_size_in_use_bytes, status.db_size_bytes);
    used_share.is_none_or(|share| share < 0.9)
}

/// Whether the default quota is assumed although the member's settings were not seen.
pub(crate) fn is_quota_guessed(member: &MemberView<'_>) -> bool {
    let (process, status) = (&member.observed.process, member.observed.status.value());
    let config = process.as_ref().map(|process| &process.config);
    // `config-file` stays among the flags only if that file was not read, and the file may set a quota.
    let has_settings =
        config.is_some_and(|c| !c.flags.is_empty() && c.get("config-file").is_none());
    let quota = status.and_then(|status| quota_bytes(member, status));
    !has_settings && quota.is_some_and(|(_, source)| source == DEFAULT_SOURCE)
}

/// The quota and its source. `None` if a negative value disables it.
pub(crate) fn quota_bytes(member: &MemberView<'_>, status: &Status) -> Option<(i64, &'static str)> {
    let metrics = member.observed.metrics.value();
    let process = member.observed.process.as_ref();
    let metric = metrics.and_then(|m| m.now.values.get("etcd_server_quota_backend_bytes"));
    let flag = process.and_then(|p| p.config.get("quota-backend-bytes")?.parse().ok());
    let sources = [
        (status.db_size_quota_bytes, "from its status"),
        (metric.map_or(0, |bytes| *bytes as i64), "from its metrics"),
        (flag.unwrap_or(0), "from its flags"),
        (crate::quota::DEFAULT_BYTES.cast_signed(), DEFAULT_SOURCE),
    ];
    // Zero means unset, so the first nonzero value applies.
    let quota = sources.into_iter().find(|(bytes, _)| *bytes != 0);
    quota.filter(|(bytes, _)| *bytes > 0)
}

pub(crate) fn is_near_quota(member: &MemberView<'_>, status: &Status) -> bool {
    let quota = quota_bytes(member, status);
    quota.and_then(|(quota, _)| share(status.db_size_bytes, quota)) >= Some(NEAR_QUOTA_SHARE)
}

/// Applies the thresholds of OpenShift's etcd operator and of etcd's monitoring mixin.
pub(crate) fn is_fragmented(status: &Status) -> bool {
    // etcd before 3.4 does not report the size in use.
    let used_share =
        share(status.db_size_in_use_bytes, status.db_size_bytes).filter(|share| *share > 0.0);
    used_share.is_some_and(|used_share| {
        let meets_openshift_rule = used_share < 0.55 && status.db_size_bytes >= 100_000_000;
        let meets_mixin_rule = used_share < 0.5 && status.db_size_in_use_bytes > 100 * MIB;
        meets_openshift_rule || meets_mixin_rule
    })
}

fn fragmentation(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    status: &Status,
) -> Option<Finding> {
    if !is_fragmented(status) {
        return None;
    }
    let used_share = share(status.db_size_in_use_bytes, status.db_size_bytes)?;
    let cause = "deleted and compacted revisions left free pages in the file";
    let evidence = format!(
        "{} of {} in use ({:.0} % free)",
        human_bytes(status.db_size_in_use_bytes),
        human_bytes(status.db_size_bytes),
        (1.0 - used_share) * 100.0
    );
    let finding = FRAGMENTED
        .finding(member.subject(), cause)
        .with_member_evidence("status", member, evidence);
    let would_free_space = true;
    Some(advise_defrag(view, member, finding, would_free_space))
}

fn share(part: i64, whole: i64) -> Option<f64> {
    (whole > 0).then(|| part as f64 / whole as f64)
}
