// SPDX-License-Identifier: Apache-2.0

//! The code compiles for macOS, and the Linux binaries work within its limit on open files.

use lab::loopback::{EtcdProcesses, Workstation};
use lab::setup::EtcdRelease;
use lab::{Output, ServiceLab, Style};

use crate::workstations::toolchain::{cargo, run};

const REPLACE: &str = lab::program!("kubectl-etcd_replace");
const SOFT_LIMIT: &str = "--nofile=256:";

#[test]
fn the_plugins_and_the_quick_tests_compile() {
    // Nothing is linked, so the C compiler only has to succeed.
    run(cargo(
        "check --locked --keep-going --workspace --all-targets",
        "aarch64-apple-darwin",
    )
    .env("CC_aarch64_apple_darwin", "true")
    .env("AR_aarch64_apple_darwin", "true"));
}

#[test]
fn two_hundred_contexts_are_checked_within_the_limit() {
    let cluster = EtcdProcesses::start(&EtcdRelease::Sid, 3).unwrap();
    let mut workstation = Workstation::new().unwrap();
    for number in 0..200 {
        workstation
            .add_cluster(&format!("c{number}"), &cluster.settings())
            .unwrap();
    }
    let flags =
        "--all-contexts -ojson --dial-timeout=20s --command-timeout=30s --context-timeout=120s";
    let report = Output::of(
        workstation
            .command("prlimit")
            .arg(SOFT_LIMIT)
            .arg(lab::health_binary())
            .args(flags.split(' ')),
    )
    .json();
    for number in 0..200 {
        let entry = &report["contexts"][number];
        assert_eq!(entry["report"]["quorum"]["healthy_voters"], 3, "{entry}");
    }
}

#[test]
fn a_member_is_replaced_within_the_limit() {
    let lab = ServiceLab::up("open-files", &[Style::Etcdadm; 3]).unwrap();
    lab.corrupt(1).unwrap();
    run(lab::user_command("prlimit", &lab.directory().join("home"))
        .env("PATH", lab.search_path())
        .args([SOFT_LIMIT, REPLACE, "node", "n2", "--ssh=n1", "--yes"]));
    lab.wait_healthy().unwrap();
}
