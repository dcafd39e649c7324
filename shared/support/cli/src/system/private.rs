// SPDX-License-Identifier: Apache-2.0

//! Creates files and directories that only their owner can read. On Windows, they inherit that
//! restriction from the user's profile directory.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io;
use std::path::Path;

/// Returns options that create a file with mode 0600.
pub fn private_file() -> OpenOptions {
    with_mode(0o600)
}

/// Opens a file for writing and empties it. A new one gets mode 0600.
pub fn create_private_file(path: &Path) -> io::Result<File> {
    private_file()
        .write(true)
        .create(true)
        .truncate(true)
        .open(path)
}

/// Returns options that create an executable with mode 0700.
pub fn private_executable() -> OpenOptions {
    with_mode(0o700)
}

/// Creates a directory and its parents with mode 0700. Existing directories are unchanged.
pub fn create_private_dir(path: &Path) -> io::Result<()> {
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.recursive(true).create(path)
}

/// Syncs a directory so that its entries survive a crash. Windows needs no such call.
pub fn sync_dir(path: &Path) -> io::Result<()> {
    if cfg!(unix) {
        File::open(path)?.sync_all()?;
    }
    Ok(())
}

#[cfg_attr(not(unix), expect(unused_variables, unused_mut))]
fn with_mode(mode: u32) -> OpenOptions {
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, mode);
    options
}
