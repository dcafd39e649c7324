// SPDX-License-Identifier: Apache-2.0

use std::io::{self, BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use base::error::ShownError;
use cli::output::Printer;
use lab::Lab;
use lab::fault::Fault;

use super::health::{Programs, compare, met, with_lab};
use super::memory::peak_megabytes;
use super::replace::load;
use super::{by_hand, filler};

const MAX_RATIO: f64 = 1.5;
const MAX_WRITABLE_RATIO: f64 = 1.8;
const MAX_MEMORY_MB: u64 = 150;

/// Arguments of `bench recover`.
#[derive(Debug, clap::Args)]
pub struct BenchRecover {
    /// Size of the database
    #[arg(long, default_value = "1000", value_name = "MB")]
    megabytes: u64,
    /// Compare only the times until writes work, which takes half as long
    #[arg(long)]
    no_scripted_joins: bool,
}

impl BenchRecover {
    /// Recovers the same outage with the plugin and with a script.
    pub fn run(self, printer: Printer) -> Result<ExitCode, ShownError> {
        let programs = Programs::built();
        programs.announce(printer);
        let plugin = programs.plugin("replace")?;
        let is_met = with_lab("3.5.16", |lab| self.measure(lab, &plugin, printer));
        Ok(programs.exit_code(is_met?))
    }

    fn measure(&self, lab: Lab, plugin: &Path, printer: Printer) -> Result<bool, ShownError> {
        let filled = filler::filled(filler::DIRECTORY, self.megabytes, printer)?;
        let outage = || -> Result<(), ShownError> {
            load(&lab, &filled)?;
            for node in [1, 2] {
                Fault::named("multiref")?.apply(&lab, lab.node(node))?;
            }
            lab.members().iter().try_for_each(|node| node.stop_etcd())?;
            // Otherwise the first contender would wait for the writes of this set-up.
            lab::Run::new("sync")
                .arg("--file-system")
                .arg(lab.folder())
                .ok()?;
            Ok(())
        };
        outage()?;
        let mut command = lab::user_command(plugin, &lab.folder().join("bench-home"));
        command.args(["recover", "--yes"]).args(lab.docker_flags());
        let mut restored = None;
        if self.no_scripted_joins {
            restored = Some(by_hand::restore(&lab)?);
            by_hand::undo_restore(&lab)?;
        }
        let (ours, memory) = recover(command, printer)?;
        printer.data(&format!("{} MB, recover: {ours}", self.megabytes));
        let mut is_met = true;
        let writable = match restored {
            Some(writable) => writable,
            None => {
                outage()?;
                let script = by_hand::recover(&lab)?;
                printer.data(&format!("etcdutl and two joins: {script}"));
                is_met = compare(ours.total, script.total, MAX_RATIO, printer);
                script.writable
            }
        };
        printer.data(&format!("etcdutl until writes work: {writable:.1?}"));
        is_met &= compare(ours.writable, writable, MAX_WRITABLE_RATIO, printer);
        printer.data(&format!(
            "peak memory {memory} MB, target under {MAX_MEMORY_MB}: {}",
            met(memory < MAX_MEMORY_MB)
        ));
        Ok(is_met && memory < MAX_MEMORY_MB)
    }
}

/// The times from the start of a recovery.
pub(super) struct RecoveryTimes {
    pub writable: Duration,
    pub total: Duration,
}

impl std::fmt::Display for RecoveryTimes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (writable, total) = (self.writable.as_secs_f64(), self.total.as_secs_f64());
        write!(
            f,
            "writes work after {writable:.1} s, done after {total:.1} s"
        )
    }
}

/// Runs the plugin, and prints its progress with the time of each line. Also returns its peak resident
/// memory in megabytes.
pub(super) fn recover(
    mut command: Command,
    printer: Printer,
) -> Result<(RecoveryTimes, u64), ShownError> {
    let failed = |error: io::Error| ShownError::failed("the recovery failed").caused_by(error);
    let (progress, stderr) = io::pipe().map_err(failed)?;
    command.stderr(stderr);
    printer.note("seconds since the start; the time before `lock` is spent on the plan");
    let (began, mut writable) = (Instant::now(), None);
    let memory = std::thread::scope(|scope| {
        scope.spawn(|| {
            for line in BufReader::new(progress).lines().map_while(Result::ok) {
                printer.note(&format!("{:6.1}  {line}", began.elapsed().as_secs_f64()));
                if line.ends_with("accepts writes again") {
                    writable = Some(began.elapsed());
                }
            }
        });
        let memory = peak_megabytes(&mut command);
        // The command holds the pipe open.
        drop(command);
        memory
    });
    let (memory, total) = (memory.map_err(failed)?, began.elapsed());
    let writable = writable.ok_or_else(|| ShownError::failed("the recovery reported no write"))?;
    Ok((RecoveryTimes { writable, total }, memory))
}
