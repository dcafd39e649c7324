// SPDX-License-Identifier: Apache-2.0

//! The check of a database file beside `etcdutl snapshot status`, which computes the same hash.

use super::harness::{ANY_CODE, Harness, Measure as _, Memory, Outcome, data, ensure, labs};

const MB_PER_MIB: f64 = 1.048_576;

pub fn run(bench: &mut Harness, sizes: &[u64]) -> Outcome {
    let etcdutl = labs::etcdutl("3.5.1")?;

    for &size in sizes {
        let db = data::filled(bench, size)?.join(data::DATABASE);
        let megabytes = data::megabytes_of(&db)?;
        bench.heading(&format!("{megabytes:.0} MB"));
        // The first run fills the page cache.
        let [ours, peer] = bench.fastest(4, ["db", "etcdutl snapshot status"], || {
            let mut check = bench.health("db --output=json");
            let ours = check.arg(&db).watched(Memory::Anonymous, ANY_CODE)?;
            let mut status = bench.command(&etcdutl, "snapshot status -w json");
            let peer = status.arg(&db).watched(Memory::Anonymous, &[0])?;
            let our_hash = &ours.json()?["database"]["state"]["snapshot_status_hash"];
            let hash = &peer.json()?["hash"];
            let is_same = hash.is_u64() && our_hash == hash;
            ensure!(is_same, "the hashes differ: {our_hash} and {hash}");
            Ok([ours, peer])
        })?;
        bench.ratio(&ours, &peer, 1.0 / 3.0);
        bench.target("peak memory, MiB", ours.megabytes / MB_PER_MIB, 100.0);
        bench.figure("peak memory of etcdutl, MiB", peer.megabytes / MB_PER_MIB);
    }
    Ok(())
}
