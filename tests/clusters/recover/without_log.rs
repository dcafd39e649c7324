// SPDX-License-Identifier: Apache-2.0

//! A salvage of a member that has lost its log, with a backup.

use std::fs;

use crate::recover::salvage::{overwrite, single_member};

#[test]
fn a_newer_backup_is_offered_if_no_log_is_left() {
    let outage = single_member();
    let data = outage.lab.node(0).data_dir();
    let mut keys = outage.writers(&[0]).stop().acknowledged;
    // Taking a snapshot commits the database.
    outage.backup();
    let old = fs::read(data.join("member/snap/db")).unwrap();
    keys.extend(outage.writers(&[0]).stop().acknowledged);
    let backup = outage.backup();
    outage.kill(&[0]);
    fs::remove_dir_all(data.join("member/wal")).unwrap();
    fs::write(data.join("member/snap/db"), old).unwrap();
    overwrite(&data.join("member/snap/db"), 0, &[0; 8192]);

    let words = ["recover", "--yes", "--salvage", "--snapshot", &backup];
    outage.user.expect(&words, 3, "Restore it alone");
    let words = [&words[..], &["--auth-was-off"]].concat();
    let refusal = outage
        .user
        .expect(&words, 3, "has a higher revision")
        .text();
    let mut commands = refusal
        .lines()
        .filter_map(|line| line.trim().strip_prefix("$ "));
    let restore = commands.next().unwrap();
    assert!(!restore.contains("--salvage"), "{restore}");
    outage.user.paste(restore, &["--yes"]).assert_exit(0, &[]);
    outage.assert_recovered(&[0], &keys);
}
