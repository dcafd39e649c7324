// SPDX-License-Identifier: Apache-2.0

//! Finds the volumes that a deletion would still destroy, and what stands between a claim and its old volume.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use base::error::ShownError;
use futures_util::future::try_join_all;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use kube_objects::{Object, ObjectKey, ResourceName, Selection};
use kubernetes::objects::{Collection, Kinds, ObjectApi, View};
use recreation::{Objects, VolumeState};
use serde_json::Value;

use super::presence::{is_terminating, owner_key};

/// A volume that exists, and is not known to outlive the deletion of its claim.
pub(super) struct Endangered {
    pub claim: ObjectKey,
    pub volume: String,
    pub policy: Policy,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Policy {
    Destroys,
    /// The user may not list volumes.
    Unknown,
}

/// The volume that a deleted claim had.
pub(super) struct OldVolume {
    pub claim: ObjectKey,
    pub name: String,
    pub state: VolumeState,
    /// Whether its phase is Released, so that it belongs to no claim that exists.
    pub is_released: bool,
}

/// What keeps terminating claims from going.
#[derive(Default)]
pub(super) struct Holders {
    pub pods: BTreeSet<ObjectKey>,
    /// The StatefulSets of the pods, which would create empty claims.
    pub sets: BTreeSet<ObjectKey>,
    /// Every terminating claim that goes once the pods are gone.
    pub claims: BTreeSet<ObjectKey>,
    /// The claims that the pods own, which are deleted with them.
    pub ephemeral: BTreeSet<ObjectKey>,
    /// What goes in the process, was not asked for, and would not be created again by a controller.
    pub to_return: Objects,
}

fn key_in(namespace: Option<&str>, resource: &str, name: &str) -> ObjectKey {
    ObjectKey {
        namespace: namespace.map(str::to_owned),
        ..ObjectKey::cluster_wide(resource, name)
    }
}

/// `None` if the list is refused.
async fn list(
    api: &ObjectApi,
    namespace: Option<&str>,
    resource: &str,
) -> Result<Option<BTreeMap<ObjectKey, Value>>, ShownError> {
    let collection = Collection::of(&key_in(namespace, resource, ""), "v1");
    let objects = api.list(&collection, None, View::Whole).await?.ok();
    Ok(objects.map(|all| {
        all.into_iter()
            .map(|it| (collection.key_of(&it), it))
            .collect()
    }))
}

/// Looks at every claim in the namespaces of the selection, because any of them may go with a selected object.
pub(super) async fn endangered(
    api: &ObjectApi,
    kinds: &Kinds,
    selection: &Selection,
) -> Result<Vec<Endangered>, ShownError> {
    let mut scopes = BTreeSet::new();
    for pattern in &selection.0 {
        let is_namespace = pattern
            .resource
            .as_ref()
            .is_some_and(|it| it.as_str() == ResourceName::NAMESPACES);
        scopes.insert(if is_namespace {
            pattern.name.as_deref()
        } else {
            pattern.namespace.as_deref()
        });
    }
    let mut volumes = list(api, None, ResourceName::VOLUMES).await?;
    if let Some(volumes) = &mut volumes {
        volumes.retain(|_, it| {
            let claim = &it["spec"]["claimRef"];
            !recreation::is_kept(it)
                && claim["uid"].is_string()
                && (scopes.contains(&None) || scopes.contains(&claim["namespace"].as_str()))
        });
        if volumes.is_empty() {
            return Ok(Vec::new());
        }
    }
    let claims = try_join_all(scopes.iter().map(|it| list(api, *it, ResourceName::CLAIMS))).await?;
    let claims = BTreeMap::from_iter(claims.into_iter().flatten().flatten());

    // Each has its claim if that decides over it.
    let mut candidates = Vec::new();
    for (key, volume) in volumes.iter().flatten() {
        let reference = &volume["spec"]["claimRef"];
        let claim = key_in(
            reference["namespace"].as_str(),
            ResourceName::CLAIMS,
            reference["name"].as_str().unwrap_or_default(),
        );
        let bound = claims
            .get(&claim)
            .filter(|it| it["metadata"]["uid"] == reference["uid"] && !is_terminating(volume));
        candidates.push((
            Endangered {
                claim,
                volume: key.name.clone(),
                policy: Policy::Destroys,
            },
            bound,
        ));
    }
    for (key, claim) in claims.iter().filter(|_| volumes.is_none()) {
        if let Some(name) = claim["spec"]["volumeName"].as_str() {
            candidates.push((
                Endangered {
                    claim: key.clone(),
                    volume: name.to_owned(),
                    policy: Policy::Unknown,
                },
                Some(claim),
            ));
        }
    }

    let lookup = Lookup {
        api,
        kinds,
        seen: RefCell::default(),
    };
    // The finalizer of a custom resource can delete claims that it does not own.
    let mut finalizing = BTreeSet::new();
    for key in selection
        .named()
        .filter(|it| it.resource.group().contains('.'))
    {
        if lookup
            .get(&key)
            .await?
            .is_some_and(|it| is_terminating(&it))
        {
            finalizing.extend(key.namespace);
        }
    }
    let checks = stream::iter(candidates).map(async |(found, claim)| {
        let is_doomed = match claim {
            Some(claim)
                if found
                    .claim
                    .namespace
                    .as_ref()
                    .is_none_or(|it| !finalizing.contains(it)) =>
            {
                lookup.is_doomed(&found.claim, claim).await?
            }
            _ => true,
        };
        Ok::<_, ShownError>(is_doomed.then_some(found))
    });
    let found: Vec<_> = checks
        .buffered(ObjectApi::CONCURRENCY)
        .try_collect()
        .await?;
    Ok(found.into_iter().flatten().collect())
}

struct Lookup<'a> {
    api: &'a ObjectApi,
    kinds: &'a Kinds,
    seen: RefCell<BTreeMap<ObjectKey, Option<Value>>>,
}

