// SPDX-License-Identifier: Apache-2.0

//! Parses and encodes bbolt's meta pages.

use std::hash::Hasher as _;

use serde::Serialize;
use thiserror::Error;

use super::bytes::{u32_at, u64_at};
use super::element::BucketHeader;
use super::page::PAGE_HEADER_BYTES;

/// The value of [`Meta::freelist`] if the file stores no free list. etcd on Linux never stores one.
pub const NO_FREELIST: u64 = u64::MAX;

const MAGIC: u32 = 0xED0C_DAED;
const VERSION: u32 = 2;
const CHECKSUMMED_BYTES: usize = 56;

/// The content of meta page 0 or 1. A commit writes page `txid % 2`, so the other page describes
/// the previous state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Meta {
    pub page_size: u32,
    /// The root bucket, which lists the top-level buckets.
    pub root: BucketHeader,
    pub freelist: u64,
    /// The high-water mark: no page at or past this number is in use.
    pub high_water: u64,
    /// The transaction that wrote this page.
    pub txid: u64,
}

/// Why a meta page is invalid. It displays as bbolt's own error message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum MetaFault {
    #[error("invalid database")]
    Magic { found: u32 },
    #[error("version mismatch")]
    Version { found: u32 },
    /// The FNV-1a checksum of the fields does not match.
    #[error("checksum error")]
    Checksum { stored: u64, computed: u64 },
    /// The checksum matches, but the page size is not a power of two from 512 to 65536.
    #[error("invalid database")]
    PageSize { found: u32 },
    /// The file ends before or within this page.
    #[error("file size too small")]
    Missing,
}

impl Meta {
    /// The bytes that follow the header of a meta page.
    pub fn encode(&self) -> Vec<u8> {
        let flags = 0;
        let u32_fields = [MAGIC, VERSION, self.page_size, flags].map(u32::to_le_bytes);
        let BucketHeader { root, sequence } = self.root;
        let u64_fields = [root, sequence, self.freelist, self.high_water, self.txid];
        let mut bytes = u32_fields.concat();
        bytes.extend(u64_fields.map(u64::to_le_bytes).concat());
        let mut fnv = fnv::FnvHasher::default();
        fnv.write(&bytes);
        bytes.extend(fnv.finish().to_le_bytes());
        bytes
    }

    /// Reads and validates the meta page at the start of `page` (its page header included).
    pub fn parse(page: &[u8]) -> Result<Self, MetaFault> {
        let body = page.get(PAGE_HEADER_BYTES..).ok_or(MetaFault::Missing)?;
        let read_u32 = |offset| u32_at(body, offset).ok_or(MetaFault::Missing);
        let read_u64 = |offset| u64_at(body, offset).ok_or(MetaFault::Missing);
        let stored = read_u64(CHECKSUMMED_BYTES)?;
        let checked = body.get(..CHECKSUMMED_BYTES).ok_or(MetaFault::Missing)?;
        let found = read_u32(0)?;
        if found != MAGIC {
            return Err(MetaFault::Magic { found });
        }
        let found = read_u32(4)?;
        if found != VERSION {
            return Err(MetaFault::Version { found });
        }
        let mut fnv = fnv::FnvHasher::default();
        fnv.write(checked);
        let computed = fnv.finish();
        if stored != computed {
            return Err(MetaFault::Checksum { stored, computed });
        }
        let page_size = read_u32(8)?;
        if !page_size.is_power_of_two() || !(512..=65536).contains(&page_size) {
            return Err(MetaFault::PageSize { found: page_size });
        }
        Ok(Self {
            page_size,
            root: BucketHeader {
                root: read_u64(16)?,
                sequence: read_u64(24)?,
            },
            freelist: read_u64(32)?,
            high_water: read_u64(40)?,
            txid: read_u64(48)?,
        })
    }
}

/// Returns the page size from meta page 0, or else looks for page 1 at each power of two from 512 to 65536.
/// `read` returns the bytes at an offset, enough for a meta page's header and fields.
pub fn detect_page_size(mut read: impl FnMut(u64) -> Option<Vec<u8>>) -> Option<u32> {
    if let Some(Ok(meta)) = read(0).map(|bytes| Meta::parse(&bytes)) {
        return Some(meta.page_size);
    }
    (9..=16).map(|shift| 1u32 << shift).find(|&size| {
        read(u64::from(size))
            .and_then(|bytes| Meta::parse(&bytes).ok())
            .is_some_and(|meta| meta.page_size == size)
    })
}
