// SPDX-License-Identifier: Apache-2.0

//! Finds the recoveries that would keep what the planned one loses. Each is planned in full before it is offered, so
//! that its command is known to be accepted.

use base::human::pluralize;
use engine::Failure;
use planner::{Action, Choice, Command, KeptData, Refusal, RefusalId};
use recovery::gate::{Files, Item};
use recovery::{BaseData, Role};

use super::plan::Plan;
use crate::member_files::losses::with_differences;
use crate::recover::{Choices, Recovery};

/// Each trial reads or copies files, while the cluster is down.
const MAX_SUSPECTS: usize = 6;

pub(crate) struct Alternative {
    pub choice: Choice,
    lost_keys: usize,
    needs_consent: bool,
}

fn v2_loss(keys: u64) -> String {
    format!(
        "Loses the v2 store, which has up to {}.",
        pluralize(keys, "key")
    )
}

impl Recovery {
    /// Adds the other sources to a refusal about the data. The one that loses least comes first.
    pub(crate) async fn offer_sources(&mut self, refusal: &mut Refusal, plan: &Plan) {
        let mut choices = std::mem::take(&mut refusal.choices);
        let mut suspects = Vec::new();
        if !choices.is_empty() {
            suspects = self.add_losses(&mut choices).await;
            suspects.retain(|it| matches!(it.files, Files::Other { .. }));
            choices.extend(
                self.try_suspects(&suspects)
                    .await
                    .into_iter()
                    .map(|it| it.choice),
            );
            self.read_again().await;
        } else if matches!(refusal.id, RefusalId::NoSource | RefusalId::NewerDataExists) {
            match &plan.ledger {
                Some(ledger) => suspects.extend(ledger.needing_consent().map(|it| it.item.clone())),
                None => {
                    for member in &self.members {
                        let items = self.gate().other_items(member, &member.inventory);
                        suspects.extend(
                            items
                                .into_iter()
                                .filter(|(_, set)| set.is_some())
                                .map(|it| it.0),
                        );
                    }
                }
            }
            let mut found = self.other_sources(&suspects).await;
            if !found.is_empty() {
                // Without a source, only a salvage can use the members' current files.
                let salvage =
                    self.record.choices.salvage || plan.ledger.is_none() && self.may_be_salvaged();
                found.extend(
                    self.try_flags(Choices {
                        salvage,
                        ..self.record.choices.clone()
                    })
                    .await,
                );
                self.read_again().await;
                found.sort_by_key(|it| (it.lost_keys, it.needs_consent));
                "Choose the data to recover from. The members' files are set aside, not deleted."
                    .clone_into(&mut refusal.remedy);
            }
            choices.extend(found.into_iter().map(|it| it.choice));
        }
        if !choices.is_empty() {
            *refusal = refusal.clone().with_choices(choices);
        }
    }

    /// Completes each choice, and drops those that would be refused. Returns what the others lose.
    async fn add_losses(&self, choices: &mut Vec<Choice>) -> Vec<Item> {
        let mut lost = Vec::new();
        for mut choice in std::mem::take(choices) {
            if let Some(items) = self.add_loss(&mut choice).await {
                lost.extend(items);
                choices.push(choice);
            }
        }
        lost
    }

    /// Adds to the choice of a history what it loses, and the consent that its command needs. Returns those items,
    /// or `None` if the history cannot be rebuilt.
    async fn add_loss(&self, choice: &mut Choice) -> Option<Vec<Item>> {
        let Some(Action::Keep {
            data: KeptData::Member { source: name, .. },
            ..
        }) = choice.commands.first().map(|it| it.action().clone())
        else {
            return Some(Vec::new());
        };
        let mut evidence = self.survey_for(self.member_index(&name).ok()).evidence();
        if self.record.choices.salvage
            && evidence.source().is_none()
            && self.has_nothing_to_salvage(&evidence).await
        {
            return None;
        }
        let differences = self.gate().preview(&mut evidence).await;
        let ledger = evidence.source().map(|source| evidence.ledger(source));
        let lost = Vec::from_iter(
            ledger
                .iter()
                .flat_map(|it| it.needing_consent())
                .map(|it| it.item.clone()),
        );
        let v2_keys = self.evidence().ok().and_then(|it| it.v2_keys());
        choice.commands = vec![self.source_command(&name, !lost.is_empty() || v2_keys.is_some())];
        *choice = with_differences(choice.clone(), &differences);
        choice.details.extend(v2_keys.map(v2_loss));
        Some(lost)
    }

