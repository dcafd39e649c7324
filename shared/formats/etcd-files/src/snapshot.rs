// SPDX-License-Identifier: Apache-2.0

//! Verifies the trailer of an etcd snapshot, which is a SHA-256 of the preceding database.

use std::io::{self, BufRead as _, BufReader, Read};

use serde::Serialize;

use super::source::Source;
use crate::sha256::Sha256;

const TRAILER_BYTES: usize = 32;
const HASH_CHUNK_BYTES: usize = 1024 * 1024;

/// The SHA-256 at the end of a snapshot and that of the preceding bytes, both in hex.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Trailer {
    pub stored_sha256: String,
    pub computed_sha256: String,
}

impl Trailer {
    pub fn matches(&self) -> bool {
        self.stored_sha256 == self.computed_sha256
    }
}

/// Returns whether a file of this size ends with a SHA-256. Page sizes are multiples of 512 bytes, so 32
/// extra bytes are taken to be the checksum. `etcdutl/snapshot` uses the same test.
pub(crate) fn has_trailer(file_bytes: u64) -> bool {
    file_bytes % 512 == TRAILER_BYTES as u64
}

pub(crate) fn compute_trailer(source: &dyn Source) -> io::Result<Trailer> {
    let mut verifier = SnapshotVerifier::default();
    let mut chunk = vec![0; HASH_CHUNK_BYTES];
    let mut offset = 0;
    while offset < source.len() {
        let bytes = (source.len() - offset).min(HASH_CHUNK_BYTES as u64) as usize;
        let part = chunk.get_mut(..bytes).unwrap_or_default();
        source.read_exact_at(offset, part)?;
        verifier.push(part);
        offset += bytes as u64;
    }
    verifier
        .finish()
        .map(|sum| sum.trailer)
        .map_err(|_| io::ErrorKind::UnexpectedEof.into())
}

/// Verifies a snapshot's SHA-256 during its download. The pages are checked afterwards by
/// [`check_streamed`](super::check_streamed), while the file is still in the page cache.
#[derive(Debug, Default)]
pub struct SnapshotVerifier {
    hash: Sha256,
    /// The latest bytes, which are not hashed yet because they may be the trailer.
    tail: Vec<u8>,
    bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotSum {
    /// The size, including the trailer.
    pub bytes: u64,
    pub trailer: Trailer,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// The size is not a whole number of pages plus a trailer.
    #[error("the snapshot is truncated after {bytes} bytes")]
    Truncated { bytes: u64 },
}

impl SnapshotVerifier {
    /// Hashes all bytes received so far except the last 32, which stay in `tail`.
    pub fn push(&mut self, bytes: &[u8]) {
        self.bytes += bytes.len() as u64;
        let unhashed_bytes = self.tail.len() + bytes.len();
        let hashable_bytes = unhashed_bytes.saturating_sub(TRAILER_BYTES);
        let from_tail = hashable_bytes.min(self.tail.len());
        self.hash
            .update(self.tail.get(..from_tail).unwrap_or_default());
        self.tail.drain(..from_tail);
        let (hashable, rest) = bytes.split_at(hashable_bytes - from_tail);
        self.hash.update(hashable);
        self.tail.extend_from_slice(rest);
    }

    /// Ends the stream. Fails if its size is impossible for a complete snapshot.
    pub fn finish(self) -> Result<SnapshotSum, SnapshotError> {
        if !has_trailer(self.bytes) || self.bytes <= TRAILER_BYTES as u64 {
            return Err(SnapshotError::Truncated { bytes: self.bytes });
        }
        Ok(SnapshotSum {
            bytes: self.bytes,
            trailer: Trailer {
                stored_sha256: hex(&self.tail),
                computed_sha256: hex(&self.hash.finalize()),
            },
        })
    }
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Computes the checksum that follows the database in a snapshot.
pub fn snapshot_checksum(database: impl Read) -> io::Result<[u8; 32]> {
    let mut reader = BufReader::with_capacity(256 << 10, database);
    let mut hash = Sha256::default();
    while !reader.fill_buf()?.is_empty() {
        hash.update(reader.buffer());
        reader.consume(reader.buffer().len());
    }
    Ok(hash.finalize())
}

#[cfg(test)]
mod tests {
    use sha2::{Digest as _, Sha256};

    use super::*;

    fn snapshot() -> Vec<u8> {
        let mut bytes = vec![7; 1024];
        let hash = Sha256::digest(&bytes);
        bytes.extend(hash);
        bytes
    }

    #[test]
    fn the_checksum_does_not_depend_on_the_chunk_size() {
        for step in [1, 31, 32, 33, 500, 2000] {
            let mut verifier = SnapshotVerifier::default();
            for chunk in snapshot().chunks(step) {
                verifier.push(chunk);
            }
            let sum = verifier.finish().unwrap();
            assert!(sum.trailer.matches(), "in steps of {step}");
            assert_eq!(sum.bytes, 1056);
        }
    }

    #[test]
    fn one_wrong_byte_is_noticed() {
        let mut bytes = snapshot();
        bytes[100] ^= 1;
        let mut verifier = SnapshotVerifier::default();
        verifier.push(&bytes);
        assert!(!verifier.finish().unwrap().trailer.matches());
    }

    #[test]
    fn a_truncated_stream_is_rejected() {
        let mut verifier = SnapshotVerifier::default();
        verifier.push(&snapshot()[..1000]);
        assert_eq!(
            verifier.finish(),
            Err(SnapshotError::Truncated { bytes: 1000 })
        );
        assert!(SnapshotVerifier::default().finish().is_err());
    }
}
