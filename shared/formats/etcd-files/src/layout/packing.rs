// SPDX-License-Identifier: Apache-2.0

//! bbolt writes a page without gaps: the header, the element table, each key and value, and then
//! zeros. Pages have no checksum, so only this layout reveals a changed count, position or size.

use super::element::{BranchElement, LeafElement};
use super::page::{PAGE_HEADER_BYTES, PageHeader, PageKind};

/// Returns the offset at which the data of a page with `count` elements ends. Only the header and
/// the element table of `page` are read.
///
/// # Errors
/// Returns the first element that does not begin where the table or the previous element ends.
pub fn packed_end(page: &[u8], count: u16) -> Result<u64, u16> {
    let is_branch = PageHeader::parse(page).is_some_and(|header| header.kind() == PageKind::Branch);
    let mut end = (PAGE_HEADER_BYTES + usize::from(count) * LeafElement::BYTES) as u64;
    for index in 0..count {
        let extent = match is_branch {
            true => BranchElement::parse(page, index).map(|e| (e.key_offset, e.key_bytes.into())),
            false => LeafElement::parse(page, index).map(|e| (e.key_offset, e.record_bytes())),
        };
        match extent {
            Some((start, bytes)) if start == end => end += bytes,
            _ => return Err(index),
        }
    }
    Ok(end)
}

/// Returns the first element that breaks the layout, or `count` if data follows the last element.
pub fn misplaced_element(page: &[u8], count: u16) -> Option<u16> {
    match packed_end(page, count) {
        Ok(end) => {
            let unused = page.get(usize::try_from(end).ok()?..)?;
            (!is_all_zeros(unused)).then_some(count)
        }
        Err(index) => Some(index),
    }
}

pub fn is_all_zeros(bytes: &[u8]) -> bool {
    // The compiler vectorizes the inner loop because it has no early exit.
    let mut chunks = bytes.chunks(256);
    chunks.all(|chunk| chunk.iter().fold(0, |all, byte| all | byte) == 0)
}
