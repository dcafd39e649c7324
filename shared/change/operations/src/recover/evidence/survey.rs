// SPDX-License-Identifier: Apache-2.0

//! Reads every member's files for a recovery. The facts from them form a `Survey`, from which `diagnosis`
//! derives the `Evidence`: which data can be restored (the *source*), and what that would lose.
//! A member's `workspace` is the access to the files on its node. It is `None` if they cannot be read.

use base::error::ShownError;
use diagnosis::view::{Target, has_quorum};
use engine::Failure;
use engine::journal::load_runs;
use etcd_files::{AlarmKind, Comparison, DatabaseSummary, Ending, Identity};
use futures_util::future::try_join_all;
use member_manager::view::RuntimeState;
use model::{ClusterId, ListSource, ListedMember, MemberId, ProcessState};
use recovery::{
    AppliedState, DatabaseFacts, Evidence, LogFacts, MemberFacts, Presence, Survey, Uncertainty,
};

use super::member::{Member, with_advertised_urls};
use crate::member_files::files::{MemberFiles, NodeCheck, state_if_sound, to_listed_member};
use crate::recover::Recovery;
use crate::recover::record::{MemberRecord, Record, RecoveredData, RestoreSettings};

impl Recovery {
    /// Reads the files of the observed members. Their member lists can name further members, so
    /// this repeats until none is new. Then it sets each member's id and role after the recovery.
    pub(crate) async fn read_members(&mut self) -> Result<(), Failure> {
        let mut unread_members = self.unread_observed_members();
        // Discard the `--salvage` plan of an earlier call, because the files may have changed since then.
        self.salvage = None;
        loop {
            let progress = self.context.progress("checking the members' files", None);
            self.add_members(unread_members.into_iter().map(new_record).collect())
                .await?;
            try_join_all(
                self.members
                    .iter_mut()
                    .map(|it| it.select_files(&self.record.choices)),
            )
            .await?;
            self.check_on_nodes().await?;
            drop(progress);
            self.check_local_space().await?;
            self.check_copies().await?;
            self.earlier_restore = self.restore_to_repeat();
            unread_members = self.survey().unknown_members();
            if unread_members.is_empty() {
                self.compare_remaining_records().await;
                // The salvaged member list may be the only one that can be read.
                self.plan_salvage().await?;
                unread_members = self.survey().unknown_members();
            }
            if unread_members.is_empty() {
                break;
            }
            // A stored member list can show a known member at an earlier address. Use the id as that entry's
            // name, so that `--destroyed NAME` can tell the two apart.
            for entry in &mut unread_members {
                if self.members.iter().any(|m| m.name() == entry.name) {
                    entry.name = entry.id.to_string();
                }
            }
        }
        self.record_shared_revisions();
        let candidates = self.survey().evidence().candidates;
        self.find_replacements(&candidates);
        for (member, candidate) in self.members.iter_mut().zip(candidates) {
            (member.id, member.record.role) = (candidate.id, candidate.role_after_recovery());
            if member.record.replacement.is_some() {
                member.record.role = recovery::Role::Voter;
            }
        }
        Ok(())
    }

    /// Returns the members that the observation shows, and that are not yet in `self.members`.
    fn unread_observed_members(&self) -> Vec<ListedMember> {
        let mut unread = self.observed_list();
        let cluster = self.context.view();
        // A restore or `--force-new-cluster` drops members from the list. That may have happened if the
        // cluster has a quorum although it needs a recovery, has differing data, or has a single voter.
        let may_have_dropped_members = has_quorum(&self.context.observation)
            || cluster.has_diverged()
            || cluster.quorum.voters == 1;
        if may_have_dropped_members {
            // Also read the data of the nodes that are configured for this cluster, but are not listed.
            let source = self.record.choices.source_parts().map(|it| it.0);
            unread.extend(cluster.unlisted_related_members(source));
        }
        unread.extend(self.members_being_replaced());
        for known in &self.members {
            unread.retain(|entry| !known.has_any_peer_url(&entry.peer_urls));
        }
        // Old etcd versions can leave a removed member's entry in the list, so two can share peer URLs.
        unread.sort_by(|a, b| a.peer_urls.cmp(&b.peer_urls));
        unread.dedup_by(|a, b| a.peer_urls == b.peer_urls);
        unread
    }

    /// Checks the files in place. Those that cannot be checked there are left to `check_copies`.
    async fn check_on_nodes(&mut self) -> Result<(), ShownError> {
        let context = &self.context;
        let members = self.members.iter_mut();
        try_join_all(members.map(async |member| {
            if let Some(workspace) = &member.workspace
                && !member.files.uses_local_copy
                && let NodeCheck::NeedsCopy { reason } = member.files.check_on_node(workspace).await?
            {
                context.note(&format!(
                    "The files of {} are copied to this machine, because they could not be checked on its node: {reason}.",
                    member.name()
                ));
            }
            Ok(())
        }))
        .await
        .map(drop)
    }

