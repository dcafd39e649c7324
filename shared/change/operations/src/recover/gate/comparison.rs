// SPDX-License-Identifier: Apache-2.0

//! Compares all data on the members' nodes with the data that a recovery keeps.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};

use base::error::ShownError;
use cluster::data::StoredData;
use diff_report::Difference;
use engine::Context;
use etcd_files::contents::{Depth, Location};
use etcd_files::inventory::{Fate, FileSet, Inventory};
use futures_util::future::join_all;
use indicatif::ProgressBar;
use model::ClusterId;
use recovery::containment::{Circumstances, Containment, judge_conflicts, judge_skipped_entries};
use recovery::gate::{Exemption, Files, Item, Reading, Verdict};
use recovery::{BaseData, Evidence, Lineage, Source};
use salvage::STAGED_DATABASE;

use crate::member_files::files::{MemberFiles, Part};
use crate::member_files::other_data::{self, ClusterMarks, unreadable};
use crate::member_files::workspace::Workspace;
use crate::recover::evidence::member::Member;
use crate::recover::record::Record;

const RESULT: &str = "the recovered data";

pub(crate) struct Gate<'a> {
    pub context: &'a Context,
    pub record: &'a Record,
    pub members: &'a [Member],
    /// The file of `--snapshot`.
    pub snapshot: Option<PathBuf>,
    /// Whether the log to replay is known to begin with a restore of that file.
    pub repeats_restore: bool,
}

/// An item with its files, if it has any that can be listed.
pub(super) type Found = (Item, Option<StoredData>);

/// The kept data, or the files that stand in for it in a plan.
pub(super) struct Reference {
    pub data: StoredData,
    pub circumstances: Circumstances,
}

impl Reference {
    pub(super) async fn compare(&self, data: &StoredData, depth: Depth) -> Reading {
        let compare = async {
            let mut outline = data.outline(depth).await?;
            let judgement = data
                .judge(&mut outline, &self.data, self.circumstances)
                .await?;
            Ok(Reading::of(&judgement, Some(&outline.facts)))
        };
        compare.await.unwrap_or_else(|error| unreadable(&error))
    }
}

fn without_quorum() -> Circumstances {
    Circumstances {
        kept_may_be_damaged: true,
        ..Circumstances::default()
    }
}

/// No quorum vouches for the kept data, so a member can hold the only good copy of any record. A sample is enough only
/// if its database is already known to agree with the base.
fn depth_for(evidence: &Evidence, at: usize, source: Source) -> Depth {
    let agrees = |at: usize| evidence.candidates[at].records_agree;
    match source.base {
        BaseData::Member(base) if agrees(at) && agrees(base) => Depth::Recent,
        _ => Depth::All,
    }
}

