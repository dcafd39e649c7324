// SPDX-License-Identifier: Apache-2.0

//! Decides which keys exist at the base revision.

use std::collections::{BTreeMap, HashMap};
use std::ops::RangeInclusive;

use etcd_files::format::Revision;

use crate::anchors::{Anchor, bounds};
use crate::buckets::SmallBuckets;
use crate::copies::{Dispute, FoundRecord, Source};
use crate::guess::{Guess, Outcome, guess};
use crate::history::History;
use crate::keys::{KeyId, Keys, LeaseId};
use crate::log::Entry;
use crate::newest::NewestRecords;
use crate::pages::{Record, SUB_LIMIT};
use crate::request::{Condition, Request};
use crate::review::Doubt;

#[derive(Clone, Copy)]
pub(crate) struct BaseRecord {
    pub revision: Revision,
    pub key: KeyId,
    pub lease: LeaseId,
    pub origin: Origin,
}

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
    pub doubts: BTreeMap<KeyId, Doubt>,
    /// The records that lack the evidence to go into the database.
    pub withheld: Vec<Record>,
}

impl BaseKeys {
    /// Whether every key has its evidence.
    pub fn is_confirmed(&self) -> bool {
        self.doubts.values().all(|doubt| *doubt == Doubt::OtherCopy)
    }
}

/// What [`settle`] works from.
pub(crate) struct Basis<'a> {
    pub history: &'a History<'a>,
    pub keys: &'a Keys,
    pub buckets: &'a SmallBuckets,
    pub revision: i64,
    /// The entries of the log, and how many of them the base contains.
    pub entries: &'a [Entry],
    pub applied: usize,
    /// Whether the tree is complete. Only certain conclusions from the log are then drawn.
    pub is_complete: bool,
    pub is_replayed: bool,
}

/// What the log says about a key that differs from its newest record.
enum Correction {
    Restore,
    Remove,
    Put {
        entry: usize,
        write: usize,
        lease: LeaseId,
    },
}

pub(crate) fn settle(basis: &Basis<'_>) -> BaseKeys {
    let NewestRecords {
        records: newest,
        torn,
        doubts,
        withheld,
    } = NewestRecords::at(basis.revision, basis.history, basis.keys, basis.is_complete);
    let corrector = Corrector::of(basis);
    let positions = (basis.history.timeline.anchors.as_slice(), corrector.end);
    let guesses = guess(
        &basis.entries[..basis.applied],
        positions,
        &newest,
        basis.keys,
    );
    let expected = expected_revisions(basis);
    let mut settled = BaseKeys {
        withheld: withheld.into_values().copied().collect(),
        ..BaseKeys::default()
    };
    // The record of a revision bump has no key.
    for key in basis.keys.ids().filter(|k| !basis.keys.name(*k).is_empty()) {
        let newest = newest[key.position()];
        let put = newest.filter(|found| !found.record.revision.is_tombstone);
        let guess = guesses.get(&key).copied().unwrap_or_default();
        let (mut kept, mut doubt) = match put.filter(|found| !found.is_compacted()) {
            Some(found) => (Some(BaseRecord::of(found)), doubt_about(found, basis)),
            None => (None, None),
        };
        doubt = doubts.get(&key).copied().or(doubt);
        let record_from_log = |main: i64, entry, write, lease| BaseRecord {
            revision: Revision {
                // No real record has this place in its revision.
                sub: SUB_LIMIT + key.position() as i64,
                ..Revision::first_of(main.clamp(1, basis.revision))
            },
            key,
            lease,
            origin: Origin::Log { entry, write },
        };
        if let Some(correction) = corrector.correction(guess, put) {
            (kept, doubt) = match correction {
                Correction::Restore => (put.map(BaseRecord::of), Some(Doubt::Unlinked)),
                // The log also holds the requests that etcd denied.
                Correction::Remove => (
                    kept.filter(|_| corrector.has_auth),
                    Some(Doubt::DeletedInLog),
                ),
                Correction::Put {
                    entry,
                    write,
                    lease,
                } => {
                    let lowest = bounds(positions.0, positions.1, entry).0 + 1;
                    let main = torn.get(&key).copied().unwrap_or(lowest.max(guess.floor));
                    (
                        Some(record_from_log(main, entry, write, lease)),
                        Some(Doubt::FromLog),
                    )
                }
            };
        }
        // One failed comparison shifts every later revision, so the key must have the revision that
        // the replay expects. The write that expects it then replaces the value.
        if let Some(&(main, entry, write)) = expected.get(&key) {
            let known = newest.map_or(0, |found| found.record.revision.main);
            let is_from_log = kept.is_some_and(|kept| matches!(kept.origin, Origin::Log { .. }));
            let is_newer = main > known && main >= guess.floor && !basis.is_complete;
            if is_newer || (is_from_log && main >= guess.floor) {
                kept = Some(record_from_log(main, entry, write, LeaseId::NONE));
            }
        }
        settled.records.extend(kept);
        settled.doubts.extend(doubt.map(|doubt| (key, doubt)));
    }
    settled
        .doubts
        .extend(keys_with_flipped_bit(basis, &newest).map(|key| (key, Doubt::BrokenHistory)));
    settled.records.sort_unstable_by_key(|kept| kept.revision);
    settled
}

