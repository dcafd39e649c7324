// SPDX-License-Identifier: Apache-2.0
//! Measures free disk space.

use std::io;
use std::path::Path;

/// The share of a disk that a snapshot must leave free, for the other programs that write to it.
pub const RESERVED_PERCENT: u64 = 5;

#[derive(Clone, Copy, Debug)]
pub struct DiskSpace {
    pub free_bytes: u64,
    pub total_bytes: u64,
}

impl DiskSpace {
    /// Measures a directory's file system. Returns `None` on systems other than Unix.
    #[cfg(unix)]
    pub fn of(directory: &Path) -> io::Result<Option<Self>> {
        let stats = rustix::fs::statvfs(directory)?;
        Ok(Some(Self {
            free_bytes: stats.f_bavail.saturating_mul(stats.f_frsize),
            total_bytes: stats.f_blocks.saturating_mul(stats.f_frsize),
        }))
    }

    #[cfg(not(unix))]
    pub fn of(_: &Path) -> io::Result<Option<Self>> {
        Ok(None)
    }

    /// How many bytes must be freed before a snapshot of `bytes` leaves [`RESERVED_PERCENT`] free.
    pub fn shortfall(self, bytes: u64) -> Option<u64> {
        let reserved = self.total_bytes.div_ceil(100) * RESERVED_PERCENT;
        let missing = bytes
            .saturating_add(reserved)
            .saturating_sub(self.free_bytes);
        (missing > 0).then_some(missing)
    }
}

/// Returns the space available on a directory's file system, or `None` on systems other than Unix.
pub fn free_bytes(directory: &Path) -> io::Result<Option<u64>> {
    Ok(DiskSpace::of(directory)?.map(|it| it.free_bytes))
}
