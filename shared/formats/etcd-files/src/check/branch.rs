// SPDX-License-Identifier: Apache-2.0

//! Extracts the keys of a bbolt branch page that may be damaged.

use super::leaf::MAX_KEY_BYTES;
use crate::layout::{BranchElement, PAGE_HEADER_BYTES};

/// The largest valid branch page. bbolt splits a node that exceeds a page, which is at most 64 KB,
/// unless the node has at most four keys (`node.splitTwo`).
pub(crate) const MAX_BRANCH_BYTES: u64 = 256 * 1024;

/// Returns the keys of the first `count` elements. A key is `None` if it is outside the page,
/// exceeds bbolt's limit, or needs more space than the earlier keys have left, which means that keys overlap.
pub(crate) fn branch_keys(page: &[u8], count: u16) -> Vec<Option<&[u8]>> {
    let table_end = PAGE_HEADER_BYTES + usize::from(count) * BranchElement::BYTES;
    let mut bytes_left = page.len().saturating_sub(table_end);
    (0..count)
        .map(|index| {
            let element = BranchElement::parse(page, index)?;
            let key = element.key(page)?;
            if element.key_bytes > MAX_KEY_BYTES {
                return None;
            }
            bytes_left = bytes_left.checked_sub(key.len())?;
            Some(key)
        })
        .collect()
}
