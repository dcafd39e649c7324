// SPDX-License-Identifier: Apache-2.0

//! Interns keys and replaces values with digests, so that no value is held in memory.

use etcd_files::format::value_digest;
use indexmap::IndexSet;

/// The number of a key in [`KeyInterner`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct KeyId(u32);

impl KeyId {
    pub fn position(self) -> usize {
        self.0 as usize
    }
}

/// The id of a lease. 0 stands for none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct LeaseId(pub i64);

impl LeaseId {
    pub const NONE: Self = Self(0);
}

/// What a put stores, in a form that can be compared between a record and a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ContentDigest {
    digest: u64,
    pub lease: LeaseId,
}

impl ContentDigest {
    pub fn new(value: &[u8], lease: i64) -> Self {
        Self {
            digest: value_digest(value),
            lease: LeaseId(lease),
        }
    }
}

/// Every key that a record or a request names.
#[derive(Default)]
pub(crate) struct KeyInterner {
    names: IndexSet<Box<[u8]>>,
    /// The total length of the names.
    pub name_bytes: u64,
}

impl KeyInterner {
    pub fn intern(&mut self, key: &[u8]) -> KeyId {
        self.find(key).unwrap_or_else(|| {
            self.name_bytes += key.len() as u64;
            KeyId(self.names.insert_full(key.into()).0 as u32)
        })
    }

    pub fn find(&self, key: &[u8]) -> Option<KeyId> {
        Some(KeyId(self.names.get_index_of(key)? as u32))
    }

    pub fn name(&self, key: KeyId) -> &[u8] {
        self.names
            .get_index(key.position())
            .map_or(&[], |name| name)
    }

    pub fn ids(&self) -> impl Iterator<Item = KeyId> + use<> {
        (0..self.names.len() as u32).map(KeyId)
    }

    pub fn count(&self) -> usize {
        self.names.len()
    }
}
