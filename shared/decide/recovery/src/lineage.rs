// SPDX-License-Identifier: Apache-2.0

//! Compares the members' files before a recovery, to tell whether one uninterrupted cluster wrote them all.
//!
//! etcd derives its ids from the peer URLs and the cluster token alone. A member therefore keeps its ids
//! after a wipe, a restore or `--force-new-cluster`, although the same raft term and index then name a
//! different entry. The write-ahead logs (WALs) are therefore compared entry by entry. A *history* is what
//! one uninterrupted cluster wrote, but a `WalHistory` is the content of a single WAL.

use etcd_files::{EntryKind, LogEntry, WalHistory};

use super::candidate::{AppliedState, Lineage};
use super::databases::have_conflicting_revisions;
use super::survey::{MemberFacts, Survey};

/// How each member's files relate to those of the reference member.
pub(super) struct Lineages {
    /// The position of the member that the others are compared with. `None` if none has a WAL.
    pub reference: Option<usize>,
    pub by_member: Vec<Lineage>,
}

impl Survey<'_> {
    /// Compares every member with the `--source` member, or else with the most advanced WAL. If that WAL
    /// conflicts with another, the member with the highest revision becomes the reference.
    pub(super) fn lineages(&self) -> Lineages {
        // The order is reversed so that the first member wins a tie in `max_by_key`.
        let with_log = (0..self.members.len())
            .rev()
            .filter_map(|member| Some((member, self.members[member].wal()?)));
        let requested = with_log
            .clone()
            .find(|(member, _)| Some(*member) == self.requested_source);
        let newest = with_log.clone().max_by_key(|(_, wal)| {
            let end = wal.end();
            (end.term, end.index)
        });
        let lineages = self.lineages_relative_to(requested.or(newest).map(|(member, _)| member));
        if requested.is_some() || !lineages.by_member.contains(&Lineage::Different) {
            return lineages;
        }
        // Terms of different histories cannot be compared, so choose the reference by revision.
        let by_revision =
            with_log.max_by_key(|(member, _)| self.members[*member].estimated_revision());
        self.lineages_relative_to(by_revision.map(|(member, _)| member))
    }

    /// Whether another WAL also leads up to `reference`, but differs from that of `member` in the entries that
    /// `reference` has purged. Nothing then shows which of those entries `reference` once held.
    pub(super) fn is_past_disputed(
        &self,
        member: &MemberFacts<'_>,
        reference: &WalHistory,
    ) -> bool {
        let differs = |other: &WalHistory| {
            let ours = member.wal().into_iter().flat_map(WalHistory::entries);
            ours.take_while(|(index, _)| *index <= reference.offset())
                .any(|(index, entry)| other.entry(index).is_some_and(|theirs| theirs != entry))
        };
        let mut logs = self.members.iter().filter_map(MemberFacts::wal);
        logs.any(|other| share_their_past(other, reference) && differs(other))
    }

    /// Classifies every member, starting with only `reference` accepted as `Same`. A member is
    /// accepted if its WAL shares an entry with an accepted member's, and contradicts none of them.
    fn lineages_relative_to(&self, reference: Option<usize>) -> Lineages {
        let mut by_member = vec![Lineage::Unverified; self.members.len()];
        let mut accepted = Vec::from_iter(reference);
        for member in &accepted {
            by_member[*member] = Lineage::Same;
        }
        let mut next = 0;
        while let Some(baseline) = accepted.get(next).map(|member| &self.members[*member]) {
            next += 1;
            for (member, facts) in self.members.iter().enumerate() {
                if by_member[member] != Lineage::Unverified {
                    continue;
                }
                by_member[member] = facts.compare(baseline);
                if by_member[member] != Lineage::Same {
                    continue;
                }
                let mut others = accepted.iter().map(|other| &self.members[*other]);
                if others.any(|other| facts.compare(other) == Lineage::Different) {
                    by_member[member] = Lineage::Different;
                } else {
                    accepted.push(member);
                }
            }
        }
        Lineages {
            reference,
            by_member,
        }
    }
}

