// SPDX-License-Identifier: Apache-2.0

use super::fault_type::Fault;
use super::settled;
use crate::error::Result;
use crate::lab_type::Lab;
use crate::node::Node;
use crate::wait::{self, PATIENCE};

pub(super) const FAULT: Fault = Fault {
    name: "nospace-alarm",
    what: "one member's database has reached its quota, so the NOSPACE alarm blocks all writes",
    apply,
    settled: |lab, node| {
        wait::until("the alarm", PATIENCE, || {
            // The write that finds the quota exceeded raises the alarm; it fails itself.
            let put = lab.etcdctl_on([node]).args(["put", "lab-over-quota", "x"]);
            let put = put.done().map_err(|error| error.to_string())?;
            let alarms = lab
                .etcdctl_on([node])
                .args(["alarm", "list"])
                .ok()
                .map_err(|error| error.to_string())?;
            if alarms.contains("NOSPACE") {
                Ok(())
            } else {
                Err(format!("{alarms}{}", put.stderr))
            }
        })
    },
};

fn apply(lab: &Lab, node: &Node) -> Result<()> {
    lab.container_for(node)
        .flag("quota-backend-bytes", "65536")
        .run(node)?;
    settled::does_answer(lab, node)
}
