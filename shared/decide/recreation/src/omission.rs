// SPDX-License-Identifier: Apache-2.0

//! Finds the objects that should not be created again.

use std::collections::{BTreeMap, BTreeSet};

use kube_objects::object::Field;
use kube_objects::{Object, ObjectKey, ResourceName};

use crate::fields::{ANNOTATIONS, LABELS, METADATA, SPEC, STATUS};
use crate::{Instance, Objects, owners};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Omission {
    /// A controller or a kubelet creates it again if it is needed.
    Managed,
    Finished,
    /// It is a request, which a controller would carry out again.
    Repeating,
}

/// An object that the user has `named` is never left out.
pub fn omissions(objects: &Objects, named: &BTreeSet<ObjectKey>) -> BTreeMap<ObjectKey, Omission> {
    let mut omitted = BTreeMap::new();
    for (key, object) in objects.iter().filter(|(key, _)| !named.contains(key)) {
        omitted.extend(omission(key, object, |it| objects.get(it)).map(|it| (key.clone(), it)));
    }
    omitted
}

/// Whether it would be left out unless it is named.
pub fn is_left_out(instance: &Instance) -> bool {
    match instance.object() {
        Some(object) => omission(&instance.key, object, |_| None).is_some(),
        None => is_always_managed(&instance.key.resource),
    }
}

/// `find` looks up another deleted object.
pub(crate) fn omission<'o>(
    key: &ObjectKey,
    object: &Object,
    find: impl Fn(&ObjectKey) -> Option<&'o Object>,
) -> Option<Omission> {
    if is_finished(key, object) {
        Some(Omission::Finished)
    } else if would_repeat(key) {
        Some(Omission::Repeating)
    } else {
        is_managed(key, object, find).then_some(Omission::Managed)
    }
}

fn is_finished(key: &ObjectKey, object: &Object) -> bool {
    match key.resource.as_str() {
        "pods" => ["Succeeded", "Failed"].contains(&object.at(&[STATUS, Field("phase", 1)]).text()),
        "jobs.batch" => object
            .at(&[STATUS])
            .all(Field("conditions", 1))
            .iter()
            .any(|it| {
                ["Complete", "Failed", "SuccessCriteriaMet", "FailureTarget"]
                    .contains(&it.get(Field("type", 1)).text())
                    && it.get(Field("status", 2)).text() == "True"
            }),
        // Tekton, Argo Workflows, Velero and CloudNativePG each use one of these.
        _ if key.resource.group().contains('.') => [
            "completionTime",
            "finishedAt",
            "completionTimestamp",
            "stoppedAt",
        ]
        .into_iter()
        .any(|name| matches!(object, Object::Json(value) if value[STATUS.0][name].is_string())),
        _ => false,
    }
}

/// A VolumeSnapshot, for one, would take a new snapshot under the old name.
pub(crate) fn would_repeat(key: &ObjectKey) -> bool {
    ["snapshot.storage.k8s.io", "groupsnapshot.storage.k8s.io"].contains(&key.resource.group())
        && !key.resource.plural().ends_with("classes")
        || key.resource.group() == "acme.cert-manager.io"
        || key.resource.as_str() == "certificaterequests.cert-manager.io"
}

/// Whether an object of this resource is left out whenever it has an owner or is outside any namespace.
pub fn is_always_managed(resource: &ResourceName) -> bool {
    [OF_WORKLOADS, OF_NODES]
        .iter()
        .any(|all| all.contains(&resource.as_str()))
}

const OF_WORKLOADS: &[&str] = &[
    "pods",
    "replicasets.apps",
    "controllerrevisions.apps",
    "endpointslices.discovery.k8s.io",
];
const OF_NODES: &[&str] = &[
    "nodes",
    "csinodes.storage.k8s.io",
    "csistoragecapacities.storage.k8s.io",
    "volumeattachments.storage.k8s.io",
    "ipaddresses.networking.k8s.io",
    "certificatesigningrequests.certificates.k8s.io",
];

fn is_managed<'o>(
    key: &ObjectKey,
    object: &Object,
    find: impl Fn(&ObjectKey) -> Option<&'o Object>,
) -> bool {
    let (owners, metadata) = (owners(key, object), object.at(&[METADATA]));
    let marks = [metadata.entries(LABELS), metadata.entries(ANNOTATIONS)].concat();
    match key.resource.as_str() {
        resource if resource == "jobs.batch" || OF_WORKLOADS.contains(&resource) => {
            owners.iter().any(|it| it.is_controller)
        }
        resource if OF_NODES.contains(&resource) => true,
        "apiservices.apiregistration.k8s.io" => marks
            .iter()
            .any(|it| it.0 == "kube-aggregator.kubernetes.io/automanaged"),
        "endpoints" => match find(&ObjectKey {
            resource: ResourceName::new("services", ""),
            ..key.clone()
        }) {
            Some(service) => !service.at(&[SPEC]).entries(Field("selector", 2)).is_empty(),
            None => marks
                .iter()
                .any(|it| it.0.starts_with("endpoints.kubernetes.io/")),
        },
        "configmaps" => [
            "kube-root-ca.crt",
            "istio-ca-root-cert",
            "openshift-service-ca.crt",
        ]
        .contains(&key.name.as_str()),
        "serviceaccounts" => {
            key.name == "default" && crate::settings_patch(key, object, None).is_none()
        }
        // Nobody can create its contents again.
        "secrets" => false,
        // The claim of an ephemeral volume is named after its pod, and a new pod refuses an old one.
        ResourceName::CLAIMS => owners
            .iter()
            .any(|it| it.kind == "Pod" && key.name.starts_with(&format!("{}-", it.name))),
        _ => owners
            .iter()
            .any(|it| it.api_version == "v1" && ["Pod", "Node"].contains(&it.kind.as_str())),
    }
}
