// SPDX-License-Identifier: Apache-2.0

//! Reads a metadata bucket, such as `meta` or `members`, into memory.

use std::collections::BTreeMap;

use crate::check::Sink;
use crate::fault::FaultKind;

/// Far above the few dozen records in a real metadata bucket.
const MAX_RECORDS: usize = 1000;
const MAX_BYTES: usize = 1024 * 1024;

/// The records of one of etcd's small buckets.
pub(crate) type SmallBucket = BTreeMap<Vec<u8>, Vec<u8>>;

/// Collects a small bucket's records in bounded memory, and checks the value sizes in `meta`.
#[derive(Debug, Default)]
pub(crate) struct SmallBucketSink {
    pub(crate) records: SmallBucket,
    bytes: usize,
    is_meta: bool,
}

impl SmallBucketSink {
    pub(crate) fn new(name: &str) -> Self {
        Self {
            is_meta: name == "meta",
            ..Self::default()
        }
    }
}

impl Sink for SmallBucketSink {
    fn record(&mut self, key: &[u8], head: &[u8], value_bytes: u64) -> Option<FaultKind> {
        let bytes = key.len() + head.len();
        let has_whole_value = head.len() as u64 == value_bytes;
        if has_whole_value && self.records.len() < MAX_RECORDS && self.bytes + bytes <= MAX_BYTES {
            self.bytes += bytes;
            self.records.insert(key.to_vec(), head.to_vec());
        }
        // An index or a term is a `u64`, and an encoded revision has 17 bytes.
        let expected_bytes = match key {
            b"consistent_index" | b"term" => 8,
            b"finishedCompactRev" | b"scheduledCompactRev" => 17,
            _ => return None,
        };
        (self.is_meta && expected_bytes != value_bytes).then(|| FaultKind::BadMetaValue {
            name: String::from_utf8_lossy(key).into_owned(),
            bytes: value_bytes,
        })
    }
}
