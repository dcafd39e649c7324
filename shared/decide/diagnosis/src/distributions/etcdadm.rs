// SPDX-License-Identifier: Apache-2.0

//! The manual steps printed for etcdadm, which installs etcd as a systemd service.

use super::{Procedures, RemovalContext};

pub(super) struct Etcdadm;

impl Procedures for Etcdadm {
    fn add_machine(&self, removal: &RemovalContext<'_>) -> Vec<String> {
        removal.after_deleting_node([format!(
            "Copy the CA files to the new machine, and run `etcdadm join https://{}:2379` there.",
            removal.peer_address()
        )])
    }
}