impl MemberFacts<'_> {
    /// Compares the WALs. If they are inconclusive, the databases can still show a conflict.
    fn compare(&self, other: &Self) -> Lineage {
        let by_log = match self.log.zip(other.log) {
            Some((a, b)) if a.cluster_id != b.cluster_id => Lineage::Different,
            Some((a, b))
                if contradicts(a.history, b.history) || contradicts(b.history, a.history) =>
            {
                Lineage::Different
            }
            Some((a, b)) if share_an_entry(a.history, b.history) => Lineage::Same,
            Some(_) => Lineage::Unverified,
            None => Lineage::Unverified,
        };
        let databases = self.sound_database().zip(other.sound_database());
        match by_log {
            Lineage::Unverified
                if databases.is_some_and(|(a, b)| have_conflicting_revisions(a.state, b.state)) =>
            {
                Lineage::Different
            }
            lineage => lineage,
        }
    }

    /// Returns the member's revision, or estimates it from the WAL if the database is damaged. The
    /// raft index alone would overstate it, because health checks also raise the index.
    pub(super) fn estimated_revision(&self) -> u64 {
        let databases = self.sound_database().map(|database| database.state);
        let revisions = databases.iter().chain(&self.live).map(|db| db.revision);
        let revision = revisions.max().map(i64::unsigned_abs);
        let estimate = || {
            let wal = self.wal()?;
            let writes = wal.entries().filter(|(_, it)| it.kind == EntryKind::Write);
            // The WAL no longer holds the first `offset` entries, so all of them count as writes.
            Some(wal.offset().saturating_add(writes.count() as u64))
        };
        revision.or_else(estimate).unwrap_or(0)
    }

    /// Whether this member may hold writes that `other_wal` lacks. If `other_wal` is `None` or shares
    /// no past with this member's WAL, any write counts.
    pub(super) fn has_writes_outside(&self, other_wal: Option<&WalHistory>) -> bool {
        let pair = self.wal().zip(other_wal);
        if let Some((ours, other)) = pair.filter(|(ours, other)| share_their_past(ours, other)) {
            // Ignore the indexes before the first entry of `other`.
            let mut comparable = ours.entries().filter(|(index, _)| *index > other.offset());
            return comparable.any(|(index, entry)| {
                entry.kind == EntryKind::Write && other.entry(index) != Some(entry)
            });
        }
        let has_keys = |database: &AppliedState| database.revision > model::EMPTY_REVISION;
        self.wal().is_some_and(WalHistory::has_writes)
            || self.live.as_ref().is_some_and(has_keys)
            || self.sound_database().is_some_and(|db| has_keys(&db.state))
    }

    /// Whether a damaged database may hold writes that the WAL does not show. A purge, a restore or a leader's
    /// snapshot leaves writes in the database alone.
    pub(super) fn may_have_unread_writes(&self) -> bool {
        let has_whole_log = self
            .log
            .is_some_and(|log| log.has_full_history && log.ending.has_all_entries());
        self.has_files && self.sound_database().is_none() && !has_whole_log
    }
}

/// Whether `log` conflicts with the entries of `other`, so that one raft cluster cannot have written both.
fn contradicts(log: &WalHistory, other: &WalHistory) -> bool {
    let (end, commit) = (log.end(), other.commit());
    // The WALs must agree up to this index. A leader has every entry that was committed up to its term. So if
    // `log` has reached the term of `other`'s commit, it must agree with all that `other` has committed.
    // Otherwise, only the entries that both have committed must agree.
    let must_agree_until = match end.term >= commit.term {
        true => commit.index,
        false => commit.index.min(log.commit().index),
    };
    // Entries with the same index and term must agree too, because a leader writes each index only once.
    let is_replaced = |(index, ours): (u64, LogEntry)| {
        let theirs = other.entry(index).filter(|theirs| *theirs != ours);
        theirs.is_some_and(|theirs| theirs.term == ours.term || index <= must_agree_until)
    };
    // An entry of a later term must come after every entry that was already committed.
    let ends_too_early = end.term > commit.term && end.index <= commit.index;
    ends_too_early || log.entries().any(is_replaced)
}

/// Whether the WALs have an identical entry at one index. Bootstrap entries and a new leader's
/// empty entry (`Generic`) do not count, because unrelated histories can have the same ones.
fn share_an_entry(a: &WalHistory, b: &WalHistory) -> bool {
    a.entries()
        .any(|(index, entry)| entry.kind != EntryKind::Generic && b.entry(index) == Some(entry))
}

/// Whether the WALs have the same past. They do if they are identical from the start of their overlap up to
/// an entry that is not `Generic`. One shared entry alone is not enough, because a restored or force-started
/// member can receive that entry after different earlier ones.
fn share_their_past(a: &WalHistory, b: &WalHistory) -> bool {
    a.entries()
        .filter_map(|(index, entry)| Some((entry, b.entry(index)?)))
        .take_while(|(ours, other)| ours == other)
        .any(|(entry, _)| entry.kind != EntryKind::Generic)
}