    /// Downloads and checks the files that were not checked on their nodes.
    async fn check_copies(&mut self) -> Result<(), ShownError> {
        if !self.members.iter().any(|m| m.files.uses_local_copy) {
            return Ok(());
        }
        let progress = self.context.progress("copying the members' files", Some(0));
        let members = self.members.iter_mut().filter(|m| m.files.uses_local_copy);
        let checks =
            members.filter_map(|m| Some(m.files.check_copy(m.workspace.as_ref()?, &progress)));
        try_join_all(checks).await.map(drop)
    }

    /// Returns the observed member list. If the members were restored separately, each lists only itself, so
    /// the list is built from their settings instead.
    fn observed_list(&self) -> Vec<ListedMember> {
        let configured_members = self.context.view().members_to_reunite();
        if !configured_members.is_empty() {
            return configured_members;
        }
        let listed = self.context.observation.listed();
        listed
            .map(|(entry, observed)| with_advertised_urls(entry, observed))
            .collect()
    }

    /// Refuses if this machine has no room for the pending file copies and the snapshots.
    async fn check_local_space(&self) -> Result<(), Failure> {
        let (mut copy_bytes, mut largest_file_bytes) = (0, 0);
        for member in &self.members {
            let files = &member.files;
            let awaits_copy = files.uses_local_copy && files.summary.is_none();
            let listing = match &member.workspace {
                Some(workspace) if awaits_copy => &files.list(workspace).await?,
                _ => &files.listing,
            };
            for size in listing.values().map(|file| file.metadata.size_bytes) {
                copy_bytes += if awaits_copy { size } else { 0 };
                largest_file_bytes = largest_file_bytes.max(size);
            }
        }
        // Allow for the recovered snapshot, its copy with the bumped revision, and with `--salvage` the
        // result of the replay. The largest file serves as the size estimate for each.
        let snapshots = if self.record.choices.salvage { 3 } else { 2 };
        let directory = &self.context.options.snapshot_dir();
        let needed = copy_bytes + snapshots * largest_file_bytes;
        crate::steps::check_space(directory, needed)
    }

    pub(crate) fn databases(&self) -> impl Iterator<Item = &DatabaseSummary> {
        self.members.iter().filter_map(|m| m.files.database())
    }

    pub(crate) fn evidence(&self) -> Result<Evidence, ShownError> {
        if let Some((name, _)) = self.record.choices.source_parts() {
            // Reject an unknown `--source` here, because `survey` ignores it.
            self.member_index(name)?;
        }
        let mut evidence = self.survey().evidence();
        evidence.is_from_other_cluster = self.record.choices.from_other_cluster;
        evidence.may_overwrite = self.record.choices.overwrite;
        let newer = self.members.iter().filter(|it| it.has_unknown_files());
        let newer = Vec::from_iter(newer.map(|it| it.name().to_owned()));
        if !newer.is_empty() {
            evidence.uncertainty = Some(Uncertainty::NewerRelease(newer));
        }
        evidence.v2_stores = self.members.iter().map(v2_store).collect();
        for (candidate, member) in evidence.candidates.iter_mut().zip(&self.members) {
            candidate.is_being_replaced = member.record.replacement.is_some();
            // A copy need not have what its member acknowledged last.
            if member.files.substitute.is_some() {
                evidence
                    .uncertainty
                    .get_or_insert(Uncertainty::HistoriesUnverified(vec![member.data_name()]));
            }
        }
        Ok(evidence)
    }

    /// The position of the member that `--source` names, if it has been found yet.
    pub(crate) fn requested_source(&self) -> Option<usize> {
        self.member_index(self.record.choices.source_parts()?.0)
            .ok()
    }

