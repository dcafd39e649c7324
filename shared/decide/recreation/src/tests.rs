// SPDX-License-Identifier: Apache-2.0

use std::collections::BTreeSet;

use kube_objects::{Object, ObjectKey};
use serde_json::{Value, json};

use super::*;

/// Each row has a resource, a name that is also the UID, and the kind and name of an owner.
fn objects(rows: &[(&str, &str, &str, &str)]) -> Objects {
    Objects::from_iter(rows.iter().map(|(resource, name, kind, owner)| {
        let owners = Vec::from_iter(
            (!owner.is_empty()).then(|| json!({"kind": kind, "uid": owner, "controller": true})),
        );
        (
            ObjectKey::cluster_wide(resource, name),
            Object::Json(json!({"metadata": {"uid": name, "ownerReferences": owners}})),
        )
    }))
}

fn json_of(object: &Object) -> Value {
    serde_json::from_slice(&object.encode().1).unwrap()
}

#[test]
fn owners_come_first_except_before_secrets_and_claims() {
    let all = objects(&[
        ("statefulsets.apps", "set", "Database", "db"),
        ("persistentvolumeclaims", "claim", "StatefulSet", "set"),
        ("secrets", "password", "Database", "db"),
        ("databases.example.com", "db", "", ""),
        ("namespaces", "shop", "", ""),
        ("resourcequotas", "quota", "", ""),
    ]);
    assert_eq!(
        Vec::from_iter(waves(&all).concat().into_iter().map(|it| it.name)),
        ["shop", "password", "claim", "db", "set", "quota"]
    );
    assert_eq!(
        waves(&objects(&[
            ("services", "a", "Service", "b"),
            ("services", "b", "Service", "a")
        ]))
        .concat()
        .len(),
        2
    );
}

#[test]
fn what_a_controller_creates_is_left_out_unless_it_is_named() {
    let all = objects(&[
        ("pods", "owned", "ReplicaSet", "x"),
        ("pods", "alone", "", ""),
        ("secrets", "key", "Database", "db"),
    ]);
    let omitted = omissions(&all, &BTreeSet::new());
    let [key] = Vec::from_iter(omitted.keys())[..] else {
        panic!("{omitted:?}")
    };
    assert_eq!(key.name, "owned");
    assert!(omissions(&all, &[key.clone()].into()).is_empty());
}

#[test]
fn no_mark_of_the_deletion_and_no_old_owner_remains() {
    let metadata = json!({"deletionTimestamp": "now", "uid": "old", "finalizers": ["foregroundDeletion", "mine"], "ownerReferences": [{"uid": "back"}, {"uid": "gone"}]});
    let mut object = Object::Json(json!({"metadata": metadata}));
    prepare(&ObjectKey::cluster_wide("secrets", "a"), &mut object);
    set_owners(&mut object, &[("back".to_owned(), "new".to_owned())].into());
    assert_eq!(
        json_of(&object),
        json!({"metadata": {"finalizers": ["mine"], "ownerReferences": [{"uid": "new"}]}})
    );
}

#[test]
fn only_the_port_that_is_taken_changes() {
    let mut service = Object::Json(
        json!({"spec": {"clusterIP": "None", "ports": [{"nodePort": 30001}, {"nodePort": 30002}]}}),
    );
    assert!(release_address(&mut service, "spec.clusterIPs").is_none());
    assert!(release_address(&mut service, "spec.ports[1].nodePort").is_some());
    assert_eq!(
        json_of(&service)["spec"]["ports"],
        json!([{"nodePort": 30001}, {}])
    );
}

#[test]
fn a_volume_is_only_taken_from_its_own_old_claim() {
    let claim = ObjectKey::cluster_wide("persistentvolumeclaims", "data");
    let state = |name, policy, uid| {
        VolumeState::of(
            &json!({"spec": {"persistentVolumeReclaimPolicy": policy, "claimRef": {"name": name, "uid": "old"}}}),
            &claim,
            uid,
        )
    };
    assert_eq!(
        state("data", "Retain", None),
        VolumeState::Released("old".to_owned())
    );
    assert_eq!(state("data", "Retain", Some("old")), VolumeState::Ready);
    assert_eq!(state("other", "Retain", None), VolumeState::Taken);
    assert_eq!(
        state("data", "Delete", None),
        VolumeState::Reclaimable("old".to_owned())
    );
}

