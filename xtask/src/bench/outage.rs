// SPDX-License-Identifier: Apache-2.0

//! Checks and repairs of three systemd members during an outage, beside those of simpler cases.

use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use lab::ServiceLab;

use super::harness::{ANY_CODE, Cost, Harness, Measure as _, Outcome, ensure, labs};

/// What a dead machine may add to a check: 1.25 times the default dial timeout.
pub const DEAD_EXTRA_SECONDS: f64 = 2.5;
/// etcd adds no member until the connections to all others have lasted five seconds.
const SETTLE_TIME: Duration = Duration::from_secs(5);
/// A report has this field if the check saw a sign of slowness, and measured it for seconds.
const MEASUREMENT: &str = "\"measurement\":";

pub fn run(bench: &mut Harness) -> Outcome {
    let lab = labs::systemd(bench)?;
    let nodes = [0, 1, 2].map(|it| format!("--ssh=root@{}", lab.node(it).address));
    let endpoint = labs::direct(&lab.node(0).client_url(), &lab.client_files());
    let [mut one, mut all, mut direct] = [&nodes[0], &nodes.join(" "), &endpoint]
        .map(|access| bench.health(&format!("-ojson {access}")));

    let healthy_one = healthy(bench, "ssh, one named", &mut one)?;
    let healthy_all = healthy(bench, "ssh, all named", &mut all)?;
    let healthy_direct = healthy(bench, "direct", &mut direct)?;
    for node in [1, 2] {
        lab.shell(node, "systemctl stop etcd")?;
    }
    labs::wait_for_no_leader(|| lab.etcdctl(0))?;
    let stopped = check(bench, "direct, two stopped", &mut direct, &["quorum-lost"])?;
    bench.ratio(&stopped, &healthy_direct, 2.0);
    for node in [1, 2] {
        lab.shell(node, "systemctl start --no-block etcd")?;
    }
    lab.wait_healthy()?;

    repairs(bench, &lab, &nodes)?;

    firewall(&lab, "-I")?;
    for (name, command, healthy) in [
        ("ssh, one named, one dead", &mut one, healthy_one),
        ("ssh, all named, one dead", &mut all, healthy_all),
    ] {
        let dead = check(bench, name, command, &["degraded"])?;
        bench.ratio(&dead, &healthy, 1.0 + DEAD_EXTRA_SECONDS / healthy.seconds);
    }
    Ok(())
}

/// The cluster is healthy before and afterwards.
fn repairs(bench: &Harness, lab: &ServiceLab, access: &[String]) -> Outcome {
    let replace = |words| bench.replace(words).arg("--yes").args(access).timed();
    let names = [
        "node, one corrupt",
        "repair, frozen and corrupt",
        "remove, one dead",
    ];
    let [node, repair, remove] = bench.medians(3, names, || {
        lab.corrupt(1)?;
        sleep(SETTLE_TIME);
        let node = replace("node n2")?;

        lab.corrupt(1)?;
        lab.shell(2, "systemctl kill -s STOP etcd")?;
        labs::wait_for_no_leader(|| lab.etcdctl(0))?;
        let repair = replace("repair")?;

        firewall(lab, "-I")?;
        sleep(SETTLE_TIME);
        let remove = replace("remove n3 --destroyed n3")?;
        lab.shell(2, "systemctl kill -s KILL etcd; systemctl stop etcd")?;
        firewall(lab, "-D")?;
        replace("node n3")?;
        lab.wait_healthy()?;
        Ok([node, repair, remove])
    })?;
    for (name, cost) in [("repair / node", repair), ("remove / node", remove)] {
        bench.target(name, cost.seconds / node.seconds, 2.5);
    }
    Ok(())
}

/// Measures a check with JSON output, which must give one of `verdicts`.
pub fn check(
    bench: &Harness,
    name: &str,
    command: &mut Command,
    verdicts: &[&str],
) -> Outcome<Cost> {
    let [median] = bench.medians(5, [name], || {
        let cost = command.timed_with(ANY_CODE)?;
        let verdict = &cost.json()?["verdict"];
        let is_expected = verdicts.iter().any(|it| verdict == it);
        ensure!(
            is_expected,
            "\"{name}\" has the verdict {verdict}: {}",
            cost.stderr
        );
        if cost.stdout.contains(MEASUREMENT) {
            bench
                .printer
                .warning("a check saw a sign of slowness, and measured it for seconds");
        }
        Ok([cost])
    })?;
    Ok(median)
}

/// Like [`check`], for a healthy cluster.
pub fn healthy(bench: &Harness, name: &str, command: &mut Command) -> Outcome<Cost> {
    wait_for_calm(bench, command)?;
    // A busy machine can cause a warning.
    check(
        bench,
        &format!("{name}, healthy"),
        command,
        &["healthy", "warning"],
    )
}

/// The start of a lab leaves slow requests in the logs, which make a check measure for a few seconds.
pub fn wait_for_calm(bench: &Harness, check: &mut Command) -> Outcome {
    for _ in 0..5 {
        if !check.timed_with(ANY_CODE)?.stdout.contains(MEASUREMENT) {
            return Ok(());
        }
    }
    bench
        .printer
        .warning("the cluster still shows signs of slowness, so the next times are too high");
    Ok(())
}

/// Inserts (`-I`) or deletes (`-D`) the rules with which the third node drops all packets.
fn firewall(lab: &ServiceLab, action: &str) -> Outcome {
    for chain in ["INPUT", "OUTPUT"] {
        let rule = ["iptables", "-w", action, chain, "-j", "DROP"];
        lab.node(2).in_network(rule).ok()?;
    }
    Ok(())
}
