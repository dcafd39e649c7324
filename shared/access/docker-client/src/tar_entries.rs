// SPDX-License-Identifier: Apache-2.0
//! Unpacks a tar archive in memory.

use std::io::{self, Cursor, Read as _};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EntryKind {
    File,
    Directory,
    Symlink {
        target: String,
    },
    /// A device, socket or hard link, whose content is not read.
    Other,
}

/// One entry of an archive that was read out of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ArchiveEntry {
    /// The path in the archive, which starts with the last component of the requested path.
    pub path: String,
    pub kind: EntryKind,
    /// The content of a file. Empty for other kinds.
    pub bytes: Vec<u8>,
}

/// Returns all entries in the archive's order, with the content of each regular file.
pub(super) fn read(tar: &[u8]) -> io::Result<Vec<ArchiveEntry>> {
    let mut archive = tar::Archive::new(Cursor::new(tar));
    let mut entries = Vec::new();
    for entry in archive.entries()? {
        let mut entry = entry?;
        let path = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        let header = entry.header();
        let kind = match header.entry_type() {
            tar::EntryType::Regular | tar::EntryType::Continuous => EntryKind::File,
            tar::EntryType::Directory => EntryKind::Directory,
            tar::EntryType::Symlink => EntryKind::Symlink {
                target: entry
                    .link_name_bytes()
                    .map_or_default(|name| String::from_utf8_lossy(&name).into_owned()),
            },
            _ => EntryKind::Other,
        };
        let mut bytes = Vec::new();
        if kind == EntryKind::File {
            entry.read_to_end(&mut bytes)?;
        }
        entries.push(ArchiveEntry { path, kind, bytes });
    }
    Ok(entries)
}
