// SPDX-License-Identifier: Apache-2.0

//! The objects that were found in the history, in the members' files, in a backup or in a saved file.

use std::collections::BTreeSet;

use base::error::ShownError;
use jiff::Timestamp;
use kube_objects::{
    EncryptionConfig, Object, ObjectKey, ResourceName, Sealing, Selection, StoredValue,
    Undecryptable,
};
use kubernetes::objects::Kinds;
use recreation::{Content, Filter, Instance, Moments, Window};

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
    pub instances: Vec<Instance>,
    /// The UIDs of a backup's objects that still exist.
    pub living: BTreeSet<String>,
    /// When the history or the log begins.
    pub reach: Option<Timestamp>,
    /// Whether the deletion of a selected namespace or definition began before the history.
    pub is_cut: bool,
    /// Whether it goes further back than the user has asked for, so that its deletions are only shown.
    pub is_survey: bool,
    /// Why objects may be missing.
    pub limits: Vec<String>,
    pub notes: Vec<String>,
}

impl Source {
    pub fn keys(&self) -> BTreeSet<&ObjectKey> {
        self.instances.iter().map(|it| &it.key).collect()
    }

    pub fn moments(&self, request: &Request, selection: &Selection, kinds: &Kinds) -> Moments {
        let filter = Filter {
            selection,
            labels: request.selector.as_ref(),
            living: &self.living,
        };
        let within = |window| {
            Moments::of(&self.instances, &filter, window, &|it| {
                Some(kinds.of(it)?.has_status)
            })
        };
        let moments = within(request.window);
        // A run has saved only its own moment, and its list of objects is exact.
        if request.confirmed.is_some() && !moments.is_divided {
            return within(Window::default());
        }
        moments
    }

    /// Without times, a window that selects nothing would wrongly say that nothing was deleted.
    pub fn require_times(&self) -> Result<(), ShownError> {
        if self.reach.is_some() || self.instances.iter().any(|it| it.time().is_some()) {
            return Ok(());
        }
        let cause = match self.origin {
            Origin::History => {
                "their times come from the Leases in kube-system, which could not be read"
            }
            Origin::Files => {
                "their times come from the Leases in kube-system, and none was read from the log"
            }
            Origin::Saved | Origin::Backup => "this file does not say when an object was deleted",
        };
        Err(ShownError::failed("cannot select deletions by their time")
            .caused_by(cause)
            .with_hint("Omit `--since` and `--until`. Name the objects, or select them with `-l`."))
    }
}

pub(super) fn instance_of(stored: StoredValue, keys: &[EncryptionConfig]) -> Instance {
    let content = match decrypt(&stored.key.resource, &stored.etcd_key, &stored.value, keys) {
        Ok(plain) => Object::parse(&plain).map_or(Content::Damaged, Content::Object),
        Err((problem, sealing)) => Content::Undecrypted(problem, sealing),
    };
    let instance = Instance::new(stored.key.clone(), content);
    Instance {
        sealed: Sealing::of(&stored.value).map(|_| stored),
        ..instance
    }
}

pub(super) fn decrypt(
    resource: &ResourceName,
    etcd_key: &str,
    value: &[u8],
    keys: &[EncryptionConfig],
) -> Result<Vec<u8>, (Undecryptable, Sealing)> {
    let Some(sealing) = Sealing::of(value) else {
        return Ok(value.to_vec());
    };
    let mut problem = if sealing.provider == "kms" {
        Undecryptable::Kms
    } else {
        Undecryptable::NoProvider
    };
    for config in keys {
        match config.decrypt(resource, etcd_key.as_bytes(), value) {
            Ok(plain) => return Ok(plain),
            Err(found) => problem = problem.max(found),
        }
    }
    Err((problem, sealing))
}
