// SPDX-License-Identifier: Apache-2.0

//! Salvages of a sound database whose log is gone.

use std::fs;
use std::process::Command;

use crate::db::etcd::{Etcd, db_of};
use crate::salvage::command::{salvage, served, start_restored};

const RELEASE: &str = "3.5.16";

#[test]
fn a_newer_backup_is_offered_before_the_loss() {
    let directory = tempfile::tempdir().unwrap();
    let [data, old, backup, result] =
        ["data", "old.db", "backup.db", "result.db"].map(|name| directory.path().join(name));
    let etcd = Etcd::start(RELEASE, &data, &[]);
    etcd.put("/early", b"value");
    etcd.stop();
    fs::copy(db_of(&data), &old).unwrap();
    let etcd = Etcd::start(RELEASE, &data, &[]);
    etcd.put("/late", b"value");
    etcd.save_snapshot(&backup);
    let expected = served(&etcd);
    etcd.stop();
    assert!(
        Command::new("gzip")
            .arg(&backup)
            .status()
            .unwrap()
            .success()
    );
    let backup = backup.with_extension("db.gz");

    let refused = salvage(None, &[old, backup.clone()], &result, &[]);
    let offer = format!("salvage {} {}", backup.display(), result.display());
    refused.assert_stderr(&offer);
    assert!(refused.stderr.find(&offer) < refused.stderr.find("--accept-data-loss"));
    refused.assert_stdout("backup.db.gz holds revision 3");
    salvage(None, &[backup], &result, &[]).assert_exit(0, &[]);
    assert_eq!(served(&start_restored(RELEASE, &result)), expected);
}
