// SPDX-License-Identifier: Apache-2.0

//! Chooses among the copies of a record, and states the evidence for the chosen one.
//!
//! One revision can be found several times: in different members' files, and in pages that bbolt has freed.
//! Equal copies form a *variant*. A copy is *linked* if a verified tree leads to it, which is a version of
//! the bucket `key` that etcd evidently wrote. In this file, a backup's tree counts too. A copy is *logged*
//! if a WAL entry requests that write.

use std::cmp::Reverse;
use std::collections::HashMap;

use etcd_files::format::Revision;

use crate::anchors::Timeline;
use crate::database::Database;
use crate::error::SalvageError;
use crate::keys::LeaseId;
use crate::overflow::Flaw;
use crate::pages::{Record, is_before, next_sub_revision};

/// Up to this many revisions may name different keys in two files, because of flipped bits.
const TOLERATED_CONFLICTS: usize = 8;

/// The evidence for a record, from the weakest to the strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RecordEvidence {
    /// No leaf leads to the record, so only its own bytes identify it.
    Fragment,
    /// A leaf holds the record, but no verified tree links that leaf.
    Unlinked,
    /// A database from before the last compaction or restore links the record.
    Backup,
    /// A request in the write-ahead log matches the record at this revision.
    Logged,
    /// A verified tree links the record.
    Linked,
    /// Like `Linked`, and no record is missing up to the compact revision, so the trees show which keys existed.
    Complete,
}

/// The sign that a compaction removed a record: a leaf or a verified tree holds only its neighbors.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CompactionSign {
    None,
    InUnlinkedLeaf,
    InTree,
}

/// How another copy differs from the chosen one, if neither the WAL nor a majority decides between them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Dispute {
    None,
    /// Another value that is probably wrong. Either its copy is unlinked, which is common because free pages
    /// are partly reused, or it is linked but outvoted by copies that all share one offset.
    UnlikelyValue,
    Value,
    Key,
}

/// The best copy of a record. `History::build` sets the last two fields, and can also set `is_damaged`.
#[derive(Clone, Copy)]
pub(crate) struct FoundRecord<'a> {
    pub record: &'a Record,
    pub evidence: RecordEvidence,
    pub is_damaged: bool,
    /// Whether this value comes from an unconfirmed copy, because the copy in the verified tree is damaged.
    pub replaces_damaged_copy: bool,
    /// Whether the value has an unexplained [`Flaw`], and neither the WAL nor a copy at another offset confirms it.
    pub has_unconfirmed_flaw: bool,
    /// Whether the WAL or another member's file or a backup has the same record.
    pub has_second_copy: bool,
    pub dispute: Dispute,
    /// The best intact copy with another value, if `record` is damaged or disputed.
    pub alternative: Option<&'a Record>,
    pub compaction_sign: CompactionSign,
    /// Whether this is known to be the last record of its transaction.
    pub ends_revision: bool,
}

impl FoundRecord<'_> {
    pub fn is_confirmed(&self) -> bool {
        self.evidence >= RecordEvidence::Logged
    }

    pub fn is_put(&self) -> bool {
        !self.record.revision.is_tombstone
    }

    /// Whether a compaction removed the record. An unlinked leaf cannot show that for a linked record.
    pub fn is_compacted(&self) -> bool {
        self.compaction_sign == CompactionSign::InTree
            || (self.compaction_sign == CompactionSign::InUnlinkedLeaf
                && self.evidence < RecordEvidence::Linked)
    }

    /// The revision that the next record must have if nothing is lost.
    pub fn next_revision(&self) -> Revision {
        match self.ends_revision {
            true => Revision::first_of(self.record.revision.main + 1),
            false => next_sub_revision(self.record.revision),
        }
    }
}

/// A copy, with the evidence that its location gives: in a tree, in an unlinked leaf, or outside any leaf.
pub(crate) type RecordCopy<'a> = (&'a Record, RecordEvidence);

/// The equal copies of one revision.
struct Variant<'a> {
    record: &'a Record,
    /// The strongest evidence that the location of any copy gives, without the WAL.
    page_evidence: RecordEvidence,
    is_logged: bool,
    is_intact: bool,
    /// The number of members whose verified trees link this variant.
    votes: usize,
    /// Whether the copies lie at several offsets. Members can have the same layout and lose the
    /// same page, so copies at one offset can be wrong in the same way.
    has_several_offsets: bool,
    /// Copies in one member's files do not count, because bbolt carries damage over when it rewrites a page.
    has_several_origins: bool,
    copy_count: usize,
}

