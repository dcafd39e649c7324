// SPDX-License-Identifier: Apache-2.0

//! Short SHA-256 digests that identify clusters and CAs.

use sha2::{Digest as _, Sha256};

/// Returns a short digest of values that are too long or too sensitive to store. The length of each part
/// is hashed too, so `["ab", "c"]` and `["a", "bc"]` differ.
pub fn fingerprint(parts: &[&[u8]]) -> String {
    let mut hash = Sha256::new();
    for part in parts {
        hash.update(part.len().to_be_bytes());
        hash.update(part);
    }
    let digest = hash.finalize();
    let half = digest.iter().take(16);
    half.map(|byte| format!("{byte:02x}")).collect()
}
