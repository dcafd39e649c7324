// SPDX-License-Identifier: Apache-2.0

//! The ways in which a disk damages a member's files.

use std::fs::{self, File};
use std::path::Path;

use fastrand::Rng;

use crate::db::etcd::db_of;
use crate::salvage::recording::{
    MemberCut, PAGE_BYTES, TRANSACTIONS, copy_member, log_bytes, segments,
};

#[derive(Clone, Copy, PartialEq)]
pub enum Damage {
    /// 10% to 50% of the pages that this many transactions wrote keep an earlier content.
    LyingDisk(usize),
    /// The same for all recorded transactions, and the log loses some of their entries.
    LyingDiskAndLog,
    /// One to three of the pages that the compaction wrote keep their earlier content.
    CompactionPages,
    ZeroedRanges,
    Truncated,
    MetaPages,
    /// The whole file is from before the raft snapshot.
    OldFile,
}

fn page(image: &[u8], number: usize) -> &[u8] {
    let bytes = image.get(number * PAGE_BYTES..(number + 1) * PAGE_BYTES);
    bytes.unwrap_or(&[0; PAGE_BYTES])
}

/// The bytes up to the high-water mark. bbolt extends the file ahead of its use.
pub fn used_bytes(image: &[u8]) -> usize {
    let mark = |meta| u64::from_le_bytes(page(image, meta)[56..64].try_into().unwrap());
    mark(0).max(mark(1)) as usize * PAGE_BYTES
}

impl Damage {
    /// Writes a damaged copy of the member to `data`.
    pub fn apply(self, member: &MemberCut, old_database: &[u8], data: &Path, random: &mut Rng) {
        copy_member(&member.directory, data, false);
        let mut bytes = member.images.last().unwrap().clone();
        let used = used_bytes(&bytes);
        match self {
            Self::LyingDisk(transactions) => lose_pages(&mut bytes, member, transactions, random),
            Self::LyingDiskAndLog => {
                lose_pages(&mut bytes, member, TRANSACTIONS, random);
                let end = random.u64(member.log_bytes_before..log_bytes(data)) / 4096 * 4096;
                let segment = segments(data).pop().unwrap();
                let file = File::options().write(true).open(segment).unwrap();
                let length = file.metadata().unwrap().len();
                file.set_len(end)
                    .and_then(|()| file.set_len(length))
                    .unwrap();
            }
            Self::CompactionPages => {
                let (before, after) = member.compaction;
                let (before, after) = (&member.images[before], &member.images[after]);
                let written = (2..used / PAGE_BYTES)
                    .filter(|n| page(before, *n) != page(after, *n))
                    .filter(|n| page(after, *n) == page(&bytes, *n));
                let count = random.usize(1..=3);
                for number in random.choose_multiple(written, count) {
                    bytes[number * PAGE_BYTES..][..PAGE_BYTES]
                        .copy_from_slice(page(before, number));
                }
            }
            Self::ZeroedRanges => {
                for _ in 0..4 {
                    let first = random.usize(..used / PAGE_BYTES - 16);
                    bytes[first * PAGE_BYTES..][..16 * PAGE_BYTES].fill(0);
                }
            }
            Self::Truncated => {
                bytes.truncate(used / PAGE_BYTES * random.usize(70..=95) / 100 * PAGE_BYTES);
            }
            Self::MetaPages => bytes[..2 * PAGE_BYTES].fill(0),
            Self::OldFile => bytes = old_database.to_vec(),
        }
        fs::write(db_of(data), bytes).unwrap();
    }
}

pub fn lose_pages(bytes: &mut [u8], member: &MemberCut, transactions: usize, random: &mut Rng) {
    let images = &member.images[member.images.len().saturating_sub(transactions + 1)..];
    let percent = random.u8(10..=50);
    for (number, content) in bytes.chunks_mut(PAGE_BYTES).enumerate().skip(2) {
        let mut earlier: Vec<_> = images.iter().map(|image| page(image, number)).collect();
        earlier.dedup();
        earlier.pop();
        if !earlier.is_empty() && random.u8(..100) < percent {
            content.copy_from_slice(earlier[random.usize(..earlier.len())]);
        }
    }
}
