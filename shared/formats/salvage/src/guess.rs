// SPDX-License-Identifier: Apache-2.0

//! Infers from the WAL what became of each key after its newest record in the damaged databases.
//!
//! Kubernetes makes each update conditional on the key's revision, and a client can only expect a revision
//! that the key has had. So among the writes that expect the highest revision, the first one succeeded and is
//! the key's last write. Other clients may differ, so a guess is certain only if the WAL proves it.

use std::collections::HashMap;

use crate::anchors::{Anchor, revision_bounds};
use crate::copies::FoundRecord;
use crate::keys::{KeyId, KeyInterner, LeaseId};
use crate::log::Entry;
use crate::request::{Action, Condition, Request, is_before_end};

/// A put in the WAL. `entry` is its entry's position, and `write` is its position within that entry.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct LoggedPut {
    pub entry: usize,
    pub write: usize,
    pub lease: LeaseId,
}

/// The last write to a key, according to the WAL.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Outcome {
    #[default]
    Unknown,
    /// The newest record that was found is the last write.
    MatchesNewestRecord,
    Put(LoggedPut),
    Deleted {
        is_unconditional: bool,
    },
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Guess {
    pub outcome: Outcome,
    /// The lowest revision that the key can have now.
    pub min_revision: i64,
    /// Whether the WAL proves that the key changed after its newest record.
    pub is_certain: bool,
}

struct Guesser<'a> {
    newest_records: &'a [Option<FoundRecord<'a>>],
    guesses: HashMap<KeyId, Guess>,
    /// Each revoked lease, with an exclusive lower bound for the revision of its revocation.
    revoked: HashMap<LeaseId, i64>,
}

/// One put or deletion in the WAL. `entry` and `write` are positions, as in [`LoggedPut`].
struct KeyWrite<'a> {
    entry: usize,
    write: usize,
    action: &'a Action,
    condition: Condition,
    /// Exclusive lower and upper bounds for the revision of this write, if it took effect.
    lower_bound: i64,
    upper_bound: i64,
}

/// Infers each key's state after `entries`. `newest` holds the newest record of each key, by id.
/// `anchors` pair entries with the revisions they wrote. `end` is the entry and revision after `entries`.
pub(crate) fn guess_key_states(
    entries: &[Entry],
    anchors: &[Anchor],
    end: Anchor,
    newest: &[Option<FoundRecord<'_>>],
    keys: &KeyInterner,
) -> HashMap<KeyId, Guess> {
    let mut guesser = Guesser {
        newest_records: newest,
        guesses: HashMap::new(),
        revoked: HashMap::new(),
    };
    let mut sorted_keys = Vec::new();
    for (entry, request) in entries.iter().map(|entry| &entry.request).enumerate() {
        let (lower_bound, upper_bound) = revision_bounds(anchors, end, entry);
        match request {
            Request::Revoke(lease) => drop(guesser.revoked.entry(*lease).or_insert(lower_bound)),
            Request::Grant { lease, .. } => drop(guesser.revoked.remove(lease)),
            _ => {}
        }
        for (position, write) in request.writes().iter().enumerate() {
            let key_write = KeyWrite {
                entry,
                write: position,
                action: &write.action,
                condition: write.condition,
                lower_bound,
                upper_bound,
            };
            let Action::DeleteUntil(range_end) = &write.action else {
                guesser.apply(write.key, &key_write);
                continue;
            };
            if sorted_keys.is_empty() {
                sorted_keys.extend(keys.ids());
                sorted_keys.sort_unstable_by_key(|key| keys.name(*key));
            }
            let first = sorted_keys.partition_point(|key| keys.name(*key) < keys.name(write.key));
            let in_range = |key: &&KeyId| is_before_end(keys.name(**key), range_end);
            for key in sorted_keys[first..].iter().take_while(in_range) {
                guesser.apply(*key, &key_write);
            }
        }
    }
    // A revoked lease also deletes keys that no later entry names.
    for key in keys.ids() {
        let guess = guesser.current_guess(key);
        if guess.outcome != Outcome::Unknown {
            guesser.guesses.insert(key, guess);
        }
    }
    guesser.guesses
}

impl Guesser<'_> {
    /// Returns the guess so far, or a deletion if the key's lease has been revoked.
    fn current_guess(&self, key: KeyId) -> Guess {
        let guess = self.guesses.get(&key).copied().unwrap_or_default();
        let newest = self.newest_records[key.position()];
        let stored_lease = newest.map_or(LeaseId::NONE, |f| f.record.content.lease);
        let (lease, is_certain) = match guess.outcome {
            Outcome::Put(put) => (put.lease, guess.is_certain),
            Outcome::Deleted { .. } => return guess,
            Outcome::Unknown | Outcome::MatchesNewestRecord => (stored_lease, true),
        };
        match self.revoked.get(&lease).filter(|_| lease != LeaseId::NONE) {
            Some(lower_bound) => Guess {
                outcome: Outcome::Deleted {
                    is_unconditional: true,
                },
                min_revision: guess.min_revision.max(lower_bound + 1),
                is_certain,
            },
            None => guess,
        }
    }

    fn apply(&mut self, key: KeyId, key_write: &KeyWrite<'_>) {
        let guess = self.guess_after(key, key_write);
        self.guesses.insert(key, guess);
    }

    /// Returns the guess for a key after one more write. The default guess means "unknown".
    fn guess_after(&self, key: KeyId, key_write: &KeyWrite<'_>) -> Guess {
        let guess = self.current_guess(key);
        let newest = self.newest_records[key.position()];
        let record_revision = newest.map_or(0, |found| found.record.revision.main);
        let stored_put = newest.filter(FoundRecord::is_put);
        let content = match key_write.action {
            // This put keeps the key's value or lease, so the WAL does not show the result.
            Action::Put(None) => return Guess::default(),
            Action::Put(content) => *content,
            Action::Delete | Action::DeleteUntil(_) => None,
        };
        // A write from before the key's newest record cannot be its last one, so the outcome is unknown.
        if key_write.upper_bound <= record_revision {
            return Guess::default();
        }
        // A put with the record's content and bounds that include its revision is taken to have written it.
        if key_write.lower_bound < record_revision
            && stored_put.is_some_and(|found| Some(found.record.content) == content)
        {
            return Guess {
                outcome: Outcome::MatchesNewestRecord,
                min_revision: record_revision,
                is_certain: false,
            };
        }
        // etcd rejects a put whose lease has been revoked.
        if content.is_some_and(|content| self.revoked.contains_key(&content.lease)) {
            return guess;
        }
        let outcome = match content {
            Some(content) => Outcome::Put(LoggedPut {
                entry: key_write.entry,
                write: key_write.write,
                lease: content.lease,
            }),
            None => Outcome::Deleted {
                is_unconditional: key_write.condition == Condition::None,
            },
        };
        key_write.evaluate_condition(guess, outcome, newest)
    }
}

