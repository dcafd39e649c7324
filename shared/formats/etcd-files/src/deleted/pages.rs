// SPDX-License-Identifier: Apache-2.0

//! Reads the records of every leaf of a database, whether it is in use or free.

use std::io;
use std::path::Path;

use crate::layout::{KeyValue, LeafElement, PageHeader, PageKind, Revision};
use crate::meta_pages::read_metas;
use crate::read_ahead::ReadAheadBuffer;
use crate::{FileSource, Source as _};

const USUAL_PAGE_BYTES: u64 = 4096;
/// A damaged header can claim any size.
const MAX_LEAF_BYTES: u64 = 32 << 20;

/// Visits the key, the revision and the value of each whole record. A record can be in several pages.
pub fn visit_copies(
    database: &Path,
    mut is_wanted: impl FnMut(&[u8], i64) -> bool,
    mut visit: impl FnMut(&[u8], i64, &[u8]),
) -> io::Result<()> {
    let file = FileSource::open(database)?;
    let meta = read_metas(&file).into_iter().flatten().next();
    let page_bytes = meta.map_or(USUAL_PAGE_BYTES, |it| u64::from(it.page_size).max(512));
    let (mut reader, mut second_read, mut next) = (ReadAheadBuffer::new(&file), Vec::new(), 2);
    while (next + 1) * page_bytes <= file.len() {
        let page = next;
        next += 1;
        let Some(leaf) = whole_leaf(&mut reader, page, page_bytes) else {
            continue;
        };
        next = page + leaf.len() as u64 / page_bytes;
        let mut is_confirmed = false;
        for record in records(leaf).filter(|it| is_wanted(it.key, it.mod_revision)) {
            if !is_confirmed {
                // Pages have no checksum, and a running etcd may have been writing these.
                second_read.resize(leaf.len(), 0);
                let read = file.read_exact_at(page * page_bytes, &mut second_read);
                if read.is_err() || second_read != leaf {
                    break;
                }
                is_confirmed = true;
            }
            visit(record.key, record.mod_revision, record.value);
        }
    }
    Ok(())
}

/// A later write that has reused a part of a free leaf has left its own header in that part.
fn whole_leaf<'r>(
    reader: &'r mut ReadAheadBuffer<'_>,
    page: u64,
    page_bytes: u64,
) -> Option<&'r [u8]> {
    let offset = page * page_bytes;
    let header = PageHeader::parse(reader.read(offset, page_bytes as usize).ok()?)?;
    let bytes = (u64::from(header.overflow) + 1) * page_bytes;
    if header.id != page || header.kind() != PageKind::Leaf || bytes > MAX_LEAF_BYTES {
        return None;
    }
    // Each page is looked at before the whole leaf is read, so that wrong sizes cost little.
    let is_header = |id, bytes: &[u8]| PageHeader::parse(bytes).is_some_and(|it| it.id == id);
    for id in page + 1..page + bytes / page_bytes {
        if bytes > 16 * page_bytes && is_header(id, reader.read(id * page_bytes, 16).ok()?) {
            return None;
        }
    }
    let leaf = reader.read(offset, bytes as usize).ok()?;
    let mut pages = (page..).zip(leaf.chunks(page_bytes as usize)).skip(1);
    pages
        .all(|(id, bytes)| !is_header(id, bytes))
        .then_some(leaf)
}

fn records(leaf: &[u8]) -> impl Iterator<Item = KeyValue<'_>> {
    let count = PageHeader::parse(leaf).map_or(0, |it| it.count);
    let elements = (0..count).map_while(|index| LeafElement::parse(leaf, index));
    elements.filter_map(|element| {
        let (key, value) = element
            .record(leaf)?
            .split_at_checked(element.key_bytes as usize)?;
        let revision = Revision::parse(key).filter(|it| !it.is_tombstone)?;
        KeyValue::parse(value, value.len() as u64).filter(|it| it.mod_revision == revision.main)
    })
}
