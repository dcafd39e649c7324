// SPDX-License-Identifier: Apache-2.0

//! Works out which keys the entries of a log change. The result only serves comparisons. A recovery replays the
//! log with etcd itself.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use prost::Message as _;

use super::log::{Effect, Entry, value_of, visit_operations};
use super::records::{DELETED, Details, Records, digest};
use crate::wal::messages::{Compare, Operation};

#[derive(Debug, Default)]
pub(super) struct Replay {
    pub records: Records,
    pub committed_revision: i64,
    /// Whether the outcome of a request had to be guessed. From then on, every transaction counts as successful.
    pub has_guessed: bool,
    /// Whether an alarm or authentication may have made etcd reject a request.
    pub is_restricted: bool,
    pub has_auth_change: bool,
    /// The leases that are granted and not revoked.
    pub leases: BTreeSet<i64>,
    keys: BTreeMap<Vec<u8>, Key>,
    keys_by_lease: BTreeMap<i64, BTreeSet<Vec<u8>>>,
    position: (i64, u32),
}

#[derive(Clone, Copy, Debug, Default)]
struct Key {
    revision: i64,
    value: u64,
    details: Details,
}

impl Replay {
    /// Begins at an unknown state.
    pub fn guessing() -> Self {
        Self {
            has_guessed: true,
            ..Self::default()
        }
    }

    /// Applies `entries` to the keys in `base`, which is at `revision`.
    pub fn run(
        mut self,
        base: &Records,
        revision: i64,
        entries: &[Entry],
        commit_index: u64,
    ) -> Self {
        self.load(base, entries);
        self.leases.extend(&base.leases);
        (self.position, self.committed_revision) = ((revision.saturating_add(1), 0), revision);
        for entry in entries {
            match &entry.effect {
                Effect::None => {}
                Effect::Alarm => self.is_restricted = true,
                Effect::Auth => self.has_auth_change = true,
                Effect::GrantLease(lease) => drop(self.leases.insert(*lease)),
                Effect::Write(bytes) => {
                    let mut writes = Vec::new();
                    self.choose_writes(
                        Operation::decode(&bytes[..]).unwrap_or_default(),
                        &mut writes,
                    );
                    let mut puts = writes.iter().flat_map(|write| &write.put);
                    if self.has_guessed
                        || puts.all(|put| put.lease == 0 || self.leases.contains(&put.lease))
                    {
                        writes.into_iter().for_each(|write| self.apply(write));
                    }
                }
                Effect::RevokeLease(lease) => {
                    self.leases.remove(lease);
                    for name in self.keys_by_lease.remove(lease).unwrap_or_default() {
                        if self
                            .keys
                            .get(&name)
                            .is_some_and(|key| key.details.lease == *lease)
                        {
                            self.delete(&name);
                        }
                    }
                }
            }
            if let (revision, 1..) = self.position {
                self.position = (revision.saturating_add(1), 0);
                if entry.index <= commit_index {
                    self.committed_revision = revision;
                }
            }
        }
        self.keys.clear();
        self.records.index();
        self
    }

    /// Loads only the keys that the entries can read or change.
    fn load(&mut self, base: &Records, entries: &[Entry]) {
        if base.all.is_empty() || entries.is_empty() {
            return;
        }
        let (mut named, mut leases, mut has_range) = (BTreeSet::new(), BTreeSet::new(), false);
        for entry in entries {
            if let Effect::RevokeLease(lease) = entry.effect {
                leases.insert(lease);
            } else if let Effect::Write(bytes) = &entry.effect {
                visit_operations(
                    &mut Operation::decode(&bytes[..]).unwrap_or_default(),
                    &mut |operation| {
                        let compares = operation
                            .transaction
                            .iter()
                            .flat_map(|transaction| &transaction.compare);
                        named.extend(compares.map(|compare| digest(&compare.key)));
                        named.extend(operation.put.iter().map(|put| digest(&put.key)));
                        named.extend(operation.delete.iter().map(|delete| digest(&delete.key)));
                        has_range |= operation
                            .delete
                            .iter()
                            .any(|delete| !delete.range_end.is_empty());
                    },
                );
            }
        }
        for record in base.latest().filter(|record| record.value != DELETED) {
            let (name, details) = base.details(record);
            if has_range || named.contains(&record.key) || leases.contains(&details.lease) {
                self.insert(
                    name.to_vec(),
                    Key {
                        revision: record.revision,
                        value: record.value,
                        details,
                    },
                );
            }
        }
    }

    /// etcd tests all conditions of a request before its first write.
    fn choose_writes(&mut self, operation: Operation, writes: &mut Vec<Operation>) {
        let Some(transaction) = operation.transaction else {
            return writes.push(operation);
        };
        let results: Option<Vec<_>> = transaction
            .compare
            .iter()
            .map(|compare| self.test(compare))
            .collect();
        self.has_guessed |= results.is_none();
        let succeeds = self.has_guessed || !results.unwrap_or_default().contains(&false);
        for nested in if succeeds {
            transaction.success
        } else {
            transaction.failure
        } {
            self.choose_writes(nested, writes);
        }
    }

    /// The numbers are those of `CompareTarget` and `CompareResult` in etcd's rpc.proto.
    fn test(&self, compare: &Compare) -> Option<bool> {
        let key = self.keys.get(&compare.key).copied().unwrap_or_default();
        let order = match compare.target {
            _ if !compare.range_end.is_empty() => return None,
            0 => key.details.version.cmp(&compare.version),
            1 => key.details.create_revision.cmp(&compare.create_revision),
            2 => key.revision.cmp(&compare.revision),
            _ => return None,
        };
        [order.is_eq(), order.is_gt(), order.is_lt(), order.is_ne()]
            .get(usize::try_from(compare.result).ok()?)
            .copied()
    }

    fn apply(&mut self, operation: Operation) {
        if let Some(put) = operation.put {
            let (old, revision) = (self.keys.get(&put.key).copied(), self.position.0);
            let value = old
                .filter(|_| put.keeps_value)
                .map_or(value_of(&put), |old| old.value);
            let details = Details {
                create_revision: old.map_or(revision, |old| old.details.create_revision),
                version: old.map_or(1, |old| old.details.version.saturating_add(1)),
                lease: old
                    .filter(|_| put.keeps_lease)
                    .map_or(put.lease, |old| old.details.lease),
            };
            self.records.push(self.position, &put.key, value, details);
            self.position.1 += 1;
            self.insert(
                put.key,
                Key {
                    revision,
                    value,
                    details,
                },
            );
        } else if let Some(delete) = operation.delete {
            let end = match &delete.range_end[..] {
                [] if self.has_guessed => return self.delete(&delete.key),
                [] => Bound::Included(&delete.key[..]),
                [0] => Bound::Unbounded,
                end => Bound::Excluded(end.max(&delete.key[..])),
            };
            let range = self
                .keys
                .range::<[u8], _>((Bound::Included(&delete.key[..]), end));
            for name in range.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
                self.delete(&name);
            }
        }
    }

    fn insert(&mut self, name: Vec<u8>, key: Key) {
        if key.details.lease != 0 {
            self.keys_by_lease
                .entry(key.details.lease)
                .or_default()
                .insert(name.clone());
        }
        self.keys.insert(name, key);
    }

    fn delete(&mut self, name: &[u8]) {
        self.keys.remove(name);
        self.records
            .push(self.position, name, DELETED, Details::default());
        self.position.1 += 1;
    }
}
