// SPDX-License-Identifier: Apache-2.0

//! Extracts the etcd snapshot from a zip or gzip file, within [`MAX_BYTES`] and the free space.

use std::fs::{self, File};
use std::io::{self, BufWriter, Read, Write as _};
use std::path::Path;

use base::error::ShownError;
use base::human::human_bytes;
use cli::system::{free_bytes, private_file};
use flate2::read::{DeflateDecoder, MultiGzDecoder};
use rawzip::{CompressionMethod, FileReader, ZipArchive, ZipArchiveEntryWayfinder};

type Zip = ZipArchive<FileReader>;
/// An entry's position in the zip file, and its compression.
type Entry = (ZipArchiveEntryWayfinder, CompressionMethod);

/// Twice the largest quota that etcd recommends.
const MAX_BYTES: u64 = 16 << 30;
/// The snapshot archives of Kubernetes distributions have one or two entries.
const MAX_ENTRIES: usize = 64;
/// Enough for the two meta pages that begin a bbolt database, at the largest page size.
const HEAD_BYTES: u64 = 128 << 10;
const BBOLT_MAGIC: u32 = 0xED0C_DAED;

#[derive(Clone, Copy)]
pub(crate) enum Format {
    Zip,
    Gzip,
}

impl Format {
    pub(crate) fn detect(path: &Path) -> Option<Self> {
        // Opening a named pipe would block.
        if !path.is_file() {
            return None;
        }
        let mut head = [0; 4];
        File::open(path).ok()?.read_exact(&mut head).ok()?;
        match head {
            [b'P', b'K', 3, 4] => Some(Self::Zip),
            [0x1f, 0x8b, ..] => Some(Self::Gzip),
            _ => None,
        }
    }
}

/// Writes the snapshot in `archive` to the private file `to`. Returns false, and writes nothing, if
/// `archive` is not a zip or gzip file.
///
/// # Errors
/// The archive is damaged, exceeds a limit or does not have exactly one snapshot, or the disk is full.
/// No file is left.
pub fn unpack(archive: &Path, to: &Path) -> Result<bool, ShownError> {
    let Some(format) = Format::detect(archive) else {
        return Ok(false);
    };
    let unpack = || {
        let mut file = private_file()
            .write(true)
            .create(true)
            .truncate(true)
            .open(to)?;
        extract(archive, format, &mut file, to.parent().unwrap_or(to))
    };
    unpack().map(|()| true).map_err(|error| {
        let _ = fs::remove_file(to);
        unpack_error(archive, &error)
    })
}

pub(crate) fn unpack_error(archive: &Path, error: &io::Error) -> ShownError {
    ShownError::unknown(format!("cannot unpack \"{}\"", archive.display())).caused_by(error)
}

/// Writes the snapshot to `to`, if it fits in the free space of its `directory`.
pub(crate) fn extract(
    archive: &Path,
    format: Format,
    to: &mut File,
    directory: &Path,
) -> io::Result<()> {
    let file = File::open(archive)?;
    let space = FreeSpace {
        directory,
        free: free_bytes(directory)?,
    };
    check_size_limit(file.metadata()?.len())?;
    match format {
        Format::Gzip => copy_snapshot(MultiGzDecoder::new(file), to, &space),
        Format::Zip => {
            let mut buffer = vec![0; rawzip::RECOMMENDED_BUFFER_SIZE];
            let zip = ZipArchive::from_file(file, &mut buffer).map_err(io::Error::other)?;
            let (wayfinder, method) = snapshot_entry(&zip, &mut buffer)?;
            space.check(wayfinder.uncompressed_size_hint())?;
            copy_snapshot(open_zip_entry(&zip, (wayfinder, method))?, to, &space)
        }
    }
}

/// Finds the one entry that begins like a bbolt database. Fails if there are none or several.
fn snapshot_entry(zip: &Zip, buffer: &mut [u8]) -> io::Result<Entry> {
    let (mut records, mut snapshots) = (zip.entries(buffer), Vec::new());
    // The extra iteration finds the end of an archive that has exactly `MAX_ENTRIES` entries.
    for _ in 0..=MAX_ENTRIES {
        let Some(record) = records.next_entry().map_err(io::Error::other)? else {
            return match snapshots[..] {
                [entry] => Ok(entry),
                [] => Err(no_snapshot()),
                _ => Err(io::Error::other(
                    "it contains several snapshots; unpack the one that you need",
                )),
            };
        };
        let entry = (record.wayfinder(), record.compression_method());
        // RKE1's state file holds the cluster's private keys, so it is not even decompressed.
        let is_skipped = record.is_dir() || record.file_path().as_ref().ends_with(b".rkestate");
        if !is_skipped && declared_bytes(&read_head(&mut open_zip_entry(zip, entry)?)?).is_some() {
            snapshots.push(entry);
        }
    }
    Err(io::Error::other(format!(
        "it has more than {MAX_ENTRIES} entries"
    )))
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

fn copy_snapshot(mut from: impl Read, to: &mut File, space: &FreeSpace<'_>) -> io::Result<()> {
    let head = read_head(&mut from)?;
    // Take the size from the database's meta pages, because gzip cannot record a size above 4 GiB.
    space.check(declared_bytes(&head).ok_or_else(no_snapshot)?)?;
    let limit = space.free.map_or(MAX_BYTES, |free| free.min(MAX_BYTES));
    let mut to = BufWriter::with_capacity(1 << 20, to);
    // One byte beyond the limit is enough to make the check fail.
    let mut contents = head.as_slice().chain(from).take(limit + 1);
    space.check(io::copy(&mut contents, &mut to)?)?;
    to.flush()
}

fn read_head(from: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    from.take(HEAD_BYTES).read_to_end(&mut head)?;
    Ok(head)
}

/// Returns the database size that bbolt's meta pages declare, or `None` if `head` has no meta page. Either of
/// the two pages may be damaged, so the smaller size counts.
fn declared_bytes(head: &[u8]) -> Option<u64> {
    // The second page starts at the page size, which is unknown, so every size from 4 to 64 KiB is tried.
    let offsets_kib: [usize; 6] = [0, 4, 8, 16, 32, 64];
    let pages = offsets_kib.iter().filter_map(|kib| head.get(kib * 1024..));
    pages.filter_map(size_in_meta_page).min()
}

fn size_in_meta_page(page: &[u8]) -> Option<u64> {
    let magic = u32::from_le_bytes(*page.get(16..)?.first_chunk()?);
    let page_size = u32::from_le_bytes(*page.get(24..)?.first_chunk()?);
    let page_count = u64::from_le_bytes(*page.get(56..)?.first_chunk()?);
    (magic == BBOLT_MAGIC).then_some(page_count.saturating_mul(page_size.into()))
}

fn no_snapshot() -> io::Error {
    io::Error::other(
        "it does not contain an etcd snapshot. Unpack a tar file or a nested archive yourself",
    )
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
    free: Option<u64>,
}

impl FreeSpace<'_> {
    fn check(&self, bytes: u64) -> io::Result<()> {
        check_size_limit(bytes)?;
        match self.free.filter(|free| *free < bytes) {
            Some(free) => Err(io::Error::other(format!(
                "the snapshot needs at least {}, but only {} is free in \"{}\"",
                human_bytes(bytes.cast_signed()),
                human_bytes(free.cast_signed()),
                self.directory.display()
            ))),
            None => Ok(()),
        }
    }
}
