// SPDX-License-Identifier: Apache-2.0

//! Compares one member's files with the running cluster, before the member is started or its data is set aside.
//!
//! The cluster is represented by the files of a healthy voter. If no such node is reached, it is represented by
//! the run's snapshot, and until that exists only by its revision.

use std::rc::Rc;

use base::error::ShownError;
use cluster::data::{ServedData, StoredData};
use diagnosis::view::{ClusterView, MemberView, Responder, Target};
use diff_report::Difference;
use engine::Context;
use etcd_files::contents::{Beginning, Condition, Depth, Facts, Location, Outline};
use etcd_files::inventory::Fate;
use member_manager::MemberManager;
use member_manager::view::NodeView;
use model::releases;
use model::{EMPTY_REVISION, ListedMember};
use planner::Hazard;
use recovery::containment::{Circumstances, Containment, Judgement, Sign};
use recovery::gate::{Item, Reading};

use super::files::to_listed_member;
use super::other_data::{self, ClusterMarks};
use crate::nodes;

pub(crate) const CLUSTER: &str = "the running cluster";

pub(crate) struct Subject<'a> {
    pub context: &'a Context,
    pub view: ClusterView<'a>,
    pub target: &'a Target,
    pub node: &'a dyn MemberManager,
    pub node_view: &'a NodeView,
}

#[derive(Clone, Debug)]
pub(crate) struct DataComparison {
    pub judgement: Judgement,
    /// `None` if the member's files could not be read.
    pub facts: Option<Facts>,
    pub basis: Basis,
    files: Option<Rc<StoredData>>,
}

#[derive(Clone, Debug)]
pub(crate) enum Basis {
    /// With the raft term at the time. A voter cannot go back to older files without an election.
    Voter(Rc<StoredData>, Option<u64>),
    Snapshot(Rc<StoredData>),
    Revision,
}

impl DataComparison {
    pub fn new(judgement: Judgement, facts: Option<Facts>) -> Self {
        Self {
            judgement,
            facts,
            basis: Basis::Revision,
            files: None,
        }
    }

    pub fn reading(&self) -> Reading {
        Reading::of(&self.judgement, self.facts.as_ref())
    }

    /// Whether a recovery from this data would have to rebuild its database.
    pub fn needs_salvage(&self) -> bool {
        self.facts.as_ref().is_some_and(|facts| {
            facts.database == Condition::Damaged
                && !(facts.is_replay_exact && facts.log == Condition::Whole)
        })
    }

    /// Whether it has neither a database nor a log from which one could be built.
    pub fn lacks_base(&self) -> bool {
        self.facts
            .as_ref()
            .is_some_and(|facts| facts.database == Condition::Absent && !facts.is_replay_exact)
    }

    /// Ends the connections, and with them any helper containers.
    pub fn close(&mut self) {
        (self.files, self.basis) = (None, Basis::Revision);
    }
}

