// SPDX-License-Identifier: Apache-2.0

//! File operations that several commands share.

use core::ffi::CStr;

use rustix::fd::{AsFd, OwnedFd};
use rustix::fs::{AtFlags, Mode, OFlags, RenameFlags};
use rustix::io::{Errno, Result};

pub const PATH_MAX: usize = 4096;

/// A path on the stack, always ending in NUL.
pub struct Path {
    bytes: [u8; PATH_MAX],
    length: usize,
}

impl Path {
    pub fn new(base: &[u8]) -> Result<Self> {
        let mut path = Self {
            bytes: [0; PATH_MAX],
            length: 0,
        };
        path.append(base)?;
        Ok(path)
    }

    pub fn append(&mut self, more: &[u8]) -> Result<()> {
        let end = self.length + more.len();
        // Reserve one byte for the NUL.
        if end >= PATH_MAX {
            return Err(Errno::NAMETOOLONG);
        }
        self.bytes
            .get_mut(self.length..end)
            .ok_or(Errno::NAMETOOLONG)?
            .copy_from_slice(more);
        self.length = end;
        Ok(())
    }

    /// Adds `/name`.
    pub fn push(&mut self, name: &[u8]) -> Result<()> {
        if self.length > 0 && self.as_bytes().last() != Some(&b'/') {
            self.append(b"/")?;
        }
        self.append(name)
    }

    pub fn truncate(&mut self, length: usize) {
        if let Some(tail) = self.bytes.get_mut(length..self.length) {
            tail.fill(0);
        }
        self.length = self.length.min(length);
    }

    pub fn len(&self) -> usize {
        self.length
    }

    pub fn as_bytes(&self) -> &[u8] {
        self.bytes.get(..self.length).unwrap_or_default()
    }

    pub fn as_c_str(&self) -> &CStr {
        CStr::from_bytes_until_nul(&self.bytes).unwrap_or(c"")
    }
}

/// Returns the parent directory, which is "." for a bare name.
pub fn parent(path: &[u8]) -> &[u8] {
    let trimmed = trim_trailing_slashes(path);
    match trimmed.iter().rposition(|byte| *byte == b'/') {
        Some(0) => b"/",
        Some(index) => trimmed.get(..index).unwrap_or(b"."),
        None => b".",
    }
}

pub fn file_name(path: &[u8]) -> &[u8] {
    path.rsplit(|byte| *byte == b'/').next().unwrap_or(path)
}

/// Removes trailing slashes, except for the one that names the root.
pub fn trim_trailing_slashes(path: &[u8]) -> &[u8] {
    let end = path
        .iter()
        .rposition(|byte| *byte != b'/')
        .map_or(path.len().min(1), |index| index + 1);
    path.get(..end).unwrap_or(path)
}

pub fn open_directory(base_dir: impl AsFd, path: &CStr) -> Result<OwnedFd> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    rustix::fs::openat(base_dir, path, flags, Mode::empty())
}

/// Syncs the parent directory, so that a rename survives a crash.
pub fn sync_parent(path: &[u8]) -> Result<()> {
    let directory = Path::new(parent(path))?;
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let opened = rustix::fs::open(directory.as_c_str(), flags, Mode::empty())?;
    sync(opened)
}

pub fn sync(file: impl AsFd) -> Result<()> {
    match rustix::fs::fsync(file) {
        // Some file systems do not support syncing a directory.
        Err(Errno::INVAL) => Ok(()),
        other => other,
    }
}

/// Opens a file or directory for reading, and fails if it is a symbolic link.
pub fn open_no_follow(path: &CStr) -> Result<OwnedFd> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    rustix::fs::open(path, flags, Mode::empty())
}

/// Fills `chunk` from `offset`. Reads fewer bytes only at the end of the file.
pub fn read_at(from: impl AsFd, chunk: &mut [u8], offset: u64) -> Result<usize> {
    let mut filled = 0;
    while let Some(rest) = chunk.get_mut(filled..).filter(|rest| !rest.is_empty()) {
        let position = offset + filled as u64;
        match rustix::io::retry_on_intr(|| rustix::io::pread(&from, &mut *rest, position))? {
            0 => break,
            read => filled += read,
        }
    }
    Ok(filled)
}

pub fn write_at(to: impl AsFd, mut bytes: &[u8], mut offset: u64) -> Result<()> {
    while !bytes.is_empty() {
        let written = rustix::io::retry_on_intr(|| rustix::io::pwrite(&to, bytes, offset))?;
        if written == 0 {
            return Err(Errno::IO);
        }
        bytes = bytes.get(written..).unwrap_or_default();
        offset += written as u64;
    }
    Ok(())
}

pub fn rename_no_replace(from: &CStr, to: &CStr) -> Result<()> {
    let cwd = rustix::fs::CWD;
    match rustix::fs::renameat_with(cwd, from, cwd, to, RenameFlags::NOREPLACE) {
        // Old kernels and some file systems (overlay, NFS) have no such flag.
        Err(Errno::INVAL | Errno::NOSYS) => {
            match rustix::fs::statat(cwd, to, AtFlags::SYMLINK_NOFOLLOW) {
                Err(Errno::NOENT) => rustix::fs::renameat(cwd, from, cwd, to),
                Ok(_) => Err(Errno::EXIST),
                Err(error) => Err(error),
            }
        }
        other => other,
    }
}

pub fn write_all(to: impl AsFd, mut bytes: &[u8]) -> Result<()> {
    while !bytes.is_empty() {
        let written = rustix::io::retry_on_intr(|| rustix::io::write(&to, bytes))?;
        if written == 0 {
            return Err(Errno::IO);
        }
        bytes = bytes.get(written..).unwrap_or_default();
    }
    Ok(())
}

/// Copies the rest of `from` into `to`; returns the bytes copied.
pub fn copy_bytes(from: impl AsFd, to: impl AsFd) -> Result<u64> {
    let mut buffer = [0_u8; 65536];
    let mut total = 0_u64;
    loop {
        let read = rustix::io::retry_on_intr(|| rustix::io::read(&from, &mut buffer))?;
        let Some(bytes) = buffer.get(..read).filter(|bytes| !bytes.is_empty()) else {
            return Ok(total);
        };
        write_all(&to, bytes)?;
        total += bytes.len() as u64;
    }
}

/// Parses an unsigned number in a radix of at most 10.
pub fn parse_number(text: &CStr, radix: u64) -> Option<u64> {
    let bytes = text.to_bytes();
    if bytes.is_empty() {
        return None;
    }
    bytes.iter().try_fold(0_u64, |sum, byte| {
        let digit = u64::from(byte.checked_sub(b'0')?);
        if digit >= radix {
            return None;
        }
        sum.checked_mul(radix)?.checked_add(digit)
    })
}

pub fn print(bytes: &[u8]) -> Result<()> {
    // SAFETY: descriptor 1 is never closed by this program.
    write_all(unsafe { rustix::stdio::stdout() }, bytes)
}
