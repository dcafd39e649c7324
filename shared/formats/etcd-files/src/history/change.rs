// SPDX-License-Identifier: Apache-2.0

//! Compares the records in a database with the requests in a WAL.

use crate::layout::{KeyValue, Revision};
use crate::wal::Write;

/// The bytes of a value that are compared. The rest of a long value lies in overflow pages, which
/// may have been reused since the tree stopped referencing the value's page.
const COMPARED_BYTES: usize = 2048;

/// What a record does to a key, in a form that can be compared with a request in the log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Change {
    Delete { key: Vec<u8> },
    Put { key: Vec<u8>, value: Fingerprint },
}

/// The length of a value and the checksum of its start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Fingerprint(u64, u32);

impl Fingerprint {
    pub(super) fn from_value(value: &[u8]) -> Self {
        let start = value.get(..COMPARED_BYTES).unwrap_or(value);
        Self(value.len() as u64, crc32c::crc32c(start))
    }
}

impl Change {
    /// Returns the change that a request asks for, or `None` if it does not state the key and value.
    pub(super) fn from_write(write: &Write) -> Option<Self> {
        match write {
            Write::Put { key, value } => Some(Self::Put {
                key: key.clone(),
                value: Fingerprint::from_value(value.as_ref()?),
            }),
            Write::Delete { key, range_end } if range_end.is_empty() => {
                Some(Self::Delete { key: key.clone() })
            }
            _ => None,
        }
    }

    /// Returns the change that a record made, or `None` if too little of its value was read.
    pub(super) fn from_record(revision: Revision, kv: &KeyValue<'_>) -> Option<Self> {
        let key = kv.key.to_vec();
        if revision.is_tombstone {
            return Some(Self::Delete { key });
        }
        let Fingerprint(read_bytes, checksum) = Fingerprint::from_value(kv.value);
        let needed_bytes = kv.value_bytes.min(COMPARED_BYTES as u64);
        let value = Fingerprint(kv.value_bytes, checksum);
        (read_bytes >= needed_bytes).then_some(Self::Put { key, value })
    }
}
