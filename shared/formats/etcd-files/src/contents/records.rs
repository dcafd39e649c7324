// SPDX-License-Identifier: Apache-2.0

//! A compact list of changes to keys. A million of them take about 90 MB.

use prost::encoding::{decode_varint, encode_varint};
use serde::{Deserialize, Serialize};

/// The value digest of a deletion.
pub(super) const DELETED: u64 = 0;

pub(super) fn digest(bytes: &[u8]) -> u64 {
    twox_hash::XxHash3_64::oneshot(bytes) | 1
}

/// One change of a key. `key` and `value` are digests.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(from = "Packed", into = "Packed")]
pub(super) struct Record {
    pub revision: i64,
    pub sub: u32,
    pub key: u64,
    pub value: u64,
    details_at: u32,
}

type Packed = (i64, u32, u64, u64);

impl From<Record> for Packed {
    fn from(record: Record) -> Self {
        (record.revision, record.sub, record.key, record.value)
    }
}

impl From<Packed> for Record {
    fn from((revision, sub, key, value): Packed) -> Self {
        Self {
            revision,
            sub,
            key,
            value,
            details_at: u32::MAX,
        }
    }
}

impl Record {
    pub fn position(&self) -> (i64, u32) {
        (self.revision, self.sub)
    }

    pub fn content(&self) -> (u64, u64) {
        (self.key, self.value)
    }
}

/// What a transaction can test of a key, apart from its value and last revision.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Details {
    pub create_revision: i64,
    pub version: i64,
    pub lease: i64,
}

#[derive(Debug, Default)]
pub(super) struct Records {
    /// In the order of their revisions, once `index` has run.
    pub all: Vec<Record>,
    /// Positions in `all`, ordered by key digest and then by revision.
    by_key: Vec<u32>,
    details: Vec<u8>,
    /// The ids of the leases that exist.
    pub leases: std::collections::BTreeSet<i64>,
}

impl Records {
    pub fn push(&mut self, (revision, sub): (i64, u32), name: &[u8], value: u64, details: Details) {
        let Ok(details_at) = u32::try_from(self.details.len()) else {
            return;
        };
        for number in [details.create_revision, details.version, details.lease] {
            encode_varint(number.cast_unsigned(), &mut self.details);
        }
        encode_varint(name.len() as u64, &mut self.details);
        self.details.extend_from_slice(name);
        self.all.push(Record {
            revision,
            sub,
            key: digest(name),
            value,
            details_at,
        });
    }

    /// Whether records were left out, because the names take more than 4 GiB.
    pub fn is_full(&self) -> bool {
        u32::try_from(self.details.len()).is_err()
    }

    /// Sorts the records. Of several with one revision, it keeps the first that was added.
    pub fn index(&mut self) {
        self.all
            .sort_unstable_by_key(|record| (record.position(), record.details_at));
        self.all.dedup_by_key(|record| record.position());
        let mut keys: Vec<_> = self.all.iter().map(|record| record.key).zip(0..).collect();
        keys.sort_unstable();
        self.by_key = keys.iter().map(|(_, at)| *at).collect();
    }

    pub fn details(&self, record: &Record) -> (&[u8], Details) {
        let mut bytes = self
            .details
            .get(record.details_at as usize..)
            .unwrap_or_default();
        let [create_revision, version, lease, length] =
            [(); 4].map(|()| decode_varint(&mut bytes).unwrap_or(0).cast_signed());
        (
            bytes.get(..length as usize).unwrap_or_default(),
            Details {
                create_revision,
                version,
                lease,
            },
        )
    }

    pub fn at(&self, position: (i64, u32)) -> Option<&Record> {
        self.all.get(
            self.all
                .binary_search_by_key(&position, Record::position)
                .ok()?,
        )
    }

    /// The last change of a key up to a revision.
    pub fn latest_of(&self, key: u64, revision: i64) -> Option<&Record> {
        let record = |at: &u32| &self.all[*at as usize];
        let end = self
            .by_key
            .partition_point(|at| (record(at).key, record(at).revision) <= (key, revision));
        Some(record(self.by_key.get(end.checked_sub(1)?)?)).filter(|found| found.key == key)
    }

    /// The last change of every key.
    pub fn latest(&self) -> impl Iterator<Item = &Record> {
        let record = |at: &u32| &self.all[*at as usize];
        self.by_key
            .chunk_by(move |a, b| record(a).key == record(b).key)
            .filter_map(move |changes| changes.last().map(record))
    }
}
