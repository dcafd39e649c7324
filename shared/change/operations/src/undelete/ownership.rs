// SPDX-License-Identifier: Apache-2.0

//! Gives the new objects their owners and field managers. These are the only patches that an undeletion sends.

use std::collections::BTreeSet;

use base::error::ShownError;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use kube_objects::{Object, ObjectKey};
use recreation::NewUids;
use serde_json::Value;

use super::Undeletion;
use super::create::OVERTAKEN;
use super::presence::{Presence, Presences, owner_key};

/// A controller can change a new object several times within a moment.
const MAX_REQUESTS: usize = 12;

pub(super) const UNFINISHED: &str = "lacks its old field managers and may lack its owners, because the server did \
    not accept a patch. Helm and server-side apply report conflicts until a user who may patch it undeletes it";

/// What has become of the owners of one object.
#[derive(Default)]
pub(super) struct Owners {
    pub new_uids: NewUids,
    /// Whether one has yet to return, in this run or a later one.
    pub is_awaited: bool,
    /// The kinds of those that are gone for good.
    lost: Vec<String>,
}

impl Undeletion {
    /// Looks up the owners that this process has not created. They are found by name, as after an interruption.
    pub(super) async fn other_owners<'o>(
        &self,
        objects: impl Iterator<Item = (&'o ObjectKey, &'o Object)>,
    ) -> Result<Presences, ShownError> {
        let mut keys = BTreeSet::new();
        for (key, object) in objects {
            keys.extend(
                recreation::owners(key, object)
                    .iter()
                    .filter_map(|it| owner_key(&self.kinds, key, it)),
            );
        }
        keys.retain(|it| !self.created.contains_key(it) && !self.is_awaited(it));
        Presence::read_all(&self.api, &self.kinds, keys).await
    }

    fn is_awaited(&self, owner: &ObjectKey) -> bool {
        match self.plan.rejected.get(owner) {
            Some(reason) => reason != OVERTAKEN,
            None => self.plan.create.contains_key(owner) && !self.plan.existing.contains(owner),
        }
    }

    pub(super) fn owners_of(&self, key: &ObjectKey, old: &Object, others: &Presences) -> Owners {
        let mut owners = Owners::default();
        for owner in recreation::owners(key, old) {
            let found = owner_key(&self.kinds, key, &owner);
            let uid = found.as_ref().and_then(|it| {
                self.created
                    .get(it)
                    .map(String::as_str)
                    .or(others.get(it).and_then(Presence::uid))
            });
            match uid {
                Some(uid) => drop(owners.new_uids.insert(owner.uid, uid.to_owned())),
                None if found.is_some_and(|it| self.is_awaited(&it)) => owners.is_awaited = true,
                None => owners.lost.push(owner.kind),
            }
        }
        owners
    }

    /// Finishes each object that awaits no owner. The others keep our field manager, by which a later run knows them.
    pub(super) async fn finish_objects(&mut self) -> Result<(), ShownError> {
        let others = self
            .other_owners(self.plan.finish.iter().map(|(key, it)| (key, &it.0)))
            .await?;
        let mut ready = Vec::new();
        for (key, (old, metadata)) in std::mem::take(&mut self.plan.finish) {
            match self.owners_of(&key, &old, &others) {
                owners if owners.is_awaited => drop(self.plan.finish.insert(key, (old, metadata))),
                owners => ready.push((key, old, metadata, owners)),
            }
        }
        let this = &*self;
        let patches =
            stream::iter(ready).map(async |(key, old, metadata, owners)| {
                let mut changes =
                    Vec::from_iter(owners.lost.iter().map(|kind| {
                        format!("is no longer owned by its {kind}, which was not found")
                    }));
                changes.extend(this.finish(&key, &old, metadata, &owners.new_uids).await?);
                Ok::<_, ShownError>((key, changes))
            });
        let results: Vec<_> = patches
            .buffered(kubernetes::objects::ObjectApi::CONCURRENCY)
            .try_collect()
            .await?;
        for (key, changes) in results {
            self.note_changes(&key, changes);
            self.plan.settled.insert(key);
        }
        Ok(())
    }

    /// Returns what the user should know if a patch was not accepted.
    async fn finish(
        &self,
        key: &ObjectKey,
        old: &Object,
        mut metadata: Value,
        new_uids: &NewUids,
    ) -> Result<Option<String>, ShownError> {
        self.context.check_stop()?;
        let version = self
            .kinds
            .of(&key.resource)
            .map_or(old.api_version(), |it| &it.api_version);
        let uid = metadata["uid"].clone();
        for _ in 0..MAX_REQUESTS {
            let Some(fields) = recreation::next_patch(old, &metadata, new_uids) else {
                return Ok(None);
            };
            let mut answer = self
                .api
                .patch_metadata(key, version, &metadata, fields)
                .await?;
            if answer.status == 409 {
                answer = self.api.object(key, version).await?;
            }
            if !answer.is_success() && answer.status != 404 {
                break;
            }
            metadata = answer.body()["metadata"].clone();
            // The next step reports an object that has gone again.
            if metadata["uid"] != uid {
                return Ok(None);
            }
        }
        Ok(Some(UNFINISHED.to_owned()))
    }
}
