// SPDX-License-Identifier: Apache-2.0

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use base::error::ShownError;
use clap::ValueEnum;
use cli::output::Printer;

use super::build::build;
use super::corpus::{copy, keep};
use super::stats::Stats;

/// One input may take this long; a real file of this size takes milliseconds.
const TOO_LONG_S: u32 = 10;
/// Memory one target may take: the table of keys is the largest part of it.
const TOO_MUCH_MB: u32 = 400;
/// Larger inputs only take longer: the fixtures have 36 KiB.
const MOST_BYTES: u32 = 65_536;

/// Arguments of `fuzz db`.
#[derive(Debug, clap::Args)]
pub struct FuzzDb {
    /// Total duration, divided among the targets
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// Run only this target
    #[arg(long, value_enum)]
    target: Option<Target>,
    /// Save small inputs that reached new code in fuzz/corpus
    #[arg(long)]
    keep: bool,
}

/// What is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Target {
    /// The pages of a database
    Db,
    /// A snapshot with its sha256
    Snapshot,
    /// A segment of the write-ahead log
    Wal,
    /// A raft snapshot
    Raftsnap,
    /// A complete data directory
    Datadir,
    /// A salvage of a data directory
    Salvage,
}

impl Target {
    fn name(self) -> String {
        self.to_possible_value()
            .map_or_else(String::new, |value| value.get_name().to_owned())
    }
}

impl FuzzDb {
    /// Runs the targets one after the other; fails on a panic, a hang or a hunger of any.
    pub fn run(self, printer: Printer) -> Result<ExitCode, ShownError> {
        let failed = |text: String| ShownError::failed("the fuzzer did not run").caused_by(text);
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let programs = build(&root).map_err(failed)?;
        let targets = match &self.target {
            Some(target) => std::slice::from_ref(target),
            None => Target::value_variants(),
        };
        let seconds = (self.seconds / targets.len() as u64).max(1);
        printer.data("target     seconds   executions   edges   corpus   peak MB");
        let mut is_good = true;
        for target in targets {
            let name = target.name();
            let run = Run::prepare(&root, &programs, &name).map_err(|e| failed(e.to_string()))?;
            let (stats, ended_well) = run.fuzz(seconds).map_err(|e| failed(e.to_string()))?;
            is_good &= ended_well;
            printer.data(&format!(
                "{name:<10} {seconds:>7} {:>12} {:>7} {:>8} {:>9}{}",
                stats.executions,
                stats.edges,
                stats.corpus,
                stats.peak_mb,
                if ended_well { "" } else { "   FAILED" }
            ));
            if !ended_well {
                printer.warning(&format!(
                    "see {} and {}",
                    run.log.display(),
                    run.findings.display()
                ));
            }
            if self.keep {
                let kept = run.keep().map_err(|error| failed(error.to_string()))?;
                printer.note(&format!("saved {kept} inputs in {}", run.seeds.display()));
            }
        }
        Ok(ExitCode::from(u8::from(!is_good)))
    }
}

fn memory_dir() -> Option<PathBuf> {
    Some(PathBuf::from("/dev/shm")).filter(|dir| dir.is_dir())
}

/// One target and its folders.
struct Run {
    program: PathBuf,
    /// What is in the repository.
    seeds: PathBuf,
    /// What was found here, in this run and those before.
    corpus: PathBuf,
    findings: PathBuf,
    log: PathBuf,
    scratch: PathBuf,
}

impl Run {
    fn prepare(root: &Path, programs: &Path, name: &str) -> std::io::Result<Self> {
        let own = root.join("target/fuzz").join(name);
        let run = Self {
            program: programs.join(name),
            seeds: root.join("fuzz/corpus").join(name),
            corpus: own.join("corpus"),
            findings: own.join("findings"),
            log: own.join("log"),
            // Each input becomes files for a moment: in memory, where there is such a place.
            scratch: memory_dir()
                .unwrap_or(own)
                .join(format!("etcd-fuzz-{name}")),
        };
        for dir in [&run.seeds, &run.findings, &run.scratch] {
            fs::create_dir_all(dir)?;
        }
        copy(&run.seeds, &run.corpus)?;
        copy(&root.join("tests/fixtures/db"), &run.corpus)?;
        Ok(run)
    }

    fn fuzz(&self, seconds: u64) -> std::io::Result<(Stats, bool)> {
        let output = fs::File::create(&self.log)?;
        let mut prefix = self.findings.clone().into_os_string();
        prefix.push("/");
        let status = Command::new(&self.program)
            .arg(&self.corpus)
            .arg(format!("-max_total_time={seconds}"))
            .arg(format!("-timeout={TOO_LONG_S}"))
            .arg(format!("-rss_limit_mb={TOO_MUCH_MB}"))
            .arg(format!("-max_len={MOST_BYTES}"))
            .arg("-print_final_stats=1")
            .arg(format!("-artifact_prefix={}", prefix.display()))
            .env("TMPDIR", &self.scratch)
            .stdout(Stdio::from(output.try_clone()?))
            .stderr(Stdio::from(output))
            .status()?;
        let said = fs::read(&self.log)?;
        Ok((
            Stats::parse(&String::from_utf8_lossy(&said)),
            status.success(),
        ))
    }

    /// Minimises what was found and puts the small ones among the seeds.
    fn keep(&self) -> std::io::Result<usize> {
        let merged = self.scratch.join("merged");
        let _ = fs::remove_dir_all(&merged);
        copy(&self.seeds, &merged)?;
        Command::new(&self.program)
            .arg("-merge=1")
            .arg(format!("-max_len={MOST_BYTES}"))
            .args([&merged, &self.corpus])
            .env("TMPDIR", &self.scratch)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .status()?;
        keep(&merged, &self.seeds)
    }
}
