// SPDX-License-Identifier: Apache-2.0

//! Advises on members whose data has diverged. A `History` is a group of members that hold the same data.
//! Only the operator knows which one to keep, so each becomes a choice that says what it loses.

use base::human::pluralize;
use base::shell::quote;
use planner::{Choice, Effect, Need, Remedy};

use super::family::{addresses, consistency, identity};
use super::outage::{SEPARATE_RESTORE_SYMPTOMS, hide_symptoms};
use crate::report::{Finding, Severity, Subject};
use crate::view::{ClusterView, History, MemberView};

/// The findings that show different histories, the most specific first.
const DIVERGENCE_RULES: &[&str] = &[
    addresses::RESTORED.id,
    identity::SPLIT.id,
    identity::SEVERAL_CLUSTERS.id,
    identity::FOREIGN_CLUSTER.id,
    identity::CLUSTER_ID_MISMATCH.id,
    consistency::HASH_MISMATCH.id,
    consistency::REVISION_MISMATCH.id,
    identity::MAJORITY_STARTED_OVER.id,
];

const CHOOSE_DATA_TEXT: &str = "Choose which data to keep now, because clients can still write and writes \
    cannot be merged. The other data is set aside, not deleted.";

/// Replaces the findings about diverged members with a single finding about the cluster. When no majority
/// agrees on the data, no member can be called wrong.
pub(super) fn merge_divergence_findings(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    if !view.has_diverged() {
        return;
    }
    let position = DIVERGENCE_RULES
        .iter()
        .find_map(|id| findings.iter().position(|f| f.id == *id));
    let mut finding = match position {
        Some(position) => findings.remove(position),
        // The cause is filled in below.
        None => identity::SPLIT.finding(Subject::Cluster, ""),
    };
    let histories = view.histories();
    // `has_diverged` also holds if the only visible data is that of a member that was restored alone.
    if let [only] = &histories[..] {
        finding.cause = format!(
            "{} was restored as a cluster of its own, without the others",
            only.names()
        );
    } else if finding.id != addresses::RESTORED.id {
        // `RESTORED` already describes the whole cluster. Any other finding is reworded to do so.
        finding.title = consistency::HASH_MISMATCH.title.to_owned();
        let groups: Vec<_> = histories.iter().map(History::names).collect();
        finding.cause = format!(
            "no majority of one working cluster agrees on the data ({}), as after separate \
             restores or forced starts",
            groups.join(" against ")
        );
    }
    (finding.subject, finding.severity) = (Subject::Cluster, Severity::Critical);
    finding.rank = addresses::RESTORED.rank;
    // The merged finding's evidence compares the data: any hashes, then each history's revision.
    finding
        .evidence
        .retain(|it| it.source.starts_with("HashKV"));
    for history in &histories {
        let revision = format!("revision {}", history.revision());
        finding = finding.with_evidence(format!("status of {}", history.names()), revision);
    }
    let finding = view.advise_histories(finding);
    findings.push(finding.clone());
    let symptom_ids = [
        DIVERGENCE_RULES,
        SEPARATE_RESTORE_SYMPTOMS,
        &[addresses::MOVED.id],
    ]
    .concat();
    hide_symptoms(
        findings,
        |f| *f == finding,
        |f| *f != finding && symptom_ids.contains(&f.id.as_str()),
    );
}

