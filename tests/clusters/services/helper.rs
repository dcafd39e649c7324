// SPDX-License-Identifier: Apache-2.0

//! Replacements over ssh with other builds of the node helper.

use std::fs;

use lab::Style::Etcdadm;
use lab::{HelperSource, arm64};

use crate::services::operator::Operator;

const TARGET: usize = 1;

/// The nodes have this machine's architecture, and qemu emulates the helper on them.
#[test]
fn a_member_is_replaced_with_the_arm64_helper() {
    let launcher = arm64::launcher().unwrap();
    let operator = Operator::new("arm64", [Etcdadm; 3]);
    operator.lab.corrupt(TARGET).unwrap();
    for node in operator.lab.nodes() {
        arm64::install(node).unwrap();
    }
    let command = format!(
        "{} --helper-binary {}",
        operator.advice(),
        launcher.display()
    );
    let emulators = || {
        operator.shell(
            TARGET,
            "find /proc/[0-9]*/exe -lname '*qemu*' 2>/dev/null || true",
        )
    };
    operator.assert_repairs(TARGET, || {
        assert!(operator.interrupt(&command, "remove", || {
            assert_ne!(emulators(), "");
            let database = format!("{}/member/snap/db", Etcdadm.data_dir());
            operator.shell(TARGET, &format!("! flock --nonblock {database} true"));
        }));
        let is_gone = || emulators().is_empty().then_some(()).ok_or_else(emulators);
        lab::eventually("the helper's exit", is_gone);
    });
}

/// A missing file stands in for a policy, such as fapolicyd's, that forbids the execution.
#[test]
fn a_helper_that_cannot_detach_changes_nothing() {
    let operator = Operator::new("detach", [Etcdadm; 3]);
    let helper = HelperSource::default().load_binary(std::env::consts::ARCH);
    let helper = arm64::with_own_path(&helper.unwrap(), "/proc/self/nil").unwrap();
    let path = operator.lab.directory().join("helper");
    fs::write(&path, helper).unwrap();
    let state = || {
        let unit = operator.shell(TARGET, "systemctl show -p InvocationID,ActiveState etcd");
        (unit, operator.configuration(TARGET))
    };
    let before = state();
    let flags = format!("--even-if-healthy --yes --helper-binary {}", path.display());
    let phrases = ["cannot execute itself", "fapolicyd"];
    operator.replace(&format!("node n2 --ssh n1 {flags}"), 1, &phrases);
    assert_eq!(state(), before);
}
