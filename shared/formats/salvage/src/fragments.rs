// SPDX-License-Identifier: Apache-2.0

//! Recognizes records by their own bytes. A record that lies in the overflow pages of a leaf
//! survives the loss of the leaf's first page, which held its position and its length.

use std::ops::Range;

use etcd_files::format::{KeyValue, Revision};

use crate::overflow::ends_leaf;
use crate::pages::{is_before, parse_plausible_revision};

/// A revision is stored as two numbers with an underscore between them.
const UNDERSCORE_OFFSET: usize = 8;
const REVISION_BYTES: usize = 17;
/// The tags of `mvccpb.KeyValue` in the order in which etcd writes them, and whether each has a length.
const FIELDS: [(u8, bool); 6] = [
    (0x0a, true),  // key
    (0x10, false), // create_revision
    (0x18, false), // mod_revision
    (0x20, false), // version
    (0x2a, true),  // value
    (0x30, false), // lease
];

/// A record that was recognized without its leaf's element table.
pub(crate) struct Fragment {
    pub revision: Revision,
    /// The byte range of the encoded record. This can end beyond the bytes that were searched.
    pub record: Range<usize>,
}

impl Fragment {
    /// Finds the first fragment whose revision begins in `range`.
    pub fn find(bytes: &[u8], range: Range<usize>) -> Option<Self> {
        let separators = bytes
            .get(range.start + UNDERSCORE_OFFSET..)?
            .iter()
            .zip(range);
        let mut candidates = separators.filter(|(byte, _)| **byte == b'_');
        candidates.find_map(|(_, offset)| Self::parse_at(bytes, offset))
    }

    /// Finds the first fragment from `start` on that is followed by a later record or by the end of the leaf.
    /// That shows that its last page was not overwritten. `bytes` must begin at a page boundary.
    pub fn find_whole(bytes: &[u8], mut start: usize, page_bytes: usize) -> Option<Self> {
        loop {
            let fragment = Self::find(bytes, start..bytes.len())?;
            let next = Self::parse_at(bytes, fragment.record.end);
            if next.is_some_and(|next| is_before(fragment.revision, next.revision))
                || ends_leaf(bytes, fragment.record.end, page_bytes)
            {
                return Some(fragment);
            }
            start = fragment.record.start;
        }
    }

    /// Parses a revision at `offset` and the record after it. Returns `None` if they do not fit.
    fn parse_at(bytes: &[u8], offset: usize) -> Option<Self> {
        // etcd appends `t` to the revision of a deletion.
        let is_tombstone = *bytes.get(offset.checked_add(REVISION_BYTES)?)? == b't';
        let start = offset + REVISION_BYTES + usize::from(is_tombstone);
        let revision = parse_plausible_revision(bytes.get(offset..start)?)?;
        let mut end = start;
        for (tag, has_length) in FIELDS {
            if let Some(mut rest) = bytes.get(end..).and_then(|rest| rest.strip_prefix(&[tag])) {
                let number = prost::decode_length_delimiter(&mut rest).ok()?;
                end =
                    (bytes.len() - rest.len()).checked_add(if has_length { number } else { 0 })?;
            }
        }
        let head = bytes.get(start..end.min(bytes.len()))?;
        let kv = KeyValue::parse(head, (end - start) as u64)?;
        let record = start..end;
        (!kv.key.is_empty() && (is_tombstone || kv.mod_revision == revision.main))
            .then_some(Self { revision, record })
    }
}
