// SPDX-License-Identifier: Apache-2.0

//! The flags of the benchmarks, and the start and end of a run.

use std::cell::Cell;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use base::error::ShownError;
use clap::{Args, value_parser};
use cli::output::Printer;
use lab::{LabError, User};

use super::{HEALTH, Harness, INSPECT, Outcome, REPLACE};

type Exit = Result<ExitCode, ShownError>;

/// The flags of every benchmark.
#[derive(Debug, Args)]
pub struct Options {
    /// Measure the programs in this directory [default: the release build, or else the debug build]
    #[arg(long, value_name = "DIR")]
    from: Option<PathBuf>,
    /// The number of rounds of each measurement that can be repeated
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    runs: Option<u32>,
}

/// The flags of a benchmark with one size of data.
#[derive(Debug, Args)]
pub struct Size {
    #[command(flatten)]
    pub options: Options,
    /// The size of the database or log
    #[arg(long, value_name = "MB", value_parser = value_parser!(u64).range(1..))]
    megabytes: Option<u64>,
}

/// The flags of a benchmark that is repeated for several sizes.
#[derive(Debug, Args)]
pub struct Sizes {
    #[command(flatten)]
    options: Options,
    /// The sizes of the databases
    #[arg(long, value_name = "MB", value_delimiter = ',', value_parser = value_parser!(u64).range(1..))]
    sizes: Option<Vec<u64>>,
}

impl Size {
    pub fn measure(
        self,
        printer: Printer,
        usual: u64,
        run: fn(&mut Harness, u64) -> Outcome,
    ) -> Exit {
        let megabytes = self.megabytes.unwrap_or(usual);
        self.options.measure(printer, |bench| run(bench, megabytes))
    }
}

impl Sizes {
    pub fn measure(
        self,
        printer: Printer,
        usual: &[u64],
        run: fn(&mut Harness, &[u64]) -> Outcome,
    ) -> Exit {
        let sizes = self.sizes.as_deref().unwrap_or(usual);
        self.options.measure(printer, |bench| run(bench, sizes))
    }
}

impl Options {
    /// Runs a benchmark. The exit code is 1 if it misses a target, except for the debug build.
    pub fn measure(self, printer: Printer, run: impl FnOnce(&mut Harness) -> Outcome) -> Exit {
        // Commands run in other directories.
        let absolute =
            |path: &Path| std::path::absolute(path).map_err(LabError::file("find", path));
        let target = match std::env::var_os("CARGO_TARGET_DIR") {
            Some(directory) => absolute(directory.as_ref())?,
            None => Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name("target"),
        };
        let (release, debug) = (target.join("release"), target.join("debug"));
        let programs = match self.from {
            Some(directory) => absolute(&directory)?,
            None if release.join(HEALTH).is_file() => release,
            None => debug.clone(),
        };
        for program in [HEALTH, REPLACE, INSPECT].map(|name| programs.join(name)) {
            if !program.is_file() {
                return Err(ShownError::failed(format!("{program:?} is not built")).with_hint(
                    "run `cargo build --release -p kubectl-etcd-health -p kubectl-etcd-replace -p docker-inspect-run`",
                ));
            }
        }
        printer.note(&format!("measuring {programs:?}; load average {}", load()));
        let is_debug = programs == debug;
        if is_debug {
            printer.warning("the targets are those of the release build and do not count here");
        }
        let mut bench = Harness {
            user: User::default(),
            printer,
            programs,
            cache: target.join("bench-db"),
            runs: self.runs,
            has_missed: Cell::new(false),
        };
        run(&mut bench).map_err(shown)?;
        Ok(ExitCode::from(u8::from(
            bench.has_missed.get() && !is_debug,
        )))
    }
}

/// The load is what most often explains a slow figure.
fn load() -> String {
    let text = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let last_minute = text.split_whitespace().next().unwrap_or("unknown");
    format!("{last_minute} on {cores} cores")
}

/// Keeps the causes of an error, and the hint of one from the lab.
fn shown(error: Box<dyn Error + Send + Sync>) -> ShownError {
    match error.downcast::<LabError>() {
        Ok(error) => (*error).into(),
        Err(error) => {
            let mut shown = ShownError::failed("the measurement failed");
            for cause in std::iter::successors(Some(&*error as &dyn Error), |&it| it.source()) {
                shown = shown.caused_by(cause);
            }
            shown
        }
    }
}
