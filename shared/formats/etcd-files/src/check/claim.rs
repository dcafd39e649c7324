// SPDX-License-Identifier: Apache-2.0

//! Opens the pages of a bbolt tree. To *claim* a page is to mark it in `WalkContext::visited`, so that a
//! second reference is detected. Each fault carries the `messages` that etcd is predicted to print for it.

use super::context::WalkContext;
use crate::fault::{EtcdMessage, FaultKind, panic_messages};
use crate::layout::{PAGE_HEADER_BYTES, PageHeader, PageKind, is_all_zeros};
use crate::read_ahead::ReadAheadBuffer;

/// Limits the search for a claimed page when a header gives too many overflow pages (1 GB at 4 KB).
const MAX_SCANNED_PAGES: u64 = 262_144;

/// A page whose header is valid, and that is in bounds and referenced only once.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OpenPage {
    pub(crate) header: PageHeader,
    pub(crate) offset: u64,
    /// The size of the page and its overflow pages. It ends before any overflow page that was already
    /// claimed.
    pub(crate) bytes: u64,
}

/// A fault of one page, without its location in the tree.
#[derive(Debug)]
pub(crate) struct PageFault {
    pub(crate) kind: FaultKind,
    pub(crate) page: u64,
    pub(crate) messages: Vec<EtcdMessage>,
}

/// Validates the header of page `id`, claims the page, and appends to `faults`. Returns
/// `None` if the content cannot be read. `stack` returns the pages from the bucket's root to this
/// one, and is called only for a fault.
pub(crate) fn claim_page(
    context: &WalkContext<'_>,
    reader: &mut ReadAheadBuffer<'_>,
    id: u64,
    stack: &impl Fn() -> Vec<u64>,
    faults: &mut Vec<PageFault>,
) -> Option<OpenPage> {
    let mut fail = |kind, messages| {
        faults.push(PageFault {
            kind,
            page: id,
            messages,
        });
        None
    };
    let offset = context.page_offset(id);
    let (high_water, file_pages) = (context.high_water, context.file_pages);
    // Reject a page that is past the end of the file or unallocated (at or above the high-water mark). etcd
    // does read an unallocated page, so the predicted message depends on that page's header.
    if id >= context.page_limit() {
        let messages = if id >= file_pages {
            EtcdMessage::page_beyond_file(id, context.page_bytes)
        } else if let Some(header) = read_header(reader, offset) {
            let is_id_in_use = context.visited.get(header.id);
            panic_messages::for_page_header(id, header, high_water, is_id_in_use, &stack())
        } else {
            Vec::new()
        };
        return match id >= high_water {
            true => fail(FaultKind::AboveHighWater { high_water }, messages),
            false => fail(FaultKind::BeyondFile { file_pages }, messages),
        };
    }

    // Read the whole page, because the caller needs it next.
    let page_bytes = usize::try_from(context.page_bytes).unwrap_or(PAGE_HEADER_BYTES);
    let header = match reader.read(offset, page_bytes) {
        Ok(bytes) => PageHeader::parse(bytes)?,
        Err(error) => {
            context.visited.set(id);
            let error = error.to_string();
            return fail(FaultKind::Unreadable { error }, EtcdMessage::beyond_file());
        }
    };

    // Claim the first page, and check its header.
    let messages = || {
        let is_id_in_use = header.id != id && context.visited.get(header.id);
        panic_messages::for_page_header(id, header, context.high_water, is_id_in_use, &stack())
    };
    // The meta pages and the free list's page are reserved, and cannot be part of a tree.
    if context.is_reserved(id) {
        return fail(FaultKind::ReservedPage, messages());
    }
    // `set` returns false if the page was already claimed.
    if !context.visited.set(id) {
        let stack = stack();
        // The stack ends with this page, so a second occurrence is a cycle.
        let cycle = stack.iter().filter(|&&page| page == id).count() > 1;
        let messages = panic_messages::multiple_references(id, &stack);
        return fail(FaultKind::MultipleReferences { cycle }, messages);
    }
    if header.id != id {
        let kind = if reader.read(offset, page_bytes).is_ok_and(is_all_zeros) {
            FaultKind::ZeroedPage
        } else {
            FaultKind::WrongPageId { found: header.id }
        };
        return fail(kind, messages());
    }
    if !matches!(header.kind(), PageKind::Branch | PageKind::Leaf) {
        let flags = header.flags;
        return fail(FaultKind::WrongPageType { flags }, messages());
    }

    // Claim the overflow pages.
    let end = id + u64::from(header.overflow) + 1;
    if end > context.page_limit() {
        // The overflow pages are out of bounds. bbolt does not check that, and marks them all as used, so it
        // reports one of them as referenced twice. If this walk has claimed none of them yet, bbolt fails
        // later, and the predicted message cannot name the page.
        let scan_end = end.min(id + MAX_SCANNED_PAGES);
        let shared_page = context.visited.first_set(id + 1, scan_end);
        let messages = shared_page.map_or_else(
            || EtcdMessage::for_all_versions("multiple references"),
            |page| panic_messages::multiple_references(page, &stack()),
        );
        let kind = FaultKind::OverflowOutOfBounds {
            overflow: header.overflow,
            high_water: context.high_water,
        };
        return fail(kind, messages);
    }
    // Like bbolt, stop at the first page that is already claimed. Continuing would read the same
    // pages again for every header that covers them.
    let shared_page =
        (id + 1..end).find(|&page| context.is_reserved(page) || !context.visited.set(page));
    if let Some(page) = shared_page {
        faults.push(PageFault {
            kind: FaultKind::MultipleReferences { cycle: false },
            page,
            messages: panic_messages::multiple_references(page, &stack()),
        });
    }
    Some(OpenPage {
        header,
        offset,
        bytes: (shared_page.unwrap_or(end) - id) * context.page_bytes,
    })
}

/// Opens a page that an earlier walk has checked, and reports no faults. Returns `None` if the page
/// is invalid, or if this walk has opened it before, as happens in a tree with a cycle.
pub(crate) fn reopen_page(
    context: &WalkContext<'_>,
    reader: &mut ReadAheadBuffer<'_>,
    id: u64,
) -> Option<OpenPage> {
    let offset = context.page_offset(id);
    let page_bytes = usize::try_from(context.page_bytes).ok()?;
    let header = PageHeader::parse(reader.read(offset, page_bytes).ok()?)?;
    let end = id.checked_add(u64::from(header.overflow) + 1)?;
    let is_valid = header.id == id
        && matches!(header.kind(), PageKind::Branch | PageKind::Leaf)
        && end <= context.page_limit()
        && context.revisited.set(id);
    if !is_valid {
        return None;
    }
    let shared_page = (id + 1..end).find(|&page| !context.revisited.set(page));
    Some(OpenPage {
        header,
        offset,
        bytes: (shared_page.unwrap_or(end) - id) * context.page_bytes,
    })
}

fn read_header(reader: &mut ReadAheadBuffer<'_>, offset: u64) -> Option<PageHeader> {
    PageHeader::parse(reader.read(offset, PAGE_HEADER_BYTES).ok()?)
}
