// SPDX-License-Identifier: Apache-2.0

//! Lists node names for shell completion.

use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, ListParams};

use crate::client::kubeconfig::is_non_interactive;
use crate::model::host_addresses;
use crate::model::objects::node_label;
use crate::{KubeOptions, KubeTarget};

/// Roles of the nodes that etcd runs on.
const ROLES: [&str; 3] = ["etcd", "control-plane", "master"];

/// Lists the names and addresses of the nodes with one of [`ROLES`], or else of all nodes, for shell
/// completion.
pub async fn etcd_node_names(options: &KubeOptions) -> Option<Vec<(String, String)>> {
    let target = KubeTarget::for_completion(options).await?;
    let nodes = Api::<Node>::all(target.client);
    let list = nodes.list(&ListParams::default()).await.ok()?;
    let to_entry = |node: &Node| {
        let address = host_addresses(node).into_iter().next().unwrap_or_default();
        Some((node.metadata.name.clone()?, address))
    };
    let labels = ROLES.map(|role| format!("node-role.kubernetes.io/{role}"));
    let has_role = |node: &&Node| labels.iter().any(|label| node_label(node, label).is_some());
    let with_role: Vec<_> = list.items.iter().filter(has_role).collect();
    if with_role.is_empty() {
        return Some(list.items.iter().filter_map(to_entry).collect());
    }
    Some(with_role.into_iter().filter_map(to_entry).collect())
}

impl KubeTarget {
    /// Returns `None` on any error, or if the login could prompt or open a browser.
    pub async fn for_completion(options: &KubeOptions) -> Option<Self> {
        if !is_non_interactive(options) {
            return None;
        }
        Self::load(options).await.ok()
    }
}
