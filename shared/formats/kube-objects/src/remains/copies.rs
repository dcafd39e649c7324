// SPDX-License-Identifier: Apache-2.0

//! Collects the records of some keys from all pages of a database.

use std::collections::BTreeMap;
use std::path::Path;

use etcd_files::deleted::visit_copies;

use super::{Copy, Value};
use crate::{DEFAULT_PREFIX, ObjectKey};

/// The newest revisions of a key that are sent.
const MAX_COPIES: usize = 32;

#[derive(Default)]
pub(super) struct Copies {
    pub by_key: BTreeMap<Vec<u8>, Vec<Copy>>,
    pub bytes: usize,
    /// The API server's `--etcd-prefix`, and the value of kube-system under it.
    pub cluster: Option<(String, Value)>,
    pub failure: Option<String>,
}

impl Copies {
    /// Adds no copy once they take more than `max_bytes`.
    pub fn read(
        database: Option<&Path>,
        max_bytes: usize,
        is_wanted: impl Fn(&[u8], i64) -> bool,
    ) -> Self {
        let mut copies = Self::default();
        let Some(database) = database.filter(|it| it.exists()) else {
            return copies;
        };
        let is_full = std::cell::Cell::new(false);
        let is_wanted = |key: &[u8], revision| !is_full.get() && is_wanted(key, revision);
        let read = visit_copies(
            database,
            |key, revision| is_wanted(key, revision) || ObjectKey::prefix_in(key).is_some(),
            |key, revision, value| {
                let rank = |prefix: &str| (prefix != DEFAULT_PREFIX, prefix.len());
                let known = copies.cluster.as_ref();
                if let Some(prefix) = ObjectKey::prefix_in(key)
                    && known.is_none_or(|it| rank(prefix) < rank(&it.0))
                {
                    copies.cluster = Some((prefix.to_owned(), Value(value.to_vec())));
                }
                if is_wanted(key, revision) {
                    copies.add(key, revision, value);
                    is_full.set(copies.bytes > max_bytes);
                }
            },
        );
        copies.failure = read
            .err()
            .map(|error| format!("{database:?} could not be read: {error}"));
        copies
    }

    fn add(&mut self, key: &[u8], revision: i64, value: &[u8]) {
        let all = self.by_key.entry(key.to_vec()).or_default();
        if let Err(position) =
            all.binary_search_by(|it| (it.revision, &it.value.0[..]).cmp(&(revision, value)))
        {
            all.insert(
                position,
                Copy {
                    revision,
                    value: Value(value.to_vec()),
                },
            );
            self.bytes += key.len() + value.len() + size_of::<Copy>();
        }
    }

    /// The newest copies up to a revision.
    pub fn take(&mut self, key: &str, revision: i64) -> Vec<Copy> {
        let mut all = self.by_key.remove(key.as_bytes()).unwrap_or_default();
        all.retain(|it| it.revision <= revision);
        all.split_off(all.len().saturating_sub(MAX_COPIES))
    }
}
