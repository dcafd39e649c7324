// SPDX-License-Identifier: Apache-2.0

//! Plans the range requests (*pages*) with which `top` reads every key of a running member once.
//!
//! etcd limits a response by keys and not by bytes, so the limit follows the sizes seen so far. etcd also
//! visits every key of a range in its index, whatever the limit. Open ranges would therefore take quadratic
//! time and delay writes, so the end of each range is extrapolated from the previous pages.

use crate::keys::truncate_key;

/// The number of keys to request while their sizes are unknown. At 1.5 MiB each, they take 48 MiB.
const INITIAL_LIMIT: u64 = 32;
/// A database of this size cannot produce a harmful response.
const SMALL_DATABASE_BYTES: u64 = 32 << 20;
/// Visiting this many keys in the index takes a few milliseconds.
const FEW_KEYS: u64 = 5000;
/// The most by which the limit is multiplied from one request to the next.
const GROWTH_FACTOR: u64 = 4;

/// Exclusive. `None` makes the range *open*: it extends to the end of all keys.
type RangeEnd = Option<Vec<u8>>;

/// The most keys that a page may have, and the size that it aims for.
#[derive(Clone, Copy, Debug)]
pub struct PageLimits {
    pub keys: u64,
    pub bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    pub start: Vec<u8>,
    pub end: RangeEnd,
    pub limit: u64,
}

/// The caller sends `next_page` and passes the response to `advance`, until there is no page left.
pub struct Pager {
    limits: PageLimits,
    is_small_database: bool,
    next: Option<Page>,
    page_first_keys: Vec<Vec<u8>>,
    /// How many recent pages the next range's width is estimated from. It grows while ranges are too narrow.
    pages_back: usize,
    /// The unread keys. The response to an open range gives their number.
    keys_left: u64,
}

impl Pager {
    pub fn new(limits: PageLimits, database_bytes: u64) -> Self {
        let is_small_database = database_bytes <= SMALL_DATABASE_BYTES;
        let limit = if is_small_database {
            limits.keys
        } else {
            INITIAL_LIMIT
        };
        let next = Some(Page {
            // This is the lowest possible key.
            start: vec![0],
            end: None,
            limit,
        });
        Self {
            limits,
            is_small_database,
            next,
            page_first_keys: Vec::new(),
            pages_back: 1,
            keys_left: 0,
        }
    }

    pub fn next_page(&self) -> Option<&Page> {
        self.next.as_ref()
    }

    /// Shrinks a failed page, whose response may have been too large. The caller retries only once, so the
    /// cut is steep: an initial page drops to one key. Returns false if the limit is already 1.
    pub fn reduce_limit(&mut self) -> bool {
        match &mut self.next {
            Some(page) if page.limit > 1 => page.limit = page.limit.div_ceil(INITIAL_LIMIT),
            _ => return false,
        }
        true
    }

    /// Plans the next request. `keys` are the returned keys with their sizes, and `keys_in_range` counts
    /// all keys of the requested range. `resource` is the last key's prefix, such as `/registry/pods/`.
    pub fn advance(&mut self, keys: &[(&[u8], u64)], keys_in_range: u64, resource: &[u8]) {
        let Some(page) = self.next.take() else { return };
        let count = keys.len() as u64;
        if page.end.is_none() {
            self.keys_left = keys_in_range;
        }
        self.keys_left = self.keys_left.saturating_sub(count);
        if let Some((first_key, _)) = keys.first() {
            self.page_first_keys.push(truncate_key(first_key).to_vec());
        }
        let has_more_in_range = count > 0 && keys_in_range > count;
        let mut next = match page.end {
            end if has_more_in_range => self.rest_of_range(keys, keys_in_range, end),
            Some(end) => self.following_range(end),
            // An open range is exhausted, so all keys are read.
            None => return,
        };
        // An open range is cheap when few keys remain.
        if self.keys_left <= FEW_KEYS {
            next.end = None;
        }
        if !self.is_small_database {
            // Request as many keys as should fit in `limits.bytes`, but raise the limit gradually.
            let max_limit = self.limits.keys.min(page.limit * GROWTH_FACTOR);
            next.limit = (self.limits.bytes / expected_bytes_per_key(keys)).clamp(1, max_limit);
            // The sizes in one resource say nothing about the next.
            let is_one_resource = matches!(keys, [(first, _), ..] if first.starts_with(resource));
            if !is_one_resource || !next.start.starts_with(resource) {
                next.limit = next.limit.min(INITIAL_LIMIT);
            } else if let Some(path) = resource.strip_suffix(b"/") {
                // `0` follows `/` in ASCII, so `/registry/pods0` ends the range with the last pod.
                next.end = nearer_end(next.end, Some([path, b"0"].concat()));
            }
        }
        self.next = Some(next);
    }

    /// Continues a range of `in_range` keys after the returned `keys`, which must not be empty.
    fn rest_of_range(&mut self, keys: &[(&[u8], u64)], in_range: u64, mut end: RangeEnd) -> Page {
        self.pages_back = 1;
        let (last_key, _) = keys[keys.len() - 1];
        // Appending a zero byte gives the first possible key after `last_key`.
        let start = [last_key, &[0][..]].concat();
        if in_range > FEW_KEYS {
            // End the range about four pages ahead: 16 times the span of this page's last quarter.
            let (last_quarter_start, _) = keys[(keys.len() - 1) * 3 / 4];
            end = nearer_end(end, extrapolate_end(last_quarter_start, &start, 16));
        }
        let limit = self.limits.keys;
        Page { start, end, limit }
    }

    /// Begins a wider range at `start`, where an exhausted one ended.
    fn following_range(&mut self, start: Vec<u8>) -> Page {
        self.pages_back = self.pages_back.saturating_mul(2);
        let earlier = self.page_first_keys.iter().nth_back(self.pages_back - 1);
        let end = earlier.and_then(|key| extrapolate_end(key, &start, /* factor */ 1));
        let limit = self.limits.keys;
        Page { start, end, limit }
    }
}

fn nearer_end(a: RangeEnd, b: RangeEnd) -> RangeEnd {
    [a, b].into_iter().flatten().min()
}

fn expected_bytes_per_key(keys: &[(&[u8], u64)]) -> u64 {
    let mean_bytes = keys.iter().map(|(_, bytes)| *bytes).sum::<u64>() / keys.len().max(1) as u64;
    let last_bytes = keys.last().map_or(0, |(_, bytes)| *bytes);
    last_bytes.max(mean_bytes).max(1)
}

/// Returns a range end about `factor` times as far after `start` as `start` is after `earlier`.
/// For example, `pod-a7` and `pod-d2` are three letters apart, which is rounded up to give `pod-h`.
/// Returns `None` if no suitable byte of `start` can be raised.
fn extrapolate_end(earlier: &[u8], start: &[u8], factor: u8) -> Option<Vec<u8>> {
    let pairs = earlier.iter().zip(start);
    let common_prefix_bytes = pairs.take_while(|(a, b)| a == b).count();
    // Keep a UTF-8 key valid by using only ASCII, because it may become an argument of etcdctl.
    let is_utf8 = str::from_utf8(start).is_ok();
    let highest = if is_utf8 { 0x7f } else { 0xff };
    let index = start
        .iter()
        .take(common_prefix_bytes + 1)
        .rposition(|byte| *byte < highest)?;
    let step = start[index].saturating_sub(earlier.get(index).copied().unwrap_or(0));
    let byte = (start[index] + 1)
        .saturating_add(step.saturating_mul(factor))
        .min(highest);
    Some([&start[..index], &[byte]].concat())
}