impl Lookup<'_> {
    /// `None` if the object is absent, and null if it cannot be read.
    async fn get(&self, key: &ObjectKey) -> Result<Option<Value>, ShownError> {
        if let Some(known) = self.seen.borrow().get(key) {
            return Ok(known.clone());
        }
        let Some(kind) = self.kinds.of(&key.resource) else {
            return Ok(None);
        };
        let answer = self.api.object(key, &kind.api_version).await?;
        let object = match answer.status {
            200 => Some(serde_json::json!({"metadata": answer.body()["metadata"]})),
            404 => None,
            _ => Some(Value::Null),
        };
        self.seen.borrow_mut().insert(key.clone(), object.clone());
        Ok(object)
    }

    /// Whether the object is being deleted, or will be with its namespace, its definition or an owner.
    async fn is_doomed(&self, key: &ObjectKey, object: &Value) -> Result<bool, ShownError> {
        let (mut pending, mut visited) = (vec![(key.clone(), object.clone())], BTreeSet::new());
        while let Some((key, object)) = pending.pop() {
            if is_terminating(&object) {
                return Ok(true);
            }
            for container in key.containers() {
                if self
                    .get(&container)
                    .await?
                    .is_some_and(|it| is_terminating(&it))
                {
                    return Ok(true);
                }
            }
            for owner in recreation::all_owners(&Object::Json(object)) {
                let Some(key) = owner_key(self.kinds, &key, &owner) else {
                    return Ok(true);
                };
                match self.get(&key).await? {
                    Some(Value::Null) => {}
                    Some(found) if found["metadata"]["uid"] == *owner.uid => {
                        pending.extend(visited.insert(owner.uid).then_some((key, found)))
                    }
                    _ => return Ok(true),
                }
            }
        }
        Ok(false)
    }
}

