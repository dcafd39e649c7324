// SPDX-License-Identifier: Apache-2.0

//! Decides which of a cluster's own Nodes are added to the backup that replaces its data.
//!
//! A kubelet whose Node is missing registers a bare one. That lacks what the installer had added: the taint that
//! keeps workloads off the control plane, the labels, and the annotation that `kubeadm upgrade` needs.

use ipnet::IpNet;
use kube_objects::{Node, Profile};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum BackupOrigin {
    ThisCluster,
    OtherCluster,
}

/// The Nodes of `own` as they are to be stored. One with the name of a Node in another cluster's backup replaces it.
pub fn kept_nodes(own: &Profile, backup: &Profile, origin: BackupOrigin) -> Vec<Node> {
    let earlier = |node: &Node| backup.nodes.iter().find(|it| it.name == node.name);
    let is_kept = |node: &&Node| {
        !node.stored.is_empty()
            && (origin == BackupOrigin::OtherCluster
                || node.is_control_plane && earlier(node).is_none())
    };
    let own_nodes = Vec::from_iter(own.nodes.iter().filter(is_kept));
    let others = backup
        .nodes
        .iter()
        .filter(|node| own_nodes.iter().all(|it| it.name != node.name));
    let taken = Vec::from_iter(others.flat_map(ranges));
    let is_taken = |node: &Node| {
        ranges(node).any(|own| taken.iter().any(|it| it.contains(&own) || own.contains(it)))
    };
    let mut kept = Vec::new();
    for node in own_nodes {
        let mut node = earlier(node).map_or_else(|| node.clone(), |it| node.with_marks_of(it));
        // Even if the other Node is deleted, the controller manager would then give the range out again.
        if is_taken(&node) {
            node = node.without_pod_range();
        }
        if !is_taken(&node) {
            kept.push(node);
        }
    }
    kept
}

/// `cluster` has one range for each address family, separated by commas.
pub(crate) fn is_outside(node: &Node, cluster: &str) -> bool {
    let allowed = Vec::from_iter(
        cluster
            .split(',')
            .filter_map(|it| it.trim().parse::<IpNet>().ok()),
    );
    !allowed.is_empty() && ranges(node).any(|own| !allowed.iter().any(|it| it.contains(&own)))
}

fn ranges(node: &Node) -> impl Iterator<Item = IpNet> {
    node.pod_ranges.iter().filter_map(|it| it.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each Node is `NAME=RANGE`, and belongs to the control plane if its name begins with `cp`.
    fn profile(nodes: &str) -> Profile {
        let field = |tag: u8, payload: &[u8]| {
            [&[tag, u8::try_from(payload.len()).unwrap()], payload].concat()
        };
        let node = |text: &str| {
            let (name, range) = text.split_once('=').unwrap();
            let value = [
                b"k8s\0",
                &field(0x12, &field(0x12, &field(0x3a, range.as_bytes())))[..],
            ]
            .concat();
            Node {
                is_control_plane: name.starts_with("cp"),
                ..Node::parse(name, &value, &value)
            }
        };
        Profile {
            nodes: nodes.split(' ').map(node).collect(),
            ..Profile::default()
        }
    }

    #[test]
    fn no_range_is_given_to_two_nodes() {
        let own = profile("cp1=10.0.0.0/24 cp2=10.0.1.0/24 worker=10.0.2.0/24");
        let backup = profile("cp1=10.0.0.0/24 old=10.0.1.0/25");
        let kept = |origin| {
            let nodes = kept_nodes(&own, &backup, origin);
            Vec::from_iter(
                nodes
                    .iter()
                    .map(|it| format!("{}={}", it.name, it.pod_ranges.concat())),
            )
            .join(" ")
        };
        assert_eq!(
            kept(BackupOrigin::OtherCluster),
            "cp1=10.0.0.0/24 cp2= worker=10.0.2.0/24"
        );
        assert_eq!(kept(BackupOrigin::ThisCluster), "cp2=");
    }
}
