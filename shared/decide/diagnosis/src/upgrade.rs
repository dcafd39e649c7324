// SPDX-License-Identifier: Apache-2.0

//! What would break in an upgrade to the next minor version.
//!
//! A running cluster shows versions and flags, and a data directory shows the v2 store. Neither shows
//! everything, so each result lists what it could not check.

use model::releases::PANICS_ON_OWN_V2_REQUESTS;
use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;

use base::human::pluralize;
use base::plugin::Plugin;
use derive_more::Display;
use etcd_files::{StartCheck, V2Content};
use model::Version;
use model::releases::{flag_removed_in, minimum_before_upgrade_to};
use serde::Serialize;

use crate::report::{Assessment, Verdict};

/// A minor version whose upgrade requirements are known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Display)]
#[display("{}.{}", version.major, version.minor)]
pub struct UpgradeTarget {
    version: Version,
    /// The oldest release that can be upgraded to it.
    minimum: Version,
}

impl UpgradeTarget {
    pub const NAMES: [&str; 2] = ["3.6", "3.7"];

    /// The value of `--upgrade-to` that gives this target.
    pub fn argument(self) -> String {
        match self.version.patch {
            0 => self.to_string(),
            _ => self.version.to_string(),
        }
    }
}

impl FromStr for UpgradeTarget {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let known = |version: Version| {
            Some(Self {
                version,
                minimum: minimum_before_upgrade_to(version)?,
            })
        };
        let target = text.parse().ok().and_then(known);
        target.ok_or("the supported targets are 3.6 and 3.7")
    }
}

/// The result of an upgrade check, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum UpgradeVerdict {
    /// Nothing that was checked would break.
    Passed,
    /// etcd would start, but ignore a setting.
    Warning,
    /// The main input of the check was unreadable.
    Unknown,
    /// Something must be fixed first.
    Blocked,
}

impl From<UpgradeVerdict> for Verdict {
    fn from(verdict: UpgradeVerdict) -> Self {
        match verdict {
            UpgradeVerdict::Passed => Self::Healthy,
            UpgradeVerdict::Warning => Self::Warning,
            UpgradeVerdict::Unknown => Self::Unknown,
            UpgradeVerdict::Blocked => Self::Degraded,
        }
    }
}

/// A blocker, a warning, or a skipped check. For a skipped check, `title` names what was not checked.
#[derive(Clone, Debug, Serialize)]
pub struct UpgradeItem {
    pub id: &'static str,
    pub title: String,
    pub remedy: String,
    pub command: Option<String>,
}

/// The result of `--upgrade-to`.
#[derive(Clone, Debug, Serialize)]
pub struct UpgradeReport {
    schema: &'static str,
    pub target: String,
    pub verdict: UpgradeVerdict,
    pub blockers: Vec<UpgradeItem>,
    pub warnings: Vec<UpgradeItem>,
    pub not_checked: Vec<UpgradeItem>,
}

/// Members by hex ID, and whether each is a learner.
pub type StoredMembers = BTreeMap<String, bool>;

/// The facts from a member's files that matter for an upgrade.
#[derive(Clone, Debug)]
pub struct DataDirectory {
    pub path: String,
    pub is_damaged: bool,
    pub changed_while_read: bool,
    pub cluster_version: Option<Version>,
    pub v3_members: StoredMembers,
    /// The v2 store, or why it could not be read.
    pub v2: Result<V2Content, String>,
}

