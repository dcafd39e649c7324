// SPDX-License-Identifier: Apache-2.0

//! Checks the elements of a bbolt leaf page, and passes its records to a [`Sink`].

use super::subtree::SubtreeTally;
use crate::fault::{EtcdMessage, FaultKind, MAX_LISTED, panic_messages};
use crate::layout::{LeafElement, PAGE_HEADER_BYTES, PageKind, misplaced_element};

/// The largest leaf, including overflow, that is read at once. Larger leaves are read in pieces.
pub(crate) const MAX_BUFFERED_BYTES: u64 = 2 * 1024 * 1024;
/// A large value is read as a head of this size, followed by pieces of `PIECE_BYTES`.
pub(crate) const HEAD_BYTES: usize = 64 * 1024;
pub(crate) const PIECE_BYTES: usize = 1024 * 1024;
/// bbolt refuses longer keys (`MaxKeySize`).
pub(crate) const MAX_KEY_BYTES: u32 = 32768;

/// Limits the buckets that a walk collects. etcd creates only about ten.
pub(crate) const MAX_BUCKETS: usize = 1000;

/// Receives a bucket's keys and values in order.
pub(crate) trait Sink: Send {
    fn begin_subtree(&mut self, _index: usize) {}

    /// Receives a record, and returns its fault if it has one. For a very large value, `head` is
    /// only the start, and [`Sink::continue_value`] receives the remainder.
    fn record(&mut self, key: &[u8], head: &[u8], value_bytes: u64) -> Option<FaultKind>;

    fn continue_value(&mut self, _piece: &[u8]) {}

    /// Called after each record, with the subtree's running CRC-32C and byte count.
    fn end_record(&mut self, _crc: u32, _bytes: u64) {}
}

/// Ignores the records, for callers that need only the walker's tally.
#[derive(Debug, Default)]
pub(crate) struct DiscardSink;

impl Sink for DiscardSink {
    fn record(&mut self, _key: &[u8], _head: &[u8], _value_bytes: u64) -> Option<FaultKind> {
        None
    }
}

/// The key range `from..to` that a parent assigns to a page. `None` leaves that end open.
#[derive(Clone, Copy, Default)]
pub(crate) struct KeyRange<'k> {
    pub(crate) from: Option<&'k [u8]>,
    pub(crate) to: Option<&'k [u8]>,
}

/// Checks that `key` follows `previous` and is in `from..to`, as bbolt's own check does. Only a
/// page's first key is compared with `from`, because the order covers the later ones.
pub(crate) fn order_fault(
    index: u16,
    key: &[u8],
    previous: Option<&[u8]>,
    KeyRange { from, to }: KeyRange<'_>,
) -> Option<FaultKind> {
    let is_below = previous.is_none() && from.is_some_and(|from| key < from);
    match previous {
        Some(previous) if key < previous => Some(FaultKind::KeyOrder { index }),
        Some(previous) if key == previous => Some(FaultKind::DuplicateKey { index }),
        _ if is_below || to.is_some_and(|to| key >= to) => {
            Some(FaultKind::KeyOutOfRange { index, is_below })
        }
        _ => None,
    }
}

#[derive(Default)]
pub(crate) struct LeafFindings {
    /// The element index, the fault, and the messages that etcd is predicted to print for it.
    pub(crate) faults: Vec<(u16, FaultKind, Vec<EtcdMessage>)>,
    /// The element index, name and value of each bucket. Values are truncated to [`HEAD_BYTES`].
    pub(crate) buckets: Vec<(u16, Vec<u8>, Vec<u8>)>,
}

impl LeafFindings {
    fn add_fault(
        &mut self,
        index: u16,
        kind: FaultKind,
        messages: impl FnOnce(&FaultKind) -> Vec<EtcdMessage>,
    ) {
        // Faults beyond the limit are only counted, so they need no messages.
        let messages = if self.faults.len() < MAX_LISTED {
            messages(&kind)
        } else {
            Vec::new()
        };
        self.faults.push((index, kind, messages));
    }
}

