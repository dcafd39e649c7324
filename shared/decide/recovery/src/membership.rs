// SPDX-License-Identifier: Apache-2.0

//! Reconstructs the member list from the members' files, so that a recovery can count quorums and find the
//! machines that may still run the old cluster. An *entry* is an item of that list, and a database is *sound*
//! if it is undamaged.

use etcd_files::{BOOTSTRAP_TERM, ChangeKind, Ending, MemberChange, WalHistory};
use model::{ListedMember, MemberId};

use super::REVISION_BUMP;
use super::candidate::Lineage;
use super::lineage::Lineages;
use super::survey::{DatabaseFacts, MemberFacts, Survey};

/// The member list of the reference history, which is the one that the recovery follows. A history
/// is one uninterrupted raft log. A `Lineage` says whether a member's files belong to this one.
pub(super) struct Membership<'s> {
    survey: &'s Survey<'s>,
    /// The sound database that provided the list. One that matches a WAL of this history is preferred.
    pub database: Option<&'s DatabaseFacts>,
    /// Everyone who may be a member, oldest first. A surplus entry only makes the checks stricter.
    entries: Vec<ListedMember>,
    /// The members that a quorum removed.
    removed: Vec<MemberId>,
    /// Whether the list is final. That requires that no membership change is in progress, and that the list
    /// comes from a sound database whose member has a WAL of this history that reaches its applied index.
    pub is_settled: bool,
    /// The WALs of that history.
    logs: Vec<&'s WalHistory>,
    /// The members listed by a snapshot file, a salvaged database or this cluster's other histories.
    listed_elsewhere: Vec<&'s ListedMember>,
}

impl Survey<'_> {
    /// The members that the files name, but whose nodes have not been looked for yet.
    pub fn unknown_members(&self) -> Vec<ListedMember> {
        let membership = Membership::new(self, &self.lineages());
        let others = membership.listed_elsewhere.iter().copied();
        let mut unknown: Vec<ListedMember> = Vec::new();
        for entry in membership.entries.iter().chain(others) {
            let is_known = self.members.iter().any(|member| {
                member.wal_member_id() == Some(entry.id)
                    || member.has_any_peer_url(&entry.peer_urls)
                    || entry.peer_urls.is_empty() && member.name == entry.name
            });
            let mut earlier = unknown.iter().flat_map(|other| &other.peer_urls);
            if !is_known && !earlier.any(|url| entry.peer_urls.contains(url)) {
                unknown.push(entry.clone());
            }
        }
        unknown.sort_by(|a, b| a.peer_urls.cmp(&b.peer_urls));
        unknown
    }
}

impl<'s> Membership<'s> {
    /// Takes the list from the best database, or else a running member, and applies logged changes.
    pub(super) fn new(survey: &'s Survey<'s>, lineages: &Lineages) -> Self {
        let members = survey.members.iter().zip(&lineages.by_member);
        let possibly_same_history = members.filter(|(_, lineage)| **lineage != Lineage::Different);
        let best_database = possibly_same_history
            .clone()
            .filter_map(|(member, &lineage)| {
                let matches_wal = lineage == Lineage::Same && member.wal_reaches_database();
                Some((matches_wal, member.database.as_ref()?))
            })
            .filter(|(_, database)| !database.members.is_empty())
            .max_by_key(|(matches_wal, db)| (db.is_sound, *matches_wal, db.state.applied_index));
        let database = best_database.map(|(_, db)| db).filter(|db| db.is_sound);
        let logs: Vec<_> = possibly_same_history
            .filter(|(_, lineage)| **lineage == Lineage::Same)
            .filter_map(|(member, _)| member.wal())
            .collect();
        let listed = best_database.map_or(&survey.live_list, |(_, db)| &db.members);
        let mut membership = Self {
            survey,
            database,
            entries: listed.clone(),
            removed: database.map_or_else(Vec::new, |db| db.removed.clone()),
            is_settled: best_database.is_some_and(|(matches_wal, db)| matches_wal && db.is_sound),
            logs,
            listed_elsewhere: Vec::new(),
        };
        membership.apply_changes();
        membership.listed_elsewhere = membership.entries_listed_elsewhere(lineages);
        membership
    }