    pub(super) fn survey(&self) -> Survey<'_> {
        self.survey_for(self.requested_source())
    }

    /// Collects the facts about all members, with the member at index `requested` as the source.
    pub(crate) fn survey_for(&self, requested: Option<usize>) -> Survey<'_> {
        let members = self.members.iter().map(|m| self.member_facts(m, requested));
        let mut survey = Survey {
            members: members.collect(),
            snapshot: self.snapshot_summary.as_ref().and_then(database_facts),
            salvage: self.salvage_facts(),
            live_list: match self.context.observation.list_source {
                // A member without a quorum still serves its own copy of the member list. Use only that,
                // because a list from a configuration or from the cache may be wrong.
                ListSource::Serializable { .. } => self.observed_list(),
                _ => Vec::new(),
            },
            requested_source: requested,
            revision_before_stop: self.record.highest_revision,
            full_comparisons: self.full_comparisons(),
        };
        if let (Some(snapshot), Some(restore)) = (&mut survey.snapshot, &self.earlier_restore) {
            // A restore of one member writes one entry, and drops the old members.
            *snapshot = DatabaseFacts {
                state: AppliedState {
                    applied_index: 1,
                    revision: restore.revision,
                },
                is_sound: true,
                ..DatabaseFacts::default()
            };
        }
        if let Some(snapshot) = &mut survey.snapshot
            && self.record.choices.from_other_cluster
        {
            // Its members have no part in this cluster, and their addresses may belong to anyone by now.
            (snapshot.members, snapshot.removed, snapshot.corrupt) = Default::default();
        }
        let foreign = Vec::from_iter(
            (0..self.members.len()).filter(|at| self.has_foreign_database(&self.members[*at])),
        );
        if foreign.is_empty() || survey.evidence().needs_choice() {
            return survey;
        }
        // No log may be replayed on such a database. The gate compares it like any other file.
        for position in foreign {
            let member = &mut survey.members[position];
            member.can_start = false;
            member
                .problems
                .push("its database belongs to another cluster than the logs".to_owned());
            if requested != Some(position) {
                (member.database, member.recent_records) = (None, None);
            } else if let Some(log) = &mut member.log {
                (log.replayable_from, log.has_full_history) = (None, false);
            }
        }
        survey
    }

    fn has_foreign_database(&self, member: &Member) -> bool {
        member.files.database().is_some_and(|database| {
            state_if_sound(database).is_some_and(|state| state.applied_index > 0)
                && database
                    .identity
                    .as_ref()
                    .is_some_and(|it| !self.is_of_this_cluster(it))
        })
    }

    /// The recovery of this machine that created the cluster with `member` as its first member.
    pub(crate) fn recovery_that_restored(
        &self,
        member: &Member,
    ) -> Option<(RecoveredData, RestoreSettings)> {
        let cluster = ClusterId(member.files.log()?.identity?.cluster_id);
        let runs = load_runs(&self.context.options.runs_dir).ok()?;
        let record = runs
            .iter()
            .filter_map(|run| Record::load(&run.folder).ok())
            .find(|it| {
                it.new_cluster == Some(cluster) && it.members[it.first].target.name == member.name()
            })?;
        record.data.zip(record.restore)
    }

    fn restore_to_repeat(&self) -> Option<RestoreSettings> {
        let revision = self.snapshot_summary.as_ref()?.revision?;
        let (data, settings) =
            self.recovery_that_restored(&self.members[self.requested_source()?])?;
        (data.revision == revision && Some(data.snapshot) == self.record.choices.snapshot)
            .then_some(settings)
    }

    /// Describes one member for the survey. `source` is the position of the requested source.
    fn member_facts<'a>(&self, member: &'a Member, source: Option<usize>) -> MemberFacts<'a> {
        let files = &member.files;
        let node = member.node.as_ref().map(|node| &node.view);
        let has_flag = |flag| node.is_some_and(|node| node.settings.is_true(flag));
        let observed = member.find_in(&self.context.observation);
        let status = observed.and_then(|observed| observed.status.value());
        let listed = observed.and_then(|observed| observed.listed.as_ref());
        // The configured and the listed peer URLs can differ, so include both.
        let mut peer_urls = member.record.target.peer_urls.clone();
        peer_urls.extend(listed.iter().flat_map(|entry| entry.peer_urls.clone()));
        let is_running = match (node, &member.process) {
            (Some(node), _) => node.runtime == RuntimeState::Running,
            (None, Some(process)) => process.state == ProcessState::Running,
            (None, None) => false,
        };
        let mut problems = Vec::from_iter(member.unreachable_reason.clone());
        if member.workspace.is_some() {
            problems.extend(
                files
                    .substitute
                    .iter()
                    .map(|it| format!("{:?} is read in place of its current files", it.path)),
            );
            problems.extend(file_problems(files));
        }
        let forces_new_cluster = has_flag("force-new-cluster");
        if forces_new_cluster {
            let problem =
                "its next start would remove all other members, because of --force-new-cluster";
            problems.push(problem.to_owned());
        }
        let is_sound = files.summary.as_ref().is_some_and(|s| s.is_sound);
        // A database that etcd is writing to can look damaged, but the writes show that it works.
        let has_usable_files = is_sound || (files.database_was_changing && is_running);
        MemberFacts {
            name: member.name().to_owned(),
            peer_urls,
            addresses: member.addresses(),
            presence: match &member.workspace {
                Some(_) if is_running => Presence::Running,
                Some(_) => Presence::Down,
                None if self.is_destroyed(member) => Presence::Destroyed,
                None => Presence::Unreachable,
            },
            version: member.version,
            skips_fsync: has_flag("unsafe-no-fsync"),
            live: status.map(|status| AppliedState {
                applied_index: status.raft_applied_index,
                revision: status.header.revision,
            }),
            differs_from: self.members_differing_from(member),
            // Prefer the recorded value, because it cannot be computed once the members are stopped.
            shared_revision: (member.record.shared_revision)
                .or_else(|| self.revision_shared_with_source(member, source?)),
            has_files: files.summary.is_some(),
            log: log_facts(member),
            database: files.database().and_then(database_facts),
            recent_records: (files.summary.as_ref()).and_then(|it| it.recent_records.as_ref()),
            can_start: has_usable_files
                && files.substitute.is_none()
                && (is_running || !forces_new_cluster),
            problems,
        }
    }

    /// Whether a database or snapshot belongs to the cluster being recovered. A database has no cluster id,
    /// so it must list a member whose WAL was read, as current or removed. True if no WAL was read.
    pub(crate) fn is_of_this_cluster(&self, database: &Identity) -> bool {
        let current_ids = database.members.iter().map(|member| &member.id);
        let ids = Vec::from_iter(current_ids.chain(&database.removed_members));
        let owners = self.members.iter().filter_map(|m| m.files.log_owner());
        let mut owners = owners.peekable();
        owners.peek().is_none() || owners.any(|owner| ids.contains(&&owner.to_string()))
    }
}

