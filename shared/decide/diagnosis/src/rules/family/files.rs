// SPDX-License-Identifier: Apache-2.0

//! The rule for damage that a check of a member's files has found.

use etcd_files::FileCheck;
use model::Via;
use planner::{Need, Remedy};

use crate::report::{Finding, Severity};
use crate::rules::{ClusterView, Family, MemberView, Rule, rank};

pub(crate) const FAMILY: Family = Family {
    name: "files",
    rules: &[DAMAGED],
    check,
};

pub(crate) const DAMAGED: Rule = Rule {
    id: "files-damaged",
    title: "the member's files are damaged",
    severity: Severity::Degraded,
    rank: rank::CAUSE + 12,
    condition: "the member does not respond, and the checks of `kubectl etcd-health db` find damage \
                in its data directory",
    authority: "etcd (file formats)",
    meaning: "etcd crashes on these files, waits forever, or serves wrong data from them. Its log may \
              not name the damage.",
    need: Need::NewData,
    remedy: "Replace this member while the others have quorum.",
    reference: "https://etcd.io/docs/v3.5/op-guide/data_corruption/",
};

impl<'a> MemberView<'a> {
    pub(crate) fn file_check(&self) -> Option<&'a FileCheck> {
        self.observed.process.as_ref()?.setup.files.as_ref()
    }

    /// Names the data directory as a source of evidence.
    pub(crate) fn place_of_files(&self) -> String {
        let Some(process) = &self.observed.process else {
            return "files".to_owned();
        };
        // The files of a running process are read through /proc.
        let on_node = self.storage().map(|it| it.data_dir.as_str());
        let on_node = on_node.filter(|it| !it.starts_with("/proc/"));
        let directory = on_node.or(process.config.get("data-dir"));
        format!("{} on {}", directory.unwrap_or("files"), process.seen_on)
    }

    /// The damage in the files of a member that does not respond, as sentences.
    pub(crate) fn damage(&self) -> &'a [String] {
        match self.file_check() {
            // An operation keeps the result of its first check while it waits for the new member.
            Some(FileCheck::Damaged(sentences)) if !self.observed.answered() => sentences,
            _ => &[],
        }
    }
}

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    for member in &view.members {
        let is_member = view.is_presumed_member(member) || member.replica().is_some();
        // The files of a member that was added and has not started are those of its predecessor.
        let is_joining = member.listed().is_some_and(|it| !it.is_started());
        if member.damage().is_empty() || !is_member || is_joining {
            continue;
        }
        let mut finding = DAMAGED.finding(member.subject(), "etcd cannot work with them");
        for sentence in member.damage() {
            finding =
                finding.with_evidence(member.place_of_files(), base::terminal::printable(sentence));
        }
        findings.push(view.advise_replacement(finding, member));
    }
}

/// The check that reads a member's files, if this one could not and nothing else explains its crashes.
pub(crate) fn advise_node_access(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    finding: &Finding,
) -> Option<Remedy> {
    let reaches_files = matches!(
        view.observation.access.via,
        Via::Ssh | Via::Docker | Via::Talos
    ) || member.is_seen_on_node()
        || member.replica().is_some();
    let is_unexplained = finding.remedy.need == Need::Attention || finding.reports_damaged_files();
    if reaches_files
        || !is_unexplained
        || finding.remedy.need == Need::NewData
        || !view.is_crash_looping(member)
    {
        return None;
    }
    let text =
        "Check again with access to its node. Its files then show whether it must be replaced.";
    let check = view.commands().health_over_ssh();
    Some(Remedy::new(Need::Attention, [], text, [check]))
}
