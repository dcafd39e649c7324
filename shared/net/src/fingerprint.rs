// SPDX-License-Identifier: Apache-2.0

use sha2::{Digest as _, Sha256};

/// A short name for what is too long, or not anybody's, to be written down; each part counts as one.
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