/// Passes the first `count` records of the leaf `page` to `sink`, and adds them to `tally`. A leaf is a
/// header, a table of *elements*, and the *records* (key and value) that they point to.
/// Only with `verify` does it check the layout and the key order, update the CRC, and collect nested buckets.
pub(crate) fn visit_leaf_records(
    page_id: u64,
    page: &[u8],
    count: u16,
    range: KeyRange<'_>,
    verify: bool,
    tally: &mut SubtreeTally,
    sink: &mut dyn Sink,
) -> LeafFindings {
    let mut findings = LeafFindings::default();
    let table_end = (PAGE_HEADER_BYTES + usize::from(count) * LeafElement::BYTES) as u64;
    let page_bytes = page.len() as u64;
    let mut bytes_left = page_bytes.saturating_sub(table_end);
    let mut previous = None;
    for index in 0..count {
        let Some(element) = LeafElement::parse(page, index) else {
            break;
        };
        let is_key_valid = element.key_offset >= table_end && element.key_bytes <= MAX_KEY_BYTES;
        let record = element.record(page).filter(|_| is_key_valid);
        let Some(record) = record else {
            let kind = out_of_bounds(index, element, page_bytes);
            findings.add_fault(index, kind, element_messages);
            continue;
        };
        // Reject overlapping records, with which a small page could cause unbounded work.
        let Some(left) = bytes_left.checked_sub(element.record_bytes()) else {
            let kind = out_of_bounds(index, element, page_bytes);
            findings.add_fault(index, kind, |_| Vec::new());
            continue;
        };
        bytes_left = left;
        let (key, value) = record.split_at(element.key_bytes as usize);
        tally.records += 1;
        tally.key_bytes += u64::from(element.key_bytes);
        tally.value_bytes += u64::from(element.value_bytes);
        if verify {
            if let Some(kind) = order_fault(index, key, previous, range) {
                findings.add_fault(index, kind, |kind| {
                    let messages = panic_messages::key_order(kind, PageKind::Leaf, page_id, key);
                    messages.into_iter().collect()
                });
            }
            tally.crc = crc32c::crc32c_append(tally.crc, record);
        }
        previous = Some(key);
        if element.is_bucket {
            // Keep one more than the limit, so that the caller notices the excess.
            if verify && findings.buckets.len() <= MAX_BUCKETS {
                let value = value.get(..HEAD_BYTES).unwrap_or(value);
                findings.buckets.push((index, key.to_vec(), value.to_vec()));
            }
        } else {
            if let Some(kind) = sink.record(key, value, u64::from(element.value_bytes)) {
                findings.add_fault(index, kind, element_messages);
            }
            sink.end_record(tally.crc, tally.key_bytes + tally.value_bytes);
        }
    }
    // Look for gaps and trailing data last, because any other fault is more precise.
    if verify
        && findings.faults.is_empty()
        && let Some(index) = misplaced_element(page, count)
    {
        let kind = FaultKind::PageLayout { index, count };
        findings.add_fault(index, kind, element_messages);
    }
    findings
}

/// Returns the fault of an element that is outside its page or overlaps another.
pub(crate) fn out_of_bounds(index: u16, element: LeafElement, page_bytes: u64) -> FaultKind {
    FaultKind::ElementOutOfBounds {
        index,
        end: element.end_offset(),
        page_bytes,
    }
}

/// Predicts etcd's messages for an invalid element.
pub(crate) fn element_messages(kind: &FaultKind) -> Vec<EtcdMessage> {
    match kind {
        FaultKind::NotAKeyValue => EtcdMessage::any_of(&[
            "failed to unmarshal mvccpb.KeyValue",
            "cannot unmarshal event",
        ]),
        FaultKind::ElementOutOfBounds { .. } => EtcdMessage::any_of(&[
            "unexpected fault address",
            "slice bounds out of range",
            "failed to unmarshal mvccpb.KeyValue",
            "cannot unmarshal event",
        ]),
        FaultKind::NotABucket => EtcdMessage::for_all_versions("incompatible value"),
        // etcd reads such a value as an 8-byte integer.
        FaultKind::BadMetaValue { bytes, .. } if *bytes < 8 => {
            EtcdMessage::for_all_versions(&format!("index out of range [7] with length {bytes}"))
        }
        _ => Vec::new(),
    }
}
