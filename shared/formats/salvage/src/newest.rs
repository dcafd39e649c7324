// SPDX-License-Identifier: Apache-2.0

//! Finds the newest record of each key. An unconfirmed record only fills a gap: it never replaces or
//! deletes a confirmed one.
//!
//! A record is *confirmed* if a verified bbolt tree or the write-ahead log vouches for it. It counts as
//! *compacted* if a tree or a leaf holds the revisions before and after it, but not the record itself.
//! `RecordEvidence` rises from `Fragment` (outside any leaf) through `Unlinked` (in a leaf outside any tree)
//! and `Backup` (in an older database) to the confirmed levels `Logged`, `Linked` and `Complete`.

use std::collections::{BTreeMap, HashMap};

use crate::copies::{CompactionSign, Dispute, FoundRecord, RecordEvidence};
use crate::history::History;
use crate::keys::{KeyId, KeyInterner};
use crate::overflow::Flaw;
use crate::pages::Record;
use crate::review::ReviewReason;

pub(crate) struct NewestRecords<'a> {
    /// The newest usable record of each key, by its id.
    pub records: Vec<Option<FoundRecord<'a>>>,
    /// The revision of a damaged record that is newer than the key's usable one.
    pub damaged_revisions: HashMap<KeyId, i64>,
    /// The keys to review. Each one makes the result incomplete.
    pub doubts: BTreeMap<KeyId, ReviewReason>,
    /// The records that may be newer, but lack the evidence to go into the database.
    pub withheld: BTreeMap<KeyId, &'a Record>,
}

impl<'a> NewestRecords<'a> {
    /// Finds the newest records up to `revision`. `is_complete` means that `history` lacks no record.
    pub fn at_revision(
        revision: i64,
        history: &History<'a>,
        keys: &KeyInterner,
        is_complete: bool,
    ) -> Self {
        let mut newest = Self {
            records: vec![None; keys.count()],
            damaged_revisions: HashMap::new(),
            doubts: BTreeMap::new(),
            withheld: BTreeMap::new(),
        };
        // Unlike the doubts that `add` notes, these remain even if the key has a newer record.
        let ambiguous_keys = history.primary.verified.ambiguous_keys.iter();
        let mut lasting_doubts: Vec<_> = ambiguous_keys
            .map(|key| (*key, ReviewReason::Disputed))
            .collect();
        let records = history.records.iter();
        for found in records.take_while(|found| found.record.revision.main <= revision) {
            let record = found.record;
            // After the compact revision, an update or a deletion needs an existing key, and a creation
            // needs an absent one. An empty record only raises the revision.
            let is_after_compaction =
                record.revision.main > history.compact_revision && record.bytes > 0;
            let is_checkable =
                is_complete && is_after_compaction && found.is_confirmed() && !found.is_damaged;
            let is_update_or_deletion = record.has_predecessor;
            if is_checkable && is_update_or_deletion != newest.exists(record.key) {
                lasting_doubts.push((record.key, ReviewReason::BrokenHistory));
            }
            // `Dispute::Key` means that another copy of this revision has a different key.
            if found.dispute == Dispute::Key && found.is_confirmed() && !found.is_compacted() {
                lasting_doubts.push((record.key, ReviewReason::Disputed));
            }
            // A transaction puts a key only once, so one of two such records has a flipped sub-revision.
            let is_linked_put =
                |it: &FoundRecord<'_>| it.is_put() && it.evidence >= RecordEvidence::Linked;
            if let Some(stored) = &mut newest.records[record.key.position()]
                && stored.record.revision.main == record.revision.main
                && is_linked_put(stored)
                && is_linked_put(found)
                && found.is_compacted()
            {
                stored.compaction_sign = CompactionSign::None;
                lasting_doubts.push((record.key, ReviewReason::Disputed));
                continue;
            }
            newest.add(*found);
        }
        // If one intact tree holds a key and another tree omits it, keep the key and dispute it.
        for found in newest.records.iter_mut().flatten() {
            if found.is_put() && found.evidence == RecordEvidence::Complete && found.is_compacted()
            {
                found.compaction_sign = CompactionSign::None;
                lasting_doubts.push((found.record.key, ReviewReason::Disputed));
            }
        }
        newest.doubts.extend(lasting_doubts);
        newest
    }