    /// Plans the recoveries that may keep the data of `suspects`.
    pub(crate) async fn other_sources(&mut self, suspects: &[Item]) -> Vec<Alternative> {
        let given = self.record.choices.clone();
        let (plain, is_chosen) = (
            self.plain_flags(),
            given.source.is_some() || given.snapshot.is_some(),
        );
        // The way to keep the data of a cluster that works is not to recover it.
        if diagnosis::view::has_quorum(&self.context.observation)
            && suspects
                .iter()
                .all(|it| !matches!(it.files, Files::Other { .. }))
        {
            return Vec::new();
        }
        let mut trials = Vec::new();
        if is_chosen && !suspects.is_empty() {
            trials.push(plain.clone());
        }
        for member in &self.members {
            let source = Some(member.name().to_owned());
            if !member.files.database().is_some_and(|it| it.is_sound)
                && let Some((data, _)) = self.recovery_that_restored(member)
            {
                trials.push(Choices {
                    source: source.clone(),
                    snapshot: Some(data.snapshot),
                    ..plain.clone()
                });
            }
            if given.snapshot.is_some() && suspects.iter().any(|it| it.name() == member.name()) {
                trials.push(Choices {
                    source,
                    snapshot: given.snapshot.clone(),
                    ..plain.clone()
                });
            }
        }
        if trials.is_empty() && suspects.is_empty() {
            return Vec::new();
        }
        let mut found = Vec::new();
        trials.sort_by_key(|it| it.snapshot.is_some() && it.snapshot != given.snapshot);
        for flags in trials
            .into_iter()
            .filter(|it| (&it.source, &it.snapshot) != (&given.source, &given.snapshot))
        {
            if let Ok(alternative) = self.try_flags(flags).await
                && !alternative.needs_consent
            {
                found.push(alternative);
                break;
            }
        }
        if found.is_empty() {
            found = self.try_suspects(suspects).await;
        }
        // An operator who has named a source has already chosen between two losses.
        found.retain(|it| !is_chosen || it.lost_keys == 0);
        self.read_again().await;
        found
    }

    /// Plans a recovery from each of `suspects`, with a salvage if it needs one, until one loses no key.
    async fn try_suspects(&mut self, suspects: &[Item]) -> Vec<Alternative> {
        let (mut found, mut names) = (Vec::new(), Vec::new());
        base::list::add_new(&mut names, suspects.iter().map(Item::name));
        for name in names.into_iter().take(MAX_SUSPECTS) {
            let mut best: Option<Alternative> = None;
            for salvage in [false, true] {
                let flags = Choices {
                    source: Some(name.clone()),
                    salvage,
                    ..self.plain_flags()
                };
                let trial = self.try_flags(flags).await;
                if let Ok(trial) = trial
                    && best
                        .as_ref()
                        .is_none_or(|it| trial.lost_keys < it.lost_keys)
                {
                    best = Some(trial);
                }
                let is_sound = self.members.iter().any(|it| {
                    it.data_name() == name
                        && it.files.summary.as_ref().is_some_and(|it| it.is_sound)
                });
                if is_sound || best.as_ref().is_some_and(|it| it.lost_keys == 0) {
                    break;
                }
            }
            match best {
                Some(best) if best.lost_keys == 0 => return vec![best],
                best => found.extend(best),
            }
        }
        found
    }

    fn plain_flags(&self) -> Choices {
        Choices {
            source: None,
            snapshot: None,
            salvage: false,
            from_other_cluster: false,
            ..self.record.choices.clone()
        }
    }

