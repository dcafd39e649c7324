// SPDX-License-Identifier: Apache-2.0

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use base::error::ShownError;
use cli::output::Printer;

use super::db::anonymous_kib;
use super::filler::{DIRECTORY, filled, lab_etcd};
use super::health::Programs;

/// How many times as long as `etcdutl defrag` the rebuilding may take.
const MAX_TIMES: f64 = 1.0;
const MAX_MEGABYTES: f64 = 300.0;
/// How much more a megabyte may cost in a larger database than in the smallest.
const LINEAR: f64 = 1.5;

/// Arguments of `bench salvage`.
#[derive(Debug, clap::Args)]
pub struct BenchSalvage {
    /// Sizes to measure, in MB
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "100,1000",
        value_name = "MB"
    )]
    sizes: Vec<u64>,
    /// Where the databases are made and kept for the next run
    #[arg(long, default_value = DIRECTORY, value_name = "DIR")]
    dir: PathBuf,
}

/// The fastest of two runs.
struct Measured {
    seconds: f64,
    megabytes: f64,
}

impl BenchSalvage {
    /// Compares the salvage of a database without meta pages with the defragmentation of the sound one.
    pub fn run(self, printer: Printer) -> Result<ExitCode, ShownError> {
        let failed =
            |error: io::Error| ShownError::failed("the measurement failed").caused_by(error);
        let etcdutl = lab_etcd("3.5.16")?.etcdutl;
        let etcdutl = etcdutl.ok_or_else(|| ShownError::failed("there is no etcdutl"))?;
        let programs = Programs::built();
        let plugin = programs.folder.join("kubectl-etcd_replace");
        programs.announce(printer);
        printer.data("| MB | salvage, s | salvage, MB | `etcdutl defrag`, s | times |");
        printer.data("|---|---|---|---|---|");
        let (mut is_met, mut smallest) = (true, None);
        for size in self.sizes {
            let sound = filled(&self.dir, size, printer)?;
            let size = fs::metadata(database(&sound)).map_err(failed)?.len() as f64 / 1e6;
            let theirs = measure(&sound, |copy| {
                let mut command = Command::new(&etcdutl);
                command.args(["defrag", "--data-dir"]).arg(copy);
                Ok(command)
            });
            let theirs = theirs.map_err(failed)?;
            let ours = measure(&sound, |copy| {
                File::options()
                    .write(true)
                    .open(database(copy))?
                    .write_all(&[0; 8192])?;
                // Without an etcd in PATH, so that only the rebuilding is measured.
                let mut command = Command::new(&plugin);
                command
                    .env("PATH", "")
                    .args(["salvage", "--accept-data-loss"]);
                command.args([copy, &sound.join("member/wal"), &copy.join("salvaged.db")]);
                Ok(command)
            });
            let ours = ours.map_err(failed)?;
            let times = ours.seconds / theirs.seconds;
            printer.data(&format!(
                "| {size:.0} | {:.1} | {:.0} | {:.1} | {times:.2} |",
                ours.seconds, ours.megabytes, theirs.seconds
            ));
            let cost = (ours.seconds / size, ours.megabytes / size);
            let first = *smallest.get_or_insert(cost);
            is_met &= times <= MAX_TIMES
                && ours.megabytes <= MAX_MEGABYTES
                && cost.0 <= first.0 * LINEAR
                && cost.1 <= first.1 * LINEAR;
        }
        if !is_met {
            printer.warning(&format!(
                "missed: at most {MAX_TIMES} times as long as etcdutl, in {MAX_MEGABYTES} MB, and linear in the size"
            ));
        }
        Ok(programs.exit_code(is_met))
    }
}

fn database(data_dir: &Path) -> PathBuf {
    data_dir.join("member/snap/db")
}

/// Runs a command on a fresh copy of the database in `sound`.
fn measure(sound: &Path, prepare: impl Fn(&Path) -> io::Result<Command>) -> io::Result<Measured> {
    let mut best = Measured {
        seconds: f64::MAX,
        megabytes: 0.0,
    };
    for _ in 0..2 {
        let copy = tempfile::tempdir_in(sound.parent().unwrap_or(sound))?;
        fs::create_dir_all(copy.path().join("member/snap"))?;
        fs::copy(database(sound), database(copy.path()))?;
        let mut command = prepare(copy.path())?;
        File::open(database(copy.path()))?.sync_all()?;
        let begin = Instant::now();
        let mut child = command
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()?;
        while child.try_wait()?.is_none() {
            let megabytes = anonymous_kib(child.id()) as f64 * 1024.0 / 1e6;
            best.megabytes = best.megabytes.max(megabytes);
            std::thread::sleep(Duration::from_millis(5));
        }
        best.seconds = best.seconds.min(begin.elapsed().as_secs_f64());
        let done = child.wait_with_output()?;
        if !done.status.success() {
            return Err(io::Error::other(String::from_utf8_lossy(&done.stderr)));
        }
    }
    Ok(best)
}
