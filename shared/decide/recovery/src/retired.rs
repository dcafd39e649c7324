// SPDX-License-Identifier: Apache-2.0

//! Finds the nodes that a recovery must not join again, because a quorum removed their members. An older or
//! restored database can still list them.

use std::collections::BTreeSet;

use etcd_files::{BOOTSTRAP_TERM, ChangeKind};
use model::MemberId;

use super::assess::changes;
use super::survey::{DatabaseFacts, MemberFacts, Survey};

impl Survey<'_> {
    /// Whether a quorum removed the member of this node, and no other has taken its place there.
    pub(super) fn is_retired(&self, node: &MemberFacts<'_>) -> bool {
        let logs = self.members.iter().filter_map(MemberFacts::wal);
        let changes = logs.clone().flat_map(|log| log.member_changes());
        let changes_at_node =
            Vec::from_iter(changes.filter(|change| node.has_any_peer_url(&change.peer_urls)));
        let listed = self.sound_databases().flat_map(|db| &db.members);
        let logged_ids = changes_at_node.iter().map(|it| MemberId(it.member_id));
        // Collect every id that a database or a log has ever given to this node.
        let ids = listed
            .filter(|entry| node.has_any_peer_url(&entry.peer_urls))
            .map(|entry| entry.id)
            .chain(logged_ids)
            .chain(node.wal_member_id());
        // A log or the databases must show that a quorum, not a forced start, removed the id.
        let (removed_ids, other_ids): (Vec<_>, Vec<_>) = ids.partition(|id| {
            self.logs_show_committed_removal(*id) || self.databases_show_removal_by_quorum(*id)
        });
        // An id that comes only from `--initial-cluster` is no successor. A restore with an outdated list
        // creates one. So does a start with empty data, which has joined nothing until it hears from a
        // leader.
        let last_term = node.wal().map(|log| log.end().term);
        let has_any_write = node.has_writes_outside(None);
        let is_blank = !has_any_write && last_term == Some(BOOTSTRAP_TERM);
        let is_only_configured = |id: &MemberId| {
            let has_data = !is_blank && node.wal_member_id() == Some(*id);
            let has_started = logs.clone().any(|log| log.first_start_term(id.0).is_some());
            let is_in_initial_cluster = changes_at_node
                .iter()
                .any(|it| it.member_id == id.0 && it.position.term == BOOTSTRAP_TERM);
            is_in_initial_cluster && !has_data && !has_started
        };
        !removed_ids.is_empty() && other_ids.iter().all(is_only_configured)
    }

    fn logs_show_committed_removal(&self, id: MemberId) -> bool {
        let mut logs = self.members.iter().filter_map(MemberFacts::wal);
        logs.any(|log| {
            log.member_changes().iter().any(|change| {
                (change.kind, change.member_id) == (ChangeKind::Remove, id.0)
                    && change.position.index <= log.commit().index
            })
        })
    }

    fn databases_show_removal_by_quorum(&self, id: MemberId) -> bool {
        let has_forced_out = |member: &MemberFacts<'_>| {
            changes(member).any(|it| (it.kind, it.member_id) == (ChangeKind::ForcedRemove, id.0))
        };
        let unforced = self.members.iter().filter(|it| !has_forced_out(it));
        let databases = unforced.filter_map(MemberFacts::sound_database);
        let mut after_removal = databases.filter(|db| db.removed.contains(&id));
        // A database also records removals by `--force-new-cluster`, which leaves only one member. If
        // several of the earlier members remain, a quorum made the removal, or else etcd stored only
        // some of the forced ones.
        after_removal.any(|later| {
            self.sound_databases().any(|earlier| {
                let remaining = earlier.members.iter().filter(|it| lists(later, it.id));
                lists(earlier, id) && remaining.count() > 1
            })
        }) && !self.majority_lacks_removal(id)
    }

    /// Whether most voters of a member list that includes `id` have stored no later change of that list.
    /// A quorum could not have changed it without one of them.
    fn majority_lacks_removal(&self, id: MemberId) -> bool {
        let mut before_removal = self.sound_databases().filter(|db| lists(db, id));
        before_removal.any(|earlier| {
            let voters = earlier.members.iter().filter(|it| !it.is_learner);
            let unchanged = voters.clone().filter(|voter| {
                let mut members = self.members.iter();
                members.any(|it| it.wal_member_id() == Some(voter.id) && it.still_has_list(earlier))
            });
            2 * unchanged.count() > voters.count()
        })
    }
}

impl MemberFacts<'_> {
    /// Whether its files end with the member list of `other`. A restored or empty member may have lost a
    /// later change, so it does not count.
    fn still_has_list(&self, other: &DatabaseFacts) -> bool {
        let (Some(log), Some(own)) = (self.log, self.sound_database()) else {
            return false;
        };
        let ids = |db: &DatabaseFacts| BTreeSet::from_iter(db.members.iter().map(|it| it.id));
        log.ending.has_all_entries()
            && log.history.began_with_restore() != Some(true)
            && self.has_writes_outside(None)
            && ids(own) == ids(other)
            && changes(self).all(|it| it.position.index <= own.state.applied_index)
    }
}

fn lists(database: &DatabaseFacts, id: MemberId) -> bool {
    database.members.iter().any(|it| it.id == id)
}
