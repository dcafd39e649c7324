// SPDX-License-Identifier: Apache-2.0

//! The commands with which a recovery moves large files to and from a node.

use core::ffi::CStr;

use rustix::fs::{Mode, OFlags};
use rustix::io::{Errno, Result};

use crate::arguments::Command;
use crate::files;

/// `append FILE`: appends standard input to a file. Refuses a file outside a recovery's work directory.
pub fn append(path: &CStr, _: Command) -> Result<()> {
    let mut components = path.to_bytes().split(|byte| *byte == b'/');
    if !components.any(|name| name.starts_with(b".kubectl-etcd-recover")) {
        return Err(Errno::PERM);
    }
    let flags = OFlags::CREATE | OFlags::WRONLY | OFlags::APPEND | OFlags::NOFOLLOW;
    let file = rustix::fs::open(path, flags, Mode::from_raw_mode(0o600))?;
    // SAFETY: descriptor 0 is never closed by this program.
    files::copy_bytes(unsafe { rustix::stdio::stdin() }, &file).map(drop)
}

/// `data-end FILE`: prints an offset after which the file holds only zeros, as 8 bytes in
/// little-endian order. etcd preallocates 64 MB for each log segment.
pub fn data_end(path: &CStr, _: Command) -> Result<()> {
    let file = rustix::fs::open(path, OFlags::RDONLY | OFlags::NONBLOCK, Mode::empty())?;
    let mut end = rustix::fs::fstat(&file)?.st_size as u64;
    const BLOCK_BYTES: u64 = 65536;
    let mut buffer = [0_u8; BLOCK_BYTES as usize];
    // Step back over blocks of zeros, comparing 16 bytes at a time for speed.
    let is_zero = |word: &[u8; 16]| u128::from_ne_bytes(*word) == 0;
    while end >= BLOCK_BYTES
        && files::read_at(&file, &mut buffer, end - BLOCK_BYTES)? == buffer.len()
        && buffer.as_chunks::<16>().0.iter().all(is_zero)
    {
        end -= BLOCK_BYTES;
    }
    files::print(&end.to_le_bytes())
}