impl KeyWrite<'_> {
    /// Returns a guess with `outcome` if the write's condition is taken to have held, `prior` if
    /// it failed, and the default guess if only etcd can tell. `newest` is the key's newest record.
    fn evaluate_condition(
        &self,
        prior: Guess,
        outcome: Outcome,
        newest: Option<FoundRecord<'_>>,
    ) -> Guess {
        let record_revision = newest.map_or(0, |found| found.record.revision.main);
        let stored_put = newest.filter(FoundRecord::is_put);
        let has_live_record = stored_put.is_some_and(|found| !found.is_compacted());
        let is_after_record =
            self.lower_bound >= record_revision || prior.outcome == Outcome::MatchesNewestRecord;
        let is_absent = matches!(prior.outcome, Outcome::Deleted { .. })
            || (prior.outcome == Outcome::Unknown && !has_live_record);
        let creates_key = is_absent && matches!(outcome, Outcome::Put(_));
        let succeeded = |min_revision: i64, is_certain: bool| Guess {
            outcome,
            min_revision: min_revision.max(prior.min_revision),
            is_certain: is_certain || prior.is_certain,
        };
        match (self.condition, prior.outcome) {
            (Condition::Other, _) => Guess::default(),
            (Condition::None, _) => succeeded(self.lower_bound + 1, is_after_record),
            (Condition::Absent, _) if creates_key => succeeded(prior.min_revision, is_after_record),
            (Condition::Absent, _) => prior,
            // After an unconditional deletion, the key has no revision to match.
            (_, Outcome::Deleted { is_unconditional }) if is_unconditional => prior,
            (Condition::Revision(expected), _) => {
                // A write that expects a revision before the newest record's is stale, unless that record is
                // a deletion and the write may have come before it.
                let may_precede_deletion = stored_put.is_none() && !is_after_record;
                let is_stale = expected < record_revision && !may_precede_deletion;
                let is_possible = (prior.min_revision..self.upper_bound).contains(&expected);
                if is_stale || !is_possible {
                    return prior;
                }
                // If it expects the live record's revision, this write or an earlier one changed the key.
                succeeded(expected + 1, expected == record_revision && has_live_record)
            }
        }
    }
}
