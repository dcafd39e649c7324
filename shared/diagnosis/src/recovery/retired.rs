// SPDX-License-Identifier: Apache-2.0

//! Nodes that were taken out of the cluster, although an older or restored database lists them.

use etcd_files::{BOOTSTRAP_TERM, ChangeKind};

use super::survey::{MemberFacts, Survey};
use crate::model::MemberId;

impl Survey<'_> {
    /// Whether a quorum removed the member of this node, and no other has taken its place there.
    pub(super) fn is_retired(&self, node: &MemberFacts<'_>) -> bool {
        let logs = self.members.iter().filter_map(MemberFacts::history);
        let changes = logs.clone().flat_map(|log| log.member_changes());
        let added = Vec::from_iter(changes.filter(|change| node.is_at(&change.peer_urls)));
        let databases = self.members.iter().filter_map(MemberFacts::sound_database);
        let listed = databases.flat_map(|database| &database.members);
        let ids = listed
            .filter(|entry| node.is_at(&entry.peer_urls))
            .map(|entry| entry.id)
            .chain(added.iter().map(|change| MemberId(change.member_id)))
            .chain(node.owner());
        let (removed, others): (Vec<_>, Vec<_>) = ids.partition(|id| self.was_removed(*id));
        // A restore with an outdated `--initial-cluster` lists the node again, under a new id.
        let is_only_configured = |id: &MemberId| {
            node.owner() != Some(*id)
                && logs.clone().all(|log| log.first_start(id.0).is_none())
                && added
                    .iter()
                    .any(|it| it.member_id == id.0 && it.position.term == BOOTSTRAP_TERM)
        };
        !removed.is_empty() && others.iter().all(is_only_configured)
    }

    /// A database alone does not show whether a quorum or a forced start removed a member.
    fn was_removed(&self, id: MemberId) -> bool {
        self.members.iter().any(|witness| {
            let Some(log) = witness.log else {
                return false;
            };
            let find = |kind: ChangeKind| {
                let mut changes = log.history.member_changes().iter();
                changes.find(|change| change.kind == kind && change.member_id == id.0)
            };
            let is_stored = witness
                .sound_database()
                .is_some_and(|db| db.removed.contains(&id));
            find(ChangeKind::Remove)
                .is_some_and(|it| it.position.index <= log.history.commit().index)
                || is_stored
                    && log.ending.is_whole()
                    && witness.has_log_of_database()
                    && find(ChangeKind::ForcedRemove).is_none()
        })
    }
}
