// SPDX-License-Identifier: Apache-2.0

//! Decides which keys exist in the base, the state on which the write-ahead log is replayed. Each
//! key starts from its newest record in the database's pages. The WAL entries that were already
//! applied give a `Guess` of the key's state, which can correct that record.
//!
//! Log entries carry no revision. An `Anchor` is an entry whose revision is known, and it limits those of its
//! neighbors. A record is *unlinked* if no B+tree that etcd evidently wrote leads to its page.

use std::collections::{BTreeMap, HashMap};
use std::ops::RangeInclusive;

use etcd_files::format::Revision;

use crate::anchors::{Anchor, revision_bounds};
use crate::buckets::SmallBuckets;
use crate::copies::{Dispute, FoundRecord, RecordEvidence};
use crate::guess::{Guess, LoggedPut, Outcome, guess_key_states};
use crate::history::History;
use crate::keys::{KeyId, KeyInterner, LeaseId};
use crate::log::Entry;
use crate::newest::NewestRecords;
use crate::pages::{Record, SUB_REVISION_LIMIT};
use crate::request::{Condition, Request};
use crate::review::ReviewReason;

#[derive(Clone, Copy)]
pub(crate) struct BaseRecord {
    pub revision: Revision,
    pub key: KeyId,
    pub lease: LeaseId,
    pub origin: Origin,
    /// Whether nothing would show damage to its name or value. A WAL entry has a checksum, but a page has none.
    pub is_only_copy: bool,
}

#[derive(Clone, Copy)]
pub(crate) enum Origin {
    Page {
        database: u16,
        offset: u64,
        bytes: u32,
    },
    /// The position of the entry in the WAL, and of the write within that entry.
    Log { entry: usize, write: usize },
}

#[derive(Default)]
pub(crate) struct BaseKeys {
    /// Sorted by revision.
    pub records: Vec<BaseRecord>,
    pub doubts: BTreeMap<KeyId, ReviewReason>,
    /// The records that lack the evidence to go into the database.
    pub withheld: Vec<Record>,
}

impl BaseKeys {
    /// Whether no key is in doubt, except for a value that may be garbled although its tree is intact.
    pub fn is_confirmed(&self) -> bool {
        let mut doubts = self.doubts.values();
        doubts.all(|doubt| matches!(doubt, ReviewReason::OtherCopy | ReviewReason::ForeignPage))
    }
}

pub(crate) struct BaseKeyInputs<'a> {
    pub history: &'a History<'a>,
    pub keys: &'a KeyInterner,
    pub buckets: &'a SmallBuckets,
    /// The last revision that the base contains.
    pub revision: i64,
    pub entries: &'a [Entry],
    /// How many of `entries` the base already contains.
    pub applied: usize,
    /// Whether the database's B+tree lacks no record. Only a `Guess` with `is_certain` then overrules it.
    pub is_complete: bool,
    /// Whether an etcd is available to replay the entries after `applied`.
    pub can_replay: bool,
}

/// Chooses each key's record for the base, and notes the keys that the user should review.
pub(crate) fn select_base_keys(inputs: &BaseKeyInputs<'_>) -> BaseKeys {
    let keys = inputs.keys;
    let selector = RecordSelector::new(inputs);
    let on_pages = &selector.on_pages;
    let applied = &inputs.entries[..inputs.applied];
    let anchors = &inputs.history.timeline.anchors;
    let guesses = guess_key_states(applied, anchors, selector.end, &on_pages.records, keys);
    let mut base_keys = BaseKeys {
        withheld: on_pages.withheld.values().map(|record| **record).collect(),
        ..BaseKeys::default()
    };
    // Skip the empty key, which belongs to the record that `--bump-revision` writes.
    for key in keys.ids().filter(|key| !keys.name(*key).is_empty()) {
        let guess = guesses.get(&key).copied().unwrap_or_default();
        let (record, doubt) = selector.select(key, guess);
        let placeholder = selector.placeholder_for_replay(key, guess, record);
        base_keys.records.extend(placeholder.or(record));
        base_keys.doubts.extend(doubt.map(|doubt| (key, doubt)));
    }
    for key in keys_with_flipped_bit(inputs, &on_pages.records) {
        base_keys.doubts.insert(key, ReviewReason::BrokenHistory);
    }
    base_keys.records.sort_unstable_by_key(|it| it.revision);
    base_keys
}

impl BaseRecord {
    fn from_log(key: KeyId, main: i64, put: LoggedPut) -> Self {
        let LoggedPut { entry, write, .. } = put;
        Self {
            revision: Revision {
                // This sub-revision is unique to the key, and higher than that of any real record.
                sub: SUB_REVISION_LIMIT + key.position() as i64,
                ..Revision::first_of(main)
            },
            key,
            lease: put.lease,
            origin: Origin::Log { entry, write },
            is_only_copy: false,
        }
    }

