// SPDX-License-Identifier: Apache-2.0

//! One object that a source has. A name has several if it was created again after a deletion.

use jiff::{SignedDuration, Timestamp};
use kube_objects::{Object, ObjectKey, Sealing, StoredValue, Undecryptable};
use serde::{Deserialize, Serialize};

use crate::remains::{Evidence, created_at};

pub struct Instance {
    pub key: ObjectKey,
    pub content: Content,
    /// An encrypted value as it was stored. It is saved in that form.
    pub sealed: Option<StoredValue>,
    /// A backup has none.
    pub deletion: Option<Deletion>,
    /// Only for what was sought in the members' files.
    pub evidence: Option<Evidence>,
    /// Whether it may have changed after it was last seen.
    pub is_outdated: bool,
}

pub enum Content {
    Object(Object),
    Undecrypted(Undecryptable, Sealing),
    Damaged,
    NameOnly,
}

/// When the deletion of an object began. The history counts revisions, and a log counts entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deletion {
    /// The object existed by this revision. It is 0 for one that is older than the source.
    #[serde(default)]
    pub born: i64,
    /// It began after this revision.
    pub after: i64,
    /// It had begun by this revision.
    pub by: i64,
    /// The estimated time of `by`.
    pub time: Option<Timestamp>,
}

impl Instance {
    pub fn new(key: ObjectKey, content: Content) -> Self {
        Self {
            key,
            content,
            sealed: None,
            deletion: None,
            evidence: None,
            is_outdated: false,
        }
    }

    /// The time of creation is exact to the second, so it corrects an estimate that is too early.
    #[must_use]
    pub fn deleted(mut self, mut deletion: Deletion) -> Self {
        let second = SignedDuration::from_secs(1);
        let earliest = self.created().and_then(|it| it.checked_add(second).ok());
        deletion.time = deletion.time.and(deletion.time.max(earliest));
        self.deletion = Some(deletion);
        self
    }

    pub fn object(&self) -> Option<&Object> {
        match &self.content {
            Content::Object(object) => Some(object),
            _ => None,
        }
    }

    pub fn uid(&self) -> Option<&str> {
        self.object().map(crate::uid_of)
    }

    pub fn created(&self) -> Option<Timestamp> {
        self.object().and_then(created_at)
    }

    /// The estimated time of its deletion.
    pub fn time(&self) -> Option<Timestamp> {
        self.deletion?.time
    }

    /// Orders the deletions of one source.
    pub fn position(&self) -> i64 {
        self.deletion.map_or(i64::MIN, |it| it.after)
    }

    pub(crate) fn born(&self) -> i64 {
        self.deletion.map_or(i64::MIN, |it| it.born)
    }

    /// Whether it still existed when the deletion of `cause` began. What was gone by then was deleted on purpose.
    pub(crate) fn went_with(&self, cause: &Self) -> bool {
        match (self.deletion, cause.deletion) {
            (Some(own), Some(cause)) => own.born <= cause.by && own.by > cause.after,
            _ => true,
        }
    }
}
