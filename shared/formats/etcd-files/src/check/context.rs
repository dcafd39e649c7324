// SPDX-License-Identifier: Apache-2.0

//! The shared state of a walk over a bbolt tree, and the formatting of fault locations.

use super::bitmap::Bitmap;
use crate::fault::{FaultLocation, TreePathStep};
use crate::layout::{Meta, NO_FREELIST, Revision};
use crate::snapshot::hex;
use crate::source::Source;
use crate::{CheckPhase, Progress};

/// The state that all threads share during a walk of a database.
pub(crate) struct WalkContext<'a> {
    pub(crate) source: &'a dyn Source,
    pub(crate) page_bytes: u64,
    /// The high-water mark: no page at or past this id is in use.
    pub(crate) high_water: u64,
    /// The number of complete pages in the file.
    pub(crate) file_pages: u64,
    /// The page of the stored free list, if there is one.
    pub(crate) freelist: Option<u64>,
    /// The pages that the first walk has reached.
    pub(crate) visited: Bitmap,
    /// Replaces `visited` in `Mode::Reread`, which reads records that the first walk has already checked.
    /// It is cleared before each such walk.
    pub(crate) revisited: Bitmap,
    pub(crate) progress: &'a (dyn Fn(Progress) + Sync),
}

/// The most pages that bbolt can map at its usual page size (`maxMapSize`). A sparse file can claim
/// to have more.
const MAX_PAGES: u64 = 1 << 36;
const MAX_SHOWN_HEX_BYTES: usize = 64;
const MAX_SHOWN_CHARS: usize = 256;

/// An unreachable range of a bucket's keys. `from` is inclusive, `to` is exclusive, and `None` is unbounded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LostRange {
    pub(crate) bucket: String,
    /// The root page of the unreachable subtree.
    pub(crate) page: u64,
    pub(crate) from: Option<Box<[u8]>>,
    pub(crate) to: Option<Box<[u8]>>,
}

impl<'a> WalkContext<'a> {
    pub(crate) fn new(
        source: &'a dyn Source,
        meta: &Meta,
        progress: &'a (dyn Fn(Progress) + Sync),
    ) -> Self {
        let page_bytes = u64::from(meta.page_size);
        let file_pages = (source.len() / page_bytes).min(MAX_PAGES);
        Self {
            source,
            page_bytes,
            high_water: meta.high_water,
            file_pages,
            freelist: (meta.freelist != NO_FREELIST).then_some(meta.freelist),
            visited: Bitmap::new(meta.high_water.min(file_pages)),
            revisited: Bitmap::new(meta.high_water.min(file_pages)),
            progress,
        }
    }

    /// The number of pages that are both allocated and in the file.
    pub(crate) fn page_limit(&self) -> u64 {
        self.high_water.min(self.file_pages)
    }

    pub(crate) fn begin_phase(&self, phase: CheckPhase, bytes: u64) {
        (self.progress)(Progress::PhaseStarted { phase, bytes });
    }

    pub(crate) fn page_offset(&self, page: u64) -> u64 {
        page.saturating_mul(self.page_bytes)
    }

    /// Returns whether `page` is one of the two meta pages or holds the free list.
    pub(crate) fn is_reserved(&self, page: u64) -> bool {
        page < 2 || self.freelist == Some(page)
    }
}

pub(crate) fn fault_location(
    bucket: &str,
    path: &[TreePathStep],
    from: Option<&[u8]>,
    to: Option<&[u8]>,
) -> FaultLocation {
    FaultLocation {
        bucket: (!bucket.is_empty()).then(|| bucket.to_owned()),
        path: path.to_vec(),
        from_key: from.map(|key| format_key(bucket, key)),
        to_key: to.map(|key| format_key(bucket, key)),
    }
}

pub(crate) fn format_key(bucket: &str, key: &[u8]) -> String {
    // etcd's bucket named "key" is indexed by revision.
    if bucket == "key"
        && let Some(revision) = Revision::parse(key)
    {
        return revision.to_string();
    }
    match std::str::from_utf8(key) {
        Ok(text) if !text.is_empty() && text.chars().all(|c| !c.is_control()) => {
            match text.char_indices().nth(MAX_SHOWN_CHARS) {
                Some((end, _)) => format!("{}…", text.get(..end).unwrap_or_default()),
                None => text.to_owned(),
            }
        }
        _ => format!("0x{}", hex(key.get(..MAX_SHOWN_HEX_BYTES).unwrap_or(key))),
    }
}
