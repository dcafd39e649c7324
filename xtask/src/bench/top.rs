// SPDX-License-Identifier: Apache-2.0

//! `top` on a member under writes and on a snapshot file, with all of the keys and with a tenth.

use super::harness::{Harness, Load, Measure as _, Memory, Outcome, data, ensure, labs};

const SAMPLE_SECONDS: f64 = 5.0;
/// Ten times the keys may cost this much more, which allows for noise and for the processor's caches.
const LINEAR: f64 = 15.0;

pub fn run(bench: &mut Harness, megabytes: u64) -> Outcome {
    ensure!(
        (10..=4000).contains(&megabytes),
        "the size must be 10 to 4000 MB"
    );
    let etcdutl = labs::etcdutl("3.5.1")?;
    let (mut cluster, filler) = data::cluster("sid", 3, &[])?;
    let (urls, tls) = (cluster.endpoints(), cluster.client_files());
    let (snapshot, access) = (bench.user.file("db"), labs::direct(&urls.join(","), &tls));
    let top = |argument: &str| {
        let mut command = bench.health(&format!("top {argument} {access}"));
        // It exits with 3 if the keys have accumulated.
        command.watched(Memory::Resident, &[0, 3])
    };

    bench.heading("A tenth of the keys");
    filler.fill(0..megabytes / 10, custom_resource)?;
    cluster.wait_healthy()?;
    labs::save(cluster.etcdctl(1), &snapshot)?;
    let [small_scan] = bench.medians(1, ["a member, without sampling"], || {
        Ok([top("--sample=0")?])
    })?;
    let [small_file] = bench.fastest(3, ["a file"], || Ok([top("db")?]))?;

    bench.heading(&format!("{} keys", megabytes * data::KEYS_PER_MB));
    filler.fill(megabytes / 10..megabytes, custom_resource)?;
    cluster.wait_healthy()?;
    // Only the filling may skip the syncs, which are a part of every real write.
    cluster.flags.push("--unsafe-no-fsync=false".to_owned());
    for index in 0..3 {
        cluster.kill(index);
    }
    for index in 0..3 {
        cluster.join(index)?;
    }
    cluster.wait_healthy()?;
    let [scan] = bench.medians(1, ["a member, without sampling"], || {
        Ok([top("--sample=0")?])
    })?;
    bench.target(
        "ratio to a tenth",
        scan.seconds / small_scan.seconds,
        LINEAR,
    );

    let load = Load {
        urls,
        tls,
        clients: 1,
    };
    let alone = load.alone(8)?;
    let (ours, ours_writes) = load.during(|| top(&format!("--sample={SAMPLE_SECONDS}s")))?;
    let (mut peer, peer_writes) = load.during(|| labs::save(cluster.etcdctl(1), &snapshot))?;
    peer.seconds += SAMPLE_SECONDS;
    bench.figure("a member under writes, s", ours.seconds);
    bench.figure("etcdctl snapshot save and the sampling, s", peer.seconds);
    // `top` pauses for four fifths of its time.
    bench.ratio(&ours, &peer, 5.0);
    bench.target("peak memory, MB", ours.megabytes, 200.0);
    bench.delays(&alone, &ours_writes, &peer_writes);
    drop(cluster);

    bench.heading(&format!(
        "A file of {:.0} MB",
        data::megabytes_of(&snapshot)?
    ));
    let status = || bench.command(&etcdutl, "snapshot status db").timed();
    let round = || Ok([top("db")?, status()?]);
    let [file, peer] = bench.fastest(3, ["top", "etcdutl snapshot status"], round)?;
    bench.ratio(&file, &peer, 1.2);
    bench.target(
        "ratio to a tenth",
        file.seconds / small_file.seconds,
        LINEAR,
    );
    bench.figure("peak memory, MB", file.megabytes);
    Ok(())
}

/// Four of them fill a page.
fn custom_resource(number: u64) -> (String, Vec<u8>) {
    let key = format!("/registry/a.io/scans/ns-{}/scan-{number}", number % 50);
    let value = format!(
        r#"{{"apiVersion":"a.io/v1","metadata":{{"managedFields":[{{"manager":"bench"}}]}},"spec":"{}"}}"#,
        "x".repeat(700)
    );
    (key, value.into())
}
