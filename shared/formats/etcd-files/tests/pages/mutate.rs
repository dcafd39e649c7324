// SPDX-License-Identifier: Apache-2.0

//! Seeded mutations that get past the first checks: they change header fields, move whole pages and
//! repair the meta checksums.

use std::hash::Hasher as _;

/// A xorshift generator, so that the seed determines the whole run.
pub struct Random(u64);

impl Random {
    pub fn new(seed: u64) -> Self {
        Self(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1)
    }

    pub fn next(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0
    }

    fn below(&mut self, bound: usize) -> usize {
        if bound == 0 {
            0
        } else {
            (self.next() % bound as u64) as usize
        }
    }
}

/// Changes `bytes` in one to eight places.
pub fn mutate(bytes: &mut Vec<u8>, random: &mut Random) {
    for _ in 0..=random.below(8) {
        mutate_once(bytes, random);
    }
    // Usually repair the meta checksums, because most checks would otherwise end there.
    if random.below(4) > 0 {
        repair_meta_checksums(bytes);
    }
}

fn mutate_once(bytes: &mut Vec<u8>, random: &mut Random) {
    let page_bytes = 4096;
    let pages = bytes.len() / page_bytes;
    let page = random.below(pages) * page_bytes;
    match random.below(12) {
        // Flip a bit.
        0 | 1 => {
            let offset = random.below(bytes.len());
            if let Some(byte) = bytes.get_mut(offset) {
                *byte ^= 1 << random.below(8);
            }
        }
        // Overwrite a field of a page header or an early element.
        2..=6 => {
            let field = [8, 10, 12, 16, 20, 24, 28, 32, 36, 40, 48, 56, 64][random.below(13)];
            write_number(bytes, page + field, random);
        }
        // Write a page id into a header, child or root field.
        7 => {
            let offset = page + 8 * random.below(16);
            let id = (random.below(pages + 2) as u64).to_le_bytes();
            if let Some(field) = bytes.get_mut(offset..offset + 8) {
                field.copy_from_slice(&id);
            }
        }
        // Copy one page over another.
        8 => {
            let from = random.below(pages) * page_bytes;
            if from + page_bytes <= bytes.len() && page + page_bytes <= bytes.len() {
                bytes.copy_within(from..from + page_bytes, page);
            }
        }
        // Zero a page.
        9 => {
            if let Some(page) = bytes.get_mut(page..page + page_bytes) {
                page.fill(0);
            }
        }
        // Truncate the file.
        10 => {
            let keep = random.below(bytes.len() + 1);
            bytes.truncate(keep);
        }
        _ => {
            let offset = random.below(bytes.len());
            write_number(bytes, offset, random);
        }
    }
}

/// Writes a boundary or random value of one to eight bytes.
fn write_number(bytes: &mut [u8], offset: usize, random: &mut Random) {
    let number: u64 = match random.below(8) {
        0 => 0,
        1 => u64::MAX,
        2 => 1 << random.below(64),
        3 => (1 << random.below(64)) - 1,
        4 => (bytes.len() / 4096) as u64,
        5 => 0x7fff_ffff,
        6 => random.next() % 65_536,
        _ => random.next(),
    };
    let width = [1, 2, 4, 8][random.below(4)];
    if let Some(field) = bytes.get_mut(offset..offset + width) {
        field.copy_from_slice(&number.to_le_bytes()[..width]);
    }
}

fn repair_meta_checksums(bytes: &mut [u8]) {
    for meta in [0, 4096] {
        if let Some(page) = bytes.get_mut(meta..meta + 80) {
            let mut hash = fnv::FnvHasher::default();
            hash.write(&page[16..72]);
            page[72..80].copy_from_slice(&hash.finish().to_le_bytes());
        }
    }
}