    /// Plans a recovery with other flags, and with consent if it needs that. Returns its refusals otherwise.
    pub(crate) async fn try_flags(
        &mut self,
        mut flags: Choices,
    ) -> Result<Alternative, Vec<Refusal>> {
        flags.accept_data_loss = true;
        flags.auth_was_off &= flags.salvage;
        flags.overwrite |=
            flags.source.is_some() && diagnosis::view::has_quorum(&self.context.observation);
        let (record, count) = (self.record.clone(), self.members.len());
        self.record.choices = flags;
        let mut plan = Plan::default();
        let result = match Box::pin(self.prepare(&mut plan)).await {
            Ok(()) => {
                self.record.choices.accept_data_loss =
                    plan.needs_consent || self.record.choices.overwrite;
                let lost_keys = plan
                    .differences
                    .iter()
                    .map(|it| it.only_in_a.len() + it.different.len())
                    .sum();
                self.choice_of(&plan)
                    .map(|choice| Alternative {
                        choice,
                        lost_keys,
                        needs_consent: plan.needs_consent,
                    })
                    .ok_or_else(Vec::new)
            }
            Err(Failure::Refused(mut refusals)) => {
                self.record.choices.accept_data_loss = false;
                for refusal in &mut refusals {
                    self.add_losses(&mut refusal.choices).await;
                }
                Err(refusals)
            }
            Err(_) => Err(Vec::new()),
        };
        self.record = record;
        self.members.truncate(count);
        result
    }

    /// Returns to the files of the operator's own flags. The recovery is refused, so a failure only shortens its advice.
    async fn read_again(&mut self) {
        if self.check_snapshot().await.is_ok() {
            let _ = Box::pin(self.read_members()).await;
        }
    }

    /// The planned recovery as a choice of the operator, with what it loses.
    pub(crate) fn to_choice(&self) -> Option<Choice> {
        self.choice_of(&self.plan)
    }

    fn choice_of(&self, plan: &Plan) -> Option<Choice> {
        let Choices {
            salvage,
            overwrite,
            accept_data_loss,
            source: named,
            snapshot,
            ..
        } = self.record.choices.clone();
        let (source, line) = (self.source?, self.rerun_command("recover", |_| ()));
        let access = &self.context.options.access_flags;
        let mut label = format!(
            "Recover from {}, which restarts every member.",
            plan.source.as_ref()?
        );
        let command = match named {
            _ if snapshot.is_some() => line.into(),
            Some(source) => Command::keep(
                KeptData::Member {
                    source,
                    salvage,
                    overwrite,
                    accept_data_loss,
                },
                access,
                line,
            ),
            None => {
                let owner = match (source.log, source.base) {
                    (Some(owner), _) | (_, BaseData::Member(owner)) => owner,
                    // A salvage reads the files of every member that has any.
                    _ => self
                        .members
                        .iter()
                        .position(|it| it.files.summary.is_some())?,
                };
                Command::keep(
                    KeptData::Newest {
                        source: self.members[owner].name().to_owned(),
                        salvage,
                        accept_data_loss,
                    },
                    access,
                    line,
                )
            }
        };
        if let Some(salvage) = &plan.salvage {
            label += &format!("\n{}", salvage.summary.claims().join(" "));
        }
        if plan.differences.is_empty() {
            if !plan.needs_consent && self.record.choices.source.is_some() {
                label += " No write was found that it lacks.";
            }
            label += &format!("\n{}", plan.loss.as_ref()?);
        }
        let mut choice = with_differences(Choice::new(label, [command]), &plan.differences);
        choice.details.extend(plan.v2_keys.map(v2_loss));
        let unreached = self
            .members
            .iter()
            .filter(|it| it.node.is_none() && it.record.role == Role::Voter);
        choice.details.extend(
            unreached.map(|it| format!("Leaves out {}, whose node was not reached.", it.name())),
        );
        Some(choice)
    }
}
