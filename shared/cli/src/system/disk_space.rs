// SPDX-License-Identifier: Apache-2.0

use std::io;
use std::path::Path;

/// Returns the space available on a directory's file system, or `None` on systems other than Unix.
#[cfg(unix)]
pub fn free_bytes(directory: &Path) -> io::Result<Option<u64>> {
    let free = rustix::fs::statvfs(directory)
        .map(|facts| facts.f_bavail.saturating_mul(facts.f_frsize))?;
    Ok(Some(free))
}

#[cfg(not(unix))]
pub fn free_bytes(_: &Path) -> io::Result<Option<u64>> {
    Ok(None)
}
