// SPDX-License-Identifier: Apache-2.0

//! Streams the regular files in a directory or an archive. It writes nothing and follows no links.

use std::cell::Cell;
use std::fs::{self, File};
use std::io::{self, Cursor, Read};
use std::path::Path;

use rawzip::ZipArchive;

use crate::format::{Format, Packing};
use crate::limits::{LimitTracker, MeteredReader, TAR_HEADER_BYTES};
use crate::unpack::open_zip_entry;

const PEEK_BYTES: usize = 32 << 10;
const ARCHIVE_SUFFIXES: [&str; 6] = [".tar", ".tar.gz", ".tgz", ".tar.xz", ".txz", ".zip"];

/// The decompressed contents of a file.
pub struct Stream<'r>(io::Chain<Cursor<Vec<u8>>, &'r mut dyn Read>);

impl<'r> Stream<'r> {
    fn new(reader: &'r mut dyn Read) -> io::Result<Self> {
        let mut start = Vec::with_capacity(PEEK_BYTES);
        (&mut *reader)
            .take(PEEK_BYTES as u64)
            .read_to_end(&mut start)?;
        Ok(Self(Cursor::new(start).chain(reader)))
    }

    /// Returns the first 32 KiB without consuming them.
    pub fn peek(&self) -> &[u8] {
        let (start, _rest) = self.0.get_ref();
        start.get_ref()
    }
}

impl Read for Stream<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

/// Receives the files of a walk. Paths are relative to the input and separated by slashes. The path is
/// empty if the input itself is neither a directory nor an archive.
pub trait Visitor {
    /// Whether to open an entry. Nested archives are always opened.
    fn wants(&self, path: &str) -> bool;

    /// Receives a file without contents, which is not opened.
    fn empty(&mut self, _path: &str) {}

    fn file(&mut self, path: &str, contents: &mut Stream<'_>);

    /// Reports an entry that cannot be opened. The walk continues.
    fn unreadable(&mut self, path: &str, error: &io::Error);
}

/// Visits the files in `input`, which is `-` for standard input.
///
/// # Errors
/// The input is unreadable, damaged or beyond a limit.
pub fn walk(input: &Path, visitor: &mut dyn Visitor) -> io::Result<()> {
    let limits = LimitTracker::default();
    let mut walker = Walker {
        limits: &limits,
        visitor,
    };
    let result = if input == Path::new("-") {
        walker.walk_pipe(&mut io::stdin())
    } else if input.is_dir() {
        walker.walk_directory(input, "", /* depth */ 0)
    } else if input.is_file() {
        walker.walk_file(input, "")
    } else {
        walker.walk_pipe(&mut File::open(input)?)
    };
    // An exceeded limit comes first, because a decoder or visitor may have hidden that error.
    limits.check().and(result)
}

struct Walker<'w> {
    limits: &'w LimitTracker,
    visitor: &'w mut dyn Visitor,
}

