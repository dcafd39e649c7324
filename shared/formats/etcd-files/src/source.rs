// SPDX-License-Identifier: Apache-2.0

//! Random access to the bytes of a file or a buffer.

use std::fs::File;
use std::io;
use std::path::Path;
use std::time::SystemTime;

/// Bytes that several threads can read at any offset.
///
/// Files are never memory-mapped, because truncation or a bad sector would kill the process with
/// SIGBUS. A positioned read returns an error instead, which becomes a fault with an offset.
pub trait Source: Sync {
    /// Returns the size at the time of opening.
    fn len(&self) -> u64;

    fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Fills `buffer` from `offset`. Fails with `UnexpectedEof` past the end.
    fn read_exact_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()>;
}

impl Source for &[u8] {
    fn len(&self) -> u64 {
        <[u8]>::len(self) as u64
    }

    fn read_exact_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let from = usize::try_from(offset).map_err(|_| io::ErrorKind::UnexpectedEof)?;
        let to = from
            .checked_add(buffer.len())
            .ok_or(io::ErrorKind::UnexpectedEof)?;
        let bytes = self.get(from..to).ok_or(io::ErrorKind::UnexpectedEof)?;
        buffer.copy_from_slice(bytes);
        Ok(())
    }
}

/// An open file, with its size and modification time at opening.
#[derive(Debug)]
pub struct FileSource {
    file: File,
    bytes: u64,
    modified: Option<SystemTime>,
}

impl FileSource {
    /// Opens `path` read-only. It takes no lock, because a lock would prevent etcd from starting.
    pub fn open(path: &Path) -> io::Result<Self> {
        // Opening a FIFO would block until it has a writer.
        if !std::fs::metadata(path)?.is_file() {
            return Err(not_a_file());
        }
        Self::new(File::open(path)?)
    }

    pub fn new(file: File) -> io::Result<Self> {
        let stat = file.metadata()?;
        if !stat.is_file() {
            return Err(not_a_file());
        }
        Ok(Self {
            bytes: stat.len(),
            modified: stat.modified().ok(),
            file,
        })
    }

    pub fn has_changed(&self) -> io::Result<bool> {
        let stat = self.file.metadata()?;
        Ok(stat.len() != self.bytes || stat.modified().ok() != self.modified)
    }
}

impl Source for FileSource {
    fn len(&self) -> u64 {
        self.bytes
    }

    #[cfg(unix)]
    fn read_exact_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        std::os::unix::fs::FileExt::read_exact_at(&self.file, buffer, offset)
    }

    #[cfg(windows)]
    fn read_exact_at(&self, mut offset: u64, mut buffer: &mut [u8]) -> io::Result<()> {
        use std::os::windows::fs::FileExt as _;
        while !buffer.is_empty() {
            let read = self.file.seek_read(buffer, offset)?;
            if read == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            offset += read as u64;
            buffer = buffer.get_mut(read..).unwrap_or_default();
        }
        Ok(())
    }
}

fn not_a_file() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, "not a regular file")
}

/// The first `bytes` of a source: a snapshot without its trailer.
pub(crate) struct PrefixSource<'a> {
    pub(crate) source: &'a dyn Source,
    pub(crate) bytes: u64,
}

impl Source for PrefixSource<'_> {
    fn len(&self) -> u64 {
        self.bytes
    }

    fn read_exact_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let end = offset
            .checked_add(buffer.len() as u64)
            .ok_or(io::ErrorKind::UnexpectedEof)?;
        if end > self.bytes {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.source.read_exact_at(offset, buffer)
    }
}
