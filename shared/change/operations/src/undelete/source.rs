// SPDX-License-Identifier: Apache-2.0

//! The objects that were found in the history, in a backup or in a saved file.

use std::collections::{BTreeMap, BTreeSet};

use base::error::ShownError;
use jiff::Timestamp;
use kube_objects::{
    EncryptionConfig, Object, ObjectKey, Sealing, Selection, StoredValue, Undecryptable,
};
use recreation::{Deletions, Filter, Objects};

use super::Request;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Origin {
    #[default]
    History,
    /// A file with what an earlier search has found in the history.
    Saved,
    Backup,
}

/// It can have more than the user has asked for.
#[derive(Default)]
pub(super) struct Source {
    pub origin: Origin,
    pub objects: Objects,
    /// With `None`, the value is damaged.
    pub undecoded: BTreeMap<ObjectKey, Option<(Undecryptable, Sealing)>>,
    pub deletions: Deletions,
    /// The objects that may have changed after they were last seen.
    pub outdated: BTreeSet<ObjectKey>,
    /// The UIDs of a backup's objects that still exist.
    pub living: BTreeSet<String>,
    /// When the history begins.
    pub reach: Option<Timestamp>,
    /// Why objects may be missing.
    pub limits: Vec<String>,
    pub notes: Vec<String>,
}

impl Source {
    pub fn add(&mut self, stored: StoredValue, keys: &[EncryptionConfig]) {
        match decode(&stored, keys) {
            Ok(Some(object)) => drop(self.objects.insert(stored.key, object)),
            problem => drop(self.undecoded.insert(stored.key, problem.err())),
        }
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
            self.undecoded.keys(),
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

fn decode(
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