impl Gate<'_> {
    /// Adds a comparison with the source's files to `evidence`, and returns what would be lost. It clears nothing.
    pub async fn preview(&self, evidence: &mut Evidence) -> Vec<Difference> {
        if let Some(source) = evidence.source()
            && !evidence.needs_choice()
            && let Some(kept) = self.stand_in(evidence, source)
        {
            return Box::pin(self.compare_all(evidence, source, &kept, None)).await;
        }
        Vec::new()
    }

    /// Like [`Self::preview`], with the finished data, which has reached `revision`.
    pub async fn compare_with_result(
        &self,
        evidence: &mut Evidence,
        source: Source,
        snapshot: &Path,
        revision: i64,
    ) -> Result<Vec<Difference>, ShownError> {
        let mut kept = self.result(snapshot)?;
        kept.data.replayed_log = self
            .log_owner(evidence, source)
            .and_then(|at| self.data(at, Part::Log))
            .map(Box::new);
        kept.circumstances.kept_is_backup =
            source.base == BaseData::Snapshot && source.log.is_none();
        Ok(Box::pin(self.compare_all(evidence, source, &kept, Some(revision))).await)
    }

    /// A database that was replayed on the first member's node stays there until the new cluster has started.
    pub(super) fn result(&self, snapshot: &Path) -> Result<Reference, ShownError> {
        let data = if snapshot.exists() {
            StoredData::local(RESULT, snapshot)
        } else {
            let (_, workspace) = self.members[self.record.first].node_and_workspace()?;
            StoredData::new(
                RESULT,
                Some(workspace.machine.clone()),
                Location::Path(workspace.scratch_path(STAGED_DATABASE).into()),
            )
        };
        Ok(Reference {
            data,
            circumstances: without_quorum(),
        })
    }

    fn data(&self, position: usize, part: Part) -> Option<StoredData> {
        let member = &self.members[position];
        member.files.summary.as_ref()?;
        let name = match part {
            Part::Database => format!("the database of {}", member.data_name()),
            Part::Both | Part::Log => member.data_name(),
        };
        Some(member.files.data(&name, member.workspace.as_ref()?, part))
    }

    fn is_salvaged(evidence: &Evidence, position: usize) -> bool {
        evidence.salvage.is_some()
            && evidence
                .requested_source
                .is_none_or(|only| only == position)
            && evidence.candidates[position].history != Lineage::Different
    }

    /// The member whose log is replayed. For a salvage, it is the one whose files reach furthest.
    fn log_owner(&self, evidence: &Evidence, source: Source) -> Option<usize> {
        let inputs = (0..self.members.len()).filter(|at| Self::is_salvaged(evidence, *at));
        let reach = |at: &usize| {
            let files = &self.members[*at].files;
            (
                files.log().map(|log| log.history.commit().index),
                files.database().map(|it| it.revision),
            )
        };
        source.log.or(inputs.max_by_key(reach))
    }

    /// The files that come closest to the source before its log is replayed.
    fn stand_in(&self, evidence: &Evidence, source: Source) -> Option<Reference> {
        let mut circumstances = without_quorum();
        let data = match (self.log_owner(evidence, source), source.base) {
            (Some(owner), base) => {
                // On another database, the log leads further than its owner's files show.
                circumstances.kept_may_lag = ![BaseData::Member(owner), BaseData::Empty]
                    .contains(&base)
                    && self.members[owner].files.log_owner().is_some();
                self.data(owner, Part::Both)?
            }
            (None, BaseData::Member(owner)) => self.data(owner, Part::Database)?,
            (None, _) => {
                circumstances.kept_is_backup = true;
                StoredData::local("the snapshot", self.snapshot.as_ref()?)
            }
        };
        Some(Reference {
            data,
            circumstances,
        })
    }

    /// `revision` is `None` in a preview.
    async fn compare_all(
        &self,
        evidence: &mut Evidence,
        source: Source,
        kept: &Reference,
        revision: Option<i64>,
    ) -> Vec<Difference> {
        let _progress = self.context.progress("comparing the members' data", None);
        // The most advanced members come first, because each then stands for those whose data it contains.
        let mut order = Vec::from_iter(0..self.members.len());
        order.sort_by_key(|at| {
            let member = &evidence.candidates[*at];
            Reverse((member.has_sound_files, member.log.map(|log| log.end)))
        });
        let known = &*evidence;
        let comparisons = order.into_iter().map(async |at| {
            let member = &self.members[at];
            let mut found = vec![
                self.compare_read_files(known, at, source, kept, revision)
                    .await,
            ];
            if let (Some(_), Some(workspace)) = (&member.files.substitute, &member.workspace) {
                let files = Files::Other {
                    path: workspace.paths.member_dir(),
                    fate: Fate::SetAside,
                };
                let item = Item {
                    files,
                    ..Item::current(member.name(), Reading::NotCompared)
                };
                found.push(
                    self.compare_on_node(member, workspace, item, None, kept)
                        .await,
                );
            }
            found.extend(self.compare_others(member, &member.inventory, kept).await);
            found
        });
        let (items, files): (Vec<_>, Vec<_>) =
            join_all(comparisons).await.into_iter().flatten().unzip();
        evidence.add_items(source, items);
        let is_lossy_salvage = revision.is_some() && evidence.lossy_salvage().is_some();
        let mut lost = Vec::new();
        for (entry, data) in evidence.ledger(source).entries().iter().zip(files) {
            if entry.verdict == Verdict::NeedsConsent
                || is_lossy_salvage && !matches!(entry.verdict, Verdict::Cleared)
            {
                lost.extend(data);
            }
        }
        self.differences(lost, &kept.data).await
    }

    /// Judges the files from which `evidence` was drawn.
    async fn compare_read_files(
        &self,
        evidence: &Evidence,
        at: usize,
        source: Source,
        kept: &Reference,
        revision: Option<i64>,
    ) -> Found {
        let member = &self.members[at];
        let mut item = Item::current(member.name(), Reading::Unreached);
        let data = self.data(at, Part::Both);
        if !evidence.candidates[at].presence.is_reached() {
            return (item, data);
        }
        item.reading = Reading::NotCompared;
        let Some(data) = data else {
            item.reading = Reading::Exempt(Exemption::NoData);
            return (item, None);
        };
        let depth = depth_for(evidence, at, source);
        if source
            == (Source {
                base: BaseData::Member(at),
                log: None,
            })
        {
            // Even the last entries of a log that cannot be replayed may have been acknowledged.
            item.reading = match data.difference(&kept.data).await {
                Ok(found) => Reading::of_differing_keys(
                    found.only_in_a.len() + found.different.len() + found.only_in_b.len(),
                ),
                Err(error) => unreadable(&error),
            };
        } else if source.log == Some(at)
            && let Some(skipped) = self.skipped_entries(&data).await
        {
            item.reading = skipped.into();
        } else if source.log == Some(at) || Self::is_salvaged(evidence, at) {
            item.files = Files::Source;
            if revision.is_some() {
                item.reading = kept.compare(&data, depth).await;
            }
        } else {
            item.reading = kept.compare(&data, depth).await;
        }
        if revision.is_none()
            && let Some(conflict) = self.conflict_with_base(at, source, &data, depth).await
        {
            item.reading = conflict.into();
        }
        // A database holds nothing that its own complete log does not.
        let has_complete_log = evidence.candidates[at]
            .log
            .is_some_and(|log| log.is_complete);
        let mut errors = member.files.read_errors.iter();
        let has_found_loss = matches!(&item.reading, Reading::Compared { containment, .. } if containment.needs_consent());
        if let Some((name, error)) = errors
            .find(|(name, _)| name.starts_with("wal/") || *name == "snap/db" && !has_complete_log)
            && !has_found_loss
        {
            item.reading = Reading::unreadable(&format!("{name}: {error}"));
        }
        (item, Some(data))
    }

    /// In a preview, the files of the log's owner stand in for the result. They do not show what is wrong with
    /// another member's database, on which that log is replayed.
    async fn conflict_with_base(
        &self,
        at: usize,
        source: Source,
        data: &StoredData,
        depth: Depth,
    ) -> Option<Containment> {
        let BaseData::Member(base) = source.base else {
            return None;
        };
        if base == at || base == source.log? {
            return None;
        }
        let outline = data.outline(depth).await.ok()?;
        let database = self.data(base, Part::Database)?;
        judge_conflicts(&outline.facts, &database.overlap(&outline).await.ok()?)
    }

    /// Says why a replay of `log` on the snapshot may skip entries that the snapshot lacks.
    async fn skipped_entries(&self, log: &StoredData) -> Option<Containment> {
        if self.repeats_restore {
            return None;
        }
        let backup = StoredData::local("the snapshot", self.snapshot.as_ref()?);
        let overlap = async { log.overlap(&backup.outline(Depth::Recent).await?).await };
        judge_skipped_entries(overlap.await.as_ref().map_err(ShownError::message))
    }

    /// The items of an inventory, each with its files if it has yet to be compared.
    pub fn other_items<'i>(
        &self,
        member: &Member,
        inventory: &'i Inventory,
    ) -> Vec<(Item, Option<&'i FileSet>)> {
        let mut marks = ClusterMarks::default();
        for member in self.members {
            marks
                .peer_urls
                .extend_from_slice(&member.record.target.peer_urls);
            marks.members.extend(member.id);
            marks.clusters.extend(
                member
                    .files
                    .log()
                    .and_then(|log| Some(ClusterId(log.identity?.cluster_id))),
            );
        }
        let mut items = other_data::items(member.name(), inventory, &marks);
        items.retain(|(item, _)| item.name() != member.data_name());
        items
    }

    pub(super) async fn compare_others(
        &self,
        member: &Member,
        inventory: &Inventory,
        kept: &Reference,
    ) -> Vec<Found> {
        let mut found = Vec::new();
        for (item, set) in self.other_items(member, inventory) {
            found.push(match (set, &member.workspace) {
                (Some(_), Some(workspace)) => {
                    self.compare_on_node(member, workspace, item, set, kept)
                        .await
                }
                _ => (item, None),
            });
        }
        found
    }

    /// Compares `set`, or else the member's current files. They are copied only if the node cannot run the inspector.
    pub(super) async fn compare_on_node(
        &self,
        member: &Member,
        workspace: &Workspace,
        mut item: Item,
        set: Option<&FileSet>,
        kept: &Reference,
    ) -> Found {
        let location = set.map_or(workspace.paths.location(), FileSet::location);
        let mut data = StoredData::new(&item.name(), Some(workspace.machine.clone()), location);
        item.reading = kept.compare(&data, Depth::All).await;
        if matches!(item.reading, Reading::Unreadable { .. })
            && matches!(workspace.can_inspect().await, Ok(false))
        {
            let mut copy = MemberFiles {
                directory: member.files.directory.with_extension("other"),
                ..MemberFiles::default()
            };
            copy.use_local_copy(set.cloned());
            if copy
                .check_copy(workspace, &ProgressBar::hidden())
                .await
                .is_ok()
                && copy.read_errors.is_empty()
            {
                // Local files are read once, so the next copy may take their place.
                data = copy.data(&item.name(), workspace, Part::Both);
                item.reading = kept.compare(&data, Depth::All).await;
            }
        }
        (item, Some(data))
    }

    /// Lists what `kept` lacks of each of `lost`, unless an earlier one contains it.
    async fn differences(&self, lost: Vec<StoredData>, kept: &StoredData) -> Vec<Difference> {
        let mut listed: Vec<(Reference, Difference)> = Vec::new();
        'lost: for data in lost {
            for (other, difference) in &listed {
                if difference.a.limits.is_empty()
                    && matches!(
                        other.compare(&data, Depth::All).await,
                        Reading::Compared {
                            containment: Containment::Contained,
                            ..
                        }
                    )
                {
                    continue 'lost;
                }
            }
            match data.difference(kept).await {
                Ok(found)
                    if found.is_empty()
                        || found.a.keys == 0 && found.is_partial()
                        || listed.iter().any(|(_, other)| other.has_keys_of(&found)) => {}
                Ok(found) => listed.push((
                    Reference {
                        data,
                        circumstances: Circumstances::default(),
                    },
                    found,
                )),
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
}
