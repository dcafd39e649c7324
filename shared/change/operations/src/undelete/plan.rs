// SPDX-License-Identifier: Apache-2.0

//! Compares the objects of the source with the cluster, and sorts them by what will happen to each.

use std::collections::{BTreeMap, BTreeSet};

use base::error::ShownError;
use futures_util::future::try_join_all;
use jiff::Timestamp;
use kube_objects::object::Field;
use kube_objects::{Object, ObjectKey, Pattern, ResourceName, Sealing, Undecryptable};
use kubernetes::objects::{Collection, Kinds, ObjectApi, View};
use recreation::helm::{self, Obstacle, Release};
use recreation::remains::{Evidence, written_at};
use recreation::{Content, Instance, NewUids, Objects, Omission, Owner, VolumeState};
use serde_json::Value;

use super::presence::{Presence, Presences};
use super::request::OlderValues;
use super::volumes::OldVolume;

/// Each comparison takes a request.
const MAX_COMPARISONS: usize = 500;
pub(super) const ONLY_OLDER: &str = "its value is not proved to be the last one";

#[derive(Default)]
pub(super) struct Plan {
    pub create: Objects,
    /// What an earlier run has created, without its owners or field managers. Each has its present metadata.
    pub finish: BTreeMap<ObjectKey, (Object, Value)>,
    pub existing: BTreeSet<ObjectKey>,
    /// The objects that exist and need nothing from their old copy.
    pub settled: BTreeSet<ObjectKey>,
    /// Of those that exist again with another UID, the ones that were compared.
    pub likeness: BTreeMap<ObjectKey, Likeness>,
    /// The originals of the objects whose name another has taken.
    pub taken: Objects,
    pub patches: Vec<(ObjectKey, Value)>,
    pub omitted: BTreeMap<ObjectKey, Omission>,
    /// With the reason.
    pub rejected: BTreeMap<ObjectKey, String>,
    /// For what is gone and was sought in the members' files.
    pub evidence: BTreeMap<ObjectKey, Evidence>,
    /// The objects with an older value, each with the last write that it records.
    pub older: BTreeMap<ObjectKey, Option<Timestamp>>,
    pub undecrypted: BTreeMap<(Undecryptable, Sealing), Vec<ObjectKey>>,
    /// The objects whose deletion has to end first, without those inside one of them.
    pub terminating: BTreeSet<ObjectKey>,
    /// What still exists, but names only owners that are gone. The garbage collector will delete it.
    pub stranded: BTreeSet<ObjectKey>,
    /// The old claims, whether they return now or not.
    pub claims: Objects,
    pub volumes: Vec<OldVolume>,
    pub releases: Vec<(Release, Obstacle)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Likeness {
    Same,
    Different,
}

impl Plan {
    /// Takes the `chosen` objects out of those that were `found`. Also returns those that exist again.
    pub async fn make(
        (api, kinds): (&ObjectApi, &Kinds),
        named: &BTreeSet<ObjectKey>,
        found: &mut BTreeMap<ObjectKey, Instance>,
        chosen: &BTreeSet<ObjectKey>,
        presence: &Presences,
        older: OlderValues,
    ) -> Result<(Self, Objects), ShownError> {
        let (mut plan, mut objects) = (Self::default(), Objects::new());
        let is_in_terminating = |key: &ObjectKey| {
            key.containers()
                .any(|it| presence.get(&it) == Some(&Presence::Terminating))
        };
        for (key, state) in presence {
            let (is_chosen, exists) = (chosen.contains(key), state.uid().is_some());
            if *state == Presence::Terminating && Pattern::contents_of(key).is_some() {
                plan.terminating.insert(key.clone());
            }
            // A namespace or a definition that was not asked for matters only if it is known to have gone.
            if !is_chosen && *state == Presence::Unknown {
                continue;
            }
            let content = found.get_mut(key).map(|it| &mut it.content);
            match content.map(|it| std::mem::replace(it, Content::NameOnly)) {
                Some(Content::Object(object)) => drop(objects.insert(key.clone(), object)),
                Some(content) if !exists => plan.reject_undecoded(key, content),
                _ => {}
            }
            // What is in a terminating namespace is about to go.
            if is_chosen && exists && !is_in_terminating(key) {
                plan.existing.insert(key.clone());
            }
        }
        plan.omitted = recreation::omissions(&objects, named);
        objects.retain(|key, _| !plan.omitted.contains_key(key));
        plan.settled.extend(
            plan.existing
                .iter()
                .filter(|it| plan.omitted.contains_key(it))
                .cloned(),
        );
        plan.omitted.retain(|key, _| !plan.existing.contains(key));

        let (mut again, mut survivors) = (Objects::new(), Objects::new());
        for (key, object) in objects {
            if key.resource.as_str() == ResourceName::CLAIMS {
                plan.claims.insert(key.clone(), object.clone());
            }
            match &presence[&key] {
                _ if is_in_terminating(&key) => drop(plan.create.insert(key, object)),
                Presence::Exists { uid, .. } if uid == recreation::uid_of(&object) => {
                    survivors.insert(key, object);
                }
                Presence::Exists {
                    unfinished: Some(metadata),
                    ..
                } if needs_finishing(&key, &object, metadata) => {
                    plan.finish.insert(key, (object, Value::clone(metadata)));
                }
                Presence::Exists { .. } => drop(again.insert(key, object)),
                Presence::Absent | Presence::Terminating | Presence::Unknown => {
                    drop(plan.create.insert(key, object))
                }
            }
        }
        plan.weigh_evidence(found, older);
        // An older value says nothing about what the object should be now.
        again.retain(|key, _| found[key].evidence != Some(Evidence::Older));
        plan.read_volumes(api).await?;
        plan.hold_back(presence);
        for volume in &plan.volumes {
            if let (Some(claim), VolumeState::Gone) =
                (plan.create.get_mut(&volume.claim), &volume.state)
            {
                recreation::ask_for_new_volume(claim);
            }
        }
        plan.compare(api, kinds, &again).await?;
        plan.find_stranded(api, kinds, survivors).await?;
        again.retain(|key, _| chosen.contains(key));
        plan.read_releases(api, &again).await?;
        Ok((plan, again))
    }

