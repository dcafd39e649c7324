// SPDX-License-Identifier: Apache-2.0

//! Plans the range requests (*pages*) with which `top` reads every key of a running member once.
//!
//! etcd limits a response by keys and not by bytes, so the limit follows the sizes seen so far. etcd also
//! visits every key of a range in its index, whatever the limit. Open ranges would therefore take quadratic
//! time and delay writes, so the end of each range is extrapolated from the previous pages.

/// The number of keys to request while their sizes are unknown. At 1.5 MiB each, they take 48 MiB.
const INITIAL_LIMIT: u64 = 32;
/// A database of this size cannot produce a harmful response.
const SMALL_DATABASE_BYTES: u64 = 32 << 20;
/// Visiting this many keys in the index takes a few milliseconds.
const FEW_KEYS: u64 = 5000;
/// The most by which the limit is multiplied from one request to the next.
const GROWTH_FACTOR: u8 = 4;

/// The most keys that a page may have, and the size that it aims for.
#[derive(Clone, Copy, Debug)]
pub struct PageLimits {
    pub keys: u64,
    pub bytes: u64,
}

/// One range request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    pub start: Vec<u8>,
    /// Exclusive. `None` is the end of all keys.
    pub end: Option<Vec<u8>>,
    pub limit: u64,
}

/// The caller sends `next_page` and passes the response to `advance`, until there is no page left.
pub struct Pager {
    limits: PageLimits,
    is_small_database: bool,
    next: Option<Page>,
    /// The first key of each page so far.
    page_first_keys: Vec<Vec<u8>>,
    /// How many recent pages the next range's width is estimated from. It grows while ranges are too narrow.
    pages_back: usize,
    /// The unread keys. The response to an open range, which has no end, gives their number.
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

    /// The next request, or `None` when all keys are read.
    pub fn next_page(&self) -> Option<&Page> {
        self.next.as_ref()
    }

    /// Divides the limit by [`INITIAL_LIMIT`] after a failure. Returns false if it cannot get any lower.
    pub fn reduce_limit(&mut self) -> bool {
        let page = self.next.as_mut().filter(|page| page.limit > 1);
        page.map(|page| page.limit = page.limit.div_ceil(INITIAL_LIMIT))
            .is_some()
    }

    /// Plans the next request. `keys` are the returned keys with their sizes, and `keys_in_range` counts
    /// all keys of the requested range. `resource` is the last key's Kubernetes resource prefix.
    pub fn advance(&mut self, keys: &[(&[u8], u64)], keys_in_range: u64, resource: &[u8]) {
        let Some(page) = self.next.take() else { return };
        let count = keys.len() as u64;
        if page.end.is_none() {
            self.keys_left = keys_in_range;
        }
        self.keys_left = self.keys_left.saturating_sub(count);
        let first_key = keys.first().map(|(key, _)| crate::keys::truncate_key(key));
        self.page_first_keys.extend(first_key.map(<[u8]>::to_vec));
        let last_key_if_more = keys.last().filter(|_| keys_in_range > count);
        let (start, mut end) = match (last_key_if_more, page.end) {
            // The range has more keys. Appending a zero byte gives the first possible key after `last`.
            (Some((last, _)), end) => {
                self.pages_back = 1;
                let start = [last, &[0][..]].concat();
                // End the range about four pages ahead: 16 times the span of this page's last quarter.
                let (recent_key, _) = keys[keys.len().saturating_sub(1) * 3 / 4];
                let nearer_end =
                    extrapolate_end(recent_key, &start, 16).filter(|_| keys_in_range > FEW_KEYS);
                (start, end.into_iter().chain(nearer_end).min())
            }
            // The range is exhausted, so continue at its end with a wider one.
            (None, Some(start)) => {
                self.pages_back = self.pages_back.saturating_mul(2);
                let earlier = self.page_first_keys.iter().nth_back(self.pages_back - 1);
                let end = earlier.and_then(|key| extrapolate_end(key, &start, 1));
                (start, end)
            }
            // An open range is exhausted, so all keys are read.
            (None, None) => return,
        };
        // An open range is cheap when few keys remain.
        end = end.filter(|_| self.keys_left > FEW_KEYS);
        let mut limit = self.limits.keys;
        if !self.is_small_database {
            // Request as many keys as should fit in `limits.bytes`, but raise the limit gradually.
            let mean_bytes = keys.iter().map(|(_, bytes)| *bytes).sum::<u64>() / count.max(1);
            let expected_key_bytes = keys.last().map_or(0, |it| it.1).max(mean_bytes).max(1);
            let max_limit = limit.min(page.limit * u64::from(GROWTH_FACTOR));
            limit = (self.limits.bytes / expected_key_bytes).clamp(1, max_limit);
            // The sizes in one resource say nothing about the next.
            let is_one_resource = keys.first().is_some_and(|it| it.0.starts_with(resource));
            if !is_one_resource || !start.starts_with(resource) {
                limit = limit.min(INITIAL_LIMIT);
            } else if let Some(path) = resource.strip_suffix(b"/") {
                // `0` follows `/` in ASCII, so this ends the range with the resource.
                end = end.into_iter().chain([[path, b"0"].concat()]).min();
            }
        }
        self.next = Some(Page { start, end, limit });
    }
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
