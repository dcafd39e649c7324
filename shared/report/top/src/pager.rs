// SPDX-License-Identifier: Apache-2.0

//! Plans the range requests (*pages*) with which `top` reads every key of a running member once.
//!
//! etcd limits a response by keys and not by bytes, so the limit follows the sizes seen so far. etcd also
//! visits every key of a range in its index, whatever the limit. Open ranges would therefore take quadratic
//! time and delay writes, so each range ends a small step after its start. The step grows while ranges are
//! sparse, and begins again at 1 whenever it moves to an earlier byte, where it covers many more keys.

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
    /// How much wider a range is than a sparse one before it. A higher factor needs fewer requests, but more
    /// often meets a large directory, which delays the member's writes.
    pub widening: u8,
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
    /// By how much the last byte of the next range's start is raised to give its end.
    step: u8,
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
            step: 1,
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
        let has_more_in_range = count > 0 && keys_in_range > count;
        let mut next = match page.end {
            end if has_more_in_range => self.rest_of_range(keys, keys_in_range, end),
            Some(end) => self.following_range(end, count),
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
            let mean_bytes =
                keys.iter().map(|(_, bytes)| *bytes).sum::<u64>() / keys.len().max(1) as u64;
            let last_bytes = keys.last().map_or(0, |(_, bytes)| *bytes);
            let bytes_per_key = last_bytes.max(mean_bytes).max(1);
            next.limit = (self.limits.bytes / bytes_per_key).clamp(1, max_limit);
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
        self.step = 1;
        let (last_key, _) = keys[keys.len() - 1];
        // Appending a zero byte gives the first possible key after `last_key`.
        let start = [last_key, &[0][..]].concat();
        if in_range > FEW_KEYS {
            // End the range about four pages ahead: 16 times the span of this page's last quarter.
            let (last_quarter_start, _) = keys[(keys.len() - 1) * 3 / 4];
            end = nearer_end(end, extrapolate_end(last_quarter_start, &start));
        }
        let limit = self.limits.keys;
        Page { start, end, limit }
    }

    /// Begins a range at `start`, where one ended whose last page had `count` keys.
    fn following_range(&mut self, start: Vec<u8>, count: u64) -> Page {
        let last = start.len().saturating_sub(1);
        let end = raise(&start, last, self.step);
        if end.as_ref().is_none_or(|end| end.len() < start.len()) {
            self.step = 1;
        } else if count < self.limits.keys / 2 {
            self.step = self.step.saturating_mul(self.limits.widening);
        }
        let limit = self.limits.keys;
        Page { start, end, limit }
    }
}

fn nearer_end(a: RangeEnd, b: RangeEnd) -> RangeEnd {
    [a, b].into_iter().flatten().min()
}

/// Returns a range end about 16 times as far after `start` as `start` is after `earlier`.
fn extrapolate_end(earlier: &[u8], start: &[u8]) -> RangeEnd {
    let pairs = earlier.iter().zip(start);
    let index = pairs.take_while(|(a, b)| a == b).count();
    let [from, to] = [earlier, start].map(|key| key.get(index).copied().unwrap_or(0));
    let step = to.saturating_sub(from).saturating_mul(16);
    raise(start, index, step.saturating_add(1))
}

/// Cuts `key` after `index` and raises that byte by `step`. If it is already the highest, an earlier byte is
/// raised by 1. Returns `None` if there is none.
fn raise(key: &[u8], index: usize, step: u8) -> RangeEnd {
    // Keep a UTF-8 key valid by using only ASCII, because it may become an argument of etcdctl.
    let is_utf8 = str::from_utf8(key).is_ok();
    let highest = if is_utf8 { 0x7f } else { 0xff };
    let mut bytes = key.iter().take(index + 1);
    let raised = bytes.rposition(|byte| *byte < highest)?;
    let step = if raised == index { step } else { 1 };
    let byte = key[raised].saturating_add(step).min(highest);
    Some([&key[..raised], &[byte]].concat())
}