impl Subject<'_> {
    /// Keeps the `earlier` result if neither side has changed in a way that could affect it.
    pub async fn compare(&self, earlier: Option<DataComparison>) -> DataComparison {
        // Opening a node can take a second, so the first voter's is opened while the member's files are read.
        let open_first = async {
            self.files_of(
                self.voters().first().filter(|_| earlier.is_none())?,
                /* may_use_pod */ false,
            )
            .await
        };
        let (read, first_voter) = tokio::join!(self.read(earlier.as_ref()), Box::pin(open_first));
        let (files, mut outline) = match read {
            Ok(read) => read,
            Err(error) => {
                return earlier
                    .filter(|it| it.judgement.containment.needs_consent())
                    .unwrap_or_else(|| self.unread(&error));
            }
        };
        let end = |facts: &Facts| {
            (
                facts.database,
                facts.revision,
                facts.stored_records,
                facts.log,
                facts.last_index,
                facts.commit_index,
            )
        };
        if let Some(earlier) = earlier
            && earlier.facts.as_ref().map(end) == Some(end(&outline.facts))
            && match earlier.basis {
                Basis::Voter(_, term) => term == self.term(),
                Basis::Snapshot(_) => true,
                Basis::Revision => false,
            }
        {
            return earlier;
        }
        let (mut judgement, basis) = self.judge(&files, &mut outline, first_voter).await;
        let is_served = self.member().and_then(MemberView::revision)
            >= Some(outline.facts.revision)
            && outline.facts.last_write_index == 0;
        if matches!(judgement.containment, Containment::Unknown { .. })
            && is_served
            && self.view.has_writes_of(self.target)
        {
            judgement.containment = Containment::Contained;
        }
        // A misread file could hide a write, so only a difference counts.
        let versions = self.view.members.iter().map(|it| it.observed.version());
        let newest = versions
            .chain([self.node_view.etcd_version])
            .flatten()
            .max();
        if let Some(version) = newest.filter(|it| releases::UNKNOWN.contains(*it))
            && judgement.containment == Containment::Contained
        {
            let reason =
                format!("etcd {version} is newer than the plugins, which may misread its files");
            judgement.containment = Containment::Unknown { reason, sign: None };
        }
        if judgement.start_hazard.is_none() {
            judgement.start_hazard = discard_hazard(&judgement.discarded_keys);
        }
        DataComparison {
            judgement,
            facts: Some(outline.facts),
            basis,
            files: Some(Rc::new(files)),
        }
    }

    /// Compares all other data in and beside the data directory. `current` is the result for the member's own files.
    pub async fn compare_others(
        &self,
        current: Option<&DataComparison>,
    ) -> Result<Vec<(Item, Option<DataComparison>)>, ShownError> {
        let machine = match current.and_then(|it| it.files.as_ref()) {
            Some(files) => files.machine.clone(),
            None => self
                .node
                .stored_data(&self.target.name)
                .await?
                .and_then(|it| it.machine),
        };
        let Some(machine) = machine else {
            return Ok(Vec::new());
        };
        let mut scope = self.node_view.paths().scope();
        // A recovery has already searched the surroundings of a member that it joins.
        if self.context.is_nested() {
            scope.around.clear();
        }
        let mut inventory = other_data::take_inventory(&*machine, &scope).await?;
        // An ordinary member must not wait for its backups to be read. Copies with a log are always read.
        if current.is_some_and(|it| it.judgement.shares_history) {
            inventory
                .sets
                .retain(|it| it.fate == Fate::SetAside || !it.segments.is_empty());
            inventory.unread.retain(|it| it.fate == Fate::SetAside);
        }
        let listed = || self.view.observation.listed().map(|(entry, _)| entry);
        let marks = ClusterMarks {
            peer_urls: listed()
                .flat_map(|it| &it.peer_urls)
                .chain(&self.target.peer_urls)
                .cloned()
                .collect(),
            members: listed().map(|it| it.id).collect(),
            clusters: Vec::from_iter(self.view.observation.cluster_id),
        };
        let mut others = Vec::new();
        for (mut item, set) in other_data::items(&self.target.name, &inventory, &marks) {
            let mut compared = None;
            if let Some(set) = set {
                let files = StoredData::new(&item.name(), Some(machine.clone()), set.location());
                match files.outline(Depth::Recent).await {
                    Ok(mut outline) => {
                        let (judgement, basis) = self.judge(&files, &mut outline, None).await;
                        let comparison = DataComparison {
                            judgement,
                            facts: Some(outline.facts),
                            basis,
                            files: Some(Rc::new(files)),
                        };
                        item.reading = compared.insert(comparison).reading();
                    }
                    Err(error) => item.reading = other_data::unreadable(&error),
                }
            }
            others.push((item, compared));
        }
        Ok(others)
    }

    /// Names the keys in which the member (`a`) differs from the cluster (`b`).
    pub async fn difference(&self, comparison: &DataComparison) -> Option<Difference> {
        let files = comparison.files.as_ref()?;
        let difference = match &comparison.basis {
            Basis::Voter(kept, _) | Basis::Snapshot(kept) => files.difference(kept).await,
            Basis::Revision => {
                ServedData::new(CLUSTER, self.context.survivor_client().await.ok()?)
                    .difference(files)
                    .await
            }
        };
        difference
            .inspect_err(|error| {
                self.context.warn(&format!(
                    "the objects that differ could not be listed: {}",
                    error.message()
                ))
            })
            .ok()
    }

    async fn read(
        &self,
        earlier: Option<&DataComparison>,
    ) -> Result<(StoredData, Outline), ShownError> {
        if let Some(files) = earlier.and_then(|it| Some(it.files.as_ref()?.reopened()))
            && let Ok(outline) = files.outline(self.depth()).await
        {
            return Ok((files, outline));
        }
        let files = self
            .node
            .stored_data(&self.target.name)
            .await?
            .ok_or_else(|| ShownError::unknown("they are not on a volume"))?;
        let outline = files.outline(self.depth()).await?;
        Ok((files, outline))
    }

    /// If the hashes differ, any record can be the cause.
    fn depth(&self) -> Depth {
        if self
            .member()
            .is_some_and(|member| self.view.has_wrong_data(member.id()))
        {
            Depth::All
        } else {
            Depth::Recent
        }
    }

    fn unread(&self, error: &ShownError) -> DataComparison {
        let cause = error
            .causes()
            .last()
            .map_or(error.message(), String::as_str);
        let is_empty = self.member().and_then(MemberView::revision) == Some(EMPTY_REVISION);
        let sign = self.sign(None).filter(|_| !is_empty);
        DataComparison::new(
            Judgement::unread(format!("its files could not be read ({cause})"), sign),
            None,
        )
    }

    async fn judge(
        &self,
        files: &StoredData,
        outline: &mut Outline,
        mut first_voter: Option<StoredData>,
    ) -> (Judgement, Basis) {
        let is_copy = matches!(files.location, Location::Files { .. });
        let follows = !is_copy && self.member().is_some_and(|member| member.answers_as_listed);
        let mut circumstances = Circumstances {
            sign: self.sign(Some(&outline.facts)),
            kept_may_lag: follows && self.depth() == Depth::Recent,
            kept_is_backup: false,
            kept_may_be_damaged: false,
            two_are_a_quorum: self.view.quorum.voters == 3,
            is_list_checked: true,
        };
        // An ordinary replacement has its snapshot instead, and adds no container to a healthy pod.
        let may_use_pod = self.view.observation.stateful_set().is_some()
            && (circumstances.sign.is_some()
                || self.context.run().operation == engine::Kind::Restart);
        let mut result = None;
        for voter in self.voters() {
            let kept = match first_voter.take() {
                None => self.files_of(voter, may_use_pod).await,
                opened => opened,
            };
            if let Some(kept) = kept
                && let Ok(judgement) = files.judge(outline, &kept, circumstances).await
            {
                // Another voter's log may reach further back, or be the only one to record a forced start.
                let is_open = matches!(judgement.containment, Containment::Unknown { .. })
                    && !(judgement.shares_history && judgement.sign.is_none());
                circumstances.sign = judgement.sign;
                result = Some((judgement, Basis::Voter(Rc::new(kept), self.term())));
                if !is_open {
                    break;
                }
            }
        }
        if let Some(result) = result {
            return result;
        }
        // Without a quorum, the members that respond may be the ones that are behind.
        let revision = self
            .view
            .revision()
            .filter(|_| self.view.may_start_members());
        circumstances.kept_may_lag =
            follows || revision.is_none_or(|revision| outline.facts.revision <= revision);
        if let Some(path) = self.context.run().snapshot.filter(|path| path.is_file()) {
            let snapshot = StoredData::local(CLUSTER, &path);
            if let Ok(judgement) = files.judge(outline, &snapshot, circumstances).await {
                return (judgement, Basis::Snapshot(Rc::new(snapshot)));
            }
        }
        let kept = StoredData::at_revision(revision.unwrap_or(outline.facts.revision));
        let judgement = files.judge(outline, &kept, circumstances).await;
        (
            judgement.unwrap_or_else(|error| self.unread(&error).judgement),
            Basis::Revision,
        )
    }

    /// The other healthy voters. The leader comes first, because its log is never behind.
    fn voters(&self) -> Vec<&MemberView<'_>> {
        let own = self.member().and_then(MemberView::listed);
        let voters = self
            .view
            .voters()
            .filter(|voter| voter.health.is_healthy() && voter.listed() != own);
        let mut voters: Vec<_> = voters
            .filter(|voter| {
                voter.displaced_database().is_none() && !self.view.has_wrong_data(voter.id())
            })
            .collect();
        voters.sort_by_key(|voter| voter.leader() != Some(voter.id()));
        voters
    }

    async fn files_of(&self, voter: &MemberView<'_>, may_use_pod: bool) -> Option<StoredData> {
        nodes::files_of(self.context, &self.view, voter, may_use_pod).await
    }

    fn member(&self) -> Option<&MemberView<'_>> {
        self.view.member_of(self.target)
    }

    fn term(&self) -> Option<u64> {
        Some(self.voters().first()?.observed.header()?.raft_term)
    }

    /// The signs that only the running cluster shows.
    fn sign(&self, facts: Option<&Facts>) -> Option<Sign> {
        let (view, identity) = (&self.view, self.node_view.data.identity);
        let is_listed = |id| view.member(id).is_some();
        let stored = facts.map(stored_members).unwrap_or_default();
        let mut removed = facts
            .iter()
            .flat_map(|facts| &facts.identity.removed_members)
            .filter_map(|id| id.parse().ok());
        let has_other_id = identity
            .zip(view.answering_cluster())
            .is_some_and(|(stored, cluster)| stored.cluster != cluster);
        // The founder of a cluster gets the same ids again if it is wiped.
        let ran_alone = matches!(&stored[..], [only] if Some(only.id) == identity.map(|it| it.member))
            && view.listed().count() > 1;
        // A forced start removes every member but one, so two former peers that are still listed rule it out.
        let former_peers = if stored.is_empty() {
            view.quorum.voters
        } else {
            stored.iter().filter(|peer| is_listed(peer.id)).count()
        };
        let is_left_out = identity.is_some_and(|it| {
            !is_listed(it.member) && Some(it.member) != self.context.run().old_id
        }) && former_peers < 2;
        let hazard = self
            .member()
            .and_then(|member| view.start_safety(member).hazard());
        let signs = [
            (
                removed.any(is_listed) || hazard == Some(Hazard::Forced),
                Sign::Forced,
            ),
            (
                has_other_id || ran_alone || view.responder(self.target) == Responder::OtherCluster,
                Sign::OtherCluster,
            ),
            (hazard == Some(Hazard::NewLog), Sign::Restored),
            (hazard == Some(Hazard::Ahead), Sign::OlderCopy),
            (is_left_out, Sign::Unlisted),
        ];
        signs
            .into_iter()
            .find_map(|(applies, sign)| applies.then_some(sign))
    }
}

/// Why a member must not start if that would cut the writes to these keys from its log.
pub(crate) fn discard_hazard(keys: &[String]) -> Option<String> {
    let names = Difference::name_objects(keys)?;
    Some(format!(
        "a start would erase the last writes in its log, which the other members lack and which may have been acknowledged: {names}"
    ))
}

/// The member list in the database, or else in the log.
pub(crate) fn stored_members(facts: &Facts) -> Vec<ListedMember> {
    match &facts.identity.members[..] {
        [] => recovery::members_in_changes(
            &facts.member_changes,
            facts.beginning != Beginning::Unknown && facts.log == Condition::Whole,
        ),
        members => members.iter().map(to_listed_member).collect(),
    }
}
