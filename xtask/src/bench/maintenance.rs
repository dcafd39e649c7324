// SPDX-License-Identifier: Apache-2.0

//! `defrag` beside etcdctl's command, on the same data.

use std::time::{Duration, Instant};

use jiff::Timestamp;
use lab::{Lab, User, Writers};
use serde_json::Value;

use super::harness::{Cost, Harness, Measure as _, Outcome, data, ensure, labs, time};

/// A time in which no member acknowledged a write: its end, and its length in seconds.
type Gap = (Timestamp, f64);

pub fn run(bench: &mut Harness, megabytes: u64) -> Outcome {
    ensure!(
        megabytes >= 100,
        "below 100 MB, defrag finds nothing to reclaim"
    );
    let filled = data::filled(bench, megabytes)?;
    let lab = labs::docker(bench, "sid")?;
    bench.user.access = lab.endpoint_flags().join(" ");
    bench.heading(&format!("{megabytes} MB, etcd {}", lab.etcd_version()));

    data::restore(&lab, &filled)?;
    free_most(&lab)?;
    let mut defrag = bench.replace("defrag --yes");
    let (mut ours, our_gaps) = while_writing(&lab, || defrag.timed())?;
    let (began, saved) = snapshot_step(&bench.user).ok_or("defrag found nothing to do")?;
    ours.seconds -= saved.duration_since(began).as_secs_f64();
    data::restore(&lab, &filled)?;
    free_most(&lab)?;
    let defrag = labs::patient(lab.etcdctl_at(0)).args(["defrag", "--cluster"]);
    let (peer, their_gaps) = while_writing(&lab, || time(|| Ok(defrag.ok()?)))?;
    bench.figure("defrag without its snapshot, s", ours.seconds);
    bench.figure("etcdctl defrag --cluster, s", peer.seconds);
    bench.ratio(&ours, &peer, 1.3);

    // The snapshot is written to the members' own disk here, which a workstation's is not.
    let (saving, after) = our_gaps.split_at(our_gaps.partition_point(|(end, _)| *end <= saved));
    let longest = |gaps: &[Gap]| gaps.iter().map(|gap| gap.1).fold(0.0, f64::max);
    bench.target("longest gap between writes, s", longest(after), 1.0);
    bench.figure("the same during its snapshot, s", longest(saving));
    bench.figure("the same with etcdctl, s", longest(&their_gaps));
    Ok(())
}

/// Frees 70% of the database, whose keys are spread over 50 namespaces.
fn free_most(lab: &Lab) -> Outcome {
    let etcdctl = |node| labs::patient(lab.etcdctl_at(node));
    for namespace in 0..35 {
        let prefix = format!("/registry/pods/ns-{namespace}/");
        etcdctl(0).args(["del", "--prefix", &prefix]).ok()?;
    }
    let written: Value = etcdctl(0).args(["put", "x", "x", "-wjson"]).ok()?.parse()?;
    let revision = written["header"]["revision"].to_string();
    // A member responds when it has finished the compaction, even if it rejects the repeat.
    for node in 0..lab.members().len() {
        etcdctl(node)
            .args(["compact", "--physical", &revision])
            .done()?;
    }
    etcdctl(0).args(["put", "x", "x"]).ok()?;
    Ok(())
}

/// Runs `work`, and also returns the gaps between writes meanwhile. Each member has its own client,
/// so that the one which is paused does not hide the others.
fn while_writing(
    lab: &Lab,
    work: impl FnOnce() -> Outcome<Cost> + Send,
) -> Outcome<(Cost, Vec<Gap>)> {
    let (tls, pause) = (labs::client_files(lab), Duration::from_millis(50));
    let mut writers = Vec::new();
    for node in lab.members() {
        writers.push(Writers::start(&[node.client_url()], &tls, 1, pause)?);
    }
    std::thread::scope(|scope| {
        let worker = scope.spawn(work);
        let (mut count, mut last, mut gaps) = (0, Instant::now(), Vec::new());
        while !worker.is_finished() {
            std::thread::sleep(Duration::from_millis(10));
            gaps.push((Timestamp::now(), last.elapsed().as_secs_f64()));
            let now = writers.iter().map(Writers::acknowledged).sum();
            if now > count {
                (count, last) = (now, Instant::now());
            }
        }
        Ok((worker.join().map_err(|_| "the work panicked")??, gaps))
    })
}

/// When the snapshot step began and ended, according to the only journal.
fn snapshot_step(user: &User) -> Option<(Timestamp, Timestamp)> {
    let mut times = Vec::new();
    for line in user.journal().lines() {
        let entry: Value = line.parse().ok()?;
        if entry["step"] == "snapshot" {
            times.push(entry["at"].as_str()?.parse().ok()?);
        }
    }
    Some((*times.first()?, *times.get(1)?))
}
