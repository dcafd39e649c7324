// SPDX-License-Identifier: Apache-2.0

//! `kubectl etcd-health logs` beside `rg -c -F -f` with the catalogue's literals.

use std::error::Error;
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, Command, ExitCode, Stdio};
use std::time::Instant;

use base::error::ShownError;
use cli::output::Printer;

use super::health::Programs;
use super::times::{Times, seconds};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const MAX_MEMORY_MB: u64 = 50;
const MAX_BUNDLE_MEMORY_MB: u64 = 100;
const MAX_BUNDLE_RATIO: f64 = 1.5;

/// A generated log. Its lines take turns; `$T` is a time, `$N` a number and `$D` a duration.
struct Workload {
    name: &'static str,
    lines: &'static [&'static str],
    is_incident: bool,
}

const WORKLOADS: [Workload; 4] = [
    Workload {
        name: "quiet, JSON",
        is_incident: false,
        lines: &[
            r#"{"level":"info","ts":"2026-01-01T$TZ","caller":"mvcc/index.go:214","msg":"compact tree index","revision":$N}"#,
            r#"{"level":"info","ts":"2026-01-01T$TZ","caller":"mvcc/kvstore_compaction.go:66","msg":"finished scheduled compaction","compact-revision":$N,"took":"$D","hash":$N}"#,
            r#"{"level":"info","ts":"2026-01-01T$TZ","caller":"mvcc/hash.go:137","msg":"storing new hash","hash":$N,"revision":$N,"compact-revision":$N}"#,
        ],
    },
    Workload {
        name: "quiet, text",
        is_incident: false,
        lines: &[
            "2026-01-01 $T I | mvcc: store.index: compact $N",
            "2026-01-01 $T I | mvcc: finished scheduled compaction at $N (took $D)",
            "2026-01-01 $T I | etcdserver/api/etcdhttp: /health OK (status code 200)",
        ],
    },
    Workload {
        name: "incident, JSON",
        is_incident: true,
        lines: &[
            r#"{"level":"warn","ts":"2026-01-01T$TZ","caller":"etcdserver/util.go:170","msg":"apply request took too long","took":"$D","expected-duration":"100ms","prefix":"read-only range ","request":"key:\"/registry/pods/default/web-$N\" ","response":"range_response_count:1 size:$N"}"#,
        ],
    },
    Workload {
        name: "incident, text",
        is_incident: true,
        lines: &[
            r#"2026-01-01 $T W | etcdserver: read-only range request "key:\"/registry/pods/default/web-$N\" " with result "range_response_count:1 size:$N" took too long ($D) to execute"#,
        ],
    },
];

impl Workload {
    /// Writes about `megabytes` and returns the number of lines. One megabyte is generated and then
    /// repeated with a later minute, because this program is not optimized.
    fn write(&self, out: &mut impl std::io::Write, megabytes: u16) -> Result<usize> {
        let (mut block, mut minutes) = (Vec::new(), Vec::new());
        for (n, line) in (0_u64..).zip(self.lines.iter().cycle()) {
            if block.len() >= 1_000_000 {
                break;
            }
            minutes.extend(line.find("$T").map(|at| block.len() + at));
            let varied = n * 2_654_435_761;
            let line = line
                .replace("$T", &format!("00:00:{:02}.{:06}", n / 250, n % 250 * 3989))
                .replace("$N", &(varied % 9_999_991).to_string())
                .replace(
                    "$D",
                    &format!("{}.{}ms", 100 + varied % 899, varied % 999_983),
                );
            writeln!(block, "{line}")?;
        }
        for minute in 0..megabytes {
            let clock = format!("{:02}:{:02}", minute / 60, minute % 60);
            for at in &minutes {
                block[*at..at + clock.len()].copy_from_slice(clock.as_bytes());
            }
            out.write_all(&block)?;
        }
        Ok(minutes.len() * usize::from(megabytes))
    }

    /// A fast wrong answer must not count.
    fn verify(&self, output: &[u8], lines: usize) -> Result<()> {
        let report: serde_json::Value = serde_json::from_slice(output)?;
        let is_right = if self.is_incident {
            report["cause"]["id"] == "slow-apply" && report["cause"]["count"] == lines
        } else {
            report["verdict"] == "sound" && report["window"]["recognized_lines"] == lines
        };
        is_right
            .then_some(())
            .ok_or_else(|| format!("wrong diagnosis of {}: {report}", self.name).into())
    }
}

