// SPDX-License-Identifier: Apache-2.0

//! Checks bbolt's stored free list, which is an array of 8-byte page ids.

use super::bitmap::Bitmap;
use super::context::WalkContext;
use crate::fault::{EtcdMessage, Fault, FaultKind, FaultLog};
use crate::layout::{PAGE_HEADER_BYTES, PageHeader, PageKind, page_type_name, u64_at};
use crate::read_ahead::ReadAheadBuffer;

/// If the page header's `count` has this value, the list's first entry holds the real count.
const COUNT_FOLLOWS: u16 = 0xFFFF;
const ENTRY_BYTES: u64 = 8;
/// Pages 0 and 1 are bbolt's meta pages.
const META_PAGES: u64 = 2;
const BATCH_ENTRIES: u64 = 8192;

/// Checks a stored free list against the pages in use, and returns its length. Returns `None` if
/// its page is unusable or no list is stored. etcd does not store one on Linux.
pub(crate) fn check_freelist(context: &WalkContext<'_>, faults: &mut FaultLog) -> Option<u64> {
    let page = context.freelist?;
    let offset = context.page_offset(page);
    let mut report_broken = |why: String, messages| {
        let fault = Fault::new(FaultKind::FreelistBroken { why }, Some(page), offset);
        faults.push(fault.with_messages(messages));
        None
    };
    let mut reader = ReadAheadBuffer::new(context.source);
    if page < META_PAGES || page >= context.page_limit() {
        let why = "its page lies outside the file".to_owned();
        return report_broken(why, EtcdMessage::beyond_file());
    }
    let header = match reader.read(offset, PAGE_HEADER_BYTES) {
        Ok(bytes) => PageHeader::parse(bytes)?,
        Err(error) => return report_broken(error.to_string(), EtcdMessage::beyond_file()),
    };
    if header.kind() != PageKind::Freelist {
        let kind = page_type_name(header.flags);
        let etcd_message = format!("invalid freelist page: {}, page type is {kind}", header.id);
        let why = format!("its page is of type {kind}");
        return report_broken(why, EtcdMessage::for_all_versions(&etcd_message));
    }
    let pages = u64::from(header.overflow) + 1;
    let capacity_bytes = pages
        .saturating_mul(context.page_bytes)
        .saturating_sub(PAGE_HEADER_BYTES as u64);
    let (first_entry, count) = if header.count == COUNT_FOLLOWS {
        let entry = reader.read(offset + PAGE_HEADER_BYTES as u64, ENTRY_BYTES as usize);
        let stored_count = entry.ok().and_then(|bytes| u64_at(bytes, 0));
        // The ids start after the count. An unreadable count fails the capacity check below.
        (1, stored_count.unwrap_or(u64::MAX))
    } else {
        (0, u64::from(header.count))
    };
    let in_file = page + pages <= context.page_limit();
    if !in_file || count.saturating_add(first_entry) > capacity_bytes / ENTRY_BYTES {
        let why = format!("it claims {count} pages, more than it can hold");
        return report_broken(why, Vec::new());
    }
    // Mark the list's own pages as in use. `set` returns false if a page already is.
    for list_page in page..page + pages {
        if !context.visited.set(list_page) {
            let kind = FaultKind::MultipleReferences { cycle: false };
            report_page(context, faults, list_page, kind);
        }
    }
    let entry_offset = offset + PAGE_HEADER_BYTES as u64 + first_entry * ENTRY_BYTES;
    check_entries(context, &mut reader, entry_offset, count, faults);
    Some(count)
}

/// Checks that each page is either in use (`visited`) or listed once. bbolt has allocated `high_water` pages,
/// the file holds `file_pages`, and `page_limit()` is the smaller number.
fn check_entries(
    context: &WalkContext<'_>,
    reader: &mut ReadAheadBuffer<'_>,
    mut entry_offset: u64,
    mut entries_left: u64,
    faults: &mut FaultLog,
) {
    let freed = Bitmap::new(context.page_limit());
    while entries_left > 0 {
        let batch = entries_left.min(BATCH_ENTRIES);
        let batch_bytes = usize::try_from(batch * ENTRY_BYTES).unwrap_or(0);
        let Ok(bytes) = reader.read(entry_offset, batch_bytes) else {
            break;
        };
        for entry in bytes.as_chunks().0 {
            let id = u64::from_le_bytes(*entry);
            if id < META_PAGES || id >= context.high_water {
                let why = format!("it lists page {id}");
                report_page(context, faults, id, FaultKind::FreelistBroken { why });
            } else if context.visited.get(id) {
                report_page(context, faults, id, FaultKind::ReachableFreed);
            } else if id < context.file_pages && !freed.set(id) {
                // `set` also returns false past the end of a truncated file, hence the test of `file_pages`.
                report_page(context, faults, id, FaultKind::DoubleFreed);
            }
        }
        entry_offset += batch * ENTRY_BYTES;
        entries_left -= batch;
    }
    // Neither set includes the two meta pages.
    let accounted_for = context.visited.count() + freed.count() + META_PAGES;
    let leaked = context.page_limit().saturating_sub(accounted_for);
    if leaked > 0 {
        faults.push(Fault::new(FaultKind::Leaked { pages: leaked }, None, 0));
    }
}

/// Records a fault of `page`. Every page may be faulty, so once `faults` is full, the fault is only counted.
fn report_page(context: &WalkContext<'_>, faults: &mut FaultLog, page: u64, kind: FaultKind) {
    match faults.is_full() {
        true => faults.count_only(&kind),
        false => faults.push(Fault::new(kind, Some(page), context.page_offset(page))),
    }
}
