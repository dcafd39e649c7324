// SPDX-License-Identifier: Apache-2.0

//! The helper's tests on its arm64 build, under qemu's user-mode emulation.

#[path = "../../shared/on-node/helper/tests/program/commands.rs"]
mod commands;

fn helper() -> Vec<u8> {
    std::fs::read(lab::arm64::launcher().unwrap()).unwrap()
}

#[test]
fn the_helper_under_test_was_built_for_arm64() {
    let run = lab::Run::new(lab::arm64::launcher().unwrap()).arg("version");
    let line: serde_json::Value = serde_json::from_str(&run.ok().unwrap()).unwrap();
    assert_eq!(line["architecture"], "aarch64");
}
