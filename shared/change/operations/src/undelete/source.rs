// SPDX-License-Identifier: Apache-2.0

//! The objects that were found in the history, in the members' files, in a backup or in a saved file.

use std::collections::{BTreeMap, BTreeSet};

use base::error::ShownError;
use jiff::Timestamp;
use kube_objects::{
    EncryptionConfig, Object, ObjectKey, Sealing, Selection, StoredValue, Undecryptable,
};
use recreation::remains::Evidence;
use recreation::{Deletions, Filter, Objects};

use super::Request;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Origin {
    #[default]
    History,
    /// The logs and the pages of the members.
    Files,
    /// A file with what an earlier search has found.
    Saved,
    Backup,
}

impl Origin {
    /// Whether what is found there must be saved at once.
    pub fn expires(self) -> bool {
        matches!(self, Self::History | Self::Files)
    }
}

/// It can have more than the user has asked for.
#[derive(Default)]
pub(super) struct Source {
    pub origin: Origin,
    pub objects: Objects,
    /// With `None`, the value is damaged.
    pub undecoded: BTreeMap<ObjectKey, Option<(Undecryptable, Sealing)>>,
    /// The encrypted values as they were stored. They are saved in that form.
    pub sealed: BTreeMap<ObjectKey, StoredValue>,
    /// Only for what was found in the members' files.
    pub evidence: BTreeMap<ObjectKey, Evidence>,
    pub deletions: Deletions,
    /// The objects that may have changed after they were last seen.
    pub outdated: BTreeSet<ObjectKey>,
    /// The UIDs of a backup's objects that still exist.
    pub living: BTreeSet<String>,
    /// When the history or the log begins.
    pub reach: Option<Timestamp>,
    /// Whether the deletion of a selected namespace or definition began before the history.
    pub is_cut: bool,
    /// Why objects may be missing.
    pub limits: Vec<String>,
    pub notes: Vec<String>,
}

impl Source {
    pub fn add(&mut self, stored: StoredValue, keys: &[EncryptionConfig]) {
        let key = stored.key.clone();
        self.remove_value(&key);
        match decode(&stored, keys) {
            Ok(Some(object)) => drop(self.objects.insert(key.clone(), object)),
            problem => drop(self.undecoded.insert(key.clone(), problem.err())),
        }
        if Sealing::of(&stored.value).is_some() {
            self.sealed.insert(key, stored);
        }
    }

    pub fn remove_value(&mut self, key: &ObjectKey) {
        self.objects.remove(key);
        self.undecoded.remove(key);
        self.sealed.remove(key);
    }

    pub fn has(&self, key: &ObjectKey) -> bool {
        self.objects.contains_key(key) || self.undecoded.contains_key(key)
    }

    /// The objects of which only the name was found.
    pub fn names(&self) -> impl Iterator<Item = &ObjectKey> {
        self.evidence
            .iter()
            .filter(|it| *it.1 == Evidence::NameOnly)
            .map(|it| it.0)
    }

    pub fn choose(
        &self,
        request: &Request,
        selection: &Selection,
    ) -> Result<BTreeSet<ObjectKey>, ShownError> {
        let is_dated = self.reach.is_some() || self.deletions.values().any(|it| it.time.is_some());
        if request.since.is_some() && !is_dated {
            let cause = match self.origin {
                Origin::History => {
                    "their times come from the Leases in kube-system, which could not be read"
                }
                Origin::Files => {
                    "their times come from the Leases in kube-system, and the log has none"
                }
                Origin::Saved | Origin::Backup => {
                    "this file does not say when an object was deleted"
                }
            };
            return Err(ShownError::failed("cannot select deletions with `--since`")
                .caused_by(cause)
                .with_hint("Name the objects, or select them with `-l`."));
        }
        let filter = Filter {
            selection,
            labels: request.selector.as_ref(),
            since: request.since,
            living: &self.living,
        };
        let mut chosen = recreation::choose(
            &self.objects,
            self.undecoded.keys().chain(self.names()),
            &self.deletions,
            &filter,
        );
        chosen.retain(|key| {
            request
                .confirmed
                .as_ref()
                .is_none_or(|all| all.contains(key))
        });
        Ok(chosen)
    }
}

pub(super) fn decode(
    stored: &StoredValue,
    keys: &[EncryptionConfig],
) -> Result<Option<Object>, (Undecryptable, Sealing)> {
    let Some(sealing) = Sealing::of(&stored.value) else {
        return Ok(Object::parse(&stored.value));
    };
    let mut problem = if sealing.provider == "kms" {
        Undecryptable::Kms
    } else {
        Undecryptable::NoProvider
    };
    for config in keys {
        match config.decrypt(
            &stored.key.resource,
            stored.etcd_key.as_bytes(),
            &stored.value,
        ) {
            Ok(plain) => return Ok(Object::parse(&plain)),
            Err(found) => problem = problem.max(found),
        }
    }
    Err((problem, sealing))
}
