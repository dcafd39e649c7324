// SPDX-License-Identifier: Apache-2.0

//! The few changes with which an API server accepts a stored object, and its controllers keep it.

use kube_objects::object::Field;
use kube_objects::{Object, ObjectKey, ResourceName};

use crate::fields::{
    ANNOTATIONS, FINALIZERS, LABELS, METADATA, REFERENCED_UID, SET_BY_SERVER, SPEC, STATUS,
};

/// What the user should know before the object returns.
pub fn caution(key: &ObjectKey, object: &Object) -> Option<&'static str> {
    match key.resource.as_str() {
        "jobs.batch" => Some("A Job that returns runs again from its beginning"),
        "deployments.apps" | "statefulsets.apps" | "daemonsets.apps" => {
            Some("Rollout history does not return")
        }
        "services" if object.at(&[SPEC, Field("type", 4)]).text() == "LoadBalancer" => Some(
            "A LoadBalancer usually gets a new external address, so check the DNS records and firewalls that have the old one",
        ),
        // A group without a dot is built in, as are most that end in k8s.io.
        _ if crate::omission::would_repeat(key)
            || key.resource.group().contains('.')
                && !key.resource.group().ends_with("k8s.io")
                && !object.at(&[]).all(STATUS).is_empty() =>
        {
            Some(
                "A custom resource returns without its status, so its controller may repeat what it has done",
            )
        }
        _ => None,
    }
}

/// Returns what the user should know about a change.
pub fn prepare(key: &ObjectKey, object: &mut Object) -> Option<&'static str> {
    for field in SET_BY_SERVER {
        object.remove(&[METADATA, field]);
    }
    object.remove_if(&[METADATA, FINALIZERS], |it| {
        ["foregroundDeletion", "orphan"].contains(&it.text())
    });
    match key.resource.as_str() {
        ResourceName::DEFINITIONS | "apiservices.apiregistration.k8s.io" => {
            crate::definition::upgrade(object)
        }
        "jobs.batch" => {
            if !object.at(&[SPEC, Field("manualSelector", 5)]).is_true() {
                let generated = ["controller-uid", "batch.kubernetes.io/controller-uid"];
                let template = object.at(&[SPEC, Field("template", 6), METADATA]);
                // The server gives a Job without labels those of its pods, including the generated ones.
                if object.at(&[METADATA]).entries(LABELS) == template.entries(LABELS) {
                    object.remove(&[METADATA, LABELS]);
                }
                object.remove(&[SPEC, Field("selector", 4)]);
                object.remove_entries(&[METADATA, LABELS], &generated);
                object.remove_entries(&[SPEC, Field("template", 6), METADATA, LABELS], &generated);
            }
            return Some("runs again from its beginning");
        }
        "pods" => {
            // The pod keeps its node, because it may need that node's files.
            object.remove(&[SPEC, Field("ephemeralContainers", 34)]);
        }
        // With these, the claim would count as lost while its volume still refers to the old one.
        "persistentvolumeclaims" => object.remove_entries(
            &[METADATA, ANNOTATIONS],
            &[
                "pv.kubernetes.io/bind-completed",
                "pv.kubernetes.io/bound-by-controller",
            ],
        ),
        "persistentvolumes" => {
            // A volume whose claim seems to be gone would be reclaimed, which can delete its contents.
            for field in [REFERENCED_UID, Field("resourceVersion", 6)] {
                object.remove(&[SPEC, Field("claimRef", 4), field]);
            }
            return Some("has its contents only if the storage behind it still exists");
        }
        "secrets"
            if object.at(&[Field("type", 3)]).text() == "kubernetes.io/service-account-token" =>
        {
            object.remove_entries(
                &[METADATA, ANNOTATIONS],
                &["kubernetes.io/service-account.uid"],
            );
            object.remove_entries(&[Field("data", 2)], &["token"]);
            return Some("gets a new token");
        }
        _ => {}
    }
    None
}

/// Lets the server choose a value in place of the one in the `rejected` field of a Service.
pub fn release_address(service: &mut Object, rejected: &str) -> Option<&'static str> {
    let is_headless = service.at(&[SPEC, Field("clusterIP", 3)]).text() == "None";
    if rejected.starts_with("spec.clusterIP") && !is_headless {
        service.remove(&[SPEC, Field("clusterIP", 3)]);
        service.remove(&[SPEC, Field("clusterIPs", 18)]);
        return Some("has a new cluster IP, because its old one is not available");
    }
    if rejected.contains("ealthCheck") {
        service.remove(&[SPEC, Field("healthCheckNodePort", 12)]);
        return Some("has a new health check port, because its old one is not available");
    }
    let index: usize = rejected
        .strip_circumfix("spec.ports[", "].nodePort")?
        .parse()
        .ok()?;
    let (before, ports, node_port) = (service.clone(), Field("ports", 1), Field("nodePort", 5));
    let taken = before.at(&[SPEC]).all(ports).get(index)?.get(node_port);
    service.remove_if(&[SPEC, ports, node_port], |it| it == taken);
    Some("has a new node port, because an old one is not available")
}
