// SPDX-License-Identifier: Apache-2.0

//! Nodes that restrict programs in memory.

use lab::{Style, assert_contains};

use crate::services::operator::{Operator, REPLACE};

/// The setting belongs to the node's PID namespace, and needs Linux 6.6.
#[test]
fn the_inspector_runs_under_memfd_noexec() {
    let operator = Operator::new("memfd", [Style::Etcdadm; 3]);
    for value in [1, 2] {
        operator.lab.corrupt(1).unwrap();
        operator.shell(1, &format!("test /proc/self/ns/pid -ef /proc/1/ns/pid; mkdir -p /run/proc; mount -t proc proc /run/proc; echo {value} >/run/proc/sys/vm/memfd_noexec"));
        assert_contains(
            &operator.on_node(1, REPLACE, "node n2 --dry-run").stderr,
            "changed nothing",
        );
        operator.replace("node n2 --ssh n1 --yes", 0, &["includes the writes"]);
    }
}
