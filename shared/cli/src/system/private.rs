// SPDX-License-Identifier: Apache-2.0

//! Files and folders that only their owner can read. On Windows the profile's folder, beneath
//! which they stand, is its owner's alone, and what is made in it is as the folder is.

use std::fs::{DirBuilder, OpenOptions};
use std::io;
use std::path::Path;

/// How a private file is made (0600).
pub fn private_file() -> OpenOptions {
    with_mode(0o600)
}

/// How a private file is made that can be run (0700).
pub fn private_program() -> OpenOptions {
    with_mode(0o700)
}

/// Makes a private folder (0700) with all above it; one that is there is left as it is.
///
/// # Errors
/// It cannot be made.
pub fn make_private_folder(path: &Path) -> io::Result<()> {
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.recursive(true).create(path)
}

/// Makes lasting what was made, renamed or removed in a folder; Windows does so by itself.
///
/// # Errors
/// The disk fails.
pub fn sync_folder(path: &Path) -> io::Result<()> {
    if cfg!(unix) {
        std::fs::File::open(path)?.sync_all()?;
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
