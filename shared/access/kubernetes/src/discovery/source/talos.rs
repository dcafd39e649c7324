// SPDX-License-Identifier: Apache-2.0

//! Recognises the etcd of a Talos cluster.

use super::node_service::{control_plane_nodes, default_endpoints};
use crate::model::objects::os_image;
use crate::model::{ApiObjects, EtcdDeployment, Placement};

/// Recognises Talos, which runs etcd as a service on the control-plane machines.
pub(crate) fn find(objects: &ApiObjects) -> Option<EtcdDeployment> {
    let mut images = objects.nodes.iter().map(os_image);
    if !images.any(|image| image.starts_with("Talos")) {
        return None;
    }
    let mut deployment =
        EtcdDeployment::without_pods("a service on the Talos machines", Placement::Nodes);
    deployment.endpoints = default_endpoints(&control_plane_nodes(objects));
    Some(deployment.with_note(
        "Talos keeps etcd's certificates on its machines; reach them with `--via talos`",
    ))
}