    fn from_found(found: FoundRecord<'_>) -> Self {
        let record = found.record;
        Self {
            is_only_copy: !found.has_second_copy,
            revision: record.revision,
            key: record.key,
            lease: record.content.lease,
            origin: Origin::Page {
                database: record.database,
                offset: record.offset,
                bytes: record.bytes,
            },
        }
    }
}

/// Chooses between a key's newest record in the pages and what the WAL says about the key.
struct RecordSelector<'a> {
    inputs: &'a BaseKeyInputs<'a>,
    on_pages: NewestRecords<'a>,
    expected_revisions: HashMap<KeyId, ExpectedRevision>,
    /// The first revision and the first WAL entry after the base.
    end: Anchor,
    lost_revisions: Vec<RangeInclusive<i64>>,
    may_use_auth: bool,
    may_have_alarms: bool,
}

impl<'a> RecordSelector<'a> {
    fn new(inputs: &'a BaseKeyInputs<'a>) -> Self {
        let (revision, history, keys) = (inputs.revision, inputs.history, inputs.keys);
        let mut requests = inputs.entries.iter().map(|entry| &entry.request);
        Self {
            inputs,
            on_pages: NewestRecords::at_revision(revision, history, keys, inputs.is_complete),
            expected_revisions: expected_revisions(inputs),
            end: Anchor {
                revision: revision + 1,
                entry: inputs.applied,
            },
            lost_revisions: history.lost_revisions(),
            may_use_auth: inputs.buckets.is_auth_enabled()
                || requests.clone().any(Request::changes_auth),
            may_have_alarms: !inputs.buckets.get("alarm").is_empty()
                || requests.any(|request| matches!(request, Request::Alarm { .. })),
        }
    }

    /// Returns the key's record, if the key exists in the base, and any reason to review the key.
    fn select(&self, key: KeyId, guess: Guess) -> (Option<BaseRecord>, Option<ReviewReason>) {
        let newest = self.on_pages.records[key.position()];
        let stored_put = newest.filter(FoundRecord::is_put);
        let live_put = stored_put.filter(|found| !found.is_compacted());
        // If a complete tree still has the key, the deletion may have failed or been denied.
        let trusts_deletion = !self.inputs.is_complete || (guess.is_certain && !self.may_use_auth);
        let (kept, doubt) = match guess.outcome {
            Outcome::Put(put) if self.trusts_put(guess, put) => {
                // The put's revision is that of the key's damaged record, or else the lowest possible.
                let anchors = &self.inputs.history.timeline.anchors;
                let (exclusive_min, _) = revision_bounds(anchors, self.end, put.entry);
                let lowest = guess.min_revision.max(exclusive_min + 1);
                let main = *self.on_pages.damaged_revisions.get(&key).unwrap_or(&lowest);
                let revision = main.clamp(1, self.inputs.revision);
                let record = BaseRecord::from_log(key, revision, put);
                return (Some(record), Some(ReviewReason::FromLog));
            }
            // The record appears to have been compacted, but the WAL shows it as the key's last write.
            Outcome::MatchesNewestRecord if stored_put.is_some_and(|put| put.is_compacted()) => {
                (stored_put, Some(ReviewReason::Unlinked))
            }
            Outcome::Deleted { .. } if live_put.is_some() && trusts_deletion => {
                // With authentication, etcd may have denied the deletion, so the key is kept for review.
                let kept = live_put.filter(|_| self.may_use_auth);
                (kept, Some(ReviewReason::DeletedInLog))
            }
            // The WAL changes nothing. A doubt from the search for the newest record takes precedence.
            _ => {
                let doubt = live_put.and_then(|found| reason_to_review(found, self.inputs));
                (live_put, self.on_pages.doubts.get(&key).copied().or(doubt))
            }
        };
        (kept.map(BaseRecord::from_found), doubt)
    }

    /// Whether a logged put overrules the pages. It does if it certainly succeeded, or if its record may be
    /// lost. If authentication may be on, it never does, because etcd may have denied any put.
    fn trusts_put(&self, guess: Guess, put: LoggedPut) -> bool {
        // etcd rejects a put during an alarm, or if its lease has expired. The lease may have expired before
        // the WAL begins, so a put with a lease is never certain.
        let is_certain = guess.is_certain && !self.may_have_alarms && put.lease == LeaseId::NONE;
        !self.may_use_auth
            && (is_certain || (!self.inputs.is_complete && self.may_be_lost(put.entry)))
    }