/// Arguments of `bench logs`.
#[derive(Debug, clap::Args)]
pub struct BenchLogs {
    /// The size of each log; memory is measured at half and at five times this size
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u16).range(2..=280))]
    megabytes: u16,
    /// The unpacked size of the support bundle
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u16).range(4..=4000))]
    bundle_megabytes: u16,
    /// The number of runs, of which the median counts
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..))]
    runs: u16,
    /// The kubectl-etcd_health binary to measure [default: the release build]
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
}

impl BenchLogs {
    /// Fails if a target is missed.
    pub fn run(self, printer: Printer) -> std::result::Result<ExitCode, ShownError> {
        let programs = Programs::built();
        let release = programs
            .is_release()
            .then(|| programs.folder.join("kubectl-etcd_health"));
        let binary = self.binary.clone().or(release).ok_or_else(|| {
            ShownError::failed("there is no release build")
                .with_hint("run `cargo build --release -p kubectl-etcd-health`")
        })?;
        let version = Command::new("rg").arg("-V").output().map_err(|error| {
            ShownError::failed("cannot run ripgrep")
                .caused_by(error)
                .with_hint("run `apt-get install ripgrep`")
        })?;
        printer.data(&String::from_utf8_lossy(&version.stdout));
        match self.measure(&binary, printer) {
            Ok(true) => Ok(ExitCode::SUCCESS),
            Ok(false) => Err(ShownError::failed("a target was missed")),
            Err(error) => Err(ShownError::failed("the measurement failed").caused_by(error)),
        }
    }

    fn measure(&self, binary: &Path, printer: Printer) -> Result<bool> {
        let directory = tempfile::tempdir()?;
        let (log, literals) = (
            directory.path().join("etcd.log"),
            directory.path().join("literals"),
        );
        let texts = etcd_logs::catalogue()?
            .signatures()
            .iter()
            .flat_map(|signature| &signature.texts);
        fs::write(
            &literals,
            Vec::from_iter(texts.map(|text| text.pattern.prefilter_key())).join("\n"),
        )?;

        let mut on_target = true;
        printer.data(&format!(
            "\n| {} MB log | `logs`, s | ripgrep, s | ratio | target |\n|---|---|---|---|---|",
            self.megabytes
        ));
        for workload in &WORKLOADS {
            let mut file = fs::File::create(&log)?;
            let lines = workload.write(&mut file, self.megabytes)?;
            file.sync_all()?;
            let (mut ours, mut theirs) = (Times::default(), Times::default());
            for _ in 0..self.runs {
                workload.verify(&timed(logs(binary).arg(&log), &mut ours)?, lines)?;
                let count = timed(
                    Command::new("rg")
                        .args(["--no-config", "--include-zero", "-c", "-F", "-f"])
                        .args([&literals, &log]),
                    &mut theirs,
                )?;
                if String::from_utf8(count)?.trim().parse::<usize>()?
                    != lines * usize::from(workload.is_incident)
                {
                    return Err(
                        format!("ripgrep counted different lines in {}", workload.name).into(),
                    );
                }
            }
            let ratio = ours.median().div_duration_f64(theirs.median());
            let target = if workload.is_incident { 3.0 } else { 1.0 };
            on_target &= ratio <= target;
            printer.data(&format!(
                "| {} | {} | {} | {ratio:.2} | {target} |",
                workload.name,
                seconds(ours.median()),
                seconds(theirs.median())
            ));
        }

        printer.data("\n| incident log, MB | peak memory, MB | target |\n|---|---|---|");
        for megabytes in [self.megabytes / 2, self.megabytes * 5] {
            let peak = peak_megabytes(binary, &WORKLOADS[2], |pipe| {
                WORKLOADS[2].write(pipe, megabytes)
            })?;
            on_target &= peak < MAX_MEMORY_MB;
            printer.data(&format!("| {megabytes} | {peak} | {MAX_MEMORY_MB} |"));
        }
        fs::remove_file(log)?;
        Ok(self.measure_bundle(binary, directory.path(), &literals, printer)? && on_target)
    }

