// SPDX-License-Identifier: Apache-2.0

//! Finds the catalogue's literals (the keys), so that lines without any need not be parsed.
//!
//! An automaton for hundreds of keys takes a step for every byte. Most keys are long, so it is enough to take
//! eight bytes (a *sample*) at every fourth position of the text, and look them up in a hash table of the
//! keys' samples. Only then is the whole key compared. The few short keys are searched with SIMD.

use aho_corasick::packed::Searcher;

const SAMPLE_BYTES: usize = 8;
const STRIDE: usize = 4;
const HASH_BITS: u32 = 16;

#[derive(Debug)]
pub(crate) struct Prefilter {
    keys: Vec<Box<[u8]>>,
    /// For each hash, where its entries in `samples` end, or 0 if it has none.
    bucket_ends: Vec<u16>,
    /// The samples of the long keys, each with its key and its offset in that key, sorted by hash.
    samples: Vec<(u64, usize, usize)>,
    /// The indexes of the keys that are too short to be sampled.
    short_keys: Vec<usize>,
    /// `None` on a processor without SIMD, where every position is checked instead.
    short_search: Option<Searcher>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Occurrence {
    /// The offset of the literal's last byte.
    pub(crate) end: usize,
    /// The literal's index in the list of keys.
    pub(crate) key: usize,
}

impl Prefilter {
    /// Builds the table of samples. A search samples the text only every `STRIDE` bytes, so the table holds
    /// `STRIDE` consecutive samples of each long key. One of them is then found wherever the key starts.
    pub(crate) fn new(keys: &[&str]) -> Self {
        let (mut samples, mut short_keys) = (Vec::new(), Vec::new());
        // Words that many keys share are also common in logs, so each key's rarest part is sampled.
        let mut counts = vec![0_u8; 1 << HASH_BITS];
        for sample in keys.iter().flat_map(|key| samples_of(key)) {
            counts[hash(sample)] = counts[hash(sample)].saturating_add(1);
        }
        let frequency =
            |part: &[u64]| -> u32 { part.iter().map(|it| u32::from(counts[hash(*it)])).sum() };
        for (key_index, key) in keys.iter().enumerate() {
            let key_samples = Vec::from_iter(samples_of(key));
            let parts = key_samples.windows(STRIDE).enumerate();
            let Some((start, part)) = parts.min_by_key(|(_, part)| frequency(part)) else {
                short_keys.push(key_index);
                continue;
            };
            for (offset, sample) in (start..).zip(part) {
                samples.push((*sample, key_index, offset));
            }
        }
        samples.sort_unstable_by_key(|(sample, ..)| hash(*sample));
        let mut bucket_ends = vec![0; 1 << HASH_BITS];
        // The last sample with each hash overwrites the others, which leaves its index plus one.
        for (end, (sample, ..)) in (1..=u16::MAX).zip(&samples) {
            bucket_ends[hash(*sample)] = end;
        }
        Self {
            keys: keys.iter().map(|key| key.as_bytes().into()).collect(),
            bucket_ends,
            samples,
            short_search: Searcher::new(short_keys.iter().map(|key_index| keys[*key_index])),
            short_keys,
        }
    }

    /// The occurrences of the keys in `text`, in order.
    pub(crate) fn search(&self, text: &[u8]) -> Vec<Occurrence> {
        let mut occurrences = Vec::new();
        let mut rest = text;
        // With a known length, the loop needs no bounds check.
        let bucket_ends = &self.bucket_ends[..1 << HASH_BITS];
        let mut look_up = |sample: Option<u64>, start: usize| {
            if let Some(sample) = sample
                && bucket_ends[hash(sample)] > 0
            {
                self.check_sample(text, start, sample, &mut occurrences);
            }
        };
        // Each iteration looks up four samples, which reduces the overhead of the loop.
        while let Some(chunk) = rest.first_chunk::<{ 3 * STRIDE + SAMPLE_BYTES }>() {
            for offset in [0, STRIDE, 2 * STRIDE, 3 * STRIDE] {
                look_up(sample(&chunk[offset..]), text.len() - rest.len() + offset);
            }
            rest = &rest[4 * STRIDE..];
        }
        for start in (text.len() - rest.len()..text.len()).step_by(STRIDE) {
            look_up(sample(&text[start..]), start);
        }
        let mut from = 0;
        while let Some(start) = self.next_short_key(text, from) {
            let keys = self.short_keys.iter();
            occurrences.extend(keys.filter_map(|key| self.occurrence(text, start, *key)));
            from = start + 1;
        }
        occurrences.sort_unstable();
        occurrences
    }

    fn next_short_key(&self, text: &[u8], from: usize) -> Option<usize> {
        match &self.short_search {
            Some(search) => Some(from + search.find(&text[from..])?.start()),
            None => (from < text.len()).then_some(from),
        }
    }

    /// Adds the long keys that contain `sample` and occur around `sample_start` in `text`.
    #[inline(never)]
    fn check_sample(
        &self,
        text: &[u8],
        sample_start: usize,
        sample: u64,
        occurrences: &mut Vec<Occurrence>,
    ) {
        let equal_samples = self.samples[..usize::from(self.bucket_ends[hash(sample)])]
            .iter()
            .rev()
            .take_while(|(known, ..)| hash(*known) == hash(sample))
            .filter(|(known, ..)| *known == sample);
        for (_, key, offset) in equal_samples {
            let start = sample_start.checked_sub(*offset);
            occurrences.extend(start.and_then(|start| self.occurrence(text, start, *key)));
        }
    }

    fn occurrence(&self, text: &[u8], start: usize, key: usize) -> Option<Occurrence> {
        let bytes = &self.keys[key];
        text[start..].starts_with(bytes).then(|| Occurrence {
            end: start + bytes.len() - 1,
            key,
        })
    }
}

fn samples_of(key: &str) -> impl Iterator<Item = u64> {
    key.as_bytes().windows(SAMPLE_BYTES).filter_map(sample)
}

#[inline(always)]
fn sample(text: &[u8]) -> Option<u64> {
    text.first_chunk().copied().map(u64::from_le_bytes)
}

/// Computes a Fibonacci hash, whose multiplier is 2^64 divided by the golden ratio.
#[inline(always)]
fn hash(sample: u64) -> usize {
    (sample.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - HASH_BITS)) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_keys_of_every_length_are_found_at_every_offset() {
        let message = "walpb: crc mismatch";
        let spans = Vec::from_iter(
            (4..=message.len())
                .flat_map(|length| [0..length, message.len() - length..message.len()]),
        );
        let keys = Vec::from_iter(spans.iter().map(|span| &message[span.clone()]));
        let filter = Prefilter::new(&keys);
        for (before, after) in (0..70).flat_map(|before| [(before, 0), (before, 70 - before)]) {
            let text = format!("{}{message}{}", "x".repeat(before), "y".repeat(after));
            let mut expected = Vec::from_iter(spans.iter().enumerate().map(|(key, span)| {
                let end = before + span.end - 1;
                Occurrence { end, key }
            }));
            expected.sort_unstable();
            assert_eq!(filter.search(text.as_bytes()), expected);
        }
    }

    #[test]
    fn the_end_of_a_key_alone_is_not_an_occurrence() {
        let filter = Prefilter::new(&["walpb: crc mismatch"]);
        for text in ["", "crc mismatch", "....snap: crc mismatch"] {
            assert_eq!(filter.search(text.as_bytes()), []);
        }
    }
}