/// Checks the health, versions and flags of a running cluster.
pub fn check_cluster(assessment: &Assessment, target: UpgradeTarget) -> UpgradeReport {
    let mut report = UpgradeReport::new(target);
    if matches!(assessment.verdict, Verdict::Degraded | Verdict::QuorumLost) {
        let title = format!("the cluster is not healthy: {}", assessment.summary);
        let remedy = "A rolling upgrade stops one member at a time, so fix this first.";
        report.add_blocker(item("unhealthy", title, remedy).with_command(Plugin::Health.name()));
    }
    check_versions(&mut report, assessment, target);
    check_flags(&mut report, assessment, target);
    let has_logged_v2_keys = assessment.findings.iter().any(|it| it.id == "v2-warn");
    if target.checks_v2_store() && has_logged_v2_keys {
        let title = "a member logged at startup that its v2 store contains keys";
        report.add_blocker(item("v2-keys", title, V2_KEYS_REMEDY));
    }
    let title = "v2 content and the stored member lists";
    let remedy =
        "They are only in the data directory. This reads it on each node, and stops no member:";
    let flags = &assessment.observation.access.flags;
    let command = Plugin::Health.line_with(&format!("preflight --upgrade-to {target}"), flags);
    report
        .not_checked
        .push(item("v2-store", title, remedy).with_command(command));
    report
}

/// Checks a running cluster and the files of these members, each of which is `None` if it was not read.
pub fn check_cluster_and_files(
    assessment: &Assessment,
    members: &[(&str, Option<&StartCheck>)],
    target: UpgradeTarget,
) -> UpgradeReport {
    let mut report = check_cluster(assessment, target);
    report.not_checked.retain(|it| it.id != "v2-store");
    for (name, files) in members {
        let identity = files.and_then(|it| it.database.as_ref());
        let v2 = match files.and_then(|it| it.v2.clone()) {
            Some(Ok(v2)) => v2,
            other => {
                let reason = other
                    .and_then(Result::err)
                    .unwrap_or_else(|| "they were not read".to_owned());
                report.add_inconclusive(item(
                    "v2-store",
                    format!("the v2 content in the files of {name}, because {reason}"),
                    "Correct that, and check again.",
                ));
                continue;
            }
        };
        let data = DataDirectory {
            path: (*name).to_owned(),
            is_damaged: files.is_some_and(|it| !it.damage.is_empty()),
            changed_while_read: false,
            cluster_version: None,
            v3_members: identity
                .iter()
                .flat_map(|it| &it.members)
                .map(|it| (it.id.clone(), it.is_learner))
                .collect(),
            v2: Err(String::new()),
        };
        let known = report.blockers.len();
        report.check_v2(target, &v2, &data);
        for blocker in &mut report.blockers[known..] {
            blocker.title = format!("{name}: {}", blocker.title);
        }
    }
    report
}

/// Blocks the upgrade if a member's minor version or patch release cannot go to the target.
fn check_versions(report: &mut UpgradeReport, assessment: &Assessment, target: UpgradeTarget) {
    let mut versions = BTreeMap::<_, Vec<&str>>::new();
    for (_, member) in assessment.observation.listed() {
        let members = versions.entry(member.version()).or_default();
        members.push(&member.label);
    }
    let lacks_a_version = versions.is_empty() || versions.contains_key(&None);
    if assessment.verdict == Verdict::Unknown || lacks_a_version {
        let remedy = "At least one member did not respond. Find out why:";
        let unknown = item("versions", "the version of every member", remedy);
        report.add_inconclusive(unknown.with_command(Plugin::Health.name()));
    }
    for (version, members) in versions {
        let Some(version) = version else { continue };
        let subject = format!("etcd {version} on {}", members.join(", "));
        let is_minor_supported = report.check_minor(target, version, &subject);
        if is_minor_supported && version < target.minimum {
            report.add_blocker(item(
                "patch-too-old",
                format!("{subject} is too old to upgrade to {target}"),
                format!(
                    "Update every member to {} or a later patch release first.",
                    target.minimum
                ),
            ));
        }
    }
}

