// SPDX-License-Identifier: Apache-2.0

//! Reads the user and the mounts of a pod's container.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Container, Pod, Volume, VolumeMount};
use model::{Definition, Paths, Storage};

use super::command_line::{Expander, expand_variables};
use super::pod::{etcd_container, etcd_pod};

pub type Mount = model::Mount<Volume>;

/// Each mount of the container, with its volume.
fn volume_mounts<'a>(
    pod: &'a Pod,
    container: &'a Container,
) -> impl Iterator<Item = (&'a VolumeMount, &'a Volume)> {
    container
        .volume_mounts
        .iter()
        .flatten()
        .filter_map(|mount| {
            let mut volumes = pod.spec.as_ref()?.volumes.iter().flatten();
            Some((mount, volumes.find(|it| it.name == mount.name)?))
        })
}

pub(super) fn mounts(
    pod: &Pod,
    container: &Container,
    environment: &BTreeMap<String, String>,
) -> Vec<Mount> {
    let mut mounts = Vec::new();
    for (mount, volume) in volume_mounts(pod, container) {
        let subpath = match &mount.sub_path_expr {
            Some(expression) => expand_variables(expression, environment, Expander::Kubelet),
            None => mount.sub_path.clone().unwrap_or_default(),
        };
        mounts.push(Mount::new(&mount.mount_path, &subpath, volume.clone()));
    }
    mounts
}

/// How the container's paths relate to those of its node.
pub fn container_paths(pod: &Pod, container: &Container) -> Paths {
    let mut mounts = Vec::new();
    for (mount, volume) in volume_mounts(pod, container) {
        let storage = match &volume.host_path {
            // The kubelet gives a static pod another name than its manifest has, so its variables can differ.
            Some(_) if mount.sub_path_expr.is_some() => {
                Storage::Unknown("its mount has a `subPathExpr`".to_owned())
            }
            Some(host) => Storage::Bind(host.path.clone()),
            None => Storage::Other("a volume of the pod".to_owned()),
        };
        let subpath = mount.sub_path.as_deref().unwrap_or_default();
        mounts.push(model::Mount::new(&mount.mount_path, subpath, storage));
    }
    Paths::Mounted(mounts)
}

/// Returns `None` unless the pod runs etcd.
pub fn pod_definition(pod: &Pod) -> Option<Definition> {
    let (container, etcd) = (etcd_container(pod)?, etcd_pod(pod)?);
    let own_user = container
        .security_context
        .as_ref()
        .and_then(|it| it.run_as_user);
    let user = own_user.or_else(|| pod.spec.as_ref()?.security_context.as_ref()?.run_as_user);
    Some(Definition {
        user: user.map(|id| id.to_string()),
        config: etcd.process.config,
        paths: container_paths(pod, container),
    })
}

#[test]
fn a_computed_subpath_has_no_known_place() {
    let data_on_node = |subpath: &str| {
        let text = format!(
            "{{kind: Pod, spec: {{volumes: [{{name: d, hostPath: {{path: /srv}}}}], containers: [{{name: etcd, \
             command: [etcd, --data-dir=/d], volumeMounts: [{{mountPath: /d, name: d, {subpath}}}]}}]}}}}"
        );
        pod_definition(&super::pod_from_yaml(&text).unwrap())
            .unwrap()
            .data_on_node()
    };
    assert_eq!(data_on_node("subPath: a").unwrap().data, "/srv/a");
    let computed = data_on_node("subPathExpr: $(POD_NAME)");
    assert!(matches!(computed, Err(model::Unmapped::Unknown { .. })));
}
