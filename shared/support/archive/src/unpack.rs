// SPDX-License-Identifier: Apache-2.0

//! Extracts the etcd snapshot from a packed file, within [`MAX_BYTES`] and the free space. Every entry is
//! examined, and an archive that holds any other data of etcd is refused.

use std::cell::Cell;
use std::fs::{self, File};
use std::io::{self, BufWriter, Read, Write as _};
use std::path::Path;

use base::human::human_bytes;
use cli::system::{DiskSpace, RESERVED_PERCENT, create_private_file};
use flate2::read::DeflateDecoder;
use rawzip::{CompressionMethod, FileReader, ZipArchive, ZipArchiveEntryWayfinder};

use crate::error::{Problem, UnpackError};
use crate::format::{Format, Packing, declared_bytes, is_companion, read_head};
use crate::limits::{MeteredReader, TAR_HEADER_BYTES};

type Zip = ZipArchive<FileReader>;
/// An entry's position in the zip file, and its compression.
type Entry = (ZipArchiveEntryWayfinder, CompressionMethod);

/// Twice the largest quota that etcd recommends.
const MAX_BYTES: u64 = 16 << 30;
/// Enough for a snapshot together with the certificates and manifests of a control plane.
pub(crate) const MAX_ENTRIES: usize = 1000;

/// Writes the snapshot in `archive` to the private file `to`. Returns false, and writes nothing, if
/// `archive` is not packed.
///
/// # Errors
/// See [`Problem`]. No file is left.
pub fn unpack(archive: &Path, to: &Path) -> Result<bool, UnpackError> {
    let unpacked = unpack_with(archive, |packing| {
        let mut file = create_private_file(to)?;
        extract(archive, packing, &mut file, to.parent().unwrap_or(to)).inspect_err(|_| {
            let _ = fs::remove_file(to);
        })
    });
    Ok(unpacked?.is_some())
}

/// Calls `extract` if `archive` is packed.
pub(crate) fn unpack_with<T>(
    archive: &Path,
    extract: impl FnOnce(&mut Packing) -> Result<T, Problem>,
) -> Result<Option<T>, UnpackError> {
    let Some(Format::Packed(mut packing)) = Format::of_file(archive) else {
        return Ok(None);
    };
    let extracted = extract(&mut packing);
    extracted.map(Some).map_err(|problem| UnpackError {
        path: archive.to_owned(),
        packing,
        problem,
    })
}

/// Writes the snapshot to `to`, if it fits in the free space of its `directory`. If a tar file was compressed,
/// `packing` becomes [`Packing::Tar`], because tar unpacks both layers.
pub(crate) fn extract(
    archive: &Path,
    packing: &mut Packing,
    to: &mut File,
    directory: &Path,
) -> Result<(), Problem> {
    let file = File::open(archive)?;
    check_size_limit(file.metadata()?.len())?;
    let mut contents = Contents {
        to,
        space: FreeSpace {
            directory,
            disk: DiskSpace::of(directory)?,
        },
        entries: 0,
        has_snapshot: false,
        has_text: false,
        has_unknown: false,
        nested: None,
    };
    match *packing {
        Packing::Zip => contents.read_zip(file)?,
        Packing::Tar | Packing::Gzip | Packing::Xz => {
            let mut stream = packing.decoder(file);
            let head = read_head(&mut stream)?;
            let mut stream = head.as_slice().chain(stream);
            if Format::of(&head) == Format::Packed(Packing::Tar) {
                *packing = Packing::Tar;
                contents.read_tar(&mut stream)?;
            } else {
                // A job that failed can have compressed its error message.
                contents.has_unknown = true;
                contents.read_file("", &mut stream)?;
            }
        }
        other => return Err(Problem::Unsupported(other)),
    }
    match contents.nested {
        Some(inner) => Err(Problem::Nested(inner)),
        None if contents.has_snapshot => Ok(()),
        None if contents.has_text && !contents.has_unknown => Err(Problem::OnlyText),
        None => Err(Problem::NoSnapshot),
    }
}

/// What the entries so far have held.
struct Contents<'a> {
    to: &'a mut File,
    space: FreeSpace<'a>,
    entries: usize,
    has_snapshot: bool,
    has_text: bool,
    /// Whether a file may be a snapshot that is encrypted or damaged.
    has_unknown: bool,
    nested: Option<Packing>,
}

