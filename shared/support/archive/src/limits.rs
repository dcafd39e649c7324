// SPDX-License-Identifier: Apache-2.0

//! Limits the size and nesting of a support bundle, so that a decompression bomb is refused.

use std::cell::{Cell, OnceCell};
use std::io::{self, Read};

const MAX_BYTES: u64 = 64 << 30;
const MAX_ENTRIES: u64 = 500_000;
/// The highest compression ratio. Real logs stay far below it, because their timestamps differ.
const MAX_EXPANSION: u64 = 500;
/// The expansion is not limited below this size.
const MIN_ALLOWED_BYTES: u64 = 64 << 20;
/// Limits long names and extended headers, which the tar crate keeps in memory.
pub(crate) const TAR_HEADER_BYTES: u64 = 1 << 20;
const MAX_NESTING: u64 = 3;
const MAX_DIRECTORY_DEPTH: u64 = 64;

/// Counts a bundle's bytes and entries against the limits, including those of nested archives.
#[derive(Default)]
pub(crate) struct LimitTracker {
    /// The size of the input before decompression.
    stored_bytes: Cell<u64>,
    unpacked_bytes: Cell<u64>,
    entries: Cell<u64>,
    /// The first exceeded limit, kept because decoders and visitors can replace or ignore a reader's error.
    exceeded: OnceCell<String>,
}

impl LimitTracker {
    pub(crate) fn add_stored(&self, bytes: u64) {
        self.stored_bytes
            .set(self.stored_bytes.get().saturating_add(bytes));
    }

    pub(crate) fn add_unpacked(&self, bytes: u64) -> io::Result<()> {
        let total = self.unpacked_bytes.get() + bytes;
        self.unpacked_bytes.set(total);
        self.check_size(total)?;
        let expanded = self.stored_bytes.get().saturating_mul(MAX_EXPANSION);
        let allowed = expanded.max(MIN_ALLOWED_BYTES);
        self.require(total <= allowed, MAX_EXPANSION, "times the compressed size")
    }

    pub(crate) fn add_entries(&self, count: u64) -> io::Result<()> {
        self.entries.set(self.entries.get().saturating_add(count));
        self.require(self.entries.get() <= MAX_ENTRIES, MAX_ENTRIES, "entries")
    }

    pub(crate) fn check_size(&self, bytes: u64) -> io::Result<()> {
        self.require(bytes <= MAX_BYTES, MAX_BYTES >> 30, "GiB")
    }

    pub(crate) fn check_nesting(&self, levels: u64) -> io::Result<()> {
        self.require(levels <= MAX_NESTING, MAX_NESTING, "levels of archives")
    }

    pub(crate) fn check_directory_depth(&self, levels: u64) -> io::Result<()> {
        let is_within = levels <= MAX_DIRECTORY_DEPTH;
        self.require(is_within, MAX_DIRECTORY_DEPTH, "levels of directories")
    }

    /// Fails if any limit has been exceeded.
    pub(crate) fn check(&self) -> io::Result<()> {
        self.exceeded
            .get()
            .map_or(Ok(()), |message| Err(io::Error::other(message.clone())))
    }

    /// Records that `limit` is exceeded unless `is_within`, and fails if any limit has been exceeded.
    pub(crate) fn require(&self, is_within: bool, limit: u64, unit: &str) -> io::Result<()> {
        if !is_within {
            self.exceeded
                .get_or_init(|| format!("the contents exceed the limit of {limit} {unit}"));
        }
        self.check()
    }
}

/// A reader that reports the size of each read to a function, which can refuse it.
pub(crate) struct MeteredReader<R, F>(pub(crate) R, pub(crate) F);

impl<R: Read, F: Fn(u64) -> io::Result<()>> Read for MeteredReader<R, F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Self(reader, on_read) = self;
        let bytes = reader.read(buffer)?;
        on_read(bytes as u64).map(|()| bytes)
    }
}
