// SPDX-License-Identifier: Apache-2.0

//! The salvage of a database without meta pages, beside the defragmentation of the sound one.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;

use lab::User;

use super::harness::data::{self, DATABASE};
use super::harness::{Harness, Measure as _, Memory, Outcome, labs};

pub fn run(bench: &mut Harness, sizes: &[u64]) -> Outcome {
    let etcdutl = labs::etcdutl("3.5.16")?;
    // Without an etcd in PATH, only the rebuilding is measured.
    bench.user = User::default().env("PATH", "");

    for &size in sizes {
        let sound = data::filled(bench, size)?;
        let megabytes = data::megabytes_of(&sound.join(DATABASE))?;
        bench.heading(&format!("{megabytes:.0} MB"));
        let [peer, ours] = bench.fastest(2, ["etcdutl defrag", "salvage"], || {
            let directory = tempfile::tempdir_in(&bench.cache)?;
            let copy = directory.path();
            copy_database(&sound, copy, &[])?;
            let peer = bench
                .command(&etcdutl, "defrag --data-dir")
                .arg(copy)
                .timed()?;
            copy_database(&sound, copy, &[0; 8192])?;
            let ours = bench
                .replace("salvage --accept-data-loss")
                .args([copy, &sound.join("member/wal"), &copy.join("salvaged.db")])
                .watched(Memory::Anonymous, &[0])?;
            Ok([peer, ours])
        })?;
        bench.ratio(&ours, &peer, 1.0);
        bench.target("peak memory, MB", ours.megabytes, 300.0);
    }
    Ok(())
}

/// Leaves only the database in the data directory `to`, with `damage` written over its start.
fn copy_database(from: &Path, to: &Path, damage: &[u8]) -> Outcome {
    data::empty(&to.join("member/snap"))?;
    fs::copy(from.join(DATABASE), to.join(DATABASE))?;
    let mut file = File::options().write(true).open(to.join(DATABASE))?;
    file.write_all(damage)?;
    Ok(file.sync_all()?)
}
