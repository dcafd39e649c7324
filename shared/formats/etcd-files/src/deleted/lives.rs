// SPDX-License-Identifier: Apache-2.0

//! Works out from the requests for one key which of them took effect. Kubernetes writes a key only if it still has
//! the revision that was read, so each revision is replaced by the first request that names it.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

/// Names a value in the log. An entry that was never committed can have the same index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WriteId {
    pub index: u64,
    pub(super) digest: u64,
}

impl WriteId {
    pub fn new(index: u64, value: &[u8]) -> Self {
        Self {
            index,
            digest: crate::format::value_digest(value),
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Event {
    pub index: u64,
    /// The revision that the key must have, or 0 if it must not exist. `None` for any other request.
    pub compare: Option<i64>,
    pub action: Action,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// With the digest of the value.
    Put(u64),
    Delete,
}

/// The values of a key from its creation, or from the log's beginning, to its deletion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Life<V> {
    /// The index of the entry that created the key, or 0 if the log does not show it.
    pub began: u64,
    pub versions: Vec<Version<V>>,
    pub end: End,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum End {
    Open,
    /// The key was deleted while it had the last of the versions.
    Deleted,
    /// The key may have had a later version.
    Unclear,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version<V> {
    /// `None` if no request names it.
    pub revision: Option<i64>,
    /// The index of the entry that replaced or deleted it.
    pub until: u64,
    /// Only if the log proves that the key had this value.
    pub value: Option<V>,
}

/// From where on the log has seen everything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Horizon {
    /// Every later revision was written by an entry of the log.
    pub revision: i64,
    /// From this entry on, no request repeats one from before the log.
    pub index: u64,
}

impl Horizon {
    pub const UNKNOWN: Self = Self {
        revision: i64::MAX,
        index: u64::MAX,
    };
    pub const OF_WHOLE_HISTORY: Self = Self {
        revision: 0,
        index: 0,
    };
}

/// During the `restricted` entries, an alarm may have rejected any request.
pub(super) fn lives(
    events: &[Event],
    horizon: Horizon,
    restricted: &[RangeInclusive<u64>],
) -> Vec<Life<WriteId>> {
    let is_regular = is_regular(events, horizon);
    let (mut lives, mut versions) = (Vec::new(), Vec::<Version<WriteId>>::new());
    // These are the requests since `named` was first named, without those that were certainly too late.
    let (mut named, mut rivals) = (0, Vec::<&Event>::new());
    // A request that names a revision from before the log can be so late that an earlier creation has succeeded.
    let (mut creations, mut began) = (Vec::<WriteId>::new(), 0);
    for event in events.iter().map(Some).chain([None]) {
        if let Some(event) = event {
            match (event.compare, event.action) {
                (Some(revision), _) if revision > named => {}
                (None, Action::Delete) => {}
                (Some(revision), _) if revision != 0 && revision < named => continue,
                _ => {
                    rivals.push(event);
                    continue;
                }
            }
        }
        let revision = event.and_then(|it| it.compare);
        let is_restricted = rivals
            .iter()
            .any(|it| restricted.iter().any(|range| range.contains(&it.index)));
        let is_orderly = is_regular && !is_restricted;
        let is_recent = named > horizon.revision || horizon == Horizon::OF_WHOLE_HISTORY;
        let writes = possible_writes(&rivals, is_orderly, is_recent);

        let mut deletions = rivals.iter().take(if is_orderly { 1 } else { usize::MAX });
        let deletion = deletions.find(|it| it.action == Action::Delete);
        // A later revision without a write shows that the deletion had failed.
        let deletion = deletion
            .filter(|it| revision.is_none() || writes.iter().any(|write| write.index > it.index));
        if let Some(deletion) = deletion
            && let Some(last) = versions.last_mut()
        {
            last.until = deletion.index;
            let is_certain = (is_orderly || is_regular && event.is_none())
                && (is_recent || deletion.index >= horizon.index);
            let end = if is_certain {
                End::Deleted
            } else {
                End::Unclear
            };
            lives.push(Life {
                began,
                versions: std::mem::take(&mut versions),
                end,
            });
        }
        if deletion.is_none_or(|it| writes.iter().any(|write| write.index > it.index)) {
            let is_in_log = match revision {
                Some(revision) => is_regular && revision > horizon.revision,
                None => is_orderly && is_recent,
            };
            let is_agreed = |first: &WriteId| {
                writes
                    .iter()
                    .chain(&creations)
                    .all(|it| it.digest == first.digest)
            };
            if versions.is_empty() {
                let earliest = deletion.map_or(0, |it| it.index);
                let creation = writes.iter().find(|it| it.index > earliest);
                let is_new = is_in_log || !lives.is_empty();
                began = creation.filter(|_| is_new).map_or(0, |it| it.index);
            }
            versions.push(Version {
                revision,
                until: event.map_or(u64::MAX, |it| it.index),
                value: writes
                    .first()
                    .copied()
                    .filter(|it| is_in_log && is_agreed(it)),
            });
        }
        named = revision.unwrap_or(named);
        if named > horizon.revision || revision.is_none() {
            creations.clear();
        } else {
            let is_creation = |it: &WriteId| {
                rivals
                    .iter()
                    .any(|event| (event.index, event.compare) == (it.index, Some(0)))
            };
            creations.extend(writes.into_iter().filter(is_creation));
        }
        rivals = Vec::from_iter(event);
    }
    if !versions.is_empty() {
        lives.push(Life {
            began,
            versions,
            end: End::Open,
        });
    }
    lives
}

/// The requests that can have written the next revision. `is_recent` says that the first of them succeeded.
fn possible_writes(rivals: &[&Event], is_orderly: bool, is_recent: bool) -> Vec<WriteId> {
    let mut writes = Vec::new();
    for (position, event) in rivals.iter().enumerate() {
        let Action::Put(digest) = event.action else {
            continue;
        };
        let is_creation = event.compare == Some(0);
        if !is_orderly || position == 0 || is_creation {
            writes.push(WriteId {
                index: event.index,
                digest,
            });
            if is_orderly && (is_creation || is_recent) {
                break;
            }
        }
    }
    writes
}

/// Whether every write compares a revision that the key once had.
fn is_regular(events: &[Event], horizon: Horizon) -> bool {
    let mut named = BTreeSet::new();
    for event in events {
        match event.compare {
            Some(revision) if named.last() < Some(&revision) => drop(named.insert(revision)),
            Some(revision) if revision > horizon.revision && !named.contains(&revision) => {
                return false;
            }
            None if event.action != Action::Delete => return false,
            _ => {}
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    const HORIZON: Horizon = Horizon {
        revision: 100,
        index: 0,
    };

    /// `a0` puts the value `a` if the revision is 0, `-7` deletes revision 7, and `a` and `-` compare nothing. The
    /// result has each life's proved values, with `?` for the others, and its end.
    fn outcome(script: &str, horizon: Horizon, restricted: &[RangeInclusive<u64>]) -> String {
        let events = Vec::from_iter((1..).zip(script.split(' ')).map(|(index, word)| Event {
            index,
            compare: word[1..].parse().ok(),
            action: match word.as_bytes()[0] {
                b'-' => Action::Delete,
                letter => Action::Put(letter.into()),
            },
        }));
        let describe = |life: Life<WriteId>| {
            let letters = life
                .versions
                .iter()
                .map(|it| it.value.map_or('?', |it| char::from(it.digest as u8)));
            format!("{} {:?}", String::from_iter(letters), life.end)
        };
        Vec::from_iter(
            lives(&events, horizon, restricted)
                .into_iter()
                .map(describe),
        )
        .join(", ")
    }

    #[test]
    fn only_the_first_request_for_a_revision_takes_effect() {
        for (script, expected) in [
            ("a0 x0 b101 x101 -101 x0 -105 x105", "ab Deleted"),
            ("a0 -101 b0 x0 x101 -110", "a Deleted, b Deleted"),
            ("a0 b101 -", "ab Deleted"),
            ("a0 -101 - b0 c120", "a Deleted, bc Open"),
            // The creation failed, because the revision is older than the log.
            ("x0 -50", "? Deleted"),
            ("x40 -40 -50", "?? Deleted"),
            ("-40 -50", "?? Deleted"),
            ("a50 -101", "?a Deleted"),
            // The key may have been deleted before the log began.
            ("a50 b0 -101", "?? Deleted"),
            ("a0 b50 -101", "?? Deleted"),
            ("a0 b101 c -105", "?? Unclear"),
            // The first request named a revision that the key never had.
            ("a0 x900 b101 -105", "?? Open"),
        ] {
            assert_eq!(outcome(script, HORIZON, &[]), expected, "{script}");
        }
    }

    #[test]
    fn nothing_is_proved_where_a_request_may_have_failed() {
        assert_eq!(
            outcome("a0 x101 b101 -105", HORIZON, &[RangeInclusive::new(2, 2)]),
            "a? Deleted"
        );
        assert_eq!(
            outcome("a0 x101 -101", HORIZON, &[RangeInclusive::new(2, u64::MAX)]),
            "a Deleted"
        );
        assert_eq!(outcome("a0 -101", Horizon::UNKNOWN, &[]), "? Unclear");
        assert_eq!(outcome("a0 -", HORIZON, &[]), "? Deleted");
        assert_eq!(outcome("a0 -", Horizon::OF_WHOLE_HISTORY, &[]), "a Deleted");
    }
}