    /// Returns a record to use instead of `selected`, at the revision that a replayed transaction expects.
    /// Without this placeholder, the transaction's comparison would fail and shift all later revisions. The
    /// placeholder's value does not matter, because the transaction replaces it.
    fn placeholder_for_replay(
        &self,
        key: KeyId,
        guess: Guess,
        selected: Option<BaseRecord>,
    ) -> Option<BaseRecord> {
        let expected = self.expected_revisions.get(&key)?;
        let newest = self.on_pages.records[key.position()];
        let is_record_lost = !self.inputs.is_complete
            && newest.is_none_or(|found| found.record.revision.main < expected.main);
        let is_guessed = selected.is_some_and(|record| matches!(record.origin, Origin::Log { .. }));
        (expected.main >= guess.min_revision && (is_record_lost || is_guessed))
            .then(|| BaseRecord::from_log(key, expected.main, expected.put))
    }

    /// Whether `entry` can have written a revision whose records may be lost.
    fn may_be_lost(&self, entry: usize) -> bool {
        let (exclusive_min, exclusive_max) =
            revision_bounds(&self.inputs.history.timeline.anchors, self.end, entry);
        let lost = &self.lost_revisions;
        let next_range = lost.get(lost.partition_point(|range| *range.end() <= exclusive_min));
        next_range.is_some_and(|range| *range.start() < exclusive_max)
    }
}

/// The highest revision within the base that a replayed write expects a key to have.
struct ExpectedRevision {
    main: i64,
    /// The first write that expects this revision. It supplies the placeholder's value, but no lease.
    put: LoggedPut,
}

fn expected_revisions(inputs: &BaseKeyInputs<'_>) -> HashMap<KeyId, ExpectedRevision> {
    let mut expected: HashMap<KeyId, ExpectedRevision> = HashMap::new();
    let entries = inputs.entries.iter().enumerate().skip(inputs.applied);
    for (entry, Entry { request, .. }) in entries.filter(|_| inputs.can_replay) {
        for (position, write) in request.writes().iter().enumerate() {
            if let Condition::Revision(main) = write.condition
                && main <= inputs.revision
                && main > expected.get(&write.key).map_or(0, |known| known.main)
            {
                let put = LoggedPut {
                    entry,
                    write: position,
                    lease: LeaseId::NONE,
                };
                expected.insert(write.key, ExpectedRevision { main, put });
            }
        }
    }
    expected
}

fn reason_to_review(found: FoundRecord<'_>, inputs: &BaseKeyInputs<'_>) -> Option<ReviewReason> {
    // A compaction also removes deletions, so an old record outside the tree may belong to a deleted key.
    let may_be_deleted = !inputs.is_complete
        && found.evidence < RecordEvidence::Linked
        && found.record.revision.main <= inputs.history.compact_revision;
    let is_value_unconfirmed = !found.is_confirmed() || found.replaces_damaged_copy;
    match found.dispute {
        Dispute::Value | Dispute::Key => Some(ReviewReason::Disputed),
        _ if may_be_deleted => Some(ReviewReason::PossiblyDeleted),
        _ if is_value_unconfirmed => Some(ReviewReason::Unlinked),
        Dispute::UnlikelyValue => Some(ReviewReason::OtherCopy),
        Dispute::None => found
            .has_unconfirmed_flaw
            .then_some(ReviewReason::ForeignPage),
    }
}

/// Finds stored keys whose name has a flipped bit. The sign is a later write that expects the
/// stored key's revision, but names an unknown key that differs in one bit.
fn keys_with_flipped_bit(
    inputs: &BaseKeyInputs<'_>,
    newest: &[Option<FoundRecord<'_>>],
) -> impl Iterator<Item = KeyId> {
    let writes = inputs.entries[inputs.applied..]
        .iter()
        .flat_map(|entry| entry.request.writes());
    writes.filter_map(|write| {
        let Condition::Revision(main @ 1..) = write.condition else {
            return None;
        };
        let position = inputs.history.position(Revision::first_of(main));
        let found = inputs.history.records.get(position)?;
        let [stored, requested] = [found.record.key, write.key].map(|key| inputs.keys.name(key));
        let byte_pairs = stored.iter().zip(requested);
        let differing_bits: u32 = byte_pairs.map(|(a, b)| (a ^ b).count_ones()).sum();
        // The requested key has no record, or only an older one that a compaction removed.
        let is_unknown = newest[write.key.position()]
            .is_none_or(|latest| latest.record.revision.main < main && latest.is_compacted());
        let is_expected = found.record.revision.main == main && main <= inputs.revision;
        (is_unknown && is_expected && stored.len() == requested.len() && differing_bits == 1)
            .then_some(found.record.key)
    })
}
