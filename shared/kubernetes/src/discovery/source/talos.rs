// SPDX-License-Identifier: Apache-2.0

use super::node_service::{control_plane, endpoints_on};
use crate::model::objects::os_image;
use crate::model::{ApiObjects, Discovered, Runs};

/// Talos: a service of the control-plane machines, no pod.
pub(crate) fn find(objects: &ApiObjects) -> Option<Discovered> {
    if !objects
        .nodes
        .iter()
        .any(|node| os_image(node).starts_with("Talos"))
    {
        return None;
    }
    let mut found = Discovered::without_pods("a service on the Talos machines", Runs::Nodes);
    found.endpoints = endpoints_on(&control_plane(objects));
    Some(found.noted(
        "Talos keeps etcd's certificates on its machines; check etcd with `talosctl etcd status`, \
         and list the members with `talosctl etcd members`",
    ))
}
