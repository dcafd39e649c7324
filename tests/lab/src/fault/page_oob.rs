// SPDX-License-Identifier: Apache-2.0

use super::bolt::Bolt;
use super::change::{db, edit_stopped};
use super::fault_type::Fault;
use super::settled;
use crate::error::{LabError, Result};
use crate::lab_type::Lab;
use crate::node::Node;

pub(super) const FAULT: Fault = Fault {
    name: "page-oob",
    what: "a database page has an ID beyond the last page",
    apply,
    settled: settled::crash_loops,
};

fn apply(_: &Lab, node: &Node) -> Result<()> {
    edit_stopped(node, &db(node), |bytes| {
        let mut bolt = Bolt::open(bytes)?;
        let places = bolt.branch_ids(bolt.bucket(b"key")?)?;
        let last = *places
            .last()
            .ok_or_else(|| LabError::value("an empty branch page"))?;
        // A page begins with its own number.
        let header = bolt.page(bolt.id_at(last)?).start;
        bolt.set_id(header, bolt.high_water() + 7700)
    })
}