impl<'a> Variant<'a> {
    /// Sums up the evidence of equal `copies`, which must start with the least flawed one.
    fn from_copies(copies: &[RecordCopy<'a>], databases: &[Database], is_logged: bool) -> Self {
        let (record, _) = copies[0];
        let database = |(copy, _): &RecordCopy<'_>| &databases[usize::from(copy.database)];
        let linking_files = copies
            .iter()
            .filter(|(_, evidence)| *evidence >= RecordEvidence::Backup)
            .map(database);
        let member_files = linking_files.clone().filter(|db| !db.is_backup());
        let members = member_files.map(|db| db.origin);
        // A member can have several files, but votes only once.
        let is_first_vote = |(position, member): &(usize, u64)| {
            !members.clone().take(*position).any(|it| it == *member)
        };
        let has_several_offsets = copies.iter().any(|(copy, _)| copy.offset != record.offset);
        let has_whole_last_commit =
            |db: &Database| db.verified.tree.is_whole() && db.last_commit_lists().next().is_some();
        let evidence = copies.iter().map(|(_, evidence)| *evidence);
        Self {
            record,
            page_evidence: evidence.fold(RecordEvidence::Fragment, RecordEvidence::max),
            is_logged: is_logged && record.flaw < Flaw::Certain,
            // A flaw is a sign of overwritten pages. The stronger that sign, the more evidence the variant
            // needs to count as intact.
            is_intact: match record.flaw {
                Flaw::None => true,
                Flaw::Explained | Flaw::Possible => {
                    is_logged
                        || has_several_offsets
                        || linking_files.clone().any(has_whole_last_commit)
                }
                Flaw::Likely => is_logged,
                Flaw::Certain => false,
            },
            votes: members.clone().enumerate().filter(is_first_vote).count(),
            has_several_offsets,
            has_several_origins: (copies.iter().map(database))
                .any(|db| db.origin != database(&copies[0]).origin),
            copy_count: copies.len(),
        }
    }

    fn is_in_tree_or_backup(&self) -> bool {
        self.page_evidence >= RecordEvidence::Backup
    }

    /// Whether both put the same key, or both delete it.
    fn has_same_key_as(&self, other: &Self) -> bool {
        self.record.revision == other.record.revision && self.record.key == other.record.key
    }

    /// Rates the doubt that `rival` casts on this chosen variant. `has_majority` means that at
    /// least two members link this variant, and that they outvote all rivals together.
    fn dispute_with(&self, rival: &Self, has_majority: bool) -> Dispute {
        if !rival.has_same_key_as(self) {
            // Against a linked variant, an unlinked rival counts only if a changed byte can explain
            // the difference and the WAL does not settle it.
            let is_credible = rival.is_in_tree_or_backup()
                || !self.is_in_tree_or_backup()
                || (rival.resembles(self) && !self.is_logged);
            return match is_credible && !has_majority {
                true => Dispute::Key,
                false => Dispute::None,
            };
        }
        if has_majority {
            // A majority at a single offset still needs review, because members can lose the same page.
            match rival.is_in_tree_or_backup() && !self.has_several_offsets {
                true => Dispute::UnlikelyValue,
                false => Dispute::None,
            }
        } else if rival.is_in_tree_or_backup() || rival.record.flaw < self.record.flaw {
            Dispute::Value
        } else if self.has_several_offsets && !rival.has_several_offsets {
            Dispute::None
        } else {
            Dispute::UnlikelyValue
        }
    }

    /// Whether the two can be copies of one record: a changed byte alters the key or value, not both.
    /// All deletions have the same value, so only the length of their keys (in `bytes`) tells them apart.
    fn resembles(&self, other: &Self) -> bool {
        let without_key = |r: &Record| (r.revision, r.content, r.counters_checksum, r.bytes);
        self.has_same_key_as(other) || without_key(self.record) == without_key(other.record)
    }
}

/// The best copy of each revision, sorted. Fails if two databases record different histories.
pub(crate) fn best_copies<'a>(
    mut copies: Vec<RecordCopy<'a>>,
    databases: &[Database],
    timeline: &Timeline<'_>,
) -> Result<Vec<FoundRecord<'a>>, SalvageError> {
    let variant = |r: &Record| {
        let is_broken = r.flaw == Flaw::Certain;
        (r.revision, r.key, is_broken, r.content, r.counters_checksum)
    };
    let order = |r: &Record| (variant(r), r.flaw, r.database, r.offset);
    copies.sort_unstable_by(|(a, _), (b, _)| {
        let by_revision = a.revision.cmp(&b.revision);
        by_revision.then_with(|| order(a).cmp(&order(b)))
    });
    let (mut chosen, mut conflicts) = (Vec::with_capacity(copies.len()), 0);
    let mut variants = Vec::new();
    // Each key's lease is remembered, because its revocation can confirm a later deletion of the key.
    let mut leases = HashMap::new();
    // Unlike `==`, `is_before` treats a put and a deletion at one revision as equal.
    for same_revision in copies.chunk_by(|(a, _), (b, _)| !is_before(a.revision, b.revision)) {
        variants.clear();
        for equal_copies in same_revision.chunk_by(|(a, _), (b, _)| variant(a) == variant(b)) {
            let (record, _) = equal_copies[0];
            let lease = match record.revision.is_tombstone {
                true => leases.get(&record.key).copied().unwrap_or(LeaseId::NONE),
                false => LeaseId::NONE,
            };
            let is_logged = timeline.confirms(record, lease);
            variants.push(Variant::from_copies(equal_copies, databases, is_logged));
        }
        let Some(best) = choose_variant(&variants) else {
            continue;
        };
        let record = best.record;
        // Files that link different keys at many revisions come from different histories.
        let mut others = variants
            .iter()
            .filter(|v| v.is_in_tree_or_backup() && v.record.database != record.database);
        if let Some(other) = others.find(|other| other.record.key != record.key) {
            conflicts += 1;
            if conflicts > TOLERATED_CONFLICTS {
                let [first, second] =
                    [record, other.record].map(|r| &databases[usize::from(r.database)].path);
                return Err(SalvageError::different_clusters(first, second));
            }
        }
        if best.is_confirmed() {
            match record.content.lease {
                LeaseId::NONE => leases.remove(&record.key),
                lease => leases.insert(record.key, lease),
            };
        }
        chosen.push(best);
    }
    Ok(chosen)
}