    /// The bundle has the layout of Rancher's log collector. Three of its four logs are etcd's, which is
    /// a much larger share than in a real bundle.
    fn measure_bundle(
        &self,
        binary: &Path,
        directory: &Path,
        literals: &Path,
        printer: Printer,
    ) -> Result<bool> {
        let [quiet, _, incident, _] = &WORKLOADS;
        let (pods, bundle) = (directory.join("podlogs"), directory.join("bundle.tar.gz"));
        fs::create_dir(&pods)?;
        let mut lines = Vec::new();
        for (pod, workload) in [
            ("etcd-a", incident),
            ("etcd-b", quiet),
            ("etcd-c", quiet),
            ("other", quiet),
        ] {
            let mut file = fs::File::create(pods.join(format!("kube-system-{pod}")))?;
            lines.push(workload.write(&mut file, self.bundle_megabytes / 4)?);
        }
        let mut tar = Command::new("tar");
        if !tar
            .current_dir(directory)
            .arg("-czf")
            .arg(&bundle)
            .arg("podlogs")
            .status()?
            .success()
        {
            return Err("tar cannot create the bundle".into());
        }
        fs::remove_dir_all(pods)?;

        let (mut ours, mut theirs) = (Times::default(), Times::default());
        for _ in 0..self.runs {
            let output = timed(logs(binary).arg(&bundle), &mut ours)?;
            let report: serde_json::Value = serde_json::from_slice(&output)?;
            for (member, workload) in [incident, quiet, quiet].iter().enumerate() {
                workload.verify(
                    &serde_json::to_vec(&report["members"][member])?,
                    lines[member],
                )?;
            }
            let pipeline = r#"tar -xzOf "$0" | rg --no-config -c -F -f "$1""#;
            let count = timed(
                Command::new("sh")
                    .args(["-c", pipeline])
                    .args([&bundle, literals]),
                &mut theirs,
            )?;
            if String::from_utf8(count)?.trim().parse::<usize>()? != lines[0] {
                return Err("ripgrep counted different lines in the bundle".into());
            }
        }
        let peak = peak_megabytes(binary, incident, |pipe| {
            std::io::copy(&mut fs::File::open(&bundle)?, pipe)?;
            Ok(lines[0])
        })?;
        let ratio = ours.median().div_duration_f64(theirs.median());
        printer.data(&format!(
            "\n| bundle, MB | `logs`, s | tar and ripgrep, s | ratio | target | peak memory, MB | target |\n\
             |---|---|---|---|---|---|---|\n\
             | {} | {} | {} | {ratio:.2} | {MAX_BUNDLE_RATIO} | {peak} | {MAX_BUNDLE_MEMORY_MB} |",
            self.bundle_megabytes,
            seconds(ours.median()),
            seconds(theirs.median())
        ));
        Ok(ratio <= MAX_BUNDLE_RATIO && peak < MAX_BUNDLE_MEMORY_MB)
    }
}

fn logs(binary: &Path) -> Command {
    let mut command = Command::new(binary);
    command.args(["logs", "-o", "json"]);
    command
}

fn timed(command: &mut Command, times: &mut Times) -> Result<Vec<u8>> {
    let start = Instant::now();
    let output = command.stderr(Stdio::inherit()).output()?;
    times.add(Some(start.elapsed()));
    Ok(output.stdout)
}

/// Pipes the log in, and reads the peak resident size just before closing the pipe.
fn peak_megabytes(
    binary: &Path,
    workload: &Workload,
    write: impl FnOnce(&mut ChildStdin) -> Result<usize>,
) -> Result<u64> {
    let mut child = logs(binary)
        .arg("-")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    let lines = write(child.stdin.as_mut().ok_or("no pipe")?)?;
    let status = fs::read_to_string(format!("/proc/{}/status", child.id()))?;
    workload.verify(&child.wait_with_output()?.stdout, lines)?;
    let peak = status
        .split_whitespace()
        .skip_while(|word| *word != "VmHWM:")
        .nth(1);
    Ok((peak.ok_or("no VmHWM")?.parse::<u64>()? * 1024).div_ceil(1_000_000))
}
