// SPDX-License-Identifier: Apache-2.0

//! Faults that make members unreachable.

use super::change::drop_packets;
use super::fault_type::Fault;
use super::settled;
use crate::error::{LabError, Result};
use crate::lab_type::Lab;
use crate::node::{Node, ip};
use crate::wait::{self, PATIENCE, at_once};

pub(super) const FAULTS: &[Fault] = &[
    Fault {
        name: "node-link-down",
        what: "the node's network link is down",
        apply: |_, node| ip(&["link", "set", &node.cable, "down"]),
        settled: settled::does_not_answer,
    },
    Fault {
        name: "node-drop",
        what: "all packets to and from the node are silently dropped",
        apply: |_, node| drop_packets(node, &[&["INPUT", "-i", "eth0"], &["OUTPUT", "-o", "eth0"]]),
        settled: settled::does_not_answer,
    },
    Fault {
        name: "process-paused",
        what: "the etcd container is paused: its ports accept connections but do not respond",
        apply: |_, node| node.pause_etcd(),
        settled: settled::does_not_answer,
    },
    Fault {
        name: "one-down",
        what: "the member is stopped",
        apply: |lab, node| stop(lab, node, 1),
        settled: settled::does_not_answer,
    },
    Fault {
        name: "two-down",
        what: "the member and the next one are stopped",
        apply: |lab, node| stop(lab, node, 2),
        settled: |lab, node| quorum_is_missed(lab, node, 2),
    },
    Fault {
        name: "three-down",
        what: "the member and the next two are stopped",
        apply: |lab, node| stop(lab, node, 3),
        settled: |lab, node| quorum_is_missed(lab, node, 3),
    },
];

fn stop(lab: &Lab, node: &Node, count: usize) -> Result<()> {
    let members = lab.members();
    if members.len() < count {
        return Err(LabError::value(format!(
            "{count} members cannot be down in a cluster of {}",
            members.len()
        )));
    }
    let (down, _) = split(lab, node, count);
    at_once(&down, |node| node.stop_etcd()).map(|_| ())
}

/// The member and those behind it, so many, and the others.
fn split<'a>(lab: &'a Lab, node: &Node, count: usize) -> (Vec<&'a Node>, Vec<&'a Node>) {
    let members = lab.members();
    let first = members
        .iter()
        .position(|other| other.index == node.index)
        .unwrap_or(0);
    let all: Vec<&Node> = members
        .iter()
        .cycle()
        .skip(first)
        .take(members.len())
        .collect();
    let (down, left) = all.split_at(count);
    (down.to_vec(), left.to_vec())
}

/// Those that are left have noticed that they are too few: a leader takes an election timeout for it.
fn quorum_is_missed(lab: &Lab, node: &Node, count: usize) -> Result<()> {
    settled::does_not_answer(lab, node)?;
    let (_, left) = split(lab, node, count);
    if left.len() > lab.members().len() / 2 {
        return Ok(());
    }
    let ctl = lab.ctl();
    wait::until("the cluster to lose its leader", PATIENCE, || {
        for other in &left {
            let status = ctl.status(other).map_err(|error| error.to_string())?;
            if status.leader != 0 {
                return Err(format!("{} still has a leader", other.name));
            }
        }
        Ok(())
    })
}