    fn weigh_evidence(&mut self, found: &BTreeMap<ObjectKey, Instance>, older: OlderValues) {
        let is_from_files = found.values().any(|it| it.evidence.is_some());
        for (key, object) in &self.create {
            let Some(evidence) = found[key].evidence else {
                // What a named backup has added is older too, but the user has asked for it.
                if is_from_files {
                    self.evidence.insert(key.clone(), Evidence::Older);
                    self.older.insert(key.clone(), written_at(object));
                }
                continue;
            };
            self.evidence.insert(key.clone(), evidence);
            if evidence == Evidence::Older {
                self.older.insert(key.clone(), written_at(object));
                if older == OlderValues::LeftOut {
                    self.rejected.insert(key.clone(), ONLY_OLDER.to_owned());
                }
            }
        }
    }

    fn reject_undecoded(&mut self, key: &ObjectKey, content: Content) {
        let reason = match content {
            Content::NameOnly if recreation::is_always_managed(&key.resource) => return,
            Content::NameOnly => {
                self.evidence.insert(key.clone(), Evidence::NameOnly);
                "only its name was found".to_owned()
            }
            Content::Undecrypted(cause, sealing) => {
                let problem = (cause, sealing);
                let reason = format!(
                    "it is encrypted with {}, whose keys never leave its plugin",
                    problem.1
                );
                self.undecrypted
                    .entry(problem)
                    .or_default()
                    .push(key.clone());
                reason
            }
            _ => "its stored value is damaged, or is neither protobuf nor JSON".to_owned(),
        };
        self.rejected.insert(key.clone(), reason);
    }

