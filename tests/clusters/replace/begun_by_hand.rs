// SPDX-License-Identifier: Apache-2.0

//! States that a person left halfway, beside those of the start table (`cells`).

use crate::replace::stand::Stand;

pub fn a_leftover_force_new_cluster_does_not_come_along(stand: &Stand) {
    stand.lab.node(1).docker(["stop", "etcd"]).succeed();
    stand.replace(&["node", &stand.name(1), "--yes"]).good();
    let words = stand.inspect(1, "etcd")["Config"].to_string();
    assert!(!words.contains("force-new-cluster"), "{words}");
    stand.assert_survives_restarts(1);
}