/// Reports removed flags. On the command line they block the upgrade. Elsewhere etcd ignores them.
fn check_flags(report: &mut UpgradeReport, assessment: &Assessment, target: UpgradeTarget) {
    let mut removed_flags = BTreeMap::<_, Vec<&str>>::new();
    let mut without_flags = Vec::new();
    for (_, member) in assessment.observation.listed() {
        let config = member.process.as_ref().map(|process| &process.config);
        // Without any of the usual flags, the settings are in an unread file or environment.
        let usual = ["name", "data-dir", "listen-client-urls"];
        if !config.is_some_and(|it| usual.iter().any(|flag| it.flags.contains_key(*flag))) {
            without_flags.push(member.label.as_str());
        }
        let Some(config) = config else { continue };
        for flag in BTreeSet::from_iter(config.flags.keys().chain(&config.on_command_line)) {
            if flag_removed_in(flag).is_some_and(|version| version <= target.version) {
                removed_flags
                    .entry((flag, config.on_command_line.contains(flag)))
                    .or_default()
                    .push(&member.label);
            }
        }
    }
    for ((flag, on_command_line), members) in removed_flags {
        let members = members.join(", ");
        // `experimental-enable-v2v3` was removed with the v2 API, so it has no stable successor.
        let remedy = if flag.starts_with("experimental-") && flag != "experimental-enable-v2v3" {
            "Replace it with the stable flag or --feature-gates entry that `etcd --help` lists in 3.6."
        } else {
            "Remove it, and make sure that nothing depends on it."
        };
        if on_command_line {
            report.add_blocker(item(
                "removed-flag",
                format!("etcd {target} does not start with --{flag}, which is set on {members}"),
                remedy,
            ));
        } else {
            report.verdict = report.verdict.max(UpgradeVerdict::Warning);
            report.warnings.push(item(
                "ignored-setting",
                format!("etcd {target} ignores the setting {flag} on {members}"),
                remedy,
            ));
        }
    }
    if !without_flags.is_empty() {
        let title = format!("the flags of {}", without_flags.join(", "));
        let remedy = "This access method cannot see them. Run this on each node:";
        let command = format!(
            "sudo {}",
            Plugin::Health.line(&format!("--via local --upgrade-to {target}"))
        );
        let unseen = item("flags", title, remedy).with_command(command);
        report.not_checked.push(unseen);
    }
}

const V2_KEYS_REMEDY: &str = "On 3.5 with --enable-v2, migrate and delete the v2 keys, users and roles. Then lower --snapshot-count until every member has written a new raft snapshot.";

pub fn check_data_directory(data: &DataDirectory, target: UpgradeTarget) -> UpgradeReport {
    let mut report = UpgradeReport::new(target);
    if data.is_damaged {
        let remedy = "Repair or replace the member first. For details, run:";
        let command = format!(
            "{} {}",
            Plugin::Health.line("db"),
            base::shell::quote_for_user(&data.path)
        );
        report.add_blocker(item("damaged", "the files are damaged", remedy).with_command(command));
    }
    if data.changed_while_read {
        report.add_inconclusive(item(
            "changed",
            "a consistent state of the files, because they changed during the check",
            "Stop this member while the others are healthy, and run the check again.",
        ));
    }
    match data.cluster_version {
        Some(version) => {
            let subject = format!("cluster version {}.{}", version.major, version.minor);
            report.check_minor(target, version, &subject);
        }
        None => report.not_checked.push(item(
            "cluster-version",
            "the cluster version",
            "These files do not record it.",
        )),
    }
    match &data.v2 {
        Ok(v2) => report.check_v2(target, v2, data),
        Err(reason) => report.add_inconclusive(item(
            "v2-store",
            format!("v2 content and the stored member lists, because {reason}"),
            "Pass a member's whole data directory. A snapshot does not contain the v2 store.",
        )),
    }
    let title = format!(
        "the patch release ({} or later is required), the flags and the other members",
        target.minimum
    );
    let command = Plugin::Health.line(&format!("--upgrade-to {target}"));
    let cluster = item("cluster", title, "Check the running cluster:").with_command(command);
    report.not_checked.push(cluster);
    report
}

impl UpgradeTarget {
    /// Whether the v2 store's keys and members matter for this target. They do only for 3.6, which is the
    /// last release that loads the v2 store, and the first that takes its members from the v3 store.
    fn checks_v2_store(self) -> bool {
        self.version.minor_pair() == (3, 6)
    }
}

impl UpgradeReport {
    fn new(target: UpgradeTarget) -> Self {
        Self {
            schema: "kubectl-etcd-health/upgrade/v1",
            target: target.to_string(),
            verdict: UpgradeVerdict::Passed,
            blockers: Vec::new(),
            warnings: Vec::new(),
            not_checked: Vec::new(),
        }
    }