    /// Leaves out a volume that has yet to be created with its claim.
    pub async fn read_volumes(&mut self, api: &ObjectApi) -> Result<(), ShownError> {
        let is_coming = |volume: ObjectKey| {
            self.create.contains_key(&volume) && !self.rejected.contains_key(&volume)
        };
        let claims = self
            .claims
            .iter()
            .filter(|(key, old)| !recreation::volume_of(key, old).is_some_and(is_coming));
        let volumes = try_join_all(claims.map(|(key, old)| OldVolume::read(api, key, old))).await?;
        self.volumes = volumes.into_iter().flatten().collect();
        Ok(())
    }

    /// Rejects what is still being deleted, and whatever must not return without it.
    fn hold_back(&mut self, presence: &Presences) {
        for key in self.create.keys() {
            let reason = if let Some(container) =
                key.containers().find(|it| self.terminating.contains(it))
            {
                format!("{container} is still being deleted")
            } else if presence[key] == Presence::Terminating {
                self.terminating.insert(key.clone());
                "it is still being deleted".to_owned()
            } else if self
                .volumes
                .iter()
                .any(|it| it.claim == *key && it.state == VolumeState::Terminating)
            {
                "its volume is still being deleted".to_owned()
            } else {
                continue;
            };
            self.rejected.insert(key.clone(), reason);
        }
        self.reject_dependents(|_| true);
        self.create
            .retain(|key, _| !self.rejected.contains_key(key));
    }

    /// Rejects each object that needs one whose reason `is_obstacle`.
    pub fn reject_dependents(&mut self, is_obstacle: impl Fn(&str) -> bool) {
        let mut count = 0;
        while self.rejected.len() > count {
            count = self.rejected.len();
            for (key, needed) in recreation::dependencies(&self.create) {
                if self.rejected.get(needed).is_some_and(|it| is_obstacle(it)) {
                    self.rejected
                        .entry(key.clone())
                        .or_insert_with(|| format!("it needs {needed}"));
                }
            }
        }
    }

    async fn compare(
        &mut self,
        api: &ObjectApi,
        kinds: &Kinds,
        again: &Objects,
    ) -> Result<(), ShownError> {
        // Those with a patch come first, so that the limit does not cut them off.
        let mut again = Vec::from_iter(again);
        again.sort_by_cached_key(|(key, old)| recreation::settings_patch(key, old, None).is_none());
        again.truncate(MAX_COMPARISONS);
        let reads = again.iter().map(async |(key, old)| {
            // This gives a definition the version that the server serves.
            let mut old = Object::clone(old);
            recreation::prepare(key, &mut old);
            api.counterpart(key, &old).await
        });
        let present = try_join_all(reads).await?;
        for ((key, old), new) in again.into_iter().zip(present) {
            if let Some((new, kind)) = new.zip(kinds.of(&key.resource)) {
                let differs = recreation::differs(key, old, &new, kind.has_status);
                self.likeness.insert(
                    key.clone(),
                    if differs {
                        Likeness::Different
                    } else {
                        Likeness::Same
                    },
                );
                self.patches.extend(
                    recreation::settings_patch(key, old, Some(&new)).map(|it| (key.clone(), it)),
                );
            }
        }
        Ok(())
    }

    /// The `survivors` have never been deleted.
    async fn find_stranded(
        &mut self,
        api: &ObjectApi,
        kinds: &Kinds,
        survivors: Objects,
    ) -> Result<(), ShownError> {
        let old_uids = BTreeSet::from_iter(self.create.values().map(recreation::uid_of));
        let is_stranded = |object: &Object| {
            let owners = recreation::all_owners(object);
            let is_gone = |it: &Owner| {
                old_uids.contains(it.uid.as_str())
                    || kinds.of_reference(&it.api_version, &it.kind).is_none()
            };
            !owners.is_empty() && owners.iter().all(is_gone)
        };
        let mut groups = BTreeSet::new();
        for (key, old) in survivors {
            // A deletion with `--cascade=orphan` has removed the references since.
            if is_stranded(&old)
                && api
                    .counterpart(&key, &old)
                    .await?
                    .is_some_and(|it| is_stranded(&it))
            {
                groups.extend(unserved_groups(kinds, &old));
                self.stranded.insert(key);
            } else {
                self.settled.insert(key);
            }
        }
        // The garbage collector spares them only for as long as it does not know their owner's kind.
        for (key, object) in &self.create {
            let is_definition = key.resource.as_str() == ResourceName::DEFINITIONS
                && groups.contains(ResourceName::new(&key.name, "").group());
            if is_definition || !unserved_groups(kinds, object).is_disjoint(&groups) {
                let reason = "with the definition back, the garbage collector would delete objects that still exist";
                self.rejected.insert(key.clone(), reason.to_owned());
            }
        }
        self.reject_dependents(|_| true);
        self.create
            .retain(|key, _| !self.rejected.contains_key(key));
        Ok(())
    }

