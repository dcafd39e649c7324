// SPDX-License-Identifier: Apache-2.0

//! A configuration for `*.*` also encrypts the namespace that identifies a cluster, and the Leases that date its log.
//! The node sends them as they are stored.

use std::collections::{BTreeMap, BTreeSet};

use etcd_files::deleted::WriteId;

use super::Remains;
use super::clock::Clock;
use crate::object::Field;
use crate::{Object, Sealing};

/// The least time between two renewals of one Lease.
const RENEWAL_SECONDS: i64 = 2;
/// These cover the log's first minute. In a faster log, its end is found among the later samples.
const FIRST_RENEWALS: usize = 256;

/// The writes of the Leases in kube-system.
#[derive(Default)]
pub(super) struct Renewals {
    pub is_sealed: bool,
    /// Each with the number of its key.
    writes: Vec<(WriteId, usize)>,
    /// For each key, its number and how often it was written.
    keys: BTreeMap<Vec<u8>, (usize, i64)>,
    /// It counts the renewals of the busiest Lease, and so never runs faster than real time.
    pub rough: Clock,
}

impl Renewals {
    pub fn see(&mut self, index: u64, key: &[u8], value: &[u8]) {
        self.is_sealed |= Sealing::of(value).is_some();
        let next = self.keys.len();
        let (number, count) = self.keys.entry(key.to_vec()).or_insert((next, 0));
        *count += 1;
        self.writes.push((WriteId::new(index, value), *number));
        self.rough.add(index, *count * RENEWAL_SECONDS);
    }

    /// The renewals at the log's beginning and around the `indexes`, with their keys. None unless they are encrypted.
    pub fn around(&self, indexes: impl Iterator<Item = u64>) -> BTreeMap<WriteId, String> {
        if !self.is_sealed {
            return BTreeMap::new();
        }
        let mut positions = BTreeSet::from_iter(0..FIRST_RENEWALS);
        positions.extend((1..usize::BITS / 2).map(|it| FIRST_RENEWALS << it));
        for index in indexes {
            let next = self.writes.partition_point(|it| it.0.index < index);
            positions.extend(next.saturating_sub(2)..next + 2);
        }
        let keys = BTreeMap::from_iter(self.keys.iter().map(|(key, it)| (it.0, key)));
        let writes = positions.into_iter().filter_map(|it| self.writes.get(it));
        writes
            .map(|(id, number)| (*id, String::from_utf8_lossy(keys[number]).into_owned()))
            .collect()
    }
}

pub(super) fn uid_in(value: &[u8]) -> Option<String> {
    let uid = [Field("metadata", 1), Field("uid", 5)];
    Some(Object::parse(value)?.at(&uid).text().to_owned())
}

impl Remains {
    pub fn sealed_values(&self) -> impl Iterator<Item = &[u8]> {
        let renewals = self.sealed_renewals.iter().map(|it| &it.2);
        let values = self.sealed_cluster.iter().map(|it| &it.1).chain(renewals);
        values.map(|it| &it.0[..])
    }

    /// Identifies the cluster and dates the log. `decrypt` takes a resource, a key of etcd and its value.
    pub fn unseal(&mut self, decrypt: impl Fn(&str, &str, &[u8]) -> Option<Vec<u8>>) {
        if let Some((key, value)) = self.sealed_cluster.take() {
            self.cluster = decrypt("namespaces", &key, &value.0).and_then(|it| uid_in(&it));
        }
        if self.sealed_renewals.is_empty() {
            return;
        }
        let (mut clock, mut is_whole) = (Clock::default(), true);
        for (index, key, value) in std::mem::take(&mut self.sealed_renewals) {
            match decrypt("leases.coordination.k8s.io", &key, &value.0) {
                Some(plain) => clock.see_lease(index, &plain),
                None => is_whole = false,
            }
        }
        self.date(&clock);
        if !is_whole && clock.at(0).is_none() {
            self.settle_at(u64::MAX);
            let limit = "the Leases that date the log could not be decrypted";
            self.limits.push(limit.to_owned());
        }
    }
}