impl BaseRecord {
    fn of(FoundRecord { record, .. }: FoundRecord<'_>) -> Self {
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

/// Why a record is kept without enough evidence.
fn doubt_about(found: FoundRecord<'_>, basis: &Basis<'_>) -> Option<Doubt> {
    let may_be_deleted =
        found.record.revision.main <= basis.history.compact_revision && !basis.is_complete;
    match found.dispute {
        Dispute::Value | Dispute::Key => Some(Doubt::Disputed),
        _ if !found.is_confirmed() || found.is_substitute => Some(Doubt::Unlinked),
        _ if may_be_deleted && found.source < Source::Linked => Some(Doubt::Unlinked),
        Dispute::UnlinkedValue => Some(Doubt::OtherCopy),
        Dispute::None => None,
    }
}

/// Finds stored keys that differ in one bit from an unknown key whose later write expects their
/// revision. A client can only have learned that revision from the same record.
fn keys_with_flipped_bit(
    basis: &Basis<'_>,
    newest: &[Option<FoundRecord<'_>>],
) -> impl Iterator<Item = KeyId> {
    let writes = basis.entries[basis.applied..]
        .iter()
        .flat_map(|entry| entry.request.writes());
    writes.filter_map(|write| {
        let Condition::Revision(main @ 1..) = write.condition else {
            return None;
        };
        let found = basis
            .history
            .found
            .get(basis.history.position(Revision::first_of(main)))?;
        let [stored, asked] = [found.record.key, write.key].map(|key| basis.keys.name(key));
        let bits: u32 = stored
            .iter()
            .zip(asked)
            .map(|(a, b)| (a ^ b).count_ones())
            .sum();
        let is_unknown = newest[write.key.position()]
            .is_none_or(|own| own.record.revision.main < main && own.is_compacted());
        let is_expected = found.record.revision.main == main && main <= basis.revision;
        (is_unknown && is_expected && stored.len() == asked.len() && bits == 1)
            .then_some(found.record.key)
    })
}

/// Decides when a guess from the log overrules the pages.
struct Corrector<'a> {
    basis: &'a Basis<'a>,
    end: Anchor,
    lost: Vec<RangeInclusive<i64>>,
    has_auth: bool,
    has_alarms: bool,
}

impl<'a> Corrector<'a> {
    fn of(basis: &'a Basis<'a>) -> Self {
        let mut requests = basis.entries.iter().map(|entry| &entry.request);
        Self {
            basis,
            end: Anchor {
                revision: basis.revision + 1,
                entry: basis.applied,
            },
            lost: basis.history.lost_revisions(),
            has_auth: basis.buckets.is_auth_enabled()
                || requests.clone().any(Request::changes_auth),
            has_alarms: !basis.buckets.get("alarm").is_empty()
                || requests.any(|request| matches!(request, Request::Alarm { .. })),
        }
    }

    /// Returns how `guess` overrules `put`, which is the key's newest record unless it is deleted.
    fn correction(&self, guess: Guess, put: Option<FoundRecord<'_>>) -> Option<Correction> {
        let is_incomplete = !self.basis.is_complete;
        match guess.outcome {
            Outcome::Unknown => None,
            Outcome::Found => put?.is_compacted().then_some(Correction::Restore),
            Outcome::Deleted { .. } => {
                // A complete tree shows that etcd denied the request.
                let applies =
                    !put?.is_compacted() && ((guess.is_certain && !self.has_auth) || is_incomplete);
                applies.then_some(Correction::Remove)
            }
            Outcome::Put { .. } if self.has_auth => None,
            Outcome::Put {
                entry,
                write,
                lease,
            } => {
                // An alarm, or a lease that expired before the log begins, rejects a put.
                let is_certain = guess.is_certain && !self.has_alarms && lease == LeaseId::NONE;
                let applies = is_certain || (is_incomplete && self.may_be_lost(entry));
                applies.then_some(Correction::Put {
                    entry,
                    write,
                    lease,
                })
            }
        }
    }

    fn may_be_lost(&self, entry: usize) -> bool {
        let (lowest, highest) = bounds(&self.basis.history.timeline.anchors, self.end, entry);
        let next = self.lost.partition_point(|range| *range.end() <= lowest);
        (self.lost.get(next)).is_some_and(|range| *range.start() < highest)
    }
}

/// The highest revision of the base that the replay expects of each key, and the first such write.
fn expected_revisions(basis: &Basis<'_>) -> HashMap<KeyId, (i64, usize, usize)> {
    let mut expected: HashMap<KeyId, (i64, usize, usize)> = HashMap::new();
    let entries = basis.entries.iter().enumerate().skip(basis.applied);
    for (entry, request) in entries.filter(|_| basis.is_replayed) {
        for (position, write) in request.request.writes().iter().enumerate() {
            if let Condition::Revision(main) = write.condition
                && main <= basis.revision
                && main > expected.get(&write.key).map_or(0, |(known, ..)| *known)
            {
                expected.insert(write.key, (main, entry, position));
            }
        }
    }
    expected
}
