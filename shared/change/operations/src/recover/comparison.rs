// SPDX-License-Identifier: Apache-2.0

//! Compares the members' data with the source of a recovery, and lists what the recovery gives up.

use std::cmp::Reverse;
use std::path::Path;

use base::error::ShownError;
use cluster::data::StoredData;
use diff_report::Difference;
use engine::journal::Event;
use etcd_files::contents::{Depth, Location};
use planner::{Action, KeptData, Refusal};
use recovery::containment::{Circumstances, Containment, judge_skipped_entries};
use recovery::{BaseData, Evidence, Loss, Source};
use salvage::STAGED_DATABASE;

use super::Recovery;
use super::member::Member;

use crate::member_files::losses;

impl Member {
    fn stored_data(&self) -> Option<StoredData> {
        let (workspace, copy) = (
            self.workspace
                .as_ref()
                .filter(|_| self.files.summary.is_some())?,
            &self.files.directory,
        );
        Some(if self.files.uses_local_copy {
            StoredData::new(
                self.name(),
                None,
                Location::Member {
                    snap_dir: copy.join("snap"),
                    wal_dir: copy.join("wal"),
                },
            )
        } else {
            StoredData::new(
                self.name(),
                Some(workspace.machine.clone()),
                workspace.paths.location(),
            )
        })
    }
}

async fn containment(
    data: &StoredData,
    kept: &StoredData,
    circumstances: Circumstances,
) -> Containment {
    match async {
        data.judge(&mut data.outline(Depth::Recent).await?, kept, circumstances)
            .await
    }
    .await
    {
        Ok(judgement) => judgement.containment,
        Err(error) => Containment::Unknown {
            reason: error.message().to_owned(),
            sign: None,
        },
    }
}

impl Recovery {
    /// The files that come closest to the source before its log is replayed.
    fn source_data(&self, source: Source) -> Option<StoredData> {
        match (source.log, source.base) {
            (Some(owner), _) => self.members[owner].stored_data(),
            (None, BaseData::Member(owner)) => {
                let mut data = self.members[owner].stored_data()?;
                let Location::Member { snap_dir, .. } = &data.location else {
                    return None;
                };
                data.location = Location::Path(format!("{}/db", snap_dir.display()).into());
                data.name = format!("the database of {}", data.name);
                Some(data)
            }
            (None, BaseData::Snapshot) => {
                Some(StoredData::local("the snapshot", &self.snapshot_file()?))
            }
            (None, _) => self.members[self.requested_source()?].stored_data(),
        }
    }

    /// Compares each member that the logs do not already account for.
    async fn containments(&self, evidence: &Evidence) -> Vec<Option<Containment>> {
        let compare = async |at: usize| {
            let source = evidence
                .source()
                .filter(|source| source.base != BaseData::Salvaged && !evidence.needs_choice())?;
            if evidence.candidates[at].has_sound_files && evidence.loss(source, None) == Loss::None
            {
                return Some(Containment::Contained);
            }
            let data = self.members[at].stored_data()?;
            if source.log == Some(at) {
                let backup = StoredData::local("the snapshot", &self.snapshot_file()?);
                let overlap = async { data.overlap(&backup.outline(Depth::Recent).await?).await };
                return judge_skipped_entries(overlap.await.as_ref().map_err(ShownError::message));
            }
            if source
                == (Source {
                    base: BaseData::Member(at),
                    log: None,
                })
            {
                // Even the last entries of a log that cannot be replayed may have been acknowledged.
                let found = data.difference(&self.source_data(source)?).await.ok()?;
                let at_least =
                    found.only_in_a.len() + found.different.len() + found.only_in_b.len();
                return (at_least > 0).then_some(Containment::OwnWrites { at_least });
            }
            // On another member's database, the log leads further than its owner's files show.
            let kept_may_lag = source.log.is_some_and(|owner| {
                ![BaseData::Member(owner), BaseData::Empty].contains(&source.base)
            });
            let circumstances = Circumstances {
                kept_may_lag,
                kept_is_backup: source.base == BaseData::Snapshot && source.log.is_none(),
                ..Circumstances::default()
            };
            Some(containment(&data, &self.source_data(source)?, circumstances).await)
        };
        futures_util::future::join_all((0..self.members.len()).map(compare)).await
    }