impl OldVolume {
    /// `None` if `old` is not a claim with a volume.
    pub async fn read(
        api: &ObjectApi,
        key: &ObjectKey,
        old: &Object,
    ) -> Result<Option<Self>, ShownError> {
        let Some(volume) = recreation::volume_of(key, old) else {
            return Ok(None);
        };
        let (answer, claim) = tokio::try_join!(api.object(&volume, "v1"), api.object(key, "v1"))?;
        let uid = claim.body()["metadata"]["uid"].as_str();
        let has_other_volume = uid.is_some() && claim.body()["spec"]["volumeName"] != *volume.name;
        let state = match answer.status {
            404 if uid.is_some() && !has_other_volume => VolumeState::GoneSince,
            404 => VolumeState::Gone,
            _ if has_other_volume => VolumeState::Unused,
            200 => VolumeState::of(answer.body(), key, uid),
            _ if claim.body()["status"]["phase"] == "Bound" => VolumeState::Ready,
            _ => VolumeState::unread(old),
        };
        Ok(Some(Self {
            claim: key.clone(),
            name: volume.name,
            state,
            is_released: answer.body()["status"]["phase"] == "Released",
        }))
    }
}

fn claims_of(pod: &Value) -> impl Iterator<Item = &str> {
    let volumes = pod["spec"]["volumes"].as_array().into_iter().flatten();
    volumes.filter_map(|it| it["persistentVolumeClaim"]["claimName"].as_str())
}

/// The items of a list do not name their kind.
fn stamped(kind: &str, object: &Value) -> Object {
    let mut object = object.clone();
    (object["apiVersion"], object["kind"]) = ("v1".into(), kind.into());
    Object::Json(object)
}

impl Holders {
    /// The claims are in one namespace. `None` if a holder cannot be read.
    pub async fn read(api: &ObjectApi, claims: &[ObjectKey]) -> Result<Option<Self>, ShownError> {
        let namespace = claims.first().and_then(|it| it.namespace.as_deref());
        let lists = tokio::try_join!(
            list(api, namespace, "pods"),
            list(api, namespace, ResourceName::CLAIMS)
        )?;
        let (Some(pods), Some(all_claims)) = lists else {
            return Ok(None);
        };
        let mut holders = Self {
            claims: claims.iter().cloned().collect(),
            ..Self::default()
        };
        // A pod's deletion also frees its other terminating claims, which can have further pods.
        let mut pending = claims.to_vec();
        while let Some(claim) = pending.pop() {
            for (key, pod) in pods
                .iter()
                .filter(|it| claims_of(it.1).any(|name| name == claim.name))
            {
                holders.pods.insert(key.clone());
                for other in
                    claims_of(pod).map(|name| key_in(namespace, ResourceName::CLAIMS, name))
                {
                    if let Some(object) = all_claims.get(&other).filter(|it| is_terminating(it))
                        && holders.claims.insert(other.clone())
                    {
                        holders
                            .to_return
                            .insert(other.clone(), stamped("PersistentVolumeClaim", object));
                        pending.push(other);
                    }
                }
            }
        }
        for key in &holders.pods {
            let pod = stamped("Pod", &pods[key]);
            for (claim, object) in &all_claims {
                let mut owners = object["metadata"]["ownerReferences"]
                    .as_array()
                    .into_iter()
                    .flatten();
                if owners.any(|it| it["uid"] == recreation::uid_of(&pod)) {
                    holders.ephemeral.insert(claim.clone());
                }
            }
            match recreation::all_owners(&pod)
                .into_iter()
                .find(|it| it.is_controller)
            {
                Some(owner) if (owner.group(), owner.kind.as_str()) == ("apps", "StatefulSet") => {
                    let set = key_in(namespace, "statefulsets.apps", &owner.name);
                    let answer = api.object(&set, "apps/v1").await?;
                    match answer.status {
                        200 if !is_terminating(answer.body()) => {
                            holders
                                .to_return
                                .insert(set.clone(), Object::Json(answer.body().clone()));
                            holders.sets.insert(set);
                        }
                        200 | 404 => {}
                        _ => return Ok(None),
                    }
                }
                Some(_) => {}
                None => drop(holders.to_return.insert(key.clone(), pod)),
            }
        }
        Ok(Some(holders))
    }
}
