// SPDX-License-Identifier: Apache-2.0

//! `preflight` of one systemd member under writes, beside `etcdctl snapshot save` on its node.

use std::time::Duration;

use lab::{Node, SlowLink};

use super::harness::{Harness, Latencies, Load, Measure as _, Outcome, labs, peak_on_nodes};

const SAVE: &str = ". /etc/etcd/etcd.env; etcdctl --cacert $ETCD_TRUSTED_CA_FILE --cert $ETCD_CERT_FILE --key $ETCD_KEY_FILE \
                    --endpoints https://127.0.0.1:2379 snapshot save /var/lib/snapshot.db && rm /var/lib/snapshot.db";

pub fn run(bench: &mut Harness, megabytes: u64) -> Outcome {
    let lab = labs::systemd(bench)?;
    lab.fill(0..megabytes)?;
    let link = SlowLink::for_ssh(lab.nodes())?;
    let load = Load {
        urls: Vec::from_iter(lab.nodes().iter().map(Node::client_url)),
        tls: lab.client_files(),
        clients: 3,
    };
    let preflight = || bench.health("preflight n2 --ssh n2").timed();
    let save = || bench.user.command("ssh").args(["n2", SAVE]).timed();

    let mut writes = ["preflight", "snapshot save", "neither"].map(|it| (it, Latencies::default()));
    let [ours, peer] = bench.medians(3, ["preflight", "etcdctl snapshot save"], || {
        let (ours, checking) = load.during(preflight)?;
        let (peer, saving) = load.during(save)?;
        for ((_, all), more) in writes.iter_mut().zip([checking, saving, load.alone(3)?]) {
            all.0.extend(more.0);
        }
        Ok([ours, peer])
    })?;
    bench.ratio(&ours, &peer, 1.0);
    for (name, all) in writes {
        bench.figure(
            &format!("writes during {name}, median, ms"),
            all.percentile(50),
        );
        bench.figure(
            &format!("writes during {name}, p99, ms"),
            all.percentile(99),
        );
    }

    // Looking for the processes this often takes time, so this run is not timed.
    link.take_traffic();
    let marks = ["CheckStart", "RunTrial", "preflight\0n2"];
    let (result, memory) = peak_on_nodes(&marks, Duration::from_millis(10), preflight);
    result?;
    bench.target("peak memory, MB", memory, 100.0);
    let kilobytes = link.take_traffic().downloaded_bytes as f64 / 1e3;
    bench.target("downloaded, kB", kilobytes, 1000.0);
    Ok(())
}