impl ClusterView<'_> {
    /// Offers a recovery from each history. If a member does not answer, its history is unknown, so
    /// this advises `recover --dry-run`, which reads the files.
    pub(super) fn advise_histories(&self, mut finding: Finding) -> Finding {
        let histories = self.histories();
        let answering = self.members.iter().filter(|m| m.observed.answered());
        // A separately restored member lists only itself, so only its settings reveal peers that are silent.
        let has_unseen_peer = self.members_to_reunite().len() > answering.count();
        if self.silent_related_members().next().is_some() || has_unseen_peer {
            let text = "Choose which data to keep from what this dry run \
                        prints. A member that does not answer may have the newest data.";
            finding.remedy =
                Remedy::new(Need::DataChoice, [], text, [self.recover_dry_run_command()]);
            return finding;
        }
        // A higher revision is no reason to prefer a history.
        let mut ordered = histories.clone();
        let complete = self.names_with_every_write();
        ordered.sort_by_key(|history| {
            let lacking = histories
                .iter()
                .filter(|other| !other.has_member(history.most_advanced()))
                .filter(|other| !history.has_all_writes_of(other));
            (
                Some(history.names()) != complete,
                lacking.count(),
                history.names(),
            )
        });
        let choices = ordered
            .iter()
            .map(|history| self.recovery_choice_with_loss(history));
        finding.remedy = Remedy::new(
            Need::DataChoice,
            self.effects(Effect::Start, &self.members),
            self.choice_introduction(),
            [],
        );
        self.with_listing_hint(finding).with_choices(choices)
    }

    /// Offers two choices: replace the member as `finding` advises, or recover from its data.
    pub(super) fn offer_recovery_from_member(
        &self,
        finding: Finding,
        member: &MemberView<'_>,
    ) -> Finding {
        let (finding, name) = (self.with_listing_hint(finding), member.label());
        let label = format!("Keep the data of the running cluster, and replace {name}.");
        let replace = Choice::new(label, finding.remedy.commands.clone());
        if let Some(of_member) = self.history_of(member)
            && let Some(of_cluster) = self.cluster_history()
        {
            let recover = self.recovery_choice_with_loss(&of_member);
            let replace = replace.with_loss(describe_loss(&of_cluster, &[of_member]));
            return finding
                .with_remedy(self.choice_introduction())
                .with_choices([replace, recover]);
        }
        // One side's data is unknown, so the losses can be described only in general.
        let recover = self.recovery_choice(member, name);
        finding.with_remedy(CHOOSE_DATA_TEXT).with_choices([
            replace.with_loss(format!("any writes that only {name} has")),
            recover.with_loss("any writes that only the running cluster has"),
        ])
    }

    /// A check does not read every key.
    pub(super) fn with_listing_hint(&self, mut finding: Finding) -> Finding {
        finding.remedy.comparison = Some(self.commands().repair_command().to_string().into());
        finding
    }

    fn names_with_every_write(&self) -> Option<String> {
        let histories = self.histories();
        let (newest, others) = histories.split_first()?;
        let has_all = others.iter().all(|other| newest.has_all_writes_of(other));
        has_all.then(|| newest.names())
    }

    /// The text above the choices. It recommends the newest history if that has every write.
    fn choice_introduction(&self) -> String {
        if let Some(names) = self.names_with_every_write() {
            return format!(
                "Choose which data to keep. The data of {names} includes \
                 every write to a key that the other running members have, so use it as the source \
                 unless you want to go back to older data."
            );
        }
        CHOOSE_DATA_TEXT.to_owned()
    }

    fn recovery_choice_with_loss(&self, history: &History<'_>) -> Choice {
        let mut others = self.histories();
        others.retain(|other| !other.has_member(history.most_advanced()));
        let data = history.names();
        self.recovery_choice(history.most_advanced(), &data)
            .with_loss(describe_loss(history, &others))
    }

    fn recovery_choice(&self, source: &MemberView<'_>, data: &str) -> Choice {
        Choice::new(
            format!("Put the data of {data} on every member, which restarts them all."),
            [self.recover_command_with(&format!(" --source {}", quote(&source.target().name)))],
        )
    }
}

/// Describes the writes of `others` that a recovery from `kept` would lose.
fn describe_loss(kept: &History<'_>, others: &[History<'_>]) -> String {
    let mut lost = Vec::new();
    for other in others.iter().filter(|other| !kept.has_all_writes_of(other)) {
        let (names, revision) = (other.names(), other.revision());
        lost.push(if other.has_all_writes_of(kept) {
            let count = pluralize(revision.abs_diff(kept.revision()), "later revision");
            format!("{count} on {names}")
        } else {
            format!("any writes that are only on {names} (revision {revision})")
        });
    }
    match lost.is_empty() {
        true => "no write to a key".to_owned(),
        false => lost.join(", and "),
    }
}
