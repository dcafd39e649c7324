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
    // A release is linked for size, so the compiler does not vectorize a loop over bytes.
    let (words, rest) = bytes.as_chunks();
    words.iter().all(|word| u128::from_ne_bytes(*word) == 0) && rest.iter().all(|byte| *byte == 0)
}

#[cfg(test)]
mod tests {
    use super::is_all_zeros;

    #[test]
    fn one_set_bit_is_found_at_any_position() {
        for length in 0..50 {
            assert!(is_all_zeros(&vec![0; length]));
            for at in 0..length {
                let mut bytes = vec![0; length];
                bytes[at] = 1 << (at % 8);
                assert!(!is_all_zeros(&bytes), "byte {at} of {length}");
            }
        }
    }
}
