// SPDX-License-Identifier: Apache-2.0

//! Searches a member's files for a deleted namespace under writes, beside `etcdctl snapshot save`.

use std::time::Duration;

use lab::{Lab, LabSpec, PATIENCE, items_if_any, names_in, require, until};

use super::harness::data::{self, Filler};
use super::harness::{ANY_CODE, Harness, Load, Measure as _, Outcome, ensure, labs, peak_on_nodes};

/// etcd keeps up to 15,000 transactions in memory, so larger ones would exceed the limit of a
/// lab's node.
const BATCH: u64 = 20;
const WRITERS: usize = 8;
const DELETED_OBJECTS: usize = 100;

pub fn run(bench: &mut Harness, megabytes: u64) -> Outcome {
    let lab = labs::start(bench, LabSpec::for_stateful_sets("bench", 1))?;
    lab.kubectl_with(["create", "namespace", "shop"]).ok()?;
    bench.note("filling the cluster");
    fill(&lab, megabytes)?;
    let data_dir = lab.node(0).host_path("/var/lib/etcd");
    let logs = || {
        names_in(data_dir.join("member/wal"))
            .filter(|it| it.ends_with(".wal"))
            .count()
    };
    until("the purge of the log", PATIENCE, || {
        require(logs() <= 5, "it has more files")
    })?;
    let objects = (0..DELETED_OBJECTS).map(|it| {
        format!(r#"{{"apiVersion":"v1","kind":"ConfigMap","metadata":{{"name":"map-{it}"}}}}"#)
    });
    lab.kubectl_with(["create", "-nshop", "-f-"])
        .input(String::from_iter(objects))
        .ok()?;
    lab.kubectl_with(["delete", "namespace", "shop"]).ok()?;

    let undelete = |since| {
        let arguments = format!("undelete ns/shop --ssh n1 --dry-run -o json {since}");
        bench.replace(&arguments).timed_with(ANY_CODE)
    };
    let load = Load {
        urls: vec![lab.endpoints()],
        tls: labs::client_files(&lab),
        clients: 1,
    };
    let alone = load.alone(8)?;
    bench.figure("the history alone, s", undelete("")?.seconds);
    let (searched, memory) = peak_on_nodes(&["\0remains\0"], Duration::from_millis(100), || {
        load.during(|| undelete("--since 24h"))
    });
    let (ours, ours_writes) = searched?;
    let found = items_if_any(&ours.json()?["proved"]).count();
    ensure!(
        found > DELETED_OBJECTS,
        "the search found too little: {}",
        ours.stderr
    );
    let (peer, peer_writes) =
        load.during(|| labs::save(lab.etcdctl_at(0), &bench.user.file("db")))?;

    let size = data::megabytes_of(&data_dir.join(data::DATABASE))?;
    bench.heading(&format!("{size:.0} MB and {} log files", logs()));
    bench.figure("the whole command, s", ours.seconds);
    bench.figure("etcdctl snapshot save, s", peer.seconds);
    bench.ratio(&ours, &peer, 1.0);
    bench.target("peak memory on the node, MB", memory, 200.0);
    bench.delays(&alone, &ours_writes, &peer_writes);
    Ok(())
}

fn fill(lab: &Lab, megabytes: u64) -> Outcome {
    let filler = Filler::connect(&lab.endpoints(), labs::client_files(lab))?;
    // Four objects fill a page.
    let object = |n| {
        (
            format!("/registry/a.io/scans/ns-{}/scan-{n}", n % BATCH),
            vec![b'x'; 780],
        )
    };
    let write = |writer| -> Outcome {
        for batch in (0..megabytes * data::KEYS_PER_MB / BATCH)
            .skip(writer)
            .step_by(WRITERS)
        {
            filler.put(batch * BATCH..(batch + 1) * BATCH, object)?;
        }
        Ok(())
    };
    std::thread::scope(|scope| {
        for writer in Vec::from_iter((0..WRITERS).map(|it| scope.spawn(move || write(it)))) {
            writer.join().map_err(|_| "a writer panicked")??;
        }
        Ok(())
    })
}