/// Prefers a logged variant, then an intact one, then the best location, the least flaw and the most votes.
fn choose_variant<'a>(variants: &[Variant<'a>]) -> Option<FoundRecord<'a>> {
    let best_located = variants.iter().max_by_key(|v| v.page_evidence)?;
    let eligible = variants.iter().filter(|v| {
        // The WAL overrules `Linked` or better evidence only if a changed byte can explain the difference.
        let log_can_decide =
            || best_located.page_evidence < RecordEvidence::Linked || v.resembles(best_located);
        let is_same_key_in_leaf =
            v.page_evidence > RecordEvidence::Fragment && v.has_same_key_as(best_located);
        v.is_in_tree_or_backup()
            || v.page_evidence == best_located.page_evidence
            || (v.is_logged && log_can_decide())
            || is_same_key_in_leaf
    });
    let best = eligible.max_by_key(|v| {
        // `Complete` only adds which keys existed, so for a value it is no better than `Linked`.
        let location = v.page_evidence.min(RecordEvidence::Linked);
        let evidence = (v.is_logged, v.is_intact, location, Reverse(v.record.flaw));
        let earliest_copy = Reverse((v.record.database, v.record.offset));
        let agreement = (v.votes, v.has_several_offsets, v.copy_count);
        (evidence, agreement, earliest_copy)
    })?;
    let intact = variants.iter().filter(|v| v.is_intact);
    let others = intact.filter(|v| !std::ptr::eq(*v, best));
    // A rival is another intact variant that is no worse in its flaws or its support by the WAL.
    let rivals = others
        .clone()
        .filter(|v| v.record.flaw <= best.record.flaw && v.is_logged >= best.is_logged);
    let rival_votes: usize = rivals.clone().map(|rival| rival.votes).sum();
    let has_majority = best.votes > rival_votes && best.votes >= 2;
    let disputes = rivals.map(|rival| best.dispute_with(rival, has_majority));
    let dispute = disputes.fold(Dispute::None, Dispute::max);
    let is_in_doubt = !best.is_intact || dispute != Dispute::None;
    let alternatives = others.filter(|v| is_in_doubt && v.has_same_key_as(best));
    let alternative = alternatives.max_by_key(|v| {
        let least_flawed = Reverse(v.record.flaw);
        (least_flawed, v.has_several_offsets, v.page_evidence)
    });
    Some(FoundRecord {
        record: best.record,
        // A damaged copy in a tree still shows that the record existed, even if `best` supplies the value.
        evidence: match best.is_logged {
            true => best_located.page_evidence.max(RecordEvidence::Logged),
            false => best_located.page_evidence,
        },
        is_damaged: !best.is_intact,
        replaces_damaged_copy: best_located.is_in_tree_or_backup()
            && !best.is_in_tree_or_backup()
            && !best.is_logged,
        has_unconfirmed_flaw: best.record.flaw >= Flaw::Possible
            && !best.is_logged
            && !best.has_several_offsets,
        has_second_copy: best.is_logged || best.has_several_origins,
        dispute,
        alternative: alternative.map(|variant| variant.record),
        compaction_sign: CompactionSign::None,
        ends_revision: false,
    })
}