fn v2_store(member: &Member) -> Comparison<u64> {
    let Some(summary) = &member.files.summary else {
        return Comparison::not_compared("no file was read");
    };
    match summary.v2_keys.compare_with_empty() {
        // These releases have no v2 API, and need not keep a raft snapshot.
        Comparison::NotCompared(_)
            if member.version.is_some_and(|it| it.minor_pair() >= (3, 6)) =>
        {
            Comparison::Agrees
        }
        result => result,
    }
}

fn new_record(entry: ListedMember) -> MemberRecord {
    MemberRecord {
        target: Target {
            name: entry.name,
            peer_urls: entry.peer_urls,
            client_urls: entry.client_urls,
        },
        ..MemberRecord::default()
    }
}

pub(crate) const NO_DATA: &str = "it has no data";

fn file_problems(files: &MemberFiles) -> Vec<String> {
    let mut problems = Vec::from_iter(
        files
            .read_errors
            .iter()
            .map(|(name, error)| format!("cannot read {name}: {error}")),
    );
    let Some(summary) = &files.summary else {
        problems.push(NO_DATA.to_owned());
        return problems;
    };
    if let Some(database) = files.database().filter(|database| !database.is_sound) {
        let kinds = database.fault_kinds.join(", ").replace('_', " ");
        problems.push(format!("its database is damaged ({kinds})"));
    }
    problems.extend_from_slice(&summary.problems);
    problems
}

/// Describes the member's WAL. Returns `None` without a WAL that names its member and cluster.
fn log_facts(member: &Member) -> Option<LogFacts<'_>> {
    let (files, log) = (&member.files, member.files.log()?);
    let replay = log.replay.as_ref();
    let replayable_from = member.replay_starts().first().map(|it| it.index);
    Some(LogFacts {
        owner: files.log_owner()?,
        cluster_id: ClusterId(log.identity?.cluster_id),
        history: &log.history,
        // An unreadable WAL file counts as lost entries (`Cut`), unless the ending is already worse.
        ending: match files.lacks_segment() {
            true => log.ending.max(Ending::Cut),
            false => log.ending,
        },
        replayable_from,
        has_full_history: replay.is_some_and(|replay| replay.has_full_history)
            && replayable_from == Some(0),
    })
}

/// Describes a database, even a damaged one. Returns `None` if its identity was not read.
fn database_facts(summary: &DatabaseSummary) -> Option<DatabaseFacts> {
    let identity = summary.identity.as_ref()?;
    let members = identity.members.iter().map(|member| ListedMember {
        // Prefer raft's configuration. In most 3.5 releases, a member's stored entry still marks it as a
        // learner after its promotion.
        is_learner: match &identity.conf_state {
            Some(state) => state.learners.contains(&member.id),
            None => member.is_learner,
        },
        ..to_listed_member(member)
    });
    let removed = identity.removed_members.iter();
    let alarms = identity.alarms.iter();
    let corrupt = alarms.filter(|alarm| alarm.alarm == AlarmKind::Corrupt);
    Some(DatabaseFacts {
        state: AppliedState {
            applied_index: identity.consistent_index.unwrap_or(0),
            revision: summary.revision.unwrap_or(0),
        },
        is_sound: summary.is_sound,
        members: members.collect(),
        removed: removed.filter_map(|id| id.parse().ok()).collect(),
        corrupt: corrupt.map(|alarm| MemberId(alarm.member_id)).collect(),
    })
}
