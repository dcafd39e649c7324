// SPDX-License-Identifier: Apache-2.0

//! Returns one namespace from a snapshot, beside `etcdutl snapshot restore` and `kubectl create`.

use lab::LabSpec;

use super::harness::{Harness, Measure as _, Memory, Outcome, data, ensure, labs, time};

/// The ConfigMaps in each namespace.
const OBJECTS: u64 = 5000;
/// Four objects fill a page.
const DATA_BYTES: usize = 700;

pub fn run(bench: &mut Harness, megabytes: u64) -> Outcome {
    ensure!(
        megabytes.is_multiple_of(5),
        "the size must be a multiple of 5 MB"
    );
    let namespaces = megabytes * data::KEYS_PER_MB / OBJECTS;
    let directory = data::cached(bench, &format!("undelete-{megabytes}"), |directory| {
        let (etcd, filler) = data::cluster("3.5.30", 1, &[])?;
        filler.fill(0..megabytes, |number| {
            let namespace = format!("shop-{}", number % namespaces);
            let key = format!("/registry/configmaps/{namespace}/map-{number}");
            (key, config_map(&namespace, number).into())
        })?;
        labs::save(etcd.etcdctl(0), &directory.join("snapshot.db")).map(drop)
    })?;
    let snapshot = directory.join("snapshot.db");
    let etcdutl = labs::etcdutl("3.5.30")?;
    let lab = labs::start(bench, LabSpec::for_stateful_sets("bench", 1))?;
    for namespace in ["shop-0", "peer"] {
        lab.kubectl_with(["create", "namespace", namespace]).ok()?;
    }
    let undelete = |mode| {
        let mut command = bench.replace(&format!("undelete --all -n shop-0 {mode} --from"));
        command.arg(&snapshot).watched(Memory::Resident, &[0, 4])
    };

    let [ours, peer] = bench.medians(3, ["undelete --dry-run", "snapshot restore"], || {
        let restored = tempfile::tempdir_in(&directory)?;
        let mut restore = bench.command(&etcdutl, "snapshot restore --data-dir");
        restore.args([restored.path(), &snapshot]);
        Ok([undelete("--dry-run")?, restore.timed()?])
    })?;
    bench.ratio(&ours, &peer, 1.0);
    bench.target("peak memory, MB", ours.megabytes, 200.0);

    let ours = undelete("--yes")?;
    let listed = lab.kubectl_with(["get", "configmaps", "-nshop-0"]).ok()?;
    let count = listed.matches("map-").count() as u64;
    ensure!(
        count == OBJECTS,
        "{count} of {OBJECTS} objects have returned"
    );
    let create = lab
        .kubectl_with(["create", "--validate=false", "-f-"])
        .input(String::from_iter(
            (0..OBJECTS).map(|it| config_map("peer", it)),
        ))
        .within(labs::LARGE_PATIENCE);
    let peer = time(|| Ok(create.ok()?))?;
    bench.target("undelete, s", ours.seconds, 120.0);
    bench.figure("kubectl create, s", peer.seconds);
    bench.figure("ratio", ours.seconds / peer.seconds);
    Ok(())
}

fn config_map(namespace: &str, number: u64) -> String {
    let metadata = format!(r#"{{"name":"map-{number}","namespace":"{namespace}"}}"#);
    let text = "x".repeat(DATA_BYTES);
    format!(
        r#"{{"apiVersion":"v1","kind":"ConfigMap","metadata":{metadata},"data":{{"a":"{text}"}}}}"#
    )
}