    /// `again` has the originals of the objects that exist with another UID.
    async fn read_releases(&mut self, api: &ObjectApi, again: &Objects) -> Result<(), ShownError> {
        let records = again.values().filter(|it| helm::status_of(it).is_some());
        let releases = self
            .create
            .values()
            .chain(records)
            .filter_map(helm::release_of);
        for release in BTreeSet::from_iter(releases) {
            let any = ObjectKey {
                namespace: Some(release.namespace.clone()),
                ..ObjectKey::cluster_wide("secrets", "")
            };
            let Ok(present) = api
                .list(&Collection::of(&any, "v1"), None, View::Metadata)
                .await?
            else {
                continue;
            };
            let present = Vec::from_iter(present.into_iter().map(Object::Json));
            let is_its = |it: &Object| helm::release_of(it).as_ref() == Some(&release);
            let is_latest = |it: &Object| {
                is_its(it) && helm::status_of(it).is_some_and(|it| it != "superseded")
            };
            let lost = self
                .with_likeness(Likeness::Different)
                .filter_map(|it| again.get(it));
            if self.create.values().chain(lost).any(is_latest)
                && present.iter().any(|it| is_latest(it) && !self.is_back(it))
            {
                let reason = format!("the Helm release {} was installed again", release.name);
                let held = self.create.extract_if(.., |_, it| is_its(it));
                self.rejected.extend(held.map(|it| (it.0, reason.clone())));
                self.releases.push((release, Obstacle::Reinstalled));
                continue;
            }
            let coming = self.create.iter().filter(|(key, _)| {
                (&key.resource, &key.namespace) == (&any.resource, &any.namespace)
            });
            let obstacle = helm::obstacle(&release, coming.map(|it| it.1).chain(&present));
            self.releases.extend(obstacle.map(|it| (release, it)));
        }
        Ok(())
    }

    /// Whether this Secret of the cluster is one of the chosen objects.
    fn is_back(&self, secret: &Object) -> bool {
        let text = |name| {
            secret
                .at(&[Field("metadata", 1), Field(name, 0)])
                .text()
                .to_owned()
        };
        let key = ObjectKey {
            namespace: Some(text("namespace")),
            ..ObjectKey::cluster_wide("secrets", &text("name"))
        };
        self.existing.contains(&key) && self.likeness.get(&key) != Some(&Likeness::Different)
    }

    pub fn with_likeness(&self, likeness: Likeness) -> impl Iterator<Item = &ObjectKey> {
        self.likeness
            .iter()
            .filter(move |it| *it.1 == likeness)
            .map(|it| it.0)
    }
}

/// The API groups of those of its owners whose kind the server lacks.
fn unserved_groups(kinds: &Kinds, object: &Object) -> BTreeSet<String> {
    let mut owners = recreation::all_owners(object);
    owners.retain(|it| kinds.of_reference(&it.api_version, &it.kind).is_none());
    owners.iter().map(|it| it.group().to_owned()).collect()
}

fn needs_finishing(key: &ObjectKey, old: &Object, metadata: &Value) -> bool {
    let owners = metadata["ownerReferences"].as_array().map_or(0, Vec::len);
    owners < recreation::owners(key, old).len()
        || recreation::next_patch(old, metadata, &NewUids::new()).is_some()
}
