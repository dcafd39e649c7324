// SPDX-License-Identifier: Apache-2.0

//! Decides when a replacement or a removal compares its member's data, and records the result.

use base::error::ShownError;
use diagnosis::view::ClusterView;
use diff_report::Difference;
use engine::journal::Event;
use engine::{Context, Options, StepId};
use etcd_files::contents::Condition;
use etcd_files::inventory::Fate;
use member_manager::view::RuntimeState;
use planner::RefusalId;
use recovery::containment::Containment;
use recovery::gate::{Exemption, Files, Item, Kept, Ledger, Reading, Verdict};

use super::state::TargetState;
use crate::member_files::comparison::{Basis, CLUSTER, DataComparison, Subject};
use crate::member_files::{losses, other_data};
use crate::recover::Recovery;

/// What is known of the data that is to be set aside.
#[derive(Clone, Debug, Default)]
pub(crate) struct OldData {
    /// The comparison of the member's current files.
    pub comparison: Option<DataComparison>,
    /// Why there is none.
    without_comparison: Reading,
    pub others: Vec<OtherData>,
    pub difference: Option<Difference>,
    /// The writes at the end of its log that the cluster has discarded. Every leader that loses its quorum leaves
    /// such writes, so they are listed and kept, but need no consent.
    last_writes: Option<Difference>,
    /// What a recovery from this data would give up.
    pub recovery_differences: Vec<Difference>,
    /// Whether the comparison was made while this run kept etcd from opening the files.
    is_final: bool,
}

/// Data in or beside the data directory that etcd would not open.
#[derive(Clone, Debug)]
pub(crate) struct OtherData {
    pub item: Item,
    pub comparison: Option<DataComparison>,
    /// Listed only if the item needs consent.
    pub difference: Option<Difference>,
}

impl OldData {
    pub fn ledger(&self, member: &str) -> Ledger {
        let reading = self
            .comparison
            .as_ref()
            .map_or(self.without_comparison.clone(), DataComparison::reading);
        let others = self.others.iter().map(|it| it.item.clone());
        Ledger::account(
            std::iter::once(Item::current(member, reading)).chain(others),
            Kept::RunningCluster,
        )
    }

    /// What the cluster lacks of all this data.
    pub fn differences(&self) -> Vec<Difference> {
        let others = self.others.iter().flat_map(|it| &it.difference);
        losses::distinct(self.difference.iter().chain(others).cloned())
    }

    pub fn containment(&self) -> Option<&Containment> {
        Some(&self.comparison.as_ref()?.judgement.containment)
    }

    pub fn needs_salvage(&self) -> bool {
        self.comparison
            .as_ref()
            .is_some_and(DataComparison::needs_salvage)
    }

    /// The sentences for the plan about data that could not be compared, and that no refusal names.
    pub fn notes(&self, member: &str) -> Vec<String> {
        let mut notes = self.ledger(member).notes("the cluster");
        if self.last_writes.is_some() {
            notes.push(format!(
                "The log of {member} ends with writes that the cluster lacks. They were acknowledged only if the other members have gone back to older files, which no file shows. They stay in its old data."
            ));
        } else if let Some(unknown @ Containment::Unknown { sign: None, .. }) = self.containment() {
            notes.push(format!(
                "So far, {}. The comparison is repeated before the member is removed.",
                unknown.describe("this member", "the cluster")
            ));
        }
        notes
    }

    /// The differences that a plan shows. Without consent, the choices of the refusal show them.
    pub fn accepted_differences(&self, options: &Options) -> Vec<Difference> {
        let mut accepted = Vec::from_iter(self.last_writes.clone());
        if options.overrides(RefusalId::MoreDataThanHere) {
            accepted.extend(self.differences());
        }
        accepted
    }

    fn discarded_keys(&self) -> &[String] {
        match &self.comparison {
            Some(comparison) => &comparison.judgement.discarded_keys,
            None => &[],
        }
    }
}

impl TargetState {
    fn subject<'a>(&'a self, context: &'a Context) -> Option<Subject<'a>> {
        let view = ClusterView::new(&self.observation);
        Some(Subject {
            context,
            view,
            target: &self.target,
            node: context.node.as_deref()?,
            node_view: &self.node,
        })
    }

