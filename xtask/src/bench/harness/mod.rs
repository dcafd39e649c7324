// SPDX-License-Identifier: Apache-2.0

//! What the benchmarks share: the programs, the rounds, the table and the targets.

mod cost;
pub mod data;
pub mod labs;
mod load;
mod memory;
mod options;

use std::cell::Cell;
use std::error::Error;
use std::ffi::OsStr;
use std::path::PathBuf;
use std::process::Command;

use base::table::Align::{Left, Right};
use base::table::draw;
use cli::output::Printer;
use lab::User;

pub use cost::{ANY_CODE, Cost, Measure, time};
pub use load::{Latencies, Load};
pub use memory::{Memory, peak_on_nodes};
pub use options::{Options, Size, Sizes};

pub type Outcome<T = ()> = Result<T, Box<dyn Error + Send + Sync>>;

/// Fails the benchmark with a formatted message unless the condition holds.
macro_rules! ensure {
    ($condition:expr, $($message:tt)+) => {
        if !$condition {
            return Err(format!($($message)+).into());
        }
    };
}
pub(super) use ensure;

pub const HEALTH: &str = "kubectl-etcd_health";
pub const REPLACE: &str = "kubectl-etcd_replace";
pub const INSPECT: &str = "docker-inspect-run";

/// One run of a benchmark. It prints each figure as soon as that is measured.
pub struct Harness {
    pub printer: Printer,
    /// Who runs the commands. Starting a lab gives the user access to it.
    pub user: User,
    /// The directory of the programs that are measured.
    pub programs: PathBuf,
    /// Where databases are kept for the next run, because filling one takes minutes.
    pub cache: PathBuf,
    runs: Option<u32>,
    has_missed: Cell<bool>,
}

impl Harness {
    /// A program in the user's home directory, with the user's access flags. No shell takes time.
    pub fn command(&self, program: impl AsRef<OsStr>, arguments: &str) -> Command {
        let mut command = self.user.command(program);
        command
            .current_dir(&self.user.home)
            .args(arguments.split_whitespace())
            .args(self.user.access.split_whitespace());
        command
    }

    pub fn health(&self, arguments: &str) -> Command {
        self.command(self.programs.join(HEALTH), arguments)
    }

    pub fn replace(&self, arguments: &str) -> Command {
        self.command(self.programs.join(REPLACE), arguments)
    }

    /// Repeats `round`, which runs each named case once, so that a busy moment affects them all.
    /// Returns each case's median time and highest memory.
    pub fn medians<const N: usize>(
        &self,
        runs: u32,
        names: [&str; N],
        round: impl FnMut() -> Outcome<[Cost; N]>,
    ) -> Outcome<[Cost; N]> {
        self.rounds(runs, names, round, |count| (count - 1) / 2)
    }

    /// Like [`Self::medians`], but the shortest time counts.
    pub fn fastest<const N: usize>(
        &self,
        runs: u32,
        names: [&str; N],
        round: impl FnMut() -> Outcome<[Cost; N]>,
    ) -> Outcome<[Cost; N]> {
        self.rounds(runs, names, round, |_| 0)
    }

    fn rounds<const N: usize>(
        &self,
        runs: u32,
        names: [&str; N],
        mut round: impl FnMut() -> Outcome<[Cost; N]>,
        rank: fn(usize) -> usize,
    ) -> Outcome<[Cost; N]> {
        let mut cases = names.map(|name| (name, Vec::new()));
        for _ in 0..self.runs.unwrap_or(runs) {
            for ((_, costs), cost) in cases.iter_mut().zip(round()?) {
                costs.push(cost);
            }
        }
        Ok(cases.map(|(name, mut costs)| {
            costs.sort_by(|a, b| a.seconds.total_cmp(&b.seconds));
            let count = costs.len();
            let [least, most] = [0, count - 1].map(|index| digits(costs[index].seconds));
            let megabytes = costs.iter().map(|it| it.megabytes).fold(0.0, f64::max);
            let cost = costs.swap_remove(rank(count));
            let spread = match count {
                1 => String::new(),
                _ => format!("{least} to {most} in {count} runs"),
            };
            self.row(&format!("{name}, s"), cost.seconds, &spread);
            Cost { megabytes, ..cost }
        }))
    }

    pub fn note(&self, text: &str) {
        self.printer.note(text);
    }

    pub fn heading(&self, text: &str) {
        self.printer.data(&format!("\n{text}"));
    }

    /// Prints a figure that has no target.
    pub fn figure(&self, name: &str, value: f64) {
        self.row(name, value, "");
    }

    /// Prints a figure, and fails the benchmark at its end if the figure is above `limit`.
    pub fn target(&self, name: &str, value: f64, limit: f64) {
        let is_met = value <= limit;
        self.has_missed.set(self.has_missed.get() || !is_met);
        let verdict = if is_met { "met" } else { "MISSED" };
        self.row(
            name,
            value,
            &format!("at most {}: {verdict}", digits(limit)),
        );
    }

    /// Prints how many times as long as its peer the plugin takes, with a target.
    pub fn ratio(&self, ours: &Cost, peer: &Cost, limit: f64) {
        self.target("ratio", ours.seconds / peer.seconds, limit);
    }

    /// Prints the 99th percentile of the writes alone, during the plugin, and during a snapshot.
    pub fn delays(&self, alone: &Latencies, ours: &Latencies, saving: &Latencies) {
        let [alone, ours, saving] = [alone, ours, saving].map(|it| it.percentile(99));
        self.figure("p99 of the writes alone, ms", alone);
        self.figure("p99 during the plugin, ms", ours);
        self.target("ratio", ours / alone, 2.0);
        self.figure("p99 during etcdctl snapshot save, ms", saving);
    }

    fn row(&self, name: &str, value: f64, remark: &str) {
        let cells = [name, &digits(value), remark];
        self.printer.data(&draw(&[Left(52), Right(8)], 2, [cells]));
    }
}

/// Three significant digits, because the figures range from milliseconds to minutes.
fn digits(value: f64) -> String {
    let decimals = (2.0 - value.log10().floor()).clamp(0.0, 5.0) as usize;
    format!("{value:.decimals$}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_is_the_lower_middle_run_with_the_highest_memory() {
        let bench = Harness {
            printer: Printer::new(false, false),
            user: User::default(),
            programs: PathBuf::new(),
            cache: PathBuf::new(),
            runs: None,
            has_missed: Cell::new(false),
        };
        let mut runs = vec![3.0, 1.0, 9.0, 2.0];
        let round = || {
            let seconds = runs.remove(0);
            let megabytes = 10.0 * seconds;
            Ok([Cost {
                seconds,
                megabytes,
                ..Cost::default()
            }])
        };
        let [median] = bench.medians(4, ["case"], round).unwrap();
        assert_eq!((median.seconds, median.megabytes), (2.0, 90.0));
    }
}