    /// Stores the results for [`Self::evidence`], and returns what the recovery would give up.
    pub(super) async fn compare_with_source(&mut self) -> Result<Vec<Difference>, ShownError> {
        let _progress = self.context.progress("comparing the members' data", None);
        self.members
            .iter_mut()
            .for_each(|member| member.containment = None);
        let results = self.containments(&self.evidence()?).await;
        self.members
            .iter_mut()
            .zip(results)
            .for_each(|(member, result)| member.containment = result);
        Ok(self.planned_differences(&self.evidence()?).await)
    }

    async fn planned_differences(&self, evidence: &Evidence) -> Vec<Difference> {
        match evidence
            .source()
            .filter(|_| !evidence.needs_choice())
            .and_then(|source| Some((source, self.source_data(source)?)))
        {
            Some((source, kept)) => self.differences(evidence, source, &kept).await,
            None => Vec::new(),
        }
    }

    /// Lists the members that may have more than `kept`. One member stands for those whose data it contains.
    async fn differences(
        &self,
        evidence: &Evidence,
        source: Source,
        kept: &StoredData,
    ) -> Vec<Difference> {
        let is_lossy_salvage =
            source.base == BaseData::Salvaged && self.record.choices.accept_data_loss;
        let members = self.members.iter().zip(&evidence.candidates);
        let mut ahead: Vec<_> = members
            .filter(|(_, it)| is_lossy_salvage || evidence.is_ahead_of(it, source))
            .collect();
        ahead.sort_by_key(|(_, it)| Reverse((it.has_sound_files, it.log.map(|log| log.end))));
        let mut listed: Vec<(StoredData, Difference)> = Vec::new();
        'members: for data in ahead
            .into_iter()
            .filter_map(|(member, _)| member.stored_data())
        {
            for (other, difference) in &listed {
                if difference.a.limits.is_empty()
                    && containment(&data, &other.reopened(), Circumstances::default()).await
                        == Containment::Contained
                {
                    continue 'members;
                }
            }
            match data.difference(kept).await {
                Ok(found)
                    if found.is_empty()
                        || listed.iter().any(|(_, other)| other.has_keys_of(&found)) => {}
                Ok(found) => listed.push((data, found)),
                Err(error) => self.context.warn(&format!(
                    "the objects that only {} has could not be listed: {}",
                    data.name,
                    error.message()
                )),
            }
        }
        listed
            .into_iter()
            .map(|(_, difference)| difference)
            .collect()
    }

    /// Adds to each choice of a source what it loses, and the consent that its command then needs.
    pub(super) async fn complete_choices(&self, refusal: &mut Refusal) {
        let mut choices = std::mem::take(&mut refusal.choices);
        for choice in &mut choices {
            if let Some(Action::Keep {
                data: KeptData::Member { source: name, .. },
                ..
            }) = choice.commands.first().map(|it| it.action().clone())
            {
                let mut evidence = self.survey_for(self.member_index(&name).ok()).evidence();
                let results = self.containments(&evidence).await;
                mark_uncontained(&mut evidence, results.iter());
                let loses = evidence.source().is_some_and(|source| {
                    evidence
                        .candidates
                        .iter()
                        .any(|it| evidence.is_ahead_of(it, source))
                });
                choice.commands = vec![self.source_command(&name, loses)];
                *choice = losses::with_differences(
                    choice.clone(),
                    &self.planned_differences(&evidence).await,
                );
            }
        }
        if !choices.is_empty() {
            *refusal = refusal.clone().with_choices(choices);
        }
    }

