// SPDX-License-Identifier: Apache-2.0

//! Rules for mixed etcd versions, and for releases with known defects.

use model::MemberObservation;
use model::releases::{self, Releases};
use planner::Need;

use crate::report::{Finding, Severity, Subject};
use crate::rules::{ClusterView, Family, Rule, rank};
use crate::view::group_labels_by;

pub(crate) const FAMILY: Family = Family {
    name: "versions",
    rules: &[
        SKEW,
        WIDE_SKEW,
        STORAGE_SKEW,
        INCONSISTENCY,
        REMOVAL_PANIC,
        END_OF_LIFE,
        TOO_NEW,
    ],
    check,
};

const SKEW: Rule = Rule {
    id: "version-skew",
    title: "the members run different versions",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "the members' minor versions are one apart",
    authority: "etcd upgrade guides",
    meaning: "This is normal only during an upgrade.",
    need: Need::Attention,
    remedy: "Finish the upgrade, one member at a time.",
    reference: "https://etcd.io/docs/latest/upgrades/",
};
const WIDE_SKEW: Rule = Rule {
    id: "version-skew-wide",
    title: "the members' versions are more than one minor apart",
    severity: Severity::Degraded,
    rank: rank::INDEPENDENT,
    condition: "the members' minor versions are two or more apart",
    authority: "etcd upgrade guides",
    meaning: "etcd supports a difference of only one minor version. Beyond that, a member cannot \
              rejoin after a restart.",
    need: Need::Attention,
    remedy: "Bring the members to one version, one minor version at a time.",
    reference: "https://etcd.io/docs/latest/upgrades/",
};
const STORAGE_SKEW: Rule = Rule {
    id: "storage-version-skew",
    title: "the members' storage versions differ",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "members report different storage versions (3.6 and later)",
    authority: "etcd-diagnosis",
    meaning: "The databases have different formats: an upgrade or downgrade stopped halfway.",
    need: Need::Attention,
    remedy: "Finish the upgrade or downgrade. `etcdctl endpoint status` shows its state.",
    reference: "https://etcd.io/docs/latest/downgrades/downgrading-etcd/",
};
const INCONSISTENCY: Rule = Rule {
    id: "version-data-inconsistency",
    title: "this etcd version can corrupt data",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "a member runs 3.5.0 to 3.5.5 (warning), up to 3.5.22, or 3.6.0 to 3.6.4 (info)",
    authority: "etcd#13766",
    meaning: "A crash or a defragmentation can silently make a member's data differ.",
    need: Need::Attention,
    remedy: "Upgrade to the latest patch release. Until then, defragment only healthy members.",
    reference: "https://github.com/etcd-io/etcd/issues/13766",
};
const REMOVAL_PANIC: Rule = Rule {
    id: "version-removal-panic",
    title: "this etcd version can panic after a member is removed",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "a member runs 3.5.0, or 3.6.0 to 3.6.3",
    authority: "etcd#13196; reproduced",
    meaning: "After a member is removed, the others can panic at their next restart.",
    need: Need::Attention,
    remedy: "Upgrade to the latest patch release before you remove or replace a member.",
    reference: "https://github.com/etcd-io/etcd/issues/13196",
};
const END_OF_LIFE: Rule = Rule {
    id: "version-end-of-life",
    title: "this etcd version is no longer maintained",
    severity: Severity::Info,
    rank: rank::INDEPENDENT,
    condition: "a member runs 3.4 (last released in June 2026) or older",
    authority: "etcd releases",
    meaning: "It receives no security or data corruption fixes.",
    need: Need::Attention,
    remedy: "Upgrade one minor version at a time, to a version that your Kubernetes supports.",
    reference: "https://etcd.io/docs/latest/op-guide/versioning/",
};

