// SPDX-License-Identifier: Apache-2.0

//! Two broken members in a cluster of five.

use lab::LabSpec;
use lab::fault::Fault;

use crate::stand::Stand;

/// One of five is dead besides the target: 3.4 would refuse the add after the removal.
#[test]
fn a_second_dead_member_of_five_is_named_before_anything_happens() {
    let stand = Stand::of(LabSpec::named("replace-five").without_api().members(5));
    for node in [1, 4] {
        stand
            .lab
            .break_(Fault::named("multiref").unwrap(), node)
            .unwrap();
    }
    let before = stand.picture(0, 1);
    let output = stand.replace(&["node", &stand.name(1), "--yes"]);
    assert_eq!(output.code, Some(3), "{output:?}");
    assert!(
        output.stderr.contains("(change-would-be-refused)"),
        "{output:?}"
    );
    assert!(
        output.stderr.contains(&stand.lab.node(4).member_name()),
        "{output:?}"
    );
    assert_eq!(before, stand.picture(0, 1));
}
