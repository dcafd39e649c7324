// SPDX-License-Identifier: Apache-2.0

use std::sync::LazyLock;

use super::change::make_follower;
use super::{certificate, database, membership, outage, resources, wal};
use crate::error::{LabError, Result};
use crate::lab_type::Lab;
use crate::node::Node;

/// Those after which the other members of three have no leader.
const LEADERLESS: &[&str] = &["force-new-cluster-fired", "two-down", "three-down"];

/// Every fault.
static ALL: LazyLock<Vec<Fault>> = LazyLock::new(|| {
    [
        database::FAULTS,
        wal::FAULTS,
        membership::FAULTS,
        resources::FAULTS,
        certificate::FAULTS,
        outage::FAULTS,
    ]
    .concat()
});

/// One way to break a node. `tests/fixtures/logs` has what etcd then logs.
#[derive(Debug, Clone, Copy)]
pub struct Fault {
    /// Its name on the command line.
    pub name: &'static str,
    /// What it does, in one line.
    pub what: &'static str,
    pub(super) apply: fn(&Lab, &Node) -> Result<()>,
    pub(super) settled: fn(&Lab, &Node) -> Result<()>,
}

impl Fault {
    /// All of them.
    pub fn all() -> &'static [Self] {
        &ALL
    }

    /// One by its name.
    ///
    /// # Errors
    /// When there is none of that name.
    pub fn named(name: &str) -> Result<&'static Self> {
        ALL.iter().find(|fault| fault.name == name).ok_or_else(|| {
            let names: Vec<&str> = ALL.iter().map(|fault| fault.name).collect();
            LabError::value(format!(
                "unknown fault \"{name}\" (available: {})",
                names.join(", ")
            ))
        })
    }

    /// Does it to a node of a healthy lab. Its member does not lead then: what is to be seen afterwards
    /// does not hang on who was elected.
    ///
    /// # Errors
    /// When a step of it fails.
    pub fn apply(&self, lab: &Lab, node: &Node) -> Result<()> {
        if lab.members().len() > 1 {
            make_follower(lab, node)?;
        }
        (self.apply)(lab, node)
    }

    /// Waits until the world shows it, and the other members have a leader where they still can.
    ///
    /// # Errors
    /// When it does not in time.
    pub fn wait_settled(&self, lab: &Lab, node: &Node) -> Result<()> {
        (self.settled)(lab, node)?;
        if lab.members().len() > 2 && !LEADERLESS.contains(&self.name) {
            lab.wait_led(node.index)?;
        }
        Ok(())
    }

    /// Undoes it (and every other).
    ///
    /// # Errors
    /// When the lab does not get healthy.
    pub fn undo(&self, lab: &Lab) -> Result<()> {
        lab.heal()
    }
}