const TOO_NEW: Rule = Rule {
    id: "version-too-new",
    title: "this etcd version is newer than the plugins",
    severity: Severity::Info,
    rank: rank::INDEPENDENT,
    condition: "a member runs 3.8 or later",
    authority: "etcd releases",
    meaning: "Its new messages and defects are not recognized. A replacement relies on the quorum, because the \
              old data may be misread. A recovery replays no log, and nothing is salvaged or undeleted from its files.",
    need: Need::Attention,
    remedy: "Upgrade the plugins.",
    reference: "https://etcd.io/docs/latest/op-guide/versioning/",
};

/// Each entry has a rule, the affected releases, a severity and a cause. The worst defect of each rule
/// comes first, because only the first cause is shown.
const DEFECTS: &[(&Rule, Releases, Severity, &str)] = &[
    (
        &INCONSISTENCY,
        releases::INCONSISTENT_AFTER_CRASH,
        Severity::Warning,
        "a member that is killed under load can lose or repeat writes",
    ),
    (
        &INCONSISTENCY,
        releases::INCONSISTENT_AFTER_DEFRAG_CRASH,
        Severity::Warning,
        "a crash during defragmentation can leave a member at a different revision",
    ),
    (
        &INCONSISTENCY,
        releases::DEFRAG_RACES_SNAPSHOT,
        Severity::Info,
        "defragmenting a member while it receives a snapshot can corrupt its data",
    ),
    (
        &REMOVAL_PANIC,
        releases::PANICS_AFTER_REMOVAL,
        Severity::Warning,
        "it panics when it replays a member removal at startup",
    ),
    (
        &REMOVAL_PANIC,
        releases::PANICS_AFTER_LEARNER_REMOVAL,
        Severity::Warning,
        "it can panic at startup after a member that joined as a learner was removed",
    ),
    (
        &END_OF_LIFE,
        releases::END_OF_LIFE,
        Severity::Info,
        "this minor version gets no more releases",
    ),
    (
        &TOO_NEW,
        releases::UNKNOWN,
        Severity::Info,
        "the plugins know etcd up to 3.7",
    ),
];

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    for (rule, releases, severity, cause) in DEFECTS {
        // An unmaintained release's mild defects are omitted, because `END_OF_LIFE` advises an upgrade.
        let is_mild_defect = *severity == Severity::Info && rule.id != END_OF_LIFE.id;
        let affected = group_labels_by(view.responding_members(), |member| {
            let version = member.version()?;
            let is_omitted = is_mild_defect && releases::END_OF_LIFE.contains(version);
            (releases.contains(version) && !is_omitted).then_some(version)
        });
        if !affected.is_empty() {
            let finding = rule
                .finding(Subject::Cluster, *cause)
                .with_severity(*severity);
            findings.push(finding.with_grouped_evidence("status", affected));
        }
    }
    let unfinished = |rule: &Rule| match view.downgrade_target() {
        Some(target) => rule
            .finding(
                Subject::Cluster,
                format!("a downgrade to {target} is unfinished"),
            )
            .with_remedy("Finish the downgrade, one member at a time."),
        None => rule.finding(Subject::Cluster, "an upgrade or downgrade is unfinished"),
    };
    let mut storage_versions = group_labels_by(view.responding_members(), |m| {
        Some(m.status.value()?.storage_version.as_str())
    });
    // Releases before 3.6 report an empty storage version.
    storage_versions.remove("");
    if storage_versions.len() > 1 {
        findings.push(unfinished(&STORAGE_SKEW).with_grouped_evidence("status", storage_versions));
    }
    let versions = group_labels_by(view.responding_members(), MemberObservation::version);
    if let Some((low, high)) = versions.keys().min().zip(versions.keys().max())
        && low.minor_pair() != high.minor_pair()
    {
        let rule = if high.skips_a_minor_from(*low) {
            &WIDE_SKEW
        } else {
            &SKEW
        };
        findings.push(unfinished(rule).with_grouped_evidence("status", versions));
    }
}

impl ClusterView<'_> {
    pub(crate) fn downgrade_target(&self) -> Option<model::Version> {
        self.responding_members()
            .find_map(|it| it.observed.status.value()?.downgrade_to)
    }
}
