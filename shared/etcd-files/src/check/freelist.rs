// SPDX-License-Identifier: Apache-2.0

//! Checks bbolt's stored free list, which is an array of 8-byte page ids.

use super::bitmap::Bitmap;
use super::context::WalkContext;
use crate::fault::{EtcdMessage, Fault, FaultKind, FaultLog};
use crate::layout::{PAGE_HEADER_BYTES, PageHeader, PageKind, page_type_name, u64_at};
use crate::window::ReadAheadBuffer;

/// This header count means that the first entry holds the real count.
const COUNT_FOLLOWS: u16 = 0xFFFF;
const ENTRY_BYTES: u64 = 8;
/// Pages 0 and 1 are bbolt's meta pages.
const META_PAGES: u64 = 2;
const BATCH_ENTRIES: u64 = 8192;

/// Checks a stored free list against the pages in use, and returns its length. etcd does not store
/// one on Linux.
pub(crate) fn check_freelist(context: &WalkContext<'_>, faults: &mut FaultLog) -> Option<u64> {
    let page = context.freelist?;
    let offset = context.page_offset(page);
    let mut report_broken = |why: String, messages| {
        let fault = Fault::new(FaultKind::FreelistBroken { why }, Some(page), offset);
        faults.push(fault.with_messages(messages));
        None
    };
    let mut window = ReadAheadBuffer::new(context.source);
    if page < META_PAGES || page >= context.high_water.min(context.file_pages) {
        return report_broken(
            "its page lies outside the file".to_owned(),
            EtcdMessage::beyond_file(),
        );
    }
    let header = match window
        .read(offset, PAGE_HEADER_BYTES)
        .map(PageHeader::parse)
    {
        Ok(Some(header)) => header,
        Ok(None) => return None,
        Err(error) => return report_broken(error.to_string(), EtcdMessage::beyond_file()),
    };
    if header.kind() != PageKind::Freelist {
        let kind = page_type_name(header.flags);
        let text = format!("invalid freelist page: {}, page type is {kind}", header.id);
        return report_broken(
            format!("its page is of type {kind}"),
            EtcdMessage::for_all_versions(&text),
        );
    }
    let pages = u64::from(header.overflow) + 1;
    let capacity_bytes = pages
        .saturating_mul(context.page_bytes)
        .saturating_sub(PAGE_HEADER_BYTES as u64);
    let (first_entry, count) = if header.count == COUNT_FOLLOWS {
        let entry = window.read(offset + PAGE_HEADER_BYTES as u64, ENTRY_BYTES as usize);
        let stored_count = entry.ok().and_then(|bytes| u64_at(bytes, 0));
        (1, stored_count.unwrap_or(u64::MAX))
    } else {
        (0, u64::from(header.count))
    };
    let in_file = page + pages <= context.file_pages.min(context.high_water);
    if !in_file || count.saturating_add(first_entry) > capacity_bytes / ENTRY_BYTES {
        return report_broken(
            format!("it claims {count} pages, more than it can hold"),
            Vec::new(),
        );
    }
    for list_page in page..page + pages {
        if !context.visited.set(list_page) {
            let kind = FaultKind::MultipleReferences { cycle: false };
            if faults.is_full() {
                faults.count(&kind);
            } else {
                faults.push(Fault::new(
                    kind,
                    Some(list_page),
                    context.page_offset(list_page),
                ));
            }
        }
    }
    let freed = Bitmap::new(context.high_water.min(context.file_pages));
    let mut entry_offset = offset + PAGE_HEADER_BYTES as u64 + first_entry * ENTRY_BYTES;
    let mut entries_left = count;
    while entries_left > 0 {
        let batch = entries_left.min(BATCH_ENTRIES);
        let batch_bytes = usize::try_from(batch * ENTRY_BYTES).unwrap_or(0);
        let Ok(bytes) = window.read(entry_offset, batch_bytes) else {
            break;
        };
        for entry in bytes.chunks_exact(ENTRY_BYTES as usize) {
            let id = u64_at(entry, 0).unwrap_or(0);
            let fault = if id < META_PAGES || id >= context.high_water {
                Some(FaultKind::FreelistBroken {
                    why: format!("it lists page {id}"),
                })
            } else if context.visited.get(id) {
                Some(FaultKind::ReachableFreed)
            } else if id < context.file_pages && !freed.set(id) {
                Some(FaultKind::DoubleFreed)
            } else {
                None
            };
            match fault {
                // Every entry could be a fault, so those beyond the log's limit are only counted.
                Some(kind) if faults.is_full() => faults.count(&kind),
                Some(kind) => faults.push(Fault::new(kind, Some(id), context.page_offset(id))),
                None => {}
            }
        }
        entry_offset += batch * ENTRY_BYTES;
        entries_left -= batch;
    }
    // Neither set includes the two meta pages.
    let used = context.visited.count() + freed.count() + META_PAGES;
    let leaked = context
        .high_water
        .min(context.file_pages)
        .saturating_sub(used);
    if leaked > 0 {
        faults.push(Fault::new(FaultKind::Leaked { pages: leaked }, None, 0));
    }
    Some(count)
}