    /// Compares the member's data with the cluster's. The refusals read the result from `old_data`.
    pub(crate) async fn compare_data(&mut self, context: &Context) {
        let (data, run) = (&self.node.data, context.run());
        // A separate log directory is renamed after the rest, which was compared together with it.
        let has_files = data.member_present
            || data.in_container_layer
            || (data.wal_present && run.furthest < Some(StepId::SetAside));
        let is_new = self.unfinished_run.is_some()
            && (self.has_successor_data() || data.in_container_layer && self.runs_successor());
        let earlier = std::mem::take(&mut self.old_data);
        let Some(subject) = self.subject(context) else {
            self.old_data.without_comparison = Reading::Unreached;
            return;
        };
        let mut found = OldData {
            without_comparison: Reading::Exempt(Exemption::NoData),
            ..OldData::default()
        };
        let earlier_keys = earlier.discarded_keys().to_vec();
        if has_files && !is_new {
            found.comparison = Some(Box::pin(subject.compare(earlier.comparison)).await);
        }
        let is_first =
            matches!(earlier.without_comparison, Reading::NotCompared) && !context.is_nested();
        let may_have_copies =
            run.furthest < Some(StepId::SetAside) && (is_first || !earlier.others.is_empty());
        if !is_new && (has_files || may_have_copies) {
            found.others = Box::pin(other_data_of(&subject, &found)).await;
        }
        let needs_consent = found.containment().is_some_and(Containment::needs_consent);
        if !needs_consent {
            found.last_writes = match earlier.last_writes {
                Some(known) if found.discarded_keys() == earlier_keys => Some(known),
                _ => Box::pin(last_writes_of(&subject, &found)).await,
            };
        }
        self.old_data = found;
        if needs_consent {
            self.list_differences(context).await;
        }
    }

    pub(crate) async fn list_differences(&mut self, context: &Context) {
        if let (Some(subject), Some(comparison), None) = (
            self.subject(context),
            &self.old_data.comparison,
            &self.old_data.difference,
        ) {
            let difference = Box::pin(subject.difference(comparison)).await;
            let is_recovered_whole = comparison.facts.as_ref().is_some_and(|facts| {
                facts.limits().is_empty()
                    && facts.database == Condition::Whole
                    && facts.is_database_from_log
                    && !facts.is_database_ahead_of_log()
            });
            // A recovery also gives up the data of every other member that is not part of the running cluster.
            let target = subject.view.member_of(&self.target).map(|it| it.observed);
            let mut others = subject
                .view
                .members
                .iter()
                .filter(|it| target.is_none_or(|own| !std::ptr::eq(own, it.observed)));
            let has_two_sides =
                others.all(|it| it.health.is_healthy() && !subject.view.has_wrong_data(it.id()));
            self.old_data.recovery_differences =
                if has_two_sides && (is_recovered_whole || self.old_data.needs_salvage()) {
                    difference
                        .iter()
                        .cloned()
                        .map(Difference::reversed)
                        .collect()
                } else if matches!(comparison.basis, Basis::Voter(..))
                    && !self.old_data.needs_salvage()
                    && !context.options.overrides(RefusalId::MoreDataThanHere)
                {
                    Box::pin(Recovery::preview(
                        context,
                        self.observation.clone(),
                        &self.target.name,
                    ))
                    .await
                    .unwrap_or_default()
                } else {
                    Vec::new()
                };
            self.old_data.difference = difference;
        }
    }

