// SPDX-License-Identifier: Apache-2.0

//! A concurrent set of page ids, in which a walk marks the pages that it has visited.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

const PAGES_PER_PART: u64 = 1 << 18;

type Words = Box<[AtomicU64]>;

/// One bit per page, shared between threads. Its parts are allocated on first use, so that a file
/// that claims a huge size cannot exhaust memory.
#[derive(Debug)]
pub(crate) struct Bitmap {
    parts: Vec<OnceLock<Words>>,
    /// The number of words in each part, which is lower for a small file.
    words_per_part: u64,
}

impl Bitmap {
    pub(crate) fn new(pages: u64) -> Self {
        let parts = usize::try_from(pages.div_ceil(PAGES_PER_PART)).unwrap_or(0);
        Self {
            parts: (0..parts).map(|_| OnceLock::new()).collect(),
            words_per_part: pages.min(PAGES_PER_PART).div_ceil(64),
        }
    }

    /// Sets a bit. Returns false if it was already set or is out of range.
    pub(crate) fn set(&self, page: u64) -> bool {
        let new_word = |_| AtomicU64::new(0);
        let make = || -> Words { (0..self.words_per_part).map(new_word).collect() };
        let words = self.part(page).map(|part| part.get_or_init(make));
        let word = words.and_then(|words| words.get(word_index(page)));
        word.is_some_and(|word| {
            word.fetch_or(bit_mask(page), Ordering::Relaxed) & bit_mask(page) == 0
        })
    }

    pub(crate) fn get(&self, page: u64) -> bool {
        let words = self.part(page).and_then(OnceLock::get);
        let word = words.and_then(|words| words.get(word_index(page)));
        word.is_some_and(|word| word.load(Ordering::Relaxed) & bit_mask(page) != 0)
    }

    /// The first set bit of `from..to`.
    pub(crate) fn first_set(&self, from: u64, to: u64) -> Option<u64> {
        let mut page = from;
        while page < to {
            let Some(words) = self.part(page)?.get() else {
                // An unallocated part has no set bits, so skip to the start of the next part.
                page += PAGES_PER_PART - page % PAGES_PER_PART;
                continue;
            };
            // The shift drops the bits of earlier pages, so bit 0 stands for `page`.
            let rest = words.get(word_index(page))?.load(Ordering::Relaxed) >> (page % 64);
            if rest != 0 {
                let found = page + u64::from(rest.trailing_zeros());
                return (found < to).then_some(found);
            }
            page += 64 - page % 64;
        }
        None
    }

    pub(crate) fn clear(&self) {
        for word in self.words() {
            word.store(0, Ordering::Relaxed);
        }
    }

    pub(crate) fn count(&self) -> u64 {
        self.words()
            .map(|word| u64::from(word.load(Ordering::Relaxed).count_ones()))
            .sum()
    }

    fn part(&self, page: u64) -> Option<&OnceLock<Words>> {
        self.parts.get(usize::try_from(page / PAGES_PER_PART).ok()?)
    }

    fn words(&self) -> impl Iterator<Item = &AtomicU64> {
        self.parts.iter().filter_map(OnceLock::get).flatten()
    }
}

/// Returns the index of a page's word within its part.
fn word_index(page: u64) -> usize {
    (page % PAGES_PER_PART / 64) as usize
}

fn bit_mask(page: u64) -> u64 {
    1 << (page % 64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn set_rejects_repeated_and_out_of_range_pages() {
        let map = Bitmap::new(65);
        assert!(map.set(64));
        assert!(!map.set(64));
        assert!(map.get(64));
        assert!(!map.get(63));
        assert!(!map.set(1 << 40));
        assert_eq!(map.count(), 1);
    }

    #[test]
    fn the_first_page_in_a_range_is_found() {
        let map = Bitmap::new(400);
        map.set(70);
        map.set(300);
        assert_eq!(map.first_set(0, 400), Some(70));
        assert_eq!(map.first_set(70, 71), Some(70));
        assert_eq!(map.first_set(71, 400), Some(300));
        assert_eq!(map.first_set(71, 300), None);
        assert_eq!(map.first_set(301, u64::MAX), None);
        map.clear();
        assert_eq!(map.count(), 0);
    }

    #[test]
    fn only_parts_with_a_set_bit_are_allocated() {
        // This covers 256 TB of pages, and would take 8 GB if allocated at once.
        let map = Bitmap::new(1 << 36);
        let last = (1 << 36) - 1;
        assert!(map.set(last) && map.get(last) && !map.get(0));
        assert_eq!(map.first_set(0, 1 << 36), Some(last));
        assert_eq!(map.words().count(), PAGES_PER_PART as usize / 64);
    }
}
