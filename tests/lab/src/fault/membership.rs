// SPDX-License-Identifier: Apache-2.0

//! Faults in a member's identity, or in how it joined.

use super::change::{drop_packets, half_replaced, remove_member, wipe};
use super::fault_type::Fault;
use super::{change, settled};
use crate::error::Result;
use crate::etcd::initial_cluster;
use crate::lab_type::Lab;
use crate::node::Node;

pub(super) const FAULTS: &[Fault] = &[
    Fault {
        name: "stale-data-after-removal",
        what: "the member was removed from the cluster, but its data and container remain",
        apply: |lab, node| remove_member(lab, node),
        settled: settled::crash_loops,
    },
    Fault {
        name: "wiped-new-other-list",
        what: "re-added with empty data, but started as `new` with a different member list (cluster ID mismatch)",
        apply: |lab, node| {
            half_replaced(lab, node, false)?;
            // One survivor is missing from the list: other members, hence another cluster id.
            let mut list: Vec<Node> = lab.members().to_vec();
            if let Some(position) = list.iter().position(|other| other.index != node.index) {
                list.remove(position);
            }
            lab.container_for(node)
                // A kubeadm node that joined says "existing".
                .flag("initial-cluster-state", "new")
                .flag("initial-cluster", &initial_cluster(&list))
                .run(node)
        },
        settled: |_, node| settled::log_says(node, &["cluster ID mismatch"]),
    },
    Fault {
        name: "wrong-peer-url",
        what: "re-added, but started with a peer URL that the cluster does not know",
        apply: |lab, node| {
            half_replaced(lab, node, false)?;
            let wrong = format!("https://{}:2390", node.address);
            let list = initial_cluster(lab.members()).replace(&node.peer_url(), &wrong);
            lab.container_for(node)
                .flag("initial-cluster-state", "existing")
                .flag("initial-advertise-peer-urls", &wrong)
                .flag("initial-cluster", &list)
                .run(node)
        },
        settled: settled::crash_loops,
    },
    Fault {
        name: "name-not-in-list",
        what: "re-added, but started with a name that is not in its --initial-cluster",
        apply: |lab, node| {
            half_replaced(lab, node, false)?;
            lab.container_for(node)
                .flag("initial-cluster-state", "existing")
                .flag("name", "etcd-renamed")
                .run(node)
        },
        settled: settled::crash_loops,
    },
    Fault {
        name: "foreign-single-member",
        what: "a separate one-member cluster responds at the member's address",
        apply: |lab, node| {
            wipe(node)?;
            let alone = initial_cluster(std::slice::from_ref(node));
            lab.container_for(node)
                // A kubeadm node that joined says "existing".
                .flag("initial-cluster-state", "new")
                .flag("initial-cluster", &alone)
                .run(node)
        },
        settled: settled::does_answer,
    },
    Fault {
        name: "leftover-force-new-cluster",
        what: "re-added and healthy, but its container still has --force-new-cluster",
        apply: rejoin_with_force_flag,
        settled: settled::does_answer,
    },
    Fault {
        name: "force-new-cluster-fired",
        what: "the member restarted with --force-new-cluster and rejects the others as removed",
        apply: |lab, node| {
            rejoin_with_force_flag(lab, node)?;
            settled::does_answer(lab, node)?;
            node.restart_etcd()?;
            settled::does_answer(lab, node)
        },
        settled: |lab, node| {
            for other in change::others(lab, node)? {
                settled::crash_loops(lab, other)?;
            }
            Ok(())
        },
    },
    Fault {
        name: "member-added-never-started",
        what: "re-added, but never started: no name, no container",
        apply: |lab, node| {
            half_replaced(lab, node, false)?;
            node.remove_etcd()
        },
        settled: |_, _| Ok(()),
    },
    Fault {
        name: "learner-stuck",
        what: "re-added as a learner that receives nothing from the leader and falls behind",
        apply: |lab, node| {
            half_replaced(lab, node, true)?;
            lab.container_for(node)
                .flag("initial-cluster-state", "existing")
                .run(node)?;
            settled::log_says(node, &["published", "ready to serve client requests"])?;
            let peer = ["--dport", "--sport"];
            for chain in ["INPUT", "OUTPUT"] {
                for side in peer {
                    drop_packets(node, &[&[chain, "-p", "tcp", side, "2380"]])?;
                }
            }
            Ok(())
        },
        settled: |lab, node| {
            // A tenth behind, and etcd does not promote it.
            settled::write_keys(lab, node, 120)
        },
    },
];

/// It joins normally; the flag does its harm at the next start.
fn rejoin_with_force_flag(lab: &Lab, node: &Node) -> Result<()> {
    half_replaced(lab, node, false)?;
    lab.container_for(node)
        .flag("initial-cluster-state", "existing")
        .flag("force-new-cluster", "true")
        .run(node)
}
