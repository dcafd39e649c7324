// SPDX-License-Identifier: Apache-2.0

//! Decides which keys exist in the base, the state on which the write-ahead log is replayed. Each
//! key starts from its newest record in the database's pages. The log entries that were already
//! applied give a `Guess` of the key's state, which can correct that record.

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

/// The record that a key has in the base.
#[derive(Clone, Copy)]
pub(crate) struct BaseRecord {
    pub revision: Revision,
    pub key: KeyId,
    pub lease: LeaseId,
    pub origin: Origin,
}

/// The location from which a record's value is read.
#[derive(Clone, Copy)]
pub(crate) enum Origin {
    Page {
        database: u16,
        offset: u64,
        bytes: u32,
    },
    /// The positions of an entry and of its write.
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
    /// Whether no key is in doubt, except for having an unlinked copy with another value.
    pub fn is_confirmed(&self) -> bool {
        self.doubts
            .values()
            .all(|doubt| *doubt == ReviewReason::OtherCopy)
    }
}

pub(crate) struct BaseKeyInputs<'a> {
    pub history: &'a History<'a>,
    pub keys: &'a KeyInterner,
    pub buckets: &'a SmallBuckets,
    pub revision: i64,
    /// The entries of the log, and how many of them the base contains.
    pub entries: &'a [Entry],
    pub applied: usize,
    /// Whether the database's B+tree lacks no record. Only a certain `Guess` then overrules it.
    pub is_complete: bool,
    /// Whether an etcd is available to replay the entries after `applied`.
    pub is_replayed: bool,
}

/// What the log says about a key that differs from its newest record.
enum Correction {
    /// Keep the newest record, although it appears to have been compacted.
    Restore,
    Remove,
    Put(LoggedPut),
}

/// Chooses each key's record for the base, and notes the keys that the user should review.
pub(crate) fn select_base_keys(inputs: &BaseKeyInputs<'_>) -> BaseKeys {
    let (history, keys) = (inputs.history, inputs.keys);
    let on_pages = NewestRecords::at_revision(inputs.revision, history, keys, inputs.is_complete);
    let corrector = Corrector::new(inputs);
    let anchors = history.timeline.anchors.as_slice();
    let applied = &inputs.entries[..inputs.applied];
    let guesses = guess_key_states(applied, (anchors, corrector.end), &on_pages.records, keys);
    let expected = expected_revisions(inputs);
    let mut base_keys = BaseKeys {
        withheld: on_pages.withheld.into_values().copied().collect(),
        ..BaseKeys::default()
    };
    // The record of a revision bump has no key.
    for key in keys.ids().filter(|key| !keys.name(*key).is_empty()) {
        let newest = on_pages.records[key.position()];
        let put = newest.filter(|found| !found.record.revision.is_tombstone);
        let guess = guesses.get(&key).copied().unwrap_or_default();
        let live = put.filter(|found| !found.is_compacted());
        let mut base_record = live.map(BaseRecord::from_found);
        let doubt = live.and_then(|found| doubt_about(found, inputs));
        // A doubt from the search for the newest record takes precedence.
        let mut doubt = on_pages.doubts.get(&key).copied().or(doubt);
        let record_from_log = |main: i64, entry, write, lease| BaseRecord {
            revision: Revision {
                // This sub-revision is unique to the key, and higher than that of any real record.
                sub: SUB_REVISION_LIMIT + key.position() as i64,
                ..Revision::first_of(main.clamp(1, inputs.revision))
            },
            key,
            lease,
            origin: Origin::Log { entry, write },
        };
        match corrector.correction(guess, put) {
            None => {}
            Some(Correction::Restore) => {
                base_record = put.map(BaseRecord::from_found);
                doubt = Some(ReviewReason::Unlinked);
            }
            Some(Correction::Remove) => {
                // With authentication, etcd may have denied the deletion, so the key is kept for review.
                base_record = base_record.filter(|_| corrector.has_auth);
                doubt = Some(ReviewReason::DeletedInLog);
            }
            Some(Correction::Put(put)) => {
                // The log has no revisions. Use the damaged record's, or else the lowest possible.
                let (before_entry, _) = revision_bounds(anchors, corrector.end, put.entry);
                let lowest = guess.min_revision.max(before_entry + 1);
                let main = *on_pages.damaged_revisions.get(&key).unwrap_or(&lowest);
                base_record = Some(record_from_log(main, put.entry, put.write, put.lease));
                doubt = Some(ReviewReason::FromLog);
            }
        }
        // A replayed transaction may compare the key's revision. If that fails, all later revisions
        // shift. So give the key the expected revision; the transaction then replaces its value.
        if let Some(&(main, entry, write)) = expected.get(&key) {
            let newest_revision = newest.map_or(0, |found| found.record.revision.main);
            let is_from_log = base_record
                .is_some_and(|base_record| matches!(base_record.origin, Origin::Log { .. }));
            let is_newer =
                main > newest_revision && main >= guess.min_revision && !inputs.is_complete;
            if is_newer || (is_from_log && main >= guess.min_revision) {
                base_record = Some(record_from_log(main, entry, write, LeaseId::NONE));
            }
        }
        base_keys.records.extend(base_record);
        base_keys.doubts.extend(doubt.map(|doubt| (key, doubt)));
    }
    for key in keys_with_flipped_bit(inputs, &on_pages.records) {
        base_keys.doubts.insert(key, ReviewReason::BrokenHistory);
    }
    base_keys
        .records
        .sort_unstable_by_key(|base_record| base_record.revision);
    base_keys
}