impl Contents<'_> {
    fn read_zip(&mut self, file: File) -> Result<(), Problem> {
        let mut buffer = vec![0; rawzip::RECOMMENDED_BUFFER_SIZE];
        let zip = ZipArchive::from_file(file, &mut buffer).map_err(io::Error::other)?;
        let (mut records, mut files) = (zip.entries(&mut buffer), Vec::new());
        // All names are checked first, so that a data directory is refused before its database is written.
        while let Some(record) = records.next_entry().map_err(io::Error::other)? {
            let name = self.check_entry(record.file_path().as_ref())?;
            let method = record.compression_method();
            if record.is_dir() || is_companion(&name) {
                continue;
            }
            if record.flags().is_encrypted() {
                return Err(Problem::Password);
            }
            if ![CompressionMethod::STORE, CompressionMethod::DEFLATE].contains(&method) {
                return Err(Problem::ZipMethod(method.to_string()));
            }
            files.push((name, (record.wayfinder(), method)));
        }
        for (name, entry) in files {
            self.read_file(&name, &mut open_zip_entry(&zip, entry)?)?;
        }
        Ok(())
    }

    fn read_tar(&mut self, reader: &mut dyn Read) -> Result<(), Problem> {
        // To limit the size of headers, each entry permits reading only its own data and one more header.
        let (allowed_bytes, total_bytes) = (Cell::new(TAR_HEADER_BYTES), Cell::new(0));
        let mut archive = tar::Archive::new(MeteredReader(reader, |bytes| {
            total_bytes.set(total_bytes.get() + bytes);
            let remaining = allowed_bytes.get().checked_sub(bytes);
            allowed_bytes.set(
                remaining
                    .ok_or_else(|| io::Error::other("a tar header exceeds the limit of 1 MiB"))?,
            );
            Ok(())
        }));
        // Read to the very end, where a decoder verifies its checksum and another archive may be appended.
        archive.set_ignore_zeros(true);
        for entry in archive.entries()? {
            let mut entry = entry?;
            let (kind, bytes) = (entry.header().entry_type(), entry.size());
            check_size_limit(bytes.saturating_add(total_bytes.get()))?;
            allowed_bytes.set(bytes + TAR_HEADER_BYTES);
            let name = self.check_entry(&entry.path_bytes())?;
            if (kind.is_file() || kind.is_gnu_sparse()) && !is_companion(&name) {
                // The library fails at the next header if the file ends within this entry.
                self.read_file(&name, &mut entry)?;
            }
        }
        Ok(())
    }

    /// Counts an entry, and returns its name with forward slashes.
    fn check_entry(&mut self, name: &[u8]) -> Result<String, Problem> {
        let name = format!("/{}", String::from_utf8_lossy(name).replace('\\', "/"));
        // With `--wal-dir`, only the place of the database shows that a log belongs to it.
        if name.ends_with(".wal") || name.ends_with("/snap/db") {
            return Err(Problem::DataDirectory);
        }
        self.entries += 1;
        if self.entries > MAX_ENTRIES {
            return Err(Problem::TooManyEntries);
        }
        Ok(name)
    }

    fn read_file(&mut self, name: &str, from: &mut dyn Read) -> Result<(), Problem> {
        let head = read_head(from)?;
        match Format::of(&head) {
            Format::Database if self.has_snapshot => return Err(Problem::SeveralSnapshots),
            Format::Database => {
                self.has_snapshot = true;
                self.copy_snapshot(&head, from)?;
            }
            Format::Packed(inner) => self.nested = Some(inner),
            Format::Text if !name.contains(".db") => self.has_text = true,
            Format::Text | Format::Blank | Format::Unknown => self.has_unknown = true,
        }
        Ok(())
    }

    fn copy_snapshot(&mut self, head: &[u8], rest: &mut dyn Read) -> io::Result<()> {
        // Take the size from the database's meta pages, because gzip cannot record a size above 4 GiB.
        self.space.check(declared_bytes(head).unwrap_or_default())?;
        let limit = self
            .space
            .disk
            .map_or(MAX_BYTES, |disk| disk.free_bytes.min(MAX_BYTES));
        let mut to = BufWriter::with_capacity(1 << 20, &mut *self.to);
        // One byte beyond the limit is enough to make the check fail.
        let mut contents = head.chain(rest).take(limit + 1);
        self.space.check(io::copy(&mut contents, &mut to)?)?;
        to.flush()
    }
}

/// Opens a zip entry. The reader verifies the size and the checksum at the end.
pub(crate) fn open_zip_entry(zip: &Zip, (wayfinder, method): Entry) -> io::Result<impl Read> {
    let entry = zip.get_entry(wayfinder).map_err(io::Error::other)?;
    let reader: Box<dyn Read> = match method {
        CompressionMethod::STORE => Box::new(entry.reader()),
        CompressionMethod::DEFLATE => Box::new(DeflateDecoder::new(entry.reader())),
        other => {
            return Err(io::Error::other(format!(
                "the compression method {other} is not supported"
            )));
        }
    };
    Ok(entry.verifying_reader(reader))
}

fn check_size_limit(bytes: u64) -> io::Result<()> {
    if bytes > MAX_BYTES {
        let why = format!("the snapshot exceeds the limit of {} GiB", MAX_BYTES >> 30);
        return Err(io::Error::other(why));
    }
    Ok(())
}

/// The bytes that are free in the directory that receives the snapshot, if the system reports them.
struct FreeSpace<'a> {
    directory: &'a Path,
    disk: Option<DiskSpace>,
}

impl FreeSpace<'_> {
    fn check(&self, bytes: u64) -> io::Result<()> {
        check_size_limit(bytes)?;
        match self.disk.filter(|disk| disk.shortfall(bytes).is_some()) {
            Some(disk) => Err(io::Error::other(format!(
                "the snapshot needs at least {}, but only {} is free in \"{}\", and {RESERVED_PERCENT}% of that disk must stay free",
                human_bytes(bytes.cast_signed()),
                human_bytes(disk.free_bytes.cast_signed()),
                self.directory.display()
            ))),
            None => Ok(()),
        }
    }
}
