// SPDX-License-Identifier: Apache-2.0

//! Corrupts a database so that the "key" bucket references one page twice and loses another. etcd
//! then panics with "multiple references" at every start.
//!
//! The format is defined in etcd-io/bbolt, `internal/common` (page.go, meta.go, bucket.go).

use std::fs::{File, OpenOptions};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::Path;

const PAGE_HEADER_BYTES: u64 = 16;
const ELEMENT_BYTES: u64 = 16;
const META_MAGIC: u32 = 0xED0C_DAED;
const META_PAGE_SIZE_OFFSET: u64 = 8;
const META_ROOT_OFFSET: u64 = 16;
const META_TXID_OFFSET: u64 = 48;
const BRANCH_PAGE_FLAG: u16 = 1;
const LEAF_PAGE_FLAG: u16 = 2;
/// The offset of the page id in a branch element, after `pos` and `ksize`.
const CHILD_ID_OFFSET: u64 = 8;
/// The largest page size that bbolt uses in practice.
const LARGEST_PAGE: u32 = 1 << 16;

/// Points the second element of the "key" bucket's root at the first element's page. The database
/// starts at `offset` in the file.
pub(crate) fn duplicate_page_reference(path: &Path, offset: u64) -> io::Result<()> {
    let file = OpenOptions::new().read(true).write(true).open(path)?;
    let database = Database::open(file, offset)?;
    let root = database.bucket_root(b"key")?;
    let (flags, count) = database.page_header(root)?;
    if flags & BRANCH_PAGE_FLAG == 0 || count < 2 {
        return Err(cannot_corrupt(
            "its bucket \"key\" is too small to have a branch page",
        ));
    }
    let child_id_position = |index: u64| {
        database.page_offset(root) + PAGE_HEADER_BYTES + index * ELEMENT_BYTES + CHILD_ID_OFFSET
    };
    let first_child = database.u64_at(child_id_position(0))?;
    let mut file = &database.file;
    file.seek(SeekFrom::Start(offset + child_id_position(1)))?;
    file.write_all(&first_child.to_le_bytes())?;
    file.sync_all()
}

/// A bbolt database that starts at `offset` in a file. All positions are relative to that offset.
struct Database {
    file: File,
    offset: u64,
    page_size: u64,
    /// The page that lists the top-level buckets.
    root: u64,
}

impl Database {
    /// Opens the database at the newer of its two meta pages.
    fn open(file: File, offset: u64) -> io::Result<Self> {
        let mut database = Self {
            file,
            offset,
            page_size: 0,
            root: 0,
        };
        let page_size = database.u32_at(PAGE_HEADER_BYTES + META_PAGE_SIZE_OFFSET)?;
        if !page_size.is_power_of_two() || page_size > LARGEST_PAGE {
            return Err(cannot_corrupt("it does not begin with a meta page"));
        }
        database.page_size = page_size.into();
        let mut newest = None;
        for page in 0..2 {
            let meta = database.page_offset(page) + PAGE_HEADER_BYTES;
            let txid = database.u64_at(meta + META_TXID_OFFSET)?;
            if database.u32_at(meta)? == META_MAGIC
                && newest.is_none_or(|(newest_txid, _)| txid > newest_txid)
            {
                newest = Some((txid, database.u64_at(meta + META_ROOT_OFFSET)?));
            }
        }
        (_, database.root) = newest.ok_or_else(|| cannot_corrupt("it has no meta page"))?;
        Ok(database)
    }

    fn bucket_root(&self, name: &[u8]) -> io::Result<u64> {
        let (flags, count) = self.page_header(self.root)?;
        if flags & LEAF_PAGE_FLAG == 0 {
            return Err(cannot_corrupt("its list of buckets is not a leaf page"));
        }
        for index in 0..u64::from(count) {
            // A leaf element has four u32 fields: flags, the distance to its key, and the sizes of the key
            // and the value.
            let element = self.page_offset(self.root) + PAGE_HEADER_BYTES + index * ELEMENT_BYTES;
            let key = element + u64::from(self.u32_at(element + 4)?);
            let length = self.u32_at(element + 8)?;
            if usize::try_from(length).ok() != Some(name.len()) {
                continue;
            }
            let mut bucket_name = vec![0; name.len()];
            self.read(&mut bucket_name, key)?;
            // The value follows the key and begins with the root page, which is 0 for an inline bucket.
            let root = self.u64_at(key + u64::from(length))?;
            if bucket_name == name && root != 0 {
                return Ok(root);
            }
        }
        Err(cannot_corrupt(
            "it has no bucket \"key\" with pages of its own",
        ))
    }

    fn page_offset(&self, page: u64) -> u64 {
        page.saturating_mul(self.page_size)
    }

    /// Returns a page's flags and its number of elements.
    fn page_header(&self, page: u64) -> io::Result<(u16, u16)> {
        let position = self.page_offset(page);
        let number = |position| self.array(position).map(u16::from_le_bytes);
        // A page header starts with id (u64), flags (u16) and count (u16).
        Ok((number(position + 8)?, number(position + 10)?))
    }

    fn u32_at(&self, position: u64) -> io::Result<u32> {
        self.array(position).map(u32::from_le_bytes)
    }

    fn u64_at(&self, position: u64) -> io::Result<u64> {
        self.array(position).map(u64::from_le_bytes)
    }

    fn array<const N: usize>(&self, position: u64) -> io::Result<[u8; N]> {
        let mut bytes = [0; N];
        self.read(&mut bytes, position)?;
        Ok(bytes)
    }

    fn read(&self, bytes: &mut [u8], position: u64) -> io::Result<()> {
        let mut file = &self.file;
        file.seek(SeekFrom::Start(self.offset.saturating_add(position)))?;
        file.read_exact(bytes)
    }
}

fn cannot_corrupt(why: &str) -> io::Error {
    io::Error::other(format!("the database cannot be broken this way: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_is_not_a_database_is_unchanged() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("db");
        for content in [Vec::new(), vec![0; 9000], vec![0xFF; 9000]] {
            std::fs::write(&path, &content).unwrap();
            assert!(duplicate_page_reference(&path, 0).is_err());
            assert_eq!(std::fs::read(&path).unwrap(), content);
        }
    }
}
