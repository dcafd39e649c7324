// SPDX-License-Identifier: Apache-2.0

use super::change::drop_packets;
use super::fault_type::Fault;
use super::settled;
use crate::error::Result;
use crate::lab_type::Lab;
use crate::node::Node;

pub(super) const FAULT: Fault = Fault {
    name: "node-drop",
    what: "all packets to and from the node are silently dropped",
    apply,
    settled: settled::does_not_answer,
};

fn apply(_: &Lab, node: &Node) -> Result<()> {
    drop_packets(node, &[&["INPUT", "-i", "eth0"], &["OUTPUT", "-o", "eth0"]])
}
