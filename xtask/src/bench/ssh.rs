// SPDX-License-Identifier: Apache-2.0

//! A check of three nodes over ssh beside one etcdctl call over ssh, both with sudo.

use lab::{LabSpec, PATIENCE, until};

use super::harness::{Harness, Measure as _, Outcome, labs};
use super::outage::DEAD_EXTRA_SECONDS;

pub fn run(bench: &mut Harness) -> Outcome {
    let lab = labs::start(bench, LabSpec::named("bench"))?;
    let node = lab.node(0);
    let check = |host: &str, code| {
        let arguments = format!("--fail-on=degraded --ssh ubuntu@{host}");
        bench.health(&arguments).timed_with(&[code])
    };
    let first = node.address.to_string();
    let tls = [
        "/etc/kubernetes/ssl/kube-ca.pem".into(),
        node.certificate("").into(),
        node.certificate("-key").into(),
    ];
    let status = format!(
        "ubuntu@{first} sudo {} endpoint status {}",
        lab.binaries().etcdctl.display(),
        labs::direct(&node.client_url(), &tls)
    );
    let etcdctl = || bench.command("ssh", &status).timed();

    let round = || Ok([check("{address}", 0)?, check(&first, 0)?, etcdctl()?]);
    // The first round fills the caches and does not count.
    round()?;
    let names = [
        "--ssh ubuntu@{address}",
        "--ssh ubuntu@NODE",
        "ssh NODE sudo etcdctl",
    ];
    let [all, one, peer] = bench.medians(15, names, round)?;
    bench.ratio(&all, &peer, 2.0);
    bench.figure("ratio, starting from one node", one.seconds / peer.seconds);

    // A machine that drops packets is the slowest case, because nothing reports that it is gone.
    let drop_all = ["iptables", "-w", "-I", "INPUT", "-j", "DROP"];
    lab.node(2).in_network(drop_all).ok()?;
    bench.figure("as the machine dies, s", check("{address}", 4)?.seconds);
    // Until the API server has closed its connections to that member, some of its requests hang.
    until("the API server to answer promptly", 2 * PATIENCE, || {
        for _ in 0..10 {
            lab.kubectl_with(["get", "nodes,pods", "--request-timeout=1s"])
                .attempt()?;
        }
        Ok(())
    })?;
    let [dead] = bench.medians(5, ["one machine is dead"], || Ok([check("{address}", 4)?]))?;
    bench.target(
        "longer than when healthy, s",
        dead.seconds - all.seconds,
        DEAD_EXTRA_SECONDS,
    );
    Ok(())
}