    fn entries_listed_elsewhere(&self, lineages: &Lineages) -> Vec<&'s ListedMember> {
        let survey = self.survey;
        let cluster_of = |member: &MemberFacts<'_>| member.log.map(|log| log.cluster_id);
        let cluster = lineages
            .reference
            .and_then(|member| cluster_of(&survey.members[member]));
        // Clusters are related if all were created for these nodes. A cluster on other nodes is left out.
        let are_related = survey.are_clusters_related();
        let is_this_cluster = |id| are_related || Some(id) == cluster;
        std::iter::zip(&survey.members, &lineages.by_member)
            .filter(|(_, lineage)| **lineage == Lineage::Different)
            .filter(|(member, _)| cluster_of(member).is_none_or(is_this_cluster))
            .filter_map(|(member, _)| member.sound_database())
            .chain(&survey.snapshot)
            .flat_map(|database| &database.members)
            .chain(survey.salvage.iter().flat_map(|salvage| &salvage.members))
            .filter(|entry| !self.removed.contains(&entry.id))
            .collect()
    }

    fn changes(&self) -> Vec<&'s MemberChange> {
        let logs = self.logs.iter().copied();
        let mut changes: Vec<_> = logs.flat_map(WalHistory::member_changes).collect();
        changes.sort_by_key(|change| (change.position.index, change.position.term));
        changes
    }

    /// Whether the database has yet to apply `change`. Without a database, every change is pending.
    fn is_pending(&self, change: &MemberChange) -> bool {
        self.database
            .is_none_or(|db| change.position.index > db.state.applied_index)
    }

    /// Updates the database's member list with the changes in the WALs, and clears `is_settled` if
    /// one may be unfinished.
    fn apply_changes(&mut self) {
        let changes = self.changes();
        let commit = self.logs.iter().map(|log| log.commit().index).max();
        let is_committed = |change: &MemberChange| Some(change.position.index) <= commit;
        let removals = changes.iter().filter(|it| it.kind == ChangeKind::Remove);
        let committed_removals = Vec::from_iter(removals.filter(|it| is_committed(it)));
        for change in &changes {
            let id = MemberId(change.member_id);
            let is_pending = self.is_pending(change);
            let entry = self.entries.iter_mut().find(|entry| entry.id == id);
            match (change.kind, entry) {
                // Apply every committed change of peer URLs, even an old one, because etcd 3.5.1 to 3.5.19
                // never store such a change in the database.
                (ChangeKind::Update, Some(entry)) if is_committed(change) => {
                    entry.peer_urls.clone_from(&change.peer_urls);
                }
                // The database's removed ids include those that `--force-new-cluster` dropped. No quorum agreed
                // to that, so they do not belong in `removed`.
                (ChangeKind::ForcedRemove, _) => self.removed.retain(|removed| *removed != id),
                (ChangeKind::AddVoter | ChangeKind::AddLearner, None)
                    if is_pending && !self.removed.contains(&id) =>
                {
                    if committed_removals.iter().any(|it| it.member_id == id.0) {
                        self.removed.push(id);
                    } else {
                        self.entries.push(ListedMember {
                            id,
                            name: id.to_string(),
                            peer_urls: change.peer_urls.clone(),
                            is_learner: change.kind == ChangeKind::AddLearner,
                            ..ListedMember::default()
                        });
                    }
                }
                // Adding a member that is already listed promotes a learner.
                (ChangeKind::AddVoter, Some(entry)) if is_pending => entry.is_learner = false,
                // A pending removal keeps its entry, which only makes the checks stricter.
                _ => {}
            }
            // A finished change leaves no doubt about who forms a quorum.
            let is_applied = !self.is_pending(change);
            self.is_settled &= match change.kind {
                ChangeKind::Update => true,
                ChangeKind::AddLearner => is_applied,
                // The second voter joined a sole voter, which is in every quorum before and after the change.
                ChangeKind::AddVoter if self.entries.len() <= 2 => {
                    is_applied || self.joined_sole_member(MemberId(change.member_id))
                }
                // Until a later raft index is committed, a quorum of the previous voters can still elect a leader.
                _ => is_applied && commit.is_some_and(|commit| commit > change.position.index),
            };
        }
    }

    /// Whether a change of voters may have left a committed write on only half of an even number of voters.
    /// The previous voters keep committing until the leader applies the change, and only a later change shows
    /// when it did. For example, after D joins A, B and C, the old quorum A and B can commit a write that C
    /// and D both lack, although every new quorum includes C or D.
    pub(super) fn half_of_voters_may_lack_a_write(&self) -> bool {
        let voters = self.entries.iter().filter(|entry| !entry.is_learner);
        let voters_changed = self.changes().last().is_some_and(|change| {
            change.position.term != BOOTSTRAP_TERM
                && match change.kind {
                    ChangeKind::AddVoter => !self.joined_sole_member(MemberId(change.member_id)),
                    kind => kind == ChangeKind::Remove,
                }
        });
        voters_changed && voters.count().is_multiple_of(2)
    }

    /// Whether `added` joined a cluster of one member, and that member has a WAL of this history with a clean
    /// end. That member is part of every quorum, before and after the change.
    fn joined_sole_member(&self, added: MemberId) -> bool {
        let others = Vec::from_iter(self.entries.iter().filter(|entry| entry.id != added));
        let [sole_member] = others[..] else {
            return false;
        };
        let log = self
            .member_with_wal_of(sole_member)
            .and_then(|member| member.log);
        log.filter(|log| log.ending == Ending::Clean)
            .is_some_and(|log| self.logs.iter().any(|it| std::ptr::eq(*it, log.history)))
    }

    /// Finds a member's entry by the id in its WAL, which survives a move, or else by address.
    pub(super) fn entry_of(&self, member: &MemberFacts<'_>) -> Option<&ListedMember> {
        // Search newest first, because a replaced member and its successor can share an address.
        let mut entries = self.entries.iter().rev();
        entries.find(|entry| match self.member_with_wal_of(entry) {
            Some(_) => member.wal_member_id() == Some(entry.id) && !self.has_copy_of_peer(member),
            None if entry.peer_urls.is_empty() => member.name == entry.name,
            None => member.has_any_peer_url(&entry.peer_urls),
        })
    }

    /// Whether any sound database, of any history, lists `member` as a voter that no quorum removed.
    pub(super) fn is_voter_in_any_database(&self, member: &MemberFacts<'_>) -> bool {
        let databases = self.survey.sound_databases();
        let removed: Vec<_> = (databases.clone().flat_map(|db| &db.removed))
            .filter(|id| !self.was_forced_out(**id))
            .collect();
        databases.flat_map(|db| &db.members).any(|entry| {
            (member.wal_member_id() == Some(entry.id) || member.has_any_peer_url(&entry.peer_urls))
                && !entry.is_learner
                && !removed.contains(&&entry.id)
        })
    }

    /// Whether `member` has no sound database, but its WAL made it a voter and no database records its
    /// removal by a quorum.
    pub(super) fn is_voter_in_own_log(&self, member: &MemberFacts<'_>) -> bool {
        let (Some(log), None) = (member.log, member.sound_database()) else {
            return false;
        };
        let mut databases = self.survey.sound_databases();
        let is_removed =
            databases.any(|db| db.removed.contains(&log.owner)) && !self.was_forced_out(log.owner);
        !is_removed
            && log.history.member_changes().iter().any(|change| {
                (change.kind, change.member_id) == (ChangeKind::AddVoter, log.owner.0)
                    && change.position.index <= log.history.commit().index
            })
    }

    fn was_forced_out(&self, id: MemberId) -> bool {
        let logs = self.survey.members.iter().filter_map(MemberFacts::wal);
        let mut changes = logs.flat_map(WalHistory::member_changes);
        changes.any(|change| change.kind == ChangeKind::ForcedRemove && change.member_id == id.0)
    }

    fn member_with_wal_of(&self, entry: &ListedMember) -> Option<&MemberFacts<'s>> {
        let mut members = self.survey.members.iter();
        members.find(|member| {
            member.wal_member_id() == Some(entry.id) && !self.has_copy_of_peer(member)
        })
    }

    /// Whether the member's WAL is that of a peer which is still at its listed address. If two nodes have only swapped
    /// their addresses, each keeps its name and its own WAL.
    pub(super) fn has_copy_of_peer(&self, member: &MemberFacts<'_>) -> bool {
        let mut entries = self.entries.iter().filter(|entry| {
            Some(entry.id) == member.wal_member_id() && !member.has_any_peer_url(&entry.peer_urls)
        });
        entries.any(|entry| {
            let mut peers =
                self.survey.members.iter().filter(|peer| {
                    peer.name != member.name && peer.has_any_peer_url(&entry.peer_urls)
                });
            peers.any(|peer| peer.wal_member_id() == Some(entry.id) || peer.name == entry.name)
        })
    }

    /// Returns the positions of the members that the reference history may have left behind when it was
    /// created, or forced with `--force-new-cluster`. They may hold the cluster's real data, and a
    /// quorum of their own.
    pub(super) fn members_left_behind(&self, lineages: &[Lineage]) -> Vec<usize> {
        let changes = self.changes();
        // Find the changes that added a founding member whose start no WAL of this history records.
        let never_started = changes.iter().filter(|change| {
            let mut logs = self.logs.iter();
            change.position.term == BOOTSTRAP_TERM
                && logs.all(|log| log.first_start_term(change.member_id).is_none())
        });
        let (mut left_behind, mut never_listed) = (Vec::new(), Vec::new());
        for (position, member) in self.survey.members.iter().enumerate() {
            if lineages[position] == Lineage::Same {
                continue;
            }
            let has_its_url = |change: &&MemberChange| member.has_any_peer_url(&change.peer_urls);
            if never_started.clone().any(has_its_url) {
                left_behind.push(position);
                continue;
            }
            // If the node has a listed address but no files, its member has moved to another node.
            let has_its_address = |entry: &ListedMember| member.has_any_peer_url(&entry.peer_urls);
            let has_moved = !member.has_files && self.entries.iter().any(has_its_address);
            // A member's absence from the list proves nothing unless a sound database provided the list.
            if self.entry_of(member).is_some() || has_moved || self.database.is_none() {
                continue;
            }
            // The member is unlisted. Its id, or without a WAL its URL, shows whether it left properly.
            match member.wal_member_id() {
                Some(id) if self.removed.contains(&id) => {}
                Some(_) => left_behind.push(position),
                None if self.listed_elsewhere.iter().copied().any(has_its_address) => {
                    left_behind.push(position);
                }
                // This history once listed the URL, so it belongs to a former member.
                None if changes.iter().any(has_its_url) => {}
                None => never_listed.push(position),
            }
        }
        // Machines that appear in no member list or WAL may be former members, which etcd's settings often
        // still name. Each removed id whose address is unknown may have belonged to one of them. After an
        // earlier recovery, any number of them may be former members. A revision of at least `REVISION_BUMP`
        // shows that there was such a recovery.
        let is_recovered = self.database.map(|db| db.state.revision) >= Some(REVISION_BUMP);
        let removed_without_address = self.removed.iter().filter(|id| {
            let mut members = self.survey.members.iter();
            let mut with_address = changes.iter().filter(|c| !c.peer_urls.is_empty());
            !members.any(|member| member.wal_member_id() == Some(**id))
                && !with_address.any(|change| change.member_id == id.0)
        });
        if !is_recovered && never_listed.len() > removed_without_address.count() {
            left_behind.extend(never_listed);
        }
        left_behind.sort_unstable();
        left_behind
    }
}
