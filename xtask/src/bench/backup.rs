// SPDX-License-Identifier: Apache-2.0

//! `snapshot --keep` beside `etcdctl snapshot save`, under writes.

use lab::Node;

use super::harness::{Harness, Latencies, Load, Measure as _, Memory, Outcome, data, labs};

pub fn run(bench: &mut Harness, sizes: &[u64]) -> Outcome {
    let lab = labs::docker(bench, "sid")?;
    bench.user.access = lab.endpoint_flags().join(" ");
    let load = Load {
        urls: Vec::from_iter(lab.members().iter().map(Node::client_url)),
        tls: labs::client_files(&lab),
        clients: 3,
    };
    for &megabytes in sizes {
        data::restore(&lab, &data::filled(bench, megabytes)?)?;
        bench.heading(&format!("{megabytes} MB, etcd {}", lab.etcd_version()));
        let theirs = bench.user.file("theirs.db");
        let save = || labs::save(lab.etcdctl_at(0), &theirs);
        let arguments = format!("snapshot {megabytes} --keep 1");
        let backup = || bench.replace(&arguments).watched(Memory::Resident, &[0]);
        // Each measured run then has a file to compare and to delete, and etcdctl one to replace.
        save()?;
        backup()?;

        let names = ["etcdctl snapshot save", "snapshot --keep"];
        let mut writes = [Latencies::default(), Latencies::default()];
        let [peer, ours] = bench.medians(5, names, || {
            let ((peer, saving), (ours, backing_up)) = (load.during(save)?, load.during(backup)?);
            writes[0].0.extend(saving.0);
            writes[1].0.extend(backing_up.0);
            Ok([peer, ours])
        })?;
        bench.ratio(&ours, &peer, 1.2);
        bench.target("peak memory, MB", ours.megabytes, 50.0);
        for percent in [50, 99] {
            let [peer, ours] = writes.each_ref().map(|it| it.percentile(percent));
            bench.figure(&format!("writes during etcdctl, p{percent}, ms"), peer);
            bench.target(&format!("writes during ours, p{percent}, ms"), ours, peer);
        }
    }
    Ok(())
}
