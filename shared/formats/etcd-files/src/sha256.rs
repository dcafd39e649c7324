// SPDX-License-Identifier: Apache-2.0

//! SHA-256 from the fastest library that this build has.

#[derive(Clone)]
pub(crate) struct Sha256(
    #[cfg(feature = "ring")] ring::digest::Context,
    #[cfg(not(feature = "ring"))] sha2::Sha256,
);

#[cfg(not(feature = "ring"))]
use sha2::Digest as _;
// A feature cannot remove a dependency, and cargo warns about an unused one.
#[cfg(feature = "ring")]
use sha2 as _;

impl Default for Sha256 {
    fn default() -> Self {
        #[cfg(feature = "ring")]
        return Self(ring::digest::Context::new(&ring::digest::SHA256));
        #[cfg(not(feature = "ring"))]
        Self(sha2::Sha256::new())
    }
}

impl Sha256 {
    pub(crate) fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    pub(crate) fn finalize(self) -> [u8; 32] {
        #[cfg(feature = "ring")]
        return self.0.finish().as_ref().try_into().unwrap_or_default();
        #[cfg(not(feature = "ring"))]
        self.0.finalize().into()
    }
}

impl std::fmt::Debug for Sha256 {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Sha256")
    }
}