    fn live_record(&self, key: KeyId) -> Option<FoundRecord<'a>> {
        self.records[key.position()].filter(|found| found.is_put() && !found.is_compacted())
    }

    fn exists(&self, key: KeyId) -> bool {
        self.live_record(key).is_some() || self.damaged_revisions.contains_key(&key)
    }

    /// Makes `found` the newest record of its key, or notes why the key is in doubt.
    fn add(&mut self, found: FoundRecord<'a>) {
        let key = found.record.key;
        let previous = self.live_record(key).map(|previous| previous.evidence);
        let is_fragment = found.evidence == RecordEvidence::Fragment;
        if found.is_damaged {
            if !found.is_compacted() && !is_fragment {
                let revision = found.record.revision.main;
                self.damaged_revisions.insert(key, revision);
                self.withhold(found, ReviewReason::Damaged);
            }
        } else if is_fragment && (may_be_live(found) || previous >= Some(RecordEvidence::Backup)) {
            // A fragment can neither supply a value nor remove a record that a tree or the log shows.
            if !found.is_compacted() {
                self.withhold(found, ReviewReason::Withheld);
            }
        } else if previous.is_some_and(|previous| is_too_weak_to_replace(found, previous))
            || self.would_hide_dispute(found)
        {
            self.withhold(found, ReviewReason::Withheld);
        } else {
            self.accept(found);
        }
    }

    /// Whether `found` would remove a key that an intact tree holds and another tree omits. A flipped bit in
    /// a sub-revision has that effect, because each tree then seems to have compacted the other's record.
    fn would_hide_dispute(&self, found: FoundRecord<'_>) -> bool {
        let stored = self.records[found.record.key.position()];
        stored.is_some_and(|it| it.is_put() && it.evidence == RecordEvidence::Complete)
            && found.evidence < RecordEvidence::Complete
            && found.is_compacted()
    }

    /// Makes `found` the newest record, and clears the doubts about its key. The key stays in doubt if
    /// `found` is a put that only an unlinked leaf, and no verified tree, shows to be compacted.
    fn accept(&mut self, found: FoundRecord<'a>) {
        let key = found.record.key;
        self.records[key.position()] = Some(found);
        self.damaged_revisions.remove(&key);
        if may_be_live(found) && found.is_compacted() {
            return self.withhold(found, ReviewReason::Withheld);
        }
        self.doubts.remove(&key);
        self.withheld.remove(&key);
        // If another copy has a different value, offer that copy for the user's review.
        if let Some(alternative) = found.alternative.filter(|_| may_be_live(found)) {
            self.withheld.insert(key, alternative);
        }
    }

    /// Notes a doubt, and keeps the record for the user's review unless it is certainly damaged.
    fn withhold(&mut self, found: FoundRecord<'a>, doubt: ReviewReason) {
        let key = found.record.key;
        self.doubts.insert(key, doubt);
        let intact_copy = found.alternative.filter(|_| found.is_damaged);
        let record = intact_copy.unwrap_or(found.record);
        if record.flaw < Flaw::Certain {
            self.withheld.insert(key, record);
        }
    }
}

/// Whether `found` is a put that no verified tree skips.
fn may_be_live(found: FoundRecord<'_>) -> bool {
    found.is_put() && found.compaction_sign != CompactionSign::InTree
}

/// Whether the key must keep its previous record. Only a confirmed record can replace a confirmed one. A
/// compacted record with less evidence also cannot replace a `Complete` one, whose tree is intact up to the
/// compact revision.
fn is_too_weak_to_replace(found: FoundRecord<'_>, previous: RecordEvidence) -> bool {
    let is_weaker_and_compacted = found.evidence < previous && found.is_compacted();
    (previous >= RecordEvidence::Logged && !found.is_confirmed())
        || (previous == RecordEvidence::Complete && is_weaker_and_compacted)
}