#[test]
fn a_stateful_set_with_fewer_replicas_deletes_no_claim() {
    let key = ObjectKey::cluster_wide("statefulsets.apps", "db");
    for (claim, stays) in [
        (Some("data-db-1"), true),
        (Some("data-other-7"), true),
        (Some("data-db-2"), false),
        (None, false),
    ] {
        let mut set = Object::Json(
            json!({"spec": {"replicas": 2, "persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}}),
        );
        protect_claims(
            &key,
            &mut set,
            claim.map(|it| vec![it.to_owned()]).as_deref(),
        );
        assert_eq!(deletes_claims(&key, &set), stays, "{claim:?}");
    }
}

fn names(keys: impl IntoIterator<Item = ObjectKey>) -> Vec<String> {
    keys.into_iter().map(|it| it.name).collect()
}

#[test]
fn the_owner_returns_first_and_then_the_old_managers() {
    let entry = |manager, fields: Value| json!({"manager": manager, "operation": "Update", "fieldsV1": fields});
    let old = Object::Json(json!({"metadata": {
        "ownerReferences": [{"apiVersion": "v1", "kind": "Database", "name": "db", "uid": "old", "controller": true}],
        "managedFields": [entry("operator", json!({"k:old": {}})), {"manager": "x", "subresource": "status", "fieldsV1": {}}],
    }}));
    let uids = [("old".to_owned(), "new".to_owned())].into();
    let mut metadata = json!({"managedFields": [entry("kubectl-etcd", json!({"f:data": {}})), entry("operator", json!({"f:since": {}}))]});
    for field in ["ownerReferences", "managedFields"] {
        metadata[field] = next_patch(&old, &metadata, &uids).unwrap()[field].take();
    }
    assert_eq!(metadata["ownerReferences"][0]["uid"], "new");
    assert_eq!(
        metadata["managedFields"],
        json!([entry("operator", json!({"f:since": {}, "k:new": {}}))])
    );
    assert_eq!(next_patch(&old, &metadata, &uids), None);
}

#[test]
fn what_would_act_again_is_left_out() {
    let mut all = objects(&[
        ("volumesnapshots.snapshot.storage.k8s.io", "nightly", "", ""),
        (
            "volumesnapshotclasses.snapshot.storage.k8s.io",
            "class",
            "",
            "",
        ),
    ]);
    for (resource, name, object) in [
        (
            "pipelineruns.tekton.dev",
            "done",
            json!({"status": {"completionTime": "then"}}),
        ),
        ("pipelineruns.tekton.dev", "running", json!({"status": {}})),
        (
            "persistentvolumeclaims",
            "db-0-scratch",
            json!({"metadata": {"ownerReferences": [{"kind": "Pod", "name": "db-0"}]}}),
        ),
        (
            "persistentvolumeclaims",
            "data-db-0",
            json!({"metadata": {"ownerReferences": [{"kind": "Pod", "name": "db-0"}]}}),
        ),
    ] {
        all.insert(
            ObjectKey::cluster_wide(resource, name),
            Object::Json(object),
        );
    }
    assert_eq!(
        names(omissions(&all, &BTreeSet::new()).into_keys()),
        ["db-0-scratch", "done", "nightly"]
    );
}

#[test]
fn a_patch_adds_only_what_the_new_account_lacks() {
    let key = ObjectKey::cluster_wide("serviceaccounts", "default");
    let account = |secret| {
        Object::Json(
            json!({"metadata": {"uid": secret, "labels": {"a": "b"}}, "imagePullSecrets": [{"name": secret}]}),
        )
    };
    assert_eq!(
        settings_patch(&key, &account("old"), Some(&account("new"))),
        Some(json!({"imagePullSecrets": [{"name": "new"}, {"name": "old"}]}))
    );
    assert_eq!(
        settings_patch(&key, &account("old"), Some(&account("old"))),
        None
    );
    assert!(differs(&key, &account("old"), &account("new"), false));
}

#[test]
fn only_a_version_with_the_same_fields_is_renamed() {
    let keeps = |resource, version: &str, strategy: Option<&str>| {
        let definition = strategy.map(|it| json!({"spec": {"conversion": {"strategy": it}}}));
        let object = Object::Json(json!({"apiVersion": version}));
        keeps_its_meaning(
            &ObjectKey::cluster_wide(resource, "a"),
            &object,
            definition.as_ref(),
        )
    };
    assert!(keeps(
        "resourceclaims.resource.k8s.io",
        "resource.k8s.io/v1beta2",
        None
    ));
    assert!(keeps(
        "widgets.example.com",
        "example.com/v1alpha1",
        Some("None")
    ));
    assert!(!keeps(
        "resourceclaims.resource.k8s.io",
        "resource.k8s.io/v1beta1",
        None
    ));
    assert!(!keeps(
        "poddisruptionbudgets.policy",
        "policy/v1beta1",
        None
    ));
    assert!(!keeps(
        "widgets.example.com",
        "example.com/v1beta1",
        Some("Webhook")
    ));
}
