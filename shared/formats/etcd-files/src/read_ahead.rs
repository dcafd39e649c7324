// SPDX-License-Identifier: Apache-2.0

//! Buffers the reads from a [`Source`].

use std::io;

use super::source::Source;

/// The initial read-ahead. It doubles while reads stay sequential.
const FIRST_AHEAD_BYTES: u64 = 16 * 1024;
/// The largest read-ahead, which is small enough to stay in the processor's cache.
const MAX_AHEAD_BYTES: u64 = 64 * 1024;
/// The largest forward jump that still counts as sequential.
const MAX_SEQUENTIAL_GAP_BYTES: u64 = 32 * 1024;
/// Some processors copy much more slowly to an address that is not a multiple of this.
const CACHE_LINE_BYTES: usize = 64;

/// A buffered reader with read-ahead, so that one system call reads several adjacent pages.
pub struct ReadAheadBuffer<'s> {
    source: &'s dyn Source,
    /// Only the `buffered_bytes` bytes after the first `padding` are valid.
    buffer: Vec<u8>,
    padding: usize,
    buffered_bytes: u64,
    /// The offset in the source of the first valid byte.
    start: u64,
    read_ahead_bytes: u64,
}

impl<'s> ReadAheadBuffer<'s> {
    pub fn new(source: &'s dyn Source) -> Self {
        Self {
            source,
            buffer: Vec::new(),
            padding: 0,
            buffered_bytes: 0,
            start: 0,
            read_ahead_bytes: 0,
        }
    }

    pub fn source(&self) -> &'s dyn Source {
        self.source
    }

    /// Reads `bytes` bytes at `offset`. The caller must limit `bytes`, because the buffer grows to fit.
    pub fn read(&mut self, offset: u64, bytes: usize) -> io::Result<&[u8]> {
        let requested_bytes = bytes as u64;
        let end = offset
            .checked_add(requested_bytes)
            .ok_or(io::ErrorKind::UnexpectedEof)?;
        let buffer_end = self.start + self.buffered_bytes;
        if offset < self.start || end > buffer_end {
            let left = self.source.len().saturating_sub(offset);
            if left < requested_bytes {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            // A read that starts within the buffer also counts as sequential.
            let is_sequential = self.buffered_bytes > 0
                && offset > self.start
                && offset.saturating_sub(buffer_end) <= MAX_SEQUENTIAL_GAP_BYTES;
            self.read_ahead_bytes = match (is_sequential, self.read_ahead_bytes) {
                (false, _) => 0,
                (true, 0) => FIRST_AHEAD_BYTES,
                (true, read_ahead_bytes) => (read_ahead_bytes * 2).min(MAX_AHEAD_BYTES),
            };
            let fill_bytes = self.read_ahead_bytes.min(left).max(requested_bytes);
            if let Err(error) = self.fill(offset, fill_bytes) {
                if fill_bytes == requested_bytes {
                    return Err(error);
                }
                // A bad sector in the read-ahead must not fail the requested bytes.
                self.fill(offset, requested_bytes)?;
            }
        }
        let buffer_offset =
            usize::try_from(offset - self.start).map_err(|_| io::ErrorKind::UnexpectedEof)?;
        self.buffer
            .get(self.padding + buffer_offset..)
            .and_then(|rest| rest.get(..bytes))
            .ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }

    fn fill(&mut self, offset: u64, bytes: u64) -> io::Result<()> {
        let length = usize::try_from(bytes).map_err(|_| io::ErrorKind::OutOfMemory)?;
        let padded_length = length.saturating_add(CACHE_LINE_BYTES);
        if self.buffer.len() < padded_length {
            self.buffer.resize(padded_length, 0);
            self.padding = self.buffer.as_ptr().addr().wrapping_neg() % CACHE_LINE_BYTES;
        }
        self.buffered_bytes = 0;
        self.start = offset;
        let range = self.padding..self.padding + length;
        let buffer = self.buffer.get_mut(range).unwrap_or_default();
        self.source.read_exact_at(offset, buffer)?;
        self.buffered_bytes = bytes;
        Ok(())
    }
}
