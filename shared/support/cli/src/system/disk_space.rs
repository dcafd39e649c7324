// SPDX-License-Identifier: Apache-2.0
//! Measures free disk space.

use std::io;
use std::path::Path;

/// Returns the space available on a directory's file system, or `None` on systems other than Unix.
#[cfg(unix)]
pub fn free_bytes(directory: &Path) -> io::Result<Option<u64>> {
    let free = rustix::fs::statvfs(directory)
        .map(|stats| stats.f_bavail.saturating_mul(stats.f_frsize))?;
    Ok(Some(free))
}

#[cfg(not(unix))]
pub fn free_bytes(_: &Path) -> io::Result<Option<u64>> {
    Ok(None)
}
