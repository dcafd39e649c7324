// SPDX-License-Identifier: Apache-2.0

//! Compares the files of members that may have been restored separately, each as a cluster of its own.
//! `assess` uses this to tell whether those clusters belong together, and whether their data differs. A
//! *sound* database is an undamaged one. Each `usize` is an index in `Survey::members`.

use etcd_files::EntryKind;

use super::assess::changes;
use super::candidate::{Candidate, Lineage};
use super::lineage::have_conflicting_revisions;
use super::logged::logged_members;
use super::survey::{MemberFacts, Survey};
use crate::view::list_matches_nodes;

impl Survey<'_> {
    /// The members whose databases list only themselves. Empty unless there are at least two, and no
    /// database lists more than one member.
    pub(super) fn separately_restored(&self) -> Vec<usize> {
        let list_size =
            |member: &MemberFacts<'_>| member.database.as_ref().map(|db| db.members.len());
        let alone = self.member_indexes_where(|_, member| {
            let mut entries = member.database.iter().flat_map(|db| &db.members);
            list_size(member) == Some(1)
                && entries.all(|entry| Some(entry.id) == member.wal_member_id())
        });
        match alone.len() > 1 && self.members.iter().all(|it| list_size(it) <= Some(1)) {
            true => alone,
            false => Vec::new(),
        }
    }

    /// Whether all cluster ids in the WALs stem from these nodes. Each id needs a member whose
    /// files name another reached node, or list only that member's own node.
    pub(super) fn are_clusters_related(&self) -> bool {
        let related = self.member_indexes_where(|index, member| {
            let others = self
                .member_indexes_where(|other, facts| other != index && facts.presence.is_reached());
            let other_nodes_urls: Vec<_> = others
                .iter()
                .flat_map(|index| self.members[*index].peer_urls.clone())
                .collect();
            let stored_list = member.database.as_ref().map(|database| &database.members);
            let logged_list = member
                .log
                .map(|log| logged_members(log.history, log.ending));
            let list = stored_list
                .filter(|list| !list.is_empty())
                .or(logged_list.as_ref());
            let mut logged_urls = changes(member).flat_map(|change| &change.peer_urls);
            list.is_some_and(|list| list_matches_nodes(list, &member.peer_urls, &other_nodes_urls))
                || logged_urls.any(|url| other_nodes_urls.contains(url))
        });
        let cluster = |member: &MemberFacts<'_>| member.log.map(|log| log.cluster_id);
        let mut ids = self.members.iter().filter_map(cluster);
        let related_ids =
            Vec::from_iter(related.iter().map(|index| cluster(&self.members[*index])));
        ids.all(|id| related_ids.contains(&Some(id)))
    }

    /// Whether both databases are sound, but their revisions conflict or their live data differed.
    pub(super) fn databases_differ(&self, a: usize, b: usize) -> bool {
        let databases = self.members[a]
            .sound_database()
            .zip(self.members[b].sound_database());
        databases.is_some_and(|(one, other)| {
            have_conflicting_revisions(one.state, other.state)
                || self.members[a].differs_from.contains(&b)
        })
    }

    /// Whether members of one history, whose databases show no fault, answered with different data.
    pub(super) fn have_reported_different_data(&self, candidates: &[Candidate]) -> bool {
        let trusted = self.member_indexes_where(|index, _| {
            candidates[index].history == Lineage::Same && candidates[index].database.is_some()
        });
        let mut differing_members = trusted
            .iter()
            .flat_map(|index| &self.members[*index].differs_from);
        differing_members.any(|other| trusted.contains(other))
    }

    /// Whether a member was restored to the same revision as `source`, and has accepted no write since.
    pub(super) fn is_unchanged_copy(&self, member: usize, source: usize) -> bool {
        let (member, source) = (&self.members[member], &self.members[source]);
        let state = member.since_restore().zip(source.since_restore());
        // A write raises the revision by at most one, so the source was restored to at least
        // `source_revision - source_writes`.
        state.is_some_and(|((writes, revision), (source_writes, source_revision))| {
            writes == 0 && revision == source_revision - source_writes
        })
    }
}

impl MemberFacts<'_> {
    /// Whether hashes show that the `--source` member has every write that this one has applied.
    pub(super) fn has_only_shared_writes(&self) -> bool {
        self.shared_revision.is_some_and(|shared| {
            self.sound_database().is_some() && self.estimated_revision() <= shared.unsigned_abs()
        })
    }

    /// Returns the number of writes since the member's restore, and its revision. A restore starts
    /// the WAL at index 1, so this is `None` without all entries from there, or a sound database.
    fn since_restore(&self) -> Option<(i64, i64)> {
        let log = self
            .log
            .filter(|log| log.ending.has_all_entries() && log.history.offset() <= 1)?;
        let entries = log.history.entries();
        let writes = entries.filter(|(_, entry)| entry.kind == EntryKind::Write);
        let revision = self.sound_database()?.state.revision;
        Some((writes.count().try_into().ok()?, revision))
    }
}
