// SPDX-License-Identifier: Apache-2.0

//! What became of the volume of a deleted claim.

use kube_objects::object::Edit;
use kube_objects::object::Field;
use kube_objects::{Object, ObjectKey};
use serde_json::Value;

use crate::fields::{ANNOTATIONS, METADATA, SPEC, UID};

const VOLUME_NAME: Field = Field("volumeName", 3);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VolumeState {
    /// The claim binds to it, or has already.
    Ready,
    /// It is retained for the old claim, which has this UID.
    Released(String),
    /// Like `Released`, but its policy lets the storage be destroyed at any moment.
    Reclaimable(String),
    /// It is being deleted itself, so no claim can bind to it.
    Terminating,
    /// The user may not read it. The old claim has this UID.
    Unknown(String),
    /// A new claim of the same name does not ask for it.
    Unused,
    Taken,
    /// The server has said that it does not exist.
    Gone,
    /// It went after the claim had returned, which now waits for it.
    GoneSince,
}

/// Whether the storage of a volume outlives its claim.
pub fn is_kept(volume: &Value) -> bool {
    volume["spec"]["persistentVolumeReclaimPolicy"] == "Retain"
}

pub fn volume_of(key: &ObjectKey, claim: &Object) -> Option<ObjectKey> {
    let name = claim.at(&[SPEC, VOLUME_NAME]).text();
    (key.resource.as_str() == "persistentvolumeclaims" && !name.is_empty())
        .then(|| ObjectKey::cluster_wide("persistentvolumes", name))
}

impl VolumeState {
    pub fn unread(claim: &Object) -> Self {
        Self::Unknown(claim.at(&[METADATA, UID]).text().to_owned())
    }

    /// `claim_uid` is that of the claim if it exists again.
    pub fn of(volume: &Value, claim: &ObjectKey, claim_uid: Option<&str>) -> Self {
        let reference = &volume["spec"]["claimRef"];
        let is_other = reference["name"] != *claim.name
            || reference["namespace"].as_str() != claim.namespace.as_deref();
        match reference["uid"].as_str() {
            _ if reference.is_object() && is_other => Self::Taken,
            Some(uid) if Some(uid) == claim_uid => Self::Ready,
            _ if volume["metadata"]["deletionTimestamp"].is_string() => Self::Terminating,
            Some(uid) if !is_kept(volume) => Self::Reclaimable(uid.to_owned()),
            Some(uid) => Self::Released(uid.to_owned()),
            None => Self::Ready,
        }
    }
}

pub fn ask_for_new_volume(claim: &mut Object) {
    claim.remove(&[SPEC, VOLUME_NAME]);
    claim.remove_entries(
        &[METADATA, ANNOTATIONS],
        &["volume.kubernetes.io/selected-node"],
    );
}

const WHEN_SCALED: [Field; 3] = [
    SPEC,
    Field("persistentVolumeClaimRetentionPolicy", 10),
    Field("whenScaled", 2),
];

/// Whether this is a StatefulSet that deletes the claims of the replicas which it does not have.
pub fn deletes_claims(key: &ObjectKey, object: &Object) -> bool {
    key.resource.as_str() == "statefulsets.apps" && object.at(&WHEN_SCALED).text() == "Delete"
}

/// Keeps such a set from deleting any of the `claims` in its namespace, which are `None` if they are unknown.
pub fn protect_claims(
    key: &ObjectKey,
    set: &mut Object,
    claims: Option<&[String]>,
) -> Option<&'static str> {
    let first = set
        .at(&[SPEC, Field("ordinals", 11), Field("start", 1)])
        .number();
    let replicas = first..first.saturating_add(set.at(&[SPEC, Field("replicas", 1)]).number());
    let ordinal = |claim: &String| {
        claim
            .rsplit_once(&format!("-{}-", key.name))?
            .1
            .parse()
            .ok()
    };
    if claims.is_some_and(|all| {
        all.iter()
            .filter_map(ordinal)
            .all(|it: u64| replicas.contains(&it))
    }) {
        return None;
    }
    set.edit(&WHEN_SCALED, &|_| Edit::Text("Retain".to_owned()));
    Some(
        "now has `whenScaled: Retain`, because it may have fewer replicas than claims and would delete the others",
    )
}
