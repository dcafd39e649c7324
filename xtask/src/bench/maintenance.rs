// SPDX-License-Identifier: Apache-2.0

use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use base::error::ShownError;
use cli::output::Printer;
use jiff::Timestamp;
use lab::{Lab, Writers};
use serde_json::Value;

use super::filler;
use super::health::{Programs, met, with_lab};
use super::memory::peak_megabytes;
use super::replace::{fresh, load};

const MAX_SNAPSHOT_RATIO: f64 = 1.1;
const MAX_MEMORY_MB: u64 = 100;
const MAX_DEFRAG_RATIO: f64 = 1.3;
const MAX_GAP_SECONDS: f64 = 1.0;
const PATIENCE: Duration = Duration::from_secs(600);

/// Arguments of `bench maintenance`.
#[derive(Debug, clap::Args)]
pub struct BenchMaintenance {
    /// Size of the database; below 100, defrag finds nothing worth reclaiming
    #[arg(long, default_value = "1000", value_name = "MB", value_parser = clap::value_parser!(u64).range(100..))]
    megabytes: u64,
}

impl BenchMaintenance {
    /// Saves and defragments the same data with the plugin and with etcdctl.
    pub fn run(self, printer: Printer) -> Result<ExitCode, ShownError> {
        let programs = Programs::built();
        programs.announce(printer);
        let plugin = programs.plugin("replace")?;
        let is_met = with_lab("sid", |lab| self.measure(lab, &plugin, printer));
        Ok(programs.exit_code(is_met?))
    }

    fn measure(&self, lab: Lab, plugin: &Path, printer: Printer) -> Result<bool, ShownError> {
        let filled = filler::filled(filler::DIRECTORY, self.megabytes, printer)?;
        let home = lab.folder().join("bench-home");
        fresh(&home)?;
        let ours = |words: &[&str]| {
            let mut command = lab::user_command(plugin, &home);
            peak_megabytes(
                command
                    .current_dir(&home)
                    .args(words)
                    .args(lab.endpoint_flags()),
            )
            .map_err(|error| ShownError::failed(format!("`{}` failed", words[0])).caused_by(error))
        };
        let theirs = |words: &[&str]| {
            let run = lab.etcdctl_on([lab.node(0)]).dir(&home).within(PATIENCE);
            Ok::<_, ShownError>(run.arg("--command-timeout=10m").args(words).ok()?)
        };
        let free_most = || {
            // The filler spreads its keys over 50 namespaces.
            for namespace in 0..35 {
                theirs(&[
                    "del",
                    &format!("/registry/pods/ns-{namespace}/"),
                    "--prefix",
                ])?;
            }
            let read = theirs(&["put", "x", "x", "-wjson"])?;
            let read: Value = serde_json::from_str(&read).unwrap_or_default();
            // A member responds when it has finished the compaction, even if it rejects the repeat.
            for node in lab.members() {
                let compact = [
                    "compact",
                    "--physical",
                    &read["header"]["revision"].to_string(),
                ];
                let run = lab.etcdctl_on([node]).within(PATIENCE);
                run.arg("--command-timeout=10m").args(compact).done()?;
            }
            theirs(&["put", "x", "x"])
        };

        load(&lab, &filled)?;
        let (plain, _) = timed(|| theirs(&["snapshot", "save", "theirs.db"]))?;
        let (verified, memory) = timed(|| ours(&["snapshot", "ours.db"]))?;
        fresh(&home)?;
        free_most()?;
        let (with_snapshot, our_gaps) = while_writing(&lab, || ours(&["defrag", "--yes"]))?;
        let (began, saved) =
            snapshot_step(&home).ok_or_else(|| ShownError::failed("defrag found nothing to do"))?;
        let stepwise = with_snapshot - saved.duration_since(began).as_secs_f64();
        // The snapshot is written to the members' own disk here, which a workstation's is not.
        let our_gap = longest(our_gaps.iter().filter(|(end, _)| *end > saved));
        let snapshot_gap = longest(our_gaps.iter().filter(|(end, _)| *end <= saved));
        load(&lab, &filled)?;
        free_most()?;
        let (at_once, their_gaps) = while_writing(&lab, || theirs(&["defrag", "--cluster"]))?;
        let their_gap = longest(their_gaps.iter());

        let (snapshot, defrag) = (verified / plain, stepwise / at_once);
        let results = [
            (
                format!(
                    "snapshot {verified:.1} s, etcdctl {plain:.1} s: ratio {snapshot:.2}, target at most {MAX_SNAPSHOT_RATIO}"
                ),
                snapshot <= MAX_SNAPSHOT_RATIO,
            ),
            (
                format!("its peak memory {memory} MB, target under {MAX_MEMORY_MB}"),
                memory < MAX_MEMORY_MB,
            ),
            (
                format!(
                    "defrag without its snapshot {stepwise:.1} s, etcdctl {at_once:.1} s: ratio {defrag:.2}, target at most {MAX_DEFRAG_RATIO}"
                ),
                defrag <= MAX_DEFRAG_RATIO,
            ),
            (
                format!(
                    "longest gap between writes {our_gap:.2} s ({snapshot_gap:.2} s during the snapshot), with etcdctl {their_gap:.2} s, target under {MAX_GAP_SECONDS} s"
                ),
                our_gap < MAX_GAP_SECONDS,
            ),
        ];
        printer.data(&format!(
            "{} MB, etcd {}",
            self.megabytes,
            lab.etcd_version()
        ));
        for (line, is_met) in &results {
            printer.data(&format!("{line}: {}", met(*is_met)));
        }
        Ok(results.iter().all(|(_, is_met)| *is_met))
    }
}