    /// Repeats the comparison during a run if it can now show more: because the snapshot exists, or because the
    /// member was stopped. Writes the result to the journal.
    pub(crate) async fn compare_data_again(&mut self, context: &Context) -> Result<(), ShownError> {
        let is_final = self.node.runtime != RuntimeState::Running
            && !self.node.restarts_by_itself
            && self.node.data.locked_by_us;
        let has_basis = self
            .old_data
            .comparison
            .as_ref()
            .is_some_and(|it| !matches!(it.basis, Basis::Revision));
        if self.old_data.is_final && is_final {
            return Ok(());
        }
        if !has_basis || is_final || context.run().step > Some(StepId::Stop) {
            let _progress =
                context.progress("comparing the member's data with the cluster's", None);
            self.compare_data(context).await;
        }
        let (member, run) = (self.target.name.clone(), context.run());
        if let Some(containment) = self.old_data.ledger(&member).containment_of(&member)
            && run.compared.get(&member) != Some(&containment)
        {
            context.write_event(Event::Compared {
                member,
                containment,
            })?;
        }
        self.old_data.is_final = is_final;
        self.old_data
            .comparison
            .iter_mut()
            .filter(|_| is_final)
            .for_each(DataComparison::close);
        losses::save(
            context,
            &self.old_data.accepted_differences(&context.options),
        )
    }

    /// Why a rollback must not start the member that the run stopped. The peers ignore a member of another cluster.
    pub(crate) fn start_hazard(&self) -> Option<&str> {
        let is_of_cluster = self
            .node
            .data
            .identity
            .is_none_or(|stored| Some(stored.cluster) == self.observation.cluster_id);
        let hazard = self
            .old_data
            .comparison
            .as_ref()?
            .judgement
            .start_hazard
            .as_deref();
        hazard.filter(|_| is_of_cluster && self.node.runtime == RuntimeState::Stopped)
    }
}

async fn last_writes_of(subject: &Subject<'_>, current: &OldData) -> Option<Difference> {
    let keys = current.discarded_keys();
    Difference::name_objects(keys)?;
    let difference = subject.difference(current.comparison.as_ref()?).await;
    let difference = difference.unwrap_or_else(|| {
        let mut unread = Difference::default();
        unread.a.name.clone_from(&subject.target.name);
        unread.a.limits.push("only its log was read".to_owned());
        CLUSTER.clone_into(&mut unread.b.name);
        unread
    });
    Some(difference.limited_to(keys)).filter(|it| it.keys().next().is_some())
}

async fn other_data_of(subject: &Subject<'_>, current: &OldData) -> Vec<OtherData> {
    let compared = subject
        .compare_others(current.comparison.as_ref())
        .await
        .unwrap_or_else(|error| {
            // If not even the member's own files can be read, their verdict already covers the whole directory.
            let was_read = current
                .comparison
                .as_ref()
                .is_some_and(|it| it.facts.is_some());
            let files = Files::Other {
                path: subject.node_view.data.data_dir.clone(),
                fate: if was_read {
                    Fate::SetAside
                } else {
                    Fate::LeftInPlace
                },
            };
            vec![(
                Item {
                    member: subject.target.name.clone(),
                    files,
                    reading: other_data::unreadable(&error),
                },
                None,
            )]
        });
    let ledger = Ledger::account(compared.iter().map(|it| it.0.clone()), Kept::RunningCluster);
    let mut others = Vec::new();
    for ((item, mut comparison), entry) in compared.into_iter().zip(ledger.entries()) {
        let mut difference = None;
        if let Some(comparison) = &mut comparison {
            if entry.verdict == Verdict::NeedsConsent {
                difference = subject.difference(comparison).await;
            }
            comparison.close();
        }
        others.push(OtherData {
            item,
            comparison,
            difference,
        });
    }
    others
}

/// The lines of the final report about the data that was set aside.
pub(crate) fn report_facts(context: &Context) -> impl Iterator<Item = (&'static str, String)> {
    let run = context.run();
    let compared = (!run.set_aside.is_empty() || !run.compared.is_empty()).then(|| {
        (
            "comparison",
            losses::describe_old_data(Some(&run), &run.member),
        )
    });
    let mut facts = Vec::from_iter(compared);
    // Nobody has confirmed these keys, so the report names them.
    if !context.options.overrides(RefusalId::MoreDataThanHere) {
        let listed = losses::load(&run);
        let names = Difference::name_objects(listed.iter().flat_map(Difference::keys));
        facts.extend(names.map(|names| ("last writes, only in the old data", names)));
    }
    facts.into_iter().chain(losses::fact(&run))
}
