// SPDX-License-Identifier: Apache-2.0

//! `kubectl etcd-health logs` beside `rg -c -F -f` with the catalogue's literals.

use std::fs::{self, File};
use std::process::{ChildStdin, Command, Stdio};

use lab::{LabError, Run};

use super::harness::{ANY_CODE, Cost, Harness, Measure as _, Memory, Outcome, ensure};
use super::sample_logs::{WORKLOADS, Workload};

const SEARCH: &str = "--no-config --include-zero -c -F -f literals";
const INCIDENT: &Workload = &WORKLOADS[2];

/// Memory is measured at half and at five times `megabytes`, and the bundle has five times as much.
pub fn run(bench: &mut Harness, megabytes: u64) -> Outcome {
    // Each megabyte is one minute of the same day.
    ensure!(
        (2..=280).contains(&megabytes),
        "the size must be 2 to 280 MB"
    );
    let ripgrep = which::which("rg").map_err(|error| LabError::Missing {
        what: format!("ripgrep ({error})"),
        install: "run `apt-get install ripgrep`".to_owned(),
    })?;
    bench.note(Run::new(&ripgrep).arg("-V").ok()?.trim());

    let mut literals = Vec::new();
    for signature in etcd_logs::catalogue()?.signatures() {
        literals.extend(signature.texts.iter().map(|it| it.pattern.prefilter_key()));
    }
    fs::write(bench.user.file("literals"), literals.join("\n"))?;

    for workload in &WORKLOADS {
        bench.heading(&format!("{}, {megabytes} MB", workload.name));
        let mut file = File::create(bench.user.file("etcd.log"))?;
        let lines = workload.write(&mut file, megabytes)?;
        file.sync_all()?;
        let matches = if workload.is_incident { lines } else { 0 };
        let [ours, peer] = bench.medians(5, ["logs", "ripgrep"], || {
            let ours = bench.health("logs -o json etcd.log").timed_with(ANY_CODE)?;
            workload.verify(&ours.json()?, lines)?;
            let mut search = bench.command(&ripgrep, SEARCH);
            Ok([ours, count(search.arg("etcd.log"), matches)?])
        })?;
        bench.ratio(&ours, &peer, if workload.is_incident { 3.0 } else { 1.0 });
    }
    fs::remove_file(bench.user.file("etcd.log"))?;

    bench.heading("Peak memory for an incident log");
    for size in [megabytes / 2, megabytes * 5] {
        let peak = piped(bench, |pipe| INCIDENT.write(pipe, size))?;
        bench.target(&format!("{size} MB of log, MB"), peak, 50.0);
    }
    bundle(bench, megabytes * 5)
}

/// The bundle has the layout of Rancher's log collector. Three of its four logs are etcd's, which is
/// a much larger share than in a real bundle.
fn bundle(bench: &Harness, megabytes: u64) -> Outcome {
    bench.heading(&format!("A bundle of {megabytes} MB"));
    let (quiet, mut lines) = (&WORKLOADS[0], Vec::new());
    let pods = [
        ("etcd-a", INCIDENT),
        ("etcd-b", quiet),
        ("etcd-c", quiet),
        ("other", quiet),
    ];
    fs::create_dir(bench.user.file("podlogs"))?;
    for (pod, workload) in pods {
        let mut file = File::create(bench.user.file(&format!("podlogs/kube-system-{pod}")))?;
        lines.push(workload.write(&mut file, megabytes / 4)?);
    }
    bench
        .user
        .shell("tar -czf bundle.tar.gz podlogs && rm -r podlogs")
        .timed()?;

    let mut search = bench
        .user
        .shell(&format!("tar -xzOf bundle.tar.gz | rg {SEARCH}"));
    let [ours, peer] = bench.medians(5, ["logs", "tar and ripgrep"], || {
        let ours = bench
            .health("logs -o json bundle.tar.gz")
            .timed_with(ANY_CODE)?;
        let report = ours.json()?;
        for (member, (_, workload)) in pods[..3].iter().enumerate() {
            workload.verify(&report["members"][member], lines[member])?;
        }
        Ok([ours, count(&mut search, lines[0])?])
    })?;
    bench.ratio(&ours, &peer, 1.5);
    let peak = piped(bench, |pipe| {
        std::io::copy(&mut File::open(bench.user.file("bundle.tar.gz"))?, pipe)?;
        Ok(lines[0])
    })?;
    bench.target("peak memory, MB", peak, 100.0);
    Ok(())
}

/// Times a search that must count `matches` lines.
fn count(search: &mut Command, matches: usize) -> Outcome<Cost> {
    // ripgrep exits with 1 if nothing matches.
    let cost = search.timed_with(&[0, 1])?;
    let counted: usize = cost.stdout.trim().parse()?;
    ensure!(
        counted == matches,
        "ripgrep counted {counted} lines instead of {matches}"
    );
    Ok(cost)
}

/// Returns the peak memory for an incident on standard input. `write` returns its number of lines.
fn piped(bench: &Harness, write: impl FnOnce(&mut ChildStdin) -> Outcome<usize>) -> Outcome<f64> {
    let mut command = bench.health("logs -o json -");
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    let (result, peak) = Memory::Resident.peak(child.id(), || -> Outcome {
        let lines = write(child.stdin.as_mut().ok_or("there is no pipe")?)?;
        let report = serde_json::from_slice(&child.wait_with_output()?.stdout)?;
        Ok(INCIDENT.verify(&report, lines)?)
    });
    result.map(|()| peak)
}
