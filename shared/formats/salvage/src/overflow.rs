// SPDX-License-Identifier: Apache-2.0

//! Recognizes overflow pages that never reached the disk, or were overwritten. Unlike a leaf's first page
//! they have no header, so only their content shows this. Every `bytes` argument begins at a page boundary.

use std::ops::Range;

use etcd_files::format::{PageHeader, PageKind, is_all_zeros};

use crate::fragments::Fragment;

/// A page is not checked if it holds at most this many bytes of the record. Kubernetes objects end with a
/// zero byte, so such a page could look zeroed although it is intact.
const MAX_IGNORED_BYTES: usize = 2;
/// If a page of a record ends with this many zeros, the padded end of another leaf may have overwritten it.
const MIN_PADDING: usize = 32;

/// The strongest sign that a copy of a record is damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Flaw {
    None,
    /// Like `Possible`, but the value is a tar file or an etcd snapshot, which has such content when intact.
    Explained,
    /// The value holds zeros or another record.
    Possible,
    /// The value holds a page header with the right page number, or zeros that match page boundaries exactly.
    /// That does not happen by chance, but a client can write such a value on purpose.
    Likely,
    /// The record cannot be decoded, or does not end where the next one begins.
    Certain,
}

/// The header at the start of `bytes`, if it is that of `page`.
pub(crate) fn matching_header(bytes: &[u8], page: u64) -> Option<PageHeader> {
    PageHeader::parse(bytes)
        .filter(|header| header.id == page && header.kind() != PageKind::Unknown)
}

/// Whether `value` ends with the two empty blocks of a tar file, or begins with a meta page.
fn is_tar_or_snapshot(value: &[u8]) -> bool {
    const TAR_BLOCK_BYTES: usize = 512;
    let end = value.last_chunk::<{ 2 * TAR_BLOCK_BYTES }>();
    let is_tar =
        value.len().is_multiple_of(TAR_BLOCK_BYTES) && end.is_some_and(|end| is_all_zeros(end));
    is_tar || matching_header(value, 0).is_some_and(|header| header.kind() == PageKind::Meta)
}

/// Whether only zeros lie between `end` and the end of its page, as after the last record of a leaf.
pub(crate) fn ends_leaf(bytes: &[u8], end: usize, page_bytes: usize) -> bool {
    let page_end = end.next_multiple_of(page_bytes).min(bytes.len());
    bytes.get(end..page_end).is_some_and(is_all_zeros)
}

/// Returns the strongest sign that a page inside `record` was lost. `bytes` begin at `first_page`.
pub(crate) fn detect_flaw(
    bytes: &[u8],
    first_page: u64,
    record: Range<usize>,
    value: &[u8],
    page_bytes: usize,
) -> Flaw {
    let starts = (record.start.next_multiple_of(page_bytes)..record.end).step_by(page_bytes);
    let flaws = starts.map(|start| {
        let end = record.end.min(start + page_bytes);
        let content = &bytes[start..end];
        // Every sign of damage contains a zero byte, and this test is much faster than `Fragment::find`.
        if content.len() <= MAX_IGNORED_BYTES || !content.contains(&0) {
            return Flaw::None;
        }
        let is_zeroed = is_all_zeros(content);
        let begins_zero_run = is_zeroed && bytes[..start].last() != Some(&0);
        let zeros_end_at_boundary = || match bytes[start..record.end].iter().position(|&b| b != 0) {
            Some(zero_count) => zero_count % page_bytes == 0,
            // The zeros last until the end of the record.
            None => content.len() >= MIN_PADDING,
        };
        let page = first_page + (start / page_bytes) as u64;
        let has_header = matching_header(content, page).is_some();
        let has_padding = content
            .last_chunk::<MIN_PADDING>()
            .is_some_and(|end| is_all_zeros(end));
        let ends_like_leaf = has_padding && (end == record.end || bytes[end] != 0);
        if has_header || (begins_zero_run && zeros_end_at_boundary()) {
            Flaw::Likely
        } else if is_zeroed || ends_like_leaf || Fragment::find(bytes, start..end).is_some() {
            Flaw::Possible
        } else {
            Flaw::None
        }
    });
    match flaws.fold(Flaw::None, Flaw::max) {
        Flaw::Possible if is_tar_or_snapshot(value) => Flaw::Explained,
        flaw => flaw,
    }
}