impl Walker<'_> {
    fn walk_pipe(&mut self, reader: &mut dyn Read) -> io::Result<()> {
        let limits = self.limits;
        let count = |bytes| {
            limits.add_stored(bytes);
            Ok(())
        };
        self.walk_stream(&mut MeteredReader(reader, count), "", /* nesting */ 0)
    }

    /// Visits the entries in name order. `path` is the directory's path as the visitor sees it.
    fn walk_directory(&mut self, directory: &Path, path: &str, depth: u64) -> io::Result<()> {
        self.limits.check_directory_depth(depth)?;
        let mut entries = Vec::new();
        for entry in fs::read_dir(directory)? {
            self.limits.add_entries(1)?;
            let entry = entry?;
            entries.push((entry.file_name(), entry.file_type()?));
        }
        entries.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        for (name, kind) in entries {
            let (disk_path, path) = (directory.join(&name), join(path, name.as_encoded_bytes()));
            // The files in /proc have no size, and reading some of them blocks.
            let is_empty = || disk_path.metadata().is_ok_and(|file| file.len() == 0);
            let result = if kind.is_dir() {
                self.walk_directory(&disk_path, &path, depth + 1)
            } else if kind.is_file() && self.wants(&path) {
                if is_empty() {
                    self.visitor.empty(&path);
                    continue;
                }
                self.walk_file(&disk_path, &path)
            } else {
                continue;
            };
            self.report_entry_error(&path, result)?;
        }
        Ok(())
    }

    fn walk_file(&mut self, disk_path: &Path, path: &str) -> io::Result<()> {
        let mut file = File::open(disk_path)?;
        let bytes = file.metadata()?.len();
        self.limits.check_size(bytes)?;
        self.limits.add_stored(bytes);
        match Format::of_file(disk_path) {
            Some(Format::Packed(Packing::Zip)) => self.walk_zip(file, path),
            _ => self.walk_stream(&mut file, path, /* nesting */ 0),
        }
    }

    /// Decompresses a stream if necessary, and visits it. `nesting` counts the archives around it.
    fn walk_stream(&mut self, reader: &mut dyn Read, path: &str, nesting: u64) -> io::Result<()> {
        let stream = Stream::new(reader)?;
        let decoder = match Packing::by_signature(stream.peek()) {
            Some(packing @ (Packing::Gzip | Packing::Xz)) => packing.decoder(stream),
            _ => return self.walk_decompressed(stream, path, nesting),
        };
        let limits = self.limits;
        let mut decoder = MeteredReader(decoder, |bytes| limits.add_unpacked(bytes));
        self.walk_decompressed(Stream::new(&mut decoder)?, path, nesting)
    }

    fn walk_decompressed(
        &mut self,
        mut stream: Stream<'_>,
        path: &str,
        nesting: u64,
    ) -> io::Result<()> {
        if Packing::by_signature(stream.peek()) != Some(Packing::Tar) {
            self.visitor.file(path, &mut stream);
            return Ok(());
        }
        self.walk_tar(&mut stream, path, nesting + 1)?;
        // Read the rest, because the decoder verifies its checksum only at the end.
        io::copy(&mut stream, &mut io::sink()).map(drop)
    }

    /// Visits the wanted, non-empty regular files of a tar archive.
    fn walk_tar(&mut self, reader: &mut dyn Read, path: &str, nesting: u64) -> io::Result<()> {
        // To limit the size of headers, each entry permits reading only its own data and one more header.
        let (limits, allowed_bytes) = (self.limits, Cell::new(TAR_HEADER_BYTES));
        limits.check_nesting(nesting)?;
        let mut archive = tar::Archive::new(MeteredReader(reader, |bytes| {
            let remaining = allowed_bytes.get();
            allowed_bytes.set(remaining.saturating_sub(bytes));
            let limit_mib = TAR_HEADER_BYTES >> 20;
            limits.require(bytes <= remaining, limit_mib, "MiB for a tar header")
        }));
        for entry in archive.entries()? {
            let mut entry = entry?;
            let kind = entry.header().entry_type();
            // Count the bytes stored in the archive. For a sparse file, `size` includes the holes.
            let bytes = if kind.is_gnu_sparse() {
                entry.header().entry_size()?
            } else {
                entry.size()
            };
            limits.add_entries(1)?;
            limits.check_size(bytes)?;
            allowed_bytes.set(bytes + TAR_HEADER_BYTES);
            let path = join(path, &entry.path_bytes());
            if kind.is_file() && bytes == 0 {
                self.visitor.empty(&path);
            } else if kind.is_file() && self.wants(&path) {
                let result = self.walk_stream(&mut entry, &path, nesting);
                self.report_entry_error(&path, result)?;
            }
        }
        Ok(())
    }

    /// Visits the wanted, non-empty files of a zip archive. It needs a `File`, because it must seek.
    fn walk_zip(&mut self, file: File, path: &str) -> io::Result<()> {
        let limits = self.limits;
        let mut buffer = vec![0; rawzip::RECOMMENDED_BUFFER_SIZE];
        let zip = ZipArchive::from_file(file, &mut buffer).map_err(io::Error::other)?;
        let mut records = zip.entries(&mut buffer);
        while let Some(record) = records.next_entry().map_err(io::Error::other)? {
            let bytes = record.uncompressed_size_hint();
            limits.add_entries(1)?;
            limits.check_size(bytes)?;
            let path = join(path, record.file_path().as_ref());
            if bytes == 0 && !record.is_dir() {
                self.visitor.empty(&path);
            } else if bytes > 0 && !record.mode().is_symlink() && self.wants(&path) {
                let entry = (record.wayfinder(), record.compression_method());
                let result = open_zip_entry(&zip, entry).and_then(|reader| {
                    let mut reader = MeteredReader(reader, |bytes| limits.add_unpacked(bytes));
                    self.walk_stream(&mut reader, &path, /* nesting */ 1)
                });
                self.report_entry_error(&path, result)?;
            }
        }
        Ok(())
    }

    fn wants(&self, path: &str) -> bool {
        !path.is_empty()
            && (ARCHIVE_SUFFIXES.iter().any(|suffix| path.ends_with(suffix))
                || self.visitor.wants(path))
    }

    /// Reports an entry's error to the visitor. Only an exceeded limit ends the walk.
    fn report_entry_error(&mut self, path: &str, result: io::Result<()>) -> io::Result<()> {
        self.limits.check()?;
        if let Err(error) = result {
            self.visitor.unreadable(path, &error);
        }
        Ok(())
    }
}

fn join(parent: &str, name: &[u8]) -> String {
    let name = String::from_utf8_lossy(name);
    let parts = std::iter::once(parent).chain(name.split(['/', '\\']));
    Vec::from_iter(parts.filter(|part| !matches!(*part, "" | "."))).join("/")
}
