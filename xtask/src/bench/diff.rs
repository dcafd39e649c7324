// SPDX-License-Identifier: Apache-2.0

//! The comparison of two snapshots, beside `etcdutl snapshot status` of both.

use super::harness::{Harness, Measure as _, Memory, Outcome, data, labs, time};

pub fn run(bench: &mut Harness, megabytes: u64) -> Outcome {
    let files = ["a.db", "b.db"];
    let directory = data::cached(bench, &format!("diff-{megabytes}"), |directory| {
        let (etcd, filler) = data::cluster("3.5.30", 1, &[])?;
        filler.fill(0..megabytes, |number| secret(number, 1))?;
        labs::save(etcd.etcdctl(0), &directory.join(files[0]))?;
        // The second snapshot has a thousand changed keys and a thousand new ones.
        filler.fill(megabytes - 1..megabytes + 1, |number| secret(number, 2))?;
        labs::save(etcd.etcdctl(0), &directory.join(files[1])).map(drop)
    })?;
    let files = files.map(|name| directory.join(name));
    let etcdutl = labs::etcdutl("3.5.30")?;
    let status = |file| bench.command(&etcdutl, "snapshot status").arg(file).timed();
    let mut diff = bench.health("diff");
    diff.args(&files);
    let [ours, peer] = bench.medians(5, ["diff", "snapshot status of both"], || {
        let ours = diff.watched(Memory::Resident, &[3])?;
        Ok([ours, time(|| Ok([status(&files[0])?, status(&files[1])?]))?])
    })?;
    bench.ratio(&ours, &peer, 2.0);
    bench.target("peak memory, MB", ours.megabytes, 300.0);
    Ok(())
}

/// Four of them fill a page.
fn secret(number: u64, byte: u8) -> (String, Vec<u8>) {
    let key = format!(
        "/registry/secrets/namespace-{}/secret-{number}",
        number % 50
    );
    (key, vec![byte; 820])
}