    /// Asks for consent if a stopped member has taken writes since the source was chosen. Pods that are
    /// deleted during a recovery come back, and can form a cluster of their own.
    pub(super) async fn check_late_writes(
        &mut self,
        position: usize,
    ) -> Result<(), engine::Failure> {
        let (name, (_, workspace)) = (
            self.members[position].name().to_owned(),
            self.members[position].node_and_workspace()?,
        );
        if !self.has_log_changed(position).await? || workspace.log_modified().await?.is_none() {
            return Ok(());
        }
        let data = StoredData::new(
            &name,
            Some(workspace.machine.clone()),
            workspace.paths.location(),
        );
        let kept = StoredData::local("the recovered data", &self.recovered_data()?.snapshot);
        let containment = containment(&data, &kept, Circumstances::default()).await;
        self.context.write_event(Event::Compared {
            member: name.clone(),
            containment: containment.clone(),
        })?;
        if containment == Containment::Contained {
            return Ok(());
        }
        self.doubt_result(vec![name.clone()]);
        // Once the data is set aside, a resumed run could no longer find this out.
        self.save_record()?;
        let mut listed = losses::load(&self.context.run());
        let found = Vec::from_iter(data.difference(&kept).await.ok());
        if !containment.needs_consent()
            || found
                .iter()
                .any(|new| new.a.keys == 0 || listed.iter().any(|old| old.has_keys_of(new)))
        {
            return Ok(());
        }
        if !self.record.choices.accept_data_loss {
            let sentence = format!(
                "{name} has run since the recovery read its data, and has writes that may be nowhere else"
            );
            let choice = planner::Choice::new(
                "Set its data aside, and join it to the recovered cluster.",
                [format!("{} --accept-data-loss", self.context.resume_command()).into()],
            );
            let refusal = Refusal::new(
                planner::RefusalId::NewerDataExists,
                sentence,
                "The recovered cluster is running without it. Writes cannot be merged, so repeat those that you need.",
            );
            return engine::refuse(
                refusal.with_choices(vec![losses::with_differences(choice, &found)]),
            );
        }
        listed.extend(found);
        Ok(losses::save(&self.context, &listed)?)
    }

    /// Compares the stopped members with the data that was actually recovered, and writes the results to the
    /// journal. Returns the members in which only this comparison has found writes of their own.
    pub(super) async fn compare_with_result(
        &mut self,
        source: Source,
        snapshot: &Path,
    ) -> Result<Vec<String>, ShownError> {
        let (name, (_, workspace)) = (
            "the recovered data",
            self.first_member().node_and_workspace()?,
        );
        let kept = if self.restores_on_node() {
            StoredData::new(
                name,
                Some(workspace.machine.clone()),
                Location::Path(workspace.scratch_path(STAGED_DATABASE).into()),
            )
        } else {
            StoredData::local(name, snapshot)
        };
        let mut found = Vec::new();
        for member in &mut self.members {
            let Some(data) = member.stored_data() else {
                continue;
            };
            let is_open = matches!(
                member.containment,
                None | Some(Containment::Unknown { sign: None, .. })
            ) || self.record.choices.overwrite
                && member.containment == Some(Containment::Contained);
            if is_open && source.base != BaseData::Salvaged {
                let mut result = containment(&data, &kept, Circumstances::default()).await;
                match &mut result {
                    Containment::OwnWrites { .. } => found.push(member.name().to_owned()),
                    // The result has no log, in which it could show that it shares a restore with the member.
                    Containment::Unknown { sign, .. } => *sign = None,
                    _ => {}
                }
                member.containment = Some(result);
            }
            if let Some(containment) = member.containment.clone() {
                self.context.write_event(Event::Compared {
                    member: member.name().to_owned(),
                    containment,
                })?;
            }
        }
        losses::save(
            &self.context,
            &self.differences(&self.evidence()?, source, &kept).await,
        )?;
        Ok(found)
    }
}

pub(super) fn mark_uncontained<'c>(
    evidence: &mut Evidence,
    results: impl Iterator<Item = &'c Option<Containment>>,
) {
    for (at, result) in results.enumerate() {
        if result.as_ref().is_some_and(Containment::needs_consent) {
            evidence.mark_uncontained(at);
        }
    }
}