impl BaseRecord {
    fn from_found(FoundRecord { record, .. }: FoundRecord<'_>) -> Self {
        Self {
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

/// Why the user should review a record that is kept. `None` if its evidence is sufficient.
fn doubt_about(found: FoundRecord<'_>, inputs: &BaseKeyInputs<'_>) -> Option<ReviewReason> {
    // A compaction also removes deletions, so an old record outside the tree may belong to a deleted key.
    let may_be_deleted =
        found.record.revision.main <= inputs.history.compact_revision && !inputs.is_complete;
    match found.dispute {
        Dispute::Value | Dispute::Key => Some(ReviewReason::Disputed),
        _ if !found.is_confirmed() || found.is_substitute => Some(ReviewReason::Unlinked),
        _ if may_be_deleted && found.evidence < RecordEvidence::Linked => {
            Some(ReviewReason::Unlinked)
        }
        Dispute::UnlinkedValue => Some(ReviewReason::OtherCopy),
        Dispute::None => None,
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
        let is_unknown = newest[write.key.position()]
            .is_none_or(|latest| latest.record.revision.main < main && latest.is_compacted());
        let is_expected = found.record.revision.main == main && main <= inputs.revision;
        (is_unknown && is_expected && stored.len() == requested.len() && differing_bits == 1)
            .then_some(found.record.key)
    })
}

/// Decides when a guess from the log overrules the pages.
struct Corrector<'a> {
    inputs: &'a BaseKeyInputs<'a>,
    /// The first revision and the first log entry after the base.
    end: Anchor,
    lost_revisions: Vec<RangeInclusive<i64>>,
    has_auth: bool,
    has_alarms: bool,
}

impl<'a> Corrector<'a> {
    fn new(inputs: &'a BaseKeyInputs<'a>) -> Self {
        let mut requests = inputs.entries.iter().map(|entry| &entry.request);
        Self {
            inputs,
            end: Anchor {
                revision: inputs.revision + 1,
                entry: inputs.applied,
            },
            lost_revisions: inputs.history.lost_revisions(),
            has_auth: inputs.buckets.is_auth_enabled()
                || requests.clone().any(Request::changes_auth),
            has_alarms: !inputs.buckets.get("alarm").is_empty()
                || requests.any(|request| matches!(request, Request::Alarm { .. })),
        }
    }

    /// Returns how `guess` overrules `put`, which is the key's newest record unless it is deleted.
    fn correction(&self, guess: Guess, put: Option<FoundRecord<'_>>) -> Option<Correction> {
        let is_incomplete = !self.inputs.is_complete;
        match guess.outcome {
            Outcome::Unknown => None,
            Outcome::MatchesNewestRecord => put?.is_compacted().then_some(Correction::Restore),
            Outcome::Deleted { .. } => {
                // If a complete tree still has the key, the deletion may have failed or been denied.
                let applies =
                    !put?.is_compacted() && ((guess.is_certain && !self.has_auth) || is_incomplete);
                applies.then_some(Correction::Remove)
            }
            // With authentication, etcd may have denied the put.
            Outcome::Put(_) if self.has_auth => None,
            Outcome::Put(logged) => {
                // An alarm, or a lease that expired before the log begins, rejects a put.
                let is_certain =
                    guess.is_certain && !self.has_alarms && logged.lease == LeaseId::NONE;
                let applies = is_certain || (is_incomplete && self.may_be_lost(logged.entry));
                applies.then_some(Correction::Put(logged))
            }
        }
    }

    /// Whether `entry` can have written a revision whose records may be lost.
    fn may_be_lost(&self, entry: usize) -> bool {
        let (lowest, highest) =
            revision_bounds(&self.inputs.history.timeline.anchors, self.end, entry);
        let next = self
            .lost_revisions
            .partition_point(|range| *range.end() <= lowest);
        (self.lost_revisions.get(next)).is_some_and(|range| *range.start() < highest)
    }
}

/// For each key, the highest revision within the base that a replayed write expects it to have, and the
/// positions of the first such entry and write.
fn expected_revisions(inputs: &BaseKeyInputs<'_>) -> HashMap<KeyId, (i64, usize, usize)> {
    let mut expected: HashMap<KeyId, (i64, usize, usize)> = HashMap::new();
    let entries = inputs.entries.iter().enumerate().skip(inputs.applied);
    for (entry, Entry { request, .. }) in entries.filter(|_| inputs.is_replayed) {
        for (position, write) in request.writes().iter().enumerate() {
            if let Condition::Revision(main) = write.condition
                && main <= inputs.revision
                && main > expected.get(&write.key).map_or(0, |(known, ..)| *known)
            {
                expected.insert(write.key, (main, entry, position));
            }
        }
    }
    expected
}
