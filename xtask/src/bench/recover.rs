// SPDX-License-Identifier: Apache-2.0

//! The recovery of a lost quorum on Docker, beside `etcdutl snapshot restore` and two joins.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;
use std::time::Instant;

use lab::Run;
use lab::fault::Fault;

use super::by_hand;
use super::harness::{Cost, Harness, Memory, Outcome, data, ensure, labs};

pub fn run(bench: &mut Harness, megabytes: u64) -> Outcome {
    let filled = data::filled(bench, megabytes)?;
    let lab = labs::docker(bench, "3.5.16")?;
    let outage = || -> Outcome {
        data::restore(&lab, &filled)?;
        for node in [1, 2] {
            Fault::named("multiref")?.apply(&lab, lab.node(node))?;
        }
        for node in lab.members() {
            node.stop_etcd()?;
        }
        // Otherwise the recovery would wait for the writes of this set-up.
        Run::new("sync")
            .arg("--file-system")
            .arg(lab.folder())
            .ok()?;
        Ok(())
    };
    outage()?;
    let ours = recover(bench, &lab.docker_flags().join(" "))?;
    outage()?;
    let script = by_hand::recover(&lab)?;
    for (index, name, limit) in [
        (0, "Until writes work", 1.8),
        (1, "Until all have joined", 1.5),
    ] {
        bench.heading(name);
        bench.figure("kubectl etcd-replace recover, s", ours[index].seconds);
        bench.figure("etcdutl and two joins, s", script[index].seconds);
        bench.ratio(&ours[index], &script[index], limit);
    }
    bench.target("peak memory, MB", ours[1].megabytes, 150.0);
    Ok(())
}

/// Runs the plugin, and prints its progress with the time of each line. Returns the costs until
/// writes work and until its end.
pub fn recover(bench: &Harness, access: &str) -> Outcome<[Cost; 2]> {
    let printer = bench.printer;
    printer.note("seconds since the start; the time before `lock` is spent on the plan");
    let mut command = bench.replace(&format!("recover --yes {access}"));
    let (began, mut writable) = (Instant::now(), None);
    let mut child = command
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()?;
    let progress = BufReader::new(child.stderr.take().ok_or("there is no pipe")?);
    let (status, megabytes) = Memory::Resident.peak(child.id(), || {
        for line in progress.lines().map_while(Result::ok) {
            printer.note(&format!("{:6.1}  {line}", began.elapsed().as_secs_f64()));
            if line.ends_with("accepts writes again") {
                writable = Some(Cost::since(began));
            }
        }
        child.wait()
    });
    let (status, done) = (status?, Cost::since(began));
    ensure!(status.success(), "the recovery ended with {status}");
    let writable = writable.ok_or("the recovery reported no write")?;
    Ok([writable, Cost { megabytes, ..done }])
}
