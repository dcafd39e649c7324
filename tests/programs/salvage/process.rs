// SPDX-License-Identifier: Apache-2.0

//! The command under a signal and under a memory limit.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use lab::{Output, eventually};

use crate::salvage::bolt::{put, write_leaf};
use crate::salvage::operated::{Case, Recorded};
use crate::salvage::recording::PAGE_BYTES;

const PLUGIN: &str = lab::program!("kubectl-etcd_replace");
/// A stand-in for etcd, which sends the signal in the middle of the replay.
const HANGS_UP: &str = r#"#!/bin/sh
[ "$1" = --version ] && echo 'etcd Version: 3.5.16' && exit
echo $$ > "$0.pid"
kill -HUP $PPID
exec sleep 300
"#;

pub fn a_hangup_leaves_nothing(case: &Case<'_>) {
    let (etcd, output) = (
        case.directory.path().join("etcd"),
        tempfile::tempdir().unwrap(),
    );
    fs::write(&etcd, HANGS_UP).unwrap();
    fs::set_permissions(&etcd, fs::Permissions::from_mode(0o700)).unwrap();
    let mut command = Command::new("env");
    command
        .args(["--default-signal=HUP", PLUGIN, "salvage", "--etcd-binary"])
        .arg(&etcd);
    let ran = Output::of(command.args(&case.inputs).arg(output.path().join("out.db")));
    ran.assert_stderr("stopped by SIGHUP");
    assert_eq!(fs::read_dir(output.path()).unwrap().count(), 0);
    let pid = fs::read_to_string(etcd.with_extension("pid")).unwrap();
    eventually("the replay to end", || {
        let running =
            fs::read_to_string(format!("/proc/{}/cmdline", pid.trim())).unwrap_or_default();
        running.is_empty().then_some(()).ok_or(running)
    });
}

pub fn too_many_records_are_a_clear_error(recorded: &Recorded) {
    let case = recorded.damaged(|bytes| {
        let pairs: Vec<_> = (2..72).map(|revision| put(revision, "k")).collect();
        let first = bytes.len() / PAGE_BYTES;
        (first..first + 10_000).for_each(|page| write_leaf(bytes, page, &pairs));
    });
    let mut command = Command::new("prlimit");
    command.args(["--data=80000000", PLUGIN, "salvage"]);
    let ran = Output::of(command.args(&case.inputs).arg(case.file()));
    ran.assert_exit(1, &["too many records"]);
}
