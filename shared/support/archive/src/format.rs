// SPDX-License-Identifier: Apache-2.0

//! Tells the format of a file from its first bytes.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::Path;

use base::shell::quote;
use flate2::read::MultiGzDecoder;
use lzma_rust2::XzReader;

/// Enough for the two meta pages that begin a bbolt database, at the largest page size.
pub const HEAD_BYTES: u64 = 128 << 10;
const BBOLT_MAGIC: u32 = 0xED0C_DAED;
/// Enough for the 64 MiB dictionary of `xz -9`.
const XZ_MEMORY_KIB: u32 = 72 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// One of bbolt's meta pages was found.
    Database,
    Packed(Packing),
    /// Empty, or nothing but zeros.
    Blank,
    Text,
    Unknown,
}

/// An archive, a compression or an encryption. The first four can be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Packing {
    Zip,
    Tar,
    Gzip,
    Xz,
    Zstd,
    Bzip2,
    Lz4,
    SevenZip,
    Age,
    OpenPgp,
    OpenSsl,
}

impl Format {
    /// `head` is the start of the file, up to [`HEAD_BYTES`].
    pub fn of(head: &[u8]) -> Self {
        // A database in an archive can lie where a second meta page would, so the signatures come first.
        if let Some(packing) = Packing::by_signature(head) {
            Self::Packed(packing)
        } else if declared_bytes(head).is_some() {
            Self::Database
        } else if is_openpgp_packet(head) {
            Self::Packed(Packing::OpenPgp)
        } else if head.iter().all(|byte| *byte == 0) {
            Self::Blank
        } else if head
            .iter()
            .all(|byte| *byte >= b' ' || b"\t\n\r\x1b".contains(byte))
        {
            Self::Text
        } else {
            Self::Unknown
        }
    }

    /// `None` unless `path` is a regular file that can be read.
    pub fn of_file(path: &Path) -> Option<Self> {
        // Opening a named pipe would block.
        if !path.is_file() {
            return None;
        }
        Some(Self::of(&read_head(&mut File::open(path).ok()?).ok()?))
    }
}

impl Packing {
    pub(crate) fn by_signature(head: &[u8]) -> Option<Self> {
        let has = |offset: usize, magic: &[u8]| {
            head.get(offset..)
                .is_some_and(|rest| rest.starts_with(magic))
        };
        Some(match head {
            _ if has(0, b"PK\x03\x04") => Self::Zip,
            _ if has(0, b"\x1f\x8b") => Self::Gzip,
            _ if has(0, b"\xfd7zXZ") => Self::Xz,
            // pzstd begins with a frame that a decoder skips.
            _ if has(0, b"\x28\xb5\x2f\xfd") || has(0, b"\x50\x2a\x4d\x18") => Self::Zstd,
            _ if has(0, b"BZh") && has(4, b"1AY&SY") => Self::Bzip2,
            _ if has(0, b"\x04\x22\x4d\x18") => Self::Lz4,
            _ if has(0, b"7z\xbc\xaf\x27\x1c") => Self::SevenZip,
            _ if has(0, b"age-encryption.org/") || has(0, b"-----BEGIN AGE ENCRYPTED") => Self::Age,
            _ if has(0, b"-----BEGIN PGP MESSAGE") => Self::OpenPgp,
            _ if has(0, b"Salted__") => Self::OpenSsl,
            _ if has(257, b"ustar\0") || has(257, b"ustar ") => Self::Tar,
            _ => return None,
        })
    }

    /// Completes the sentence "it is".
    pub fn description(self) -> &'static str {
        match self {
            Self::Zip => "a zip file",
            Self::Tar => "a tar file",
            Self::Gzip => "compressed with gzip",
            Self::Xz => "compressed with xz",
            Self::Zstd => "compressed with zstd",
            Self::Bzip2 => "compressed with bzip2",
            Self::Lz4 => "compressed with lz4",
            Self::SevenZip => "a 7-Zip file",
            Self::Age => "encrypted with age",
            Self::OpenPgp => "encrypted with OpenPGP",
            Self::OpenSsl => "encrypted with OpenSSL",
        }
    }

    /// A command that unpacks `path` to `NAME.unpacked` in the current directory, where only the user can read it.
    pub fn unpack_command(self, path: &Path) -> String {
        let from = quote(&path.to_string_lossy());
        let to = quote(&format!(
            "./{}.unpacked",
            path.file_name().unwrap_or_default().display()
        ));
        let filter = |program: &str| format!("(umask 077; {program} < {from} > {to})");
        match self {
            Self::Zip => format!("mkdir -m 700 {to} && unzip {from} -d {to}"),
            Self::Tar => format!("mkdir -m 700 {to} && tar -x -C {to} -f {from}"),
            Self::SevenZip => format!("mkdir -m 700 {to} && 7z x -o{to} {from}"),
            Self::Gzip => filter("gzip -d"),
            Self::Xz => filter("xz -d"),
            Self::Zstd => filter("zstd -d"),
            Self::Bzip2 => filter("bzip2 -d"),
            Self::Lz4 => filter("lz4 -dc"),
            Self::Age => filter("age --decrypt --identity KEY_FILE"),
            Self::OpenPgp => filter("gpg --decrypt"),
            Self::OpenSsl => filter("openssl enc -d CIPHER_OPTIONS"),
        }
    }

    /// Decompresses gzip and xz, and passes anything else through.
    pub(crate) fn decoder<'r>(self, reader: impl Read + 'r) -> Box<dyn Read + 'r> {
        match self {
            Self::Gzip => Box::new(MultiGzDecoder::new(reader)),
            Self::Xz => Box::new(XzReader::new_mem_limit(
                BufReader::new(reader),
                /* allow_multiple_streams */ true,
                XZ_MEMORY_KIB,
            )),
            _ => Box::new(reader),
        }
    }
}

/// Whether a distribution keeps a file of this name beside its snapshots: RKE1's state and certificates, or
/// OpenShift's pod resources. These hold private keys, so they are never decompressed.
pub fn is_companion(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path);
    name.ends_with(".rkestate")
        || name == "pki.bundle.tar.gz"
        || name.starts_with("static_kuberesources_")
}

/// OpenPGP has no signature. A message begins with a session key's packet: a tag, a length and a version (RFC 9580, 5.1 and 5.3).
fn is_openpgp_packet(head: &[u8]) -> bool {
    matches!(
        head,
        [0x8c | 0xc3, _, 4..=6, ..]
            | [0x84 | 0xc1, _, 3 | 6, ..]
            | [0x85, _, _, 3, ..]
            | [0xc1, 192..=223, _, 3 | 6, ..]
    )
}

pub(crate) fn read_head(from: &mut dyn Read) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    from.take(HEAD_BYTES).read_to_end(&mut head)?;
    Ok(head)
}

/// Returns the database size that bbolt's meta pages declare, or `None` if `head` has no meta page. Either of
/// the two pages may be damaged, so the smaller size counts.
pub(crate) fn declared_bytes(head: &[u8]) -> Option<u64> {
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
