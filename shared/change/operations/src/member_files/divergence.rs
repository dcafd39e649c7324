// SPDX-License-Identifier: Apache-2.0

//! Looks in a member's files for writes that the cluster lacks, before a replacement or removal sets the
//! files aside. The member may have run alone, been restored, or been dropped by `--force-new-cluster`.

use std::rc::Rc;

use diagnosis::view::ClusterView;
use engine::Context;
use engine::target::ResolvedTarget;
use etcd_files::{ChangeKind, EntryKind, WalHistory};
use member_manager::{DataPaths, MemberManager};
use model::{ListedMember, MemberId, Observation};
use recovery::{count_unreplicated_writes, logged_members};

use super::files::{CopyDirectory, MemberFiles, NodeCheck, read_history, to_listed_member};
use super::workspace::Workspace;
use crate::nodes::{self, ReachedNode};

/// A summary of the files of a member whose data may differ from the cluster's. The default means
/// that they were not read.
#[derive(Clone, Debug, Default)]
pub struct DivergedFileSummary {
    /// The members in its database or, if the database shows none, those in its WAL.
    pub members: Vec<ListedMember>,
    /// The members whose removal its database records.
    pub removed: Vec<MemberId>,
    /// Whether its WAL shows that its cluster never had a second member.
    pub is_alone_in_log: bool,
    pub revision: Option<i64>,
    /// 0 unless the database is sound.
    pub applied_index: u64,
    pub is_database_sound: bool,
    /// Whether the member seems to have been restored: its WAL does not reach back to an empty database.
    pub is_restored: bool,
    /// Whether HashKV results showed that the running cluster has all of the member's writes.
    pub is_contained_in_cluster: bool,
    /// Whether the member responded with revision 1, that of an empty database. The caller sets it.
    pub has_answered_empty: bool,
    /// The number of writes in its WAL. `None` if the WAL was not read or has lost entries.
    pub writes: Option<usize>,
}

/// Summarises the member's files on its node. Returns `None` if they cannot be checked there.
pub async fn read_file_summary(
    context: &Context,
    observation: &Observation,
    resolved: &ResolvedTarget,
    manager: Rc<dyn MemberManager>,
) -> Option<DivergedFileSummary> {
    let machine = nodes::open_request(context, observation, resolved).discovered_node();
    let machine = machine.and_then(|node| node.machine.ok());
    let mut files = MemberFiles::default();
    let workspace = open_workspace(&ReachedNode { manager, machine }).await?;
    if let NodeCheck::NeedsCopy { .. } = files.check_on_node(&workspace).await.ok()? {
        return None;
    }
    let (database, log) = (files.database(), files.log());
    let identity = database.and_then(|database| database.identity.as_ref());
    let database_members = identity.iter().flat_map(|identity| &identity.members);
    let database_members = Vec::from_iter(database_members.map(to_listed_member));
    let log_members = log.map_or_else(Vec::new, |log| logged_members(&log.history, log.ending));
    let replay = log.and_then(|log| log.replay.as_ref());
    let removed = identity.iter().flat_map(|it| &it.removed_members);
    Some(DivergedFileSummary {
        removed: removed.filter_map(|id| id.parse().ok()).collect(),
        is_alone_in_log: log_members.len() == 1,
        members: if database_members.is_empty() {
            log_members
        } else {
            database_members
        },
        revision: database.and_then(|database| database.revision),
        applied_index: identity
            .filter(|_| database.is_some_and(|it| it.is_sound))
            .and_then(|it| it.consistent_index)
            .unwrap_or(0),
        is_database_sound: database.is_some_and(|database| database.is_sound),
        is_restored: replay.is_some_and(|replay| !replay.has_full_history),
        is_contained_in_cluster: ClusterView::new(observation).has_writes_of(&resolved.target),
        has_answered_empty: false,
        writes: log.filter(|log| log.ending.has_all_entries()).map(|log| {
            log.history
                .entries()
                .filter(|(_, entry)| entry.kind == EntryKind::Write)
                .count()
        }),
    })
}

/// The result of comparing a member's WAL with those of the healthy voters.
#[derive(Clone, Copy, Debug, Default)]
pub struct LogComparison {
    /// The number of writes that only the member has.
    pub own_writes: usize,
    /// Whether a voter's WAL reaches back as far as the member's. etcd purges old segments.
    pub covers_log: bool,
    /// Whether the member's WAL and a voter's WAL both begin with the cluster's first entry.
    pub covers_history: bool,
    /// Whether any WAL that was read records the member's removal, forced or not.
    pub shows_removal: bool,
}

/// Counts the writes that only the member `id` has, because it ran alone or another member started with
/// `--force-new-cluster`. Returns `None` if its WAL could not be read.
pub async fn compare_logs(
    context: &Context,
    observation: &Observation,
    resolved: &ResolvedTarget,
    id: MemberId,
    applied_index: u64,
    manager: Rc<dyn MemberManager>,
) -> Option<LogComparison> {
    let copies =
        CopyDirectory::create(&context.options.snapshot_dir(), &context.lock_holder.token).ok()?;
    let machine = nodes::open_request(context, observation, resolved).discovered_node();
    let machine = machine.and_then(|node| node.machine.ok());
    let target_log = read_log(context, ReachedNode { manager, machine }, &copies).await?;
    let mut result = LogComparison {
        shows_removal: records_removal(&target_log, id),
        ..LogComparison::default()
    };
    let view = ClusterView::new(observation);
    // Read the WAL of every healthy voter. If one of them ran `--force-new-cluster`, its WAL may be the only
    // one that records the removal of `id`.
    for member in view
        .voters()
        .filter(|it| it.health.is_healthy() && it.id() != id)
    {
        let resolved = nodes::resolve_member(member);
        let request = nodes::open_request(context, observation, &resolved);
        if let Ok(Some(node)) = nodes::try_open(context, &request, /* may_use_pod */ false).await
            && let Some(log) = read_log(context, node, &copies).await
        {
            let count = count_unreplicated_writes(&target_log, applied_index, &log, id);
            result.own_writes = result.own_writes.max(count);
            result.shows_removal |= records_removal(&log, id);
            result.covers_log |= log.offset() <= target_log.offset();
            result.covers_history |= log.offset() == 0 && target_log.offset() == 0;
        }
    }
    Some(result)
}

fn records_removal(log: &WalHistory, id: MemberId) -> bool {
    let mut changes = log.member_changes().iter();
    changes.any(|it| {
        it.member_id == id.0 && matches!(it.kind, ChangeKind::Remove | ChangeKind::ForcedRemove)
    })
}

async fn read_log(
    context: &Context,
    node: ReachedNode,
    copies: &CopyDirectory,
) -> Option<WalHistory> {
    let workspace = open_workspace(&node).await?;
    read_history(context, &workspace, copies).await.ok()?
}

/// Opens the files only for reading, so the timestamp that would name a scratch directory is left empty.
async fn open_workspace(node: &ReachedNode) -> Option<Workspace> {
    let view = node.manager.observe().await.ok()?;
    // On RKE2 and k3s (`joins_itself`), the view has the parent of etcd's data directory.
    let nesting = if view.joins_itself { "/etcd" } else { "" };
    let paths = DataPaths {
        data_dir: view.data.data_dir + nesting,
        wal_dir: view.data.wal_dir,
        ..DataPaths::from_config(&view.settings, /* working_dir */ "/")
    };
    let container = node.manager.helper_container().await.ok()?;
    let is_container = container.is_some();
    let machine = container.or(node.machine.clone())?;
    Some(Workspace::new(machine, is_container, paths, ""))
}
