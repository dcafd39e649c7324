// SPDX-License-Identifier: Apache-2.0

use std::io;
use std::path::Path;

/// What can still be written to the disk of a folder; `None` where the system is not asked.
///
/// # Errors
/// The system does not tell.
#[cfg(unix)]
pub fn free_bytes(folder: &Path) -> io::Result<Option<u64>> {
    let free =
        rustix::fs::statvfs(folder).map(|facts| facts.f_bavail.saturating_mul(facts.f_frsize))?;
    Ok(Some(free))
}

/// What can still be written to the disk of a folder: here only the writing tells.
///
/// # Errors
/// None.
#[cfg(not(unix))]
pub fn free_bytes(_: &Path) -> io::Result<Option<u64>> {
    Ok(None)
}