    fn add_blocker(&mut self, item: UpgradeItem) {
        self.verdict = UpgradeVerdict::Blocked;
        self.blockers.push(item);
    }

    /// Records that an essential check could not run, which makes the verdict `Unknown` or worse.
    fn add_inconclusive(&mut self, item: UpgradeItem) {
        self.verdict = self.verdict.max(UpgradeVerdict::Unknown);
        self.not_checked.push(item);
    }

    /// Returns true if `version` has the target's minor version or the one before it. Otherwise adds a
    /// blocker.
    fn check_minor(&mut self, target: UpgradeTarget, version: Version, subject: &str) -> bool {
        let skips_minor = target.version.skips_a_minor_from(version);
        let is_downgrade = version.minor_pair() > target.version.minor_pair();
        if skips_minor {
            self.add_blocker(item(
                "skips-minor",
                format!("{subject} cannot be upgraded directly to {target}"),
                format!(
                    "Upgrade one minor version at a time, starting with {}.{}.",
                    version.major,
                    version.minor.saturating_add(1)
                ),
            ));
        } else if is_downgrade {
            self.add_blocker(item(
                "downgrade",
                format!("{subject} is newer than {target}"),
                "This would be a downgrade. Follow etcd's downgrade guide instead.",
            ));
        }
        !skips_minor && !is_downgrade
    }

    /// Blocks on v2 requests in the WAL and, for 3.6, on v2 keys or differing member lists.
    fn check_v2(&mut self, target: UpgradeTarget, v2: &V2Content, data: &DataDirectory) {
        if v2.wal_requests > 0 {
            let title = format!(
                "the WAL contains {} that etcd {target} cannot replay",
                pluralize(v2.wal_requests, "v2 request")
            );
            let remedy = "Stop the v2 clients, migrate and delete their keys, and remove --enable-v2. Then lower --snapshot-count until every member has written a new raft snapshot.";
            self.add_blocker(item("v2-wal", title, remedy));
        }
        if v2.own_wal_requests > 0
            && let Some(fixed) = PANICS_ON_OWN_V2_REQUESTS.fixed_in(target.version)
        {
            let title = format!(
                "the WAL contains entries of etcd 3.5, on which {target} panics before {fixed}"
            );
            let remedy = format!(
                "Upgrade to {fixed} or later, and pass that release to --upgrade-to. Otherwise lower --snapshot-count until every member has written a new raft snapshot."
            );
            self.add_blocker(item("v2-wal", title, remedy));
        }
        if !target.checks_v2_store() {
            return;
        }
        if v2.keys > 0 {
            let keys = pluralize(v2.keys, "key");
            let title = format!("the v2 store contains {keys}, so etcd {target} would not start");
            self.add_blocker(item("v2-keys", title, V2_KEYS_REMEDY));
        }
        // Changing or damaged files could show a difference between the lists that is not real.
        if data.changed_while_read || data.is_damaged {
            return;
        }
        let role = |members: &StoredMembers, id: &String| match members.get(id) {
            Some(true) => "a learner",
            Some(false) => "a voter",
            None => "missing",
        };
        for id in BTreeSet::from_iter(v2.members.keys().chain(data.v3_members.keys())) {
            let (v2_role, v3_role) = (role(&v2.members, id), role(&data.v3_members, id));
            if v2_role != v3_role {
                let title = format!(
                    "member {id} is {v2_role} in the v2 store but {v3_role} in the v3 store, which {target} uses"
                );
                let remedy = format!(
                    "Update to {} or a later patch release, which repairs the v3 store at startup. Then check again.",
                    target.minimum
                );
                self.add_blocker(item("member-lists-differ", title, remedy));
            }
        }
    }
}

fn item(id: &'static str, title: impl Into<String>, remedy: impl Into<String>) -> UpgradeItem {
    UpgradeItem {
        id,
        title: title.into(),
        remedy: remedy.into(),
        command: None,
    }
}