fn timed<T>(work: impl FnOnce() -> Result<T, ShownError>) -> Result<(f64, T), ShownError> {
    let began = Instant::now();
    let result = work()?;
    Ok((began.elapsed().as_secs_f64(), result))
}

/// A time in which no member acknowledged a write: its end and its length.
type Gap = (Timestamp, Duration);

fn longest<'a>(gaps: impl Iterator<Item = &'a Gap>) -> f64 {
    let lengths = gaps.map(|(_, length)| *length);
    lengths.max().unwrap_or_default().as_secs_f64()
}

/// The duration of `work`, and the gaps between writes meanwhile. Each member
/// has its own client, so that the one which is paused does not hide the others.
fn while_writing<T: Send>(
    lab: &Lab,
    work: impl FnOnce() -> Result<T, ShownError> + Send,
) -> Result<(f64, Vec<Gap>), ShownError> {
    let tls = [lab.ca(), lab.client_cert(), lab.client_key()];
    let start =
        |node: &lab::Node| Writers::start(&[node.client_url()], &tls, 1, Duration::from_millis(50));
    let writers: Vec<_> = lab.members().iter().map(start).collect::<Result<_, _>>()?;
    std::thread::scope(|scope| {
        let worker = scope.spawn(|| timed(work));
        let (mut count, mut last, mut gaps) = (0, Instant::now(), Vec::new());
        while !worker.is_finished() {
            std::thread::sleep(Duration::from_millis(10));
            gaps.push((Timestamp::now(), last.elapsed()));
            let now = writers.iter().map(Writers::acknowledged).sum();
            if now > count {
                (count, last) = (now, Instant::now());
            }
        }
        let (seconds, _) = worker
            .join()
            .map_err(|_| ShownError::failed("the command was aborted"))??;
        Ok((seconds, gaps))
    })
}

/// When the snapshot step began and ended, according to the only journal.
fn snapshot_step(home: &Path) -> Option<(Timestamp, Timestamp)> {
    let mut runs = std::fs::read_dir(home.join(".local/state/kubectl-etcd/replace")).ok()?;
    let journal =
        runs.find_map(|run| std::fs::read_to_string(run.ok()?.path().join("journal.jsonl")).ok())?;
    let mut times = journal.lines().filter_map(|line| {
        let entry = serde_json::from_str::<Value>(line)
            .ok()
            .filter(|entry| entry["step"] == "snapshot")?;
        entry["at"].as_str()?.parse::<Timestamp>().ok()
    });
    times.next().zip(times.next())
}
