// SPDX-License-Identifier: Apache-2.0

//! A direct health check beside etcdctl's calls, and the start-up and size of each program.

use std::path::Path;
use std::process::Command;

use lab::fault::Fault;

use super::harness::data::megabytes_of;
use super::harness::{
    ANY_CODE, Cost, HEALTH, Harness, INSPECT, Measure as _, Outcome, REPLACE, labs,
};

/// Both tools get etcdctl's default.
const DIAL_SECONDS: f64 = 2.0;

/// The plugin, and the calls that together answer the same.
const CASES: [&str; 6] = [
    "kubectl etcd-health -o json",
    "etcdctl endpoint status --cluster",
    "etcdctl endpoint health --cluster",
    "etcdctl endpoint hashkv --cluster",
    "etcdctl member list",
    "etcdctl alarm list",
];

pub fn run(bench: &mut Harness) -> Outcome {
    let lab = labs::docker(bench, "3.4.23")?;
    let etcdctl = lab.binaries().etcdctl.clone();
    bench.user.access = format!(
        "{} --dial-timeout={DIAL_SECONDS}s",
        lab.endpoint_flags().join(" ")
    );
    let round = || {
        let mut costs: [Cost; 6] = Default::default();
        for (cost, case) in costs.iter_mut().zip(CASES) {
            let mut command = match case.strip_prefix("etcdctl ") {
                Some(call) => bench.command(&etcdctl, call),
                None => bench.health("-o json"),
            };
            *cost = command.timed_with(ANY_CODE)?;
        }
        Ok(costs)
    };

    bench.heading(&format!("All members are up, etcd {}", lab.etcd_version()));
    // The first round fills the page cache and does not count.
    round()?;
    let [ours, calls @ ..] = bench.medians(10, CASES, round)?;
    let calls = calls.map(|call| call.seconds);
    let slowest = calls.into_iter().fold(0.0, f64::max);
    bench.figure("ratio to endpoint status", ours.seconds / calls[0]);
    bench.figure(
        "ratio to all five calls",
        ours.seconds / calls.iter().sum::<f64>(),
    );
    bench.target("ratio to the slowest call", ours.seconds / slowest, 1.0);

    bench.heading("One member drops packets");
    lab.break_(Fault::named("node-drop")?, 2)?;
    round()?;
    let [ours, status, ..] = bench.medians(3, CASES, round)?;
    bench.figure("ratio to endpoint status", ours.seconds / status.seconds);
    bench.target(
        "ratio to the dial timeout",
        ours.seconds / DIAL_SECONDS,
        1.2,
    );

    lab.down()?;
    start_up(bench, &etcdctl)
}

fn start_up(bench: &Harness, etcdctl: &Path) -> Outcome {
    bench.heading("Start-up (--help) and size");
    let help = |program: &Path| Command::new(program).arg("--help").timed();
    let own = |name| help(&bench.programs.join(name));
    let round = || Ok([own(HEALTH)?, own(REPLACE)?, own(INSPECT)?, help(etcdctl)?]);
    round()?;
    let [ours @ .., peer] = bench.medians(50, [HEALTH, REPLACE, INSPECT, "etcdctl"], round)?;
    let limits = [(HEALTH, 26.0), (REPLACE, 26.0), (INSPECT, 4.5)];
    for (cost, (name, limit)) in ours.iter().zip(limits) {
        bench.target(
            &format!("{name}, ratio to etcdctl"),
            cost.seconds / peer.seconds,
            0.25,
        );
        bench.target(
            &format!("{name}, MB"),
            megabytes_of(&bench.programs.join(name))?,
            limit,
        );
    }
    bench.figure("etcdctl, MB", megabytes_of(etcdctl)?);
    Ok(())
}
