// SPDX-License-Identifier: Apache-2.0

//! Reads the raft state with which a stopped member would start, and compares it with the leader's log.

use machine::queries::{FindEntry, ReadLoggedMembers, ReadRaftState};
use std::io::ErrorKind;

use etcd_files::{
    BOOTSTRAP_TERM, DatabaseState, EntryId, WalTail, parse_segment_name, read_database_state,
};
use machine::Machine;
use model::{
    EtcdConfig, ListedMember, LogContent, MemberId, ProcessObservation, StorageFacts,
    StoredRaftState,
};

use crate::access::nodes::DiscoveredNodes;

/// Returns `None` if the write-ahead log cannot be read.
pub(super) async fn read(machine: &dyn Machine, storage: &StorageFacts) -> Option<StoredRaftState> {
    let wal_dir = &wal_dir(storage);
    let names = match machine.list(wal_dir).await {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        names => names.ok()?,
    };
    let mut segments = names.iter().rev();
    let newest = segments.find_map(|name| Some((name, parse_segment_name(name)?)));
    let Some((name, (sequence, _))) = newest else {
        return Some(StoredRaftState::default());
    };
    let segment = format!("{wal_dir}/{name}");
    let path = format!("{}/member/snap/db", storage.data_dir);
    let (tail, database) = {
        let query = ReadRaftState {
            segment: (&segment).into(),
            database: (&path).into(),
        };
        if !machine.is_local()
            && let Ok(states) = machine.ask(query).await
        {
            states
        } else {
            // Without the inspector, a few blocks of the files are fetched.
            let segment_bytes = machine.metadata(&segment).await.ok()?.size_bytes;
            let read_segment = |offset, bytes| read_range(machine, &segment, offset, bytes);
            let read_database = |offset, bytes| read_range(machine, &path, offset, bytes);
            let database = read_database_state(read_database).await;
            let tail = WalTail::read(segment_bytes, read_segment).await;
            (tail.map(|it| it.settled(database.as_ref())), database)
        }
    };
    let tail: WalTail = tail?;
    let is_database_missing = database.is_none()
        && matches!(machine.metadata(&path).await, Err(error) if error.kind() == ErrorKind::NotFound);
    // If a forced start was interrupted, its removals are only in the log.
    let mut removed_members = Vec::from_iter(tail.removed_members.iter().copied().map(MemberId));
    let (mut members, mut database_bytes, mut has_nospace_alarm) = (Vec::new(), None, false);
    if let Some(DatabaseState::Readable {
        members: stored,
        removed_members: ids,
        bytes,
        has_nospace_alarm: alarm,
        ..
    }) = &database
    {
        (database_bytes, has_nospace_alarm) = (Some(*bytes), *alarm);
        members.extend(
            stored
                .iter()
                .cloned()
                .filter_map(listed_member)
                .filter(|it| !removed_members.contains(&it.id)),
        );
        removed_members.extend(ids.iter().filter_map(|id| id.parse::<MemberId>().ok()));
    }
    let last_committed = tail.last_committed();
    let is_new = sequence == 0 && tail.is_whole_segment && tail.entry_term <= BOOTSTRAP_TERM;
    Some(StoredRaftState {
        log: if is_new {
            LogContent::New
        } else {
            LogContent::Used
        },
        commit_index: tail.commit_index,
        entry_term: tail.entry_term,
        members,
        removed_members,
        is_database_read: matches!(database, Some(DatabaseState::Readable { .. })),
        is_database_damaged: database == Some(DatabaseState::Damaged),
        is_database_missing,
        log_reaches_database: tail.reaches_database,
        database_bytes,
        has_nospace_alarm,
        last_committed,
        is_in_leader_log: None,
        confirmed_by: None,
    })
}

/// Takes the member list from the log if the database is unreadable. The settings of the first nodes of
/// kubeadm, RKE2 and k3s omit those that joined later, which may have a quorum.
pub(super) async fn add_logged_members(
    machine: &dyn Machine,
    config: &EtcdConfig,
    storage: &mut StorageFacts,
) -> Option<()> {
    let snap_dir = format!("{}/member/snap", storage.data_dir);
    let wal_dir = wal_dir(storage);
    let raft = storage.raft.as_mut()?;
    // Reading the whole log is slow, and any quorum of up to five members includes one of three.
    let configured =
        diagnosis::rules::parse_initial_cluster(config.get("initial-cluster").unwrap_or_default());
    if raft.is_database_read || raft.log != LogContent::Used || configured.len() >= 3 {
        return None;
    }
    let members = machine
        .ask(ReadLoggedMembers {
            snap_dir: snap_dir.into(),
            wal_dir: wal_dir.into(),
        })
        .await
        .ok()?;
    raft.members = members?.into_iter().filter_map(listed_member).collect();

    Some(())
}

fn wal_dir(storage: &StorageFacts) -> String {
    let default = || format!("{}/member/wal", storage.data_dir);
    storage.wal_dir.clone().unwrap_or_else(default)
}

pub(crate) fn listed_member(member: etcd_files::Member) -> Option<ListedMember> {
    Some(ListedMember {
        id: member.id.parse().ok()?,
        name: member.name,
        peer_urls: member.peer_urls,
        client_urls: member.client_urls,
        is_learner: member.is_learner,
    })
}

/// Whether the leader's write-ahead log has `entry`. Returns `None` if that part was purged or cannot be read.
pub async fn leader_has_entry(
    nodes: &DiscoveredNodes,
    leader: &ProcessObservation,
    entry: EntryId,
) -> Option<bool> {
    let machine = nodes.machine(&leader.seen_on)?;
    let installation = nodes.installation(&leader.seen_on);
    // The inspector is uploaded meanwhile.
    let (definition, _) = tokio::join!(
        super::read_definition(&machine, installation.as_ref(), leader),
        machine.upload_inspector()
    );
    let wal_dir = definition?.data_on_node().ok()?.log();
    let names = machine.list(&wal_dir).await.ok()?;
    let name = names.iter().rfind(|name| {
        parse_segment_name(name).is_some_and(|(_, first_index)| first_index <= entry.index)
    })?;
    let segment = format!("{wal_dir}/{name}");
    let query = FindEntry {
        segment: (&segment).into(),
        entry,
    };
    if !machine.is_local()
        && let Ok(found) = machine.ask(query).await
    {
        return found;
    }
    let segment_bytes = machine.metadata(&segment).await.ok()?.size_bytes;
    let read = |offset, bytes| read_range(&*machine, &segment, offset, bytes);
    entry.is_in_segment(segment_bytes, read).await
}

async fn read_range(machine: &dyn Machine, path: &str, offset: u64, bytes: u64) -> Option<Vec<u8>> {
    machine.read_range(path, offset, bytes).await.ok()
}
