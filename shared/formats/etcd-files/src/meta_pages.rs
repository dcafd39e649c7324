// SPDX-License-Identifier: Apache-2.0

//! Reads and checks the two meta pages at the start of a database.

use serde::Serialize;

use super::fault::{EtcdMessage, Fault, FaultKind, FaultLog};
use super::layout::{Meta, MetaFault, PAGE_HEADER_BYTES, PageHeader, PageKind, detect_page_size};
use super::source::Source;

/// The size of a meta page's header and fields.
const META_BYTES: usize = 80;
/// The page size that bbolt assumes if neither meta page is valid.
pub const DEFAULT_PAGE_BYTES: u32 = 4096;
/// The number of pages that are examined to recognise a database.
const SNIFFED_PAGES: u64 = 64;

/// The transaction id of a valid meta page, or the fault of an invalid one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct MetaPage {
    /// 0 or 1.
    pub page: u8,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub txid: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault: Option<MetaFault>,
}

pub fn read_metas(source: &dyn Source) -> [Result<Meta, MetaFault>; 2] {
    let read = |offset| {
        if source.len().saturating_sub(offset) < META_BYTES as u64 {
            return None;
        }
        let mut bytes = vec![0; META_BYTES];
        source.read_exact_at(offset, &mut bytes).ok()?;
        Some(bytes)
    };
    let page_bytes = detect_page_size(read).unwrap_or(DEFAULT_PAGE_BYTES);
    let meta = |offset| {
        let meta = Meta::parse(&read(offset).ok_or(MetaFault::Missing)?)?;
        match meta.page_size {
            found if found != page_bytes => Err(MetaFault::PageSize { found }),
            _ => Ok(meta),
        }
    };
    [meta(0), meta(u64::from(page_bytes))]
}

pub(crate) fn meta_pages(metas: &[Result<Meta, MetaFault>; 2]) -> Vec<MetaPage> {
    (0u8..)
        .zip(metas)
        .map(|(page, meta)| MetaPage {
            page,
            txid: meta.ok().map(|meta| meta.txid),
            fault: meta.err(),
        })
        .collect()
}

/// Adds a fault for each invalid meta page, with etcd's error if bbolt could not open the file.
pub(crate) fn report_invalid_metas(
    metas: &[Result<Meta, MetaFault>; 2],
    file_bytes: u64,
    faults: &mut FaultLog,
) {
    let valid_meta = metas.iter().find_map(|meta| meta.ok());
    let page_bytes = valid_meta.map_or(DEFAULT_PAGE_BYTES, |m| m.page_size);
    let other_is_valid = metas.iter().any(Result::is_ok);
    // Predict the error in the order of bbolt's checks: the file must hold one page, then two pages, and only
    // then does bbolt report the first invalid meta page.
    let open_error = if file_bytes < u64::from(DEFAULT_PAGE_BYTES) {
        "invalid database".to_owned()
    } else if file_bytes < 2 * u64::from(page_bytes) {
        "file size too small".to_owned()
    } else {
        let first_fault = metas.iter().find_map(|meta| meta.err());
        first_fault.map(|why| why.to_string()).unwrap_or_default()
    };
    for (number, meta) in (0u8..).zip(metas) {
        let Err(why) = *meta else { continue };
        let kind = FaultKind::MetaInvalid {
            meta: number,
            why,
            other_is_valid,
        };
        let offset = u64::from(number) * u64::from(page_bytes);
        let messages = if other_is_valid && file_bytes >= 2 * u64::from(page_bytes) {
            Vec::new()
        } else {
            EtcdMessage::for_all_versions(&open_error)
        };
        faults.push(Fault::new(kind, Some(u64::from(number)), offset).with_messages(messages));
    }
}

/// Returns whether the source may be a bbolt file, however damaged. It must be empty, have the
/// magic number, or have an early page whose header holds its own id.
pub(crate) fn looks_like_bbolt(source: &dyn Source) -> bool {
    let page_bytes = u64::from(DEFAULT_PAGE_BYTES);
    let has_magic = |meta: &Result<Meta, MetaFault>| {
        !matches!(meta, Err(MetaFault::Magic { .. } | MetaFault::Missing))
    };
    if source.is_empty() || read_metas(source).iter().any(has_magic) {
        return true;
    }
    (0..SNIFFED_PAGES.min(source.len() / page_bytes)).any(|page| {
        let mut head = [0; PAGE_HEADER_BYTES];
        source.read_exact_at(page * page_bytes, &mut head).is_ok()
            && PageHeader::parse(&head)
                .is_some_and(|header| header.id == page && header.kind() != PageKind::Unknown)
    })
}