impl UpgradeItem {
    fn with_command(mut self, command: impl Into<String>) -> Self {
        self.command = Some(command.into());
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rules::assess;
    use crate::testing::{answered, cluster, fail_all_probes, member_mut, status};
    use model::{MemberObservation, ProbeErrorKind};

    fn check(
        version: &str,
        target: &str,
        change: impl FnOnce(&mut MemberObservation),
    ) -> UpgradeReport {
        let mut observation = cluster(3);
        for (index, member) in observation.members.iter_mut().enumerate() {
            let mut status = status(index);
            status.version = version.parse().unwrap();
            member.status = answered(status);
        }
        change(member_mut(&mut observation, 2));
        check_cluster(&assess(observation), target.parse().unwrap())
    }

    fn ids(items: &[UpgradeItem]) -> Vec<&str> {
        items.iter().map(|item| item.id).collect()
    }

    #[test]
    fn only_a_recent_patch_of_the_previous_minor_can_be_upgraded() {
        for (version, target, expected) in [
            ("3.4.45", "3.6", "skips-minor"),
            ("3.5.31", "3.6", "patch-too-old"),
            ("3.5.32", "3.6", ""),
            ("3.6.1", "v3.6.5", ""),
            ("3.7.0", "3.6", "downgrade"),
            ("3.5.33", "3.7", "skips-minor"),
            ("3.6.10", "3.7", "patch-too-old"),
            ("3.6.11", "3.7", ""),
        ] {
            let report = check(version, target, |_| ());
            assert_eq!(ids(&report.blockers).concat(), expected, "{version}");
        }
        assert!("3.8".parse::<UpgradeTarget>().is_err());
    }

    #[test]
    fn a_removed_flag_blocks_only_on_the_command_line() {
        let experimental = "experimental-initial-corrupt-check";
        for (target, flag, on_command_line, expected) in [
            ("3.6", "enable-v2", true, UpgradeVerdict::Blocked),
            ("3.6", "enable-v2", false, UpgradeVerdict::Warning),
            ("3.6", experimental, true, UpgradeVerdict::Passed),
            ("3.7", experimental, true, UpgradeVerdict::Blocked),
        ] {
            let report = check("3.6.11", target, |member| {
                let config = &mut member.process.as_mut().unwrap().config;
                config.flags.insert(flag.to_owned(), "true".to_owned());
                config
                    .on_command_line
                    .extend(on_command_line.then(|| flag.to_owned()));
            });
            assert_eq!(report.verdict, expected, "{report:?}");
        }
    }

    #[test]
    fn unreadable_versions_and_flags_are_listed_as_not_checked() {
        let report = check("3.5.32", "3.6", |member| {
            fail_all_probes(member, ProbeErrorKind::DialTimeout);
            member.process = None;
        });
        assert_eq!(ids(&report.blockers), ["unhealthy"]);
        assert_eq!(ids(&report.not_checked), ["versions", "flags", "v2-store"]);
    }

    #[test]
    fn entries_of_3_5_block_only_the_releases_that_panic_on_them() {
        let data = DataDirectory {
            path: String::new(),
            is_damaged: false,
            changed_while_read: false,
            cluster_version: "3.6.0".parse().ok(),
            v3_members: StoredMembers::new(),
            v2: Ok(V2Content {
                own_wal_requests: 2,
                ..V2Content::default()
            }),
        };
        for (target, is_blocked) in [("3.7", true), ("3.7.3", true), ("3.7.4", false)] {
            let report = check_data_directory(&data, target.parse().unwrap());
            assert_eq!(ids(&report.blockers) == ["v2-wal"], is_blocked, "{target}");
        }
    }

    #[test]
    fn files_that_changed_during_the_check_do_not_pass() {
        let data = DataDirectory {
            path: String::new(),
            is_damaged: false,
            changed_while_read: true,
            cluster_version: None,
            v3_members: StoredMembers::new(),
            v2: Ok(V2Content::default()),
        };
        let report = check_data_directory(&data, "3.6".parse().unwrap());
        assert_eq!(report.verdict, UpgradeVerdict::Unknown);
    }
}
