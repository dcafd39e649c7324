// SPDX-License-Identifier: Apache-2.0

use std::process::ExitCode;
use std::time::{Duration, Instant};

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;

use super::cargo_test::{Ran, cargo_test};
use super::said::Failed;
use crate::setup::Setup;

/// `cargo xtask test`
#[derive(Debug, Args)]
pub struct Test {
    /// End after so many minutes and say what was still at work
    #[arg(long, value_name = "NUMBER")]
    minutes: Option<u64>,
    /// Passed on to `cargo test`, such as `--test etcd_health` or `-p shared`
    #[arg(
        trailing_var_arg = true,
        allow_hyphen_values = true,
        value_name = "ARGS"
    )]
    args: Vec<String>,
}

/// Real engines and elections on a busy machine can exceed a deadline once. A test that fails is
/// run once more, after all others and alone, with a lab of its own; one that then passes is named, and
/// one that fails again has failed. More than so many have no such excuse.
const MOST_TO_REPEAT: usize = 8;

impl Test {
    /// All the set-up, then every test; at the end a line `why: …` for all that did not go well.
    pub fn run(self, printer: Printer) -> Result<ExitCode, ShownError> {
        let end = self
            .minutes
            .map(|minutes| Instant::now() + Duration::from_secs(60 * minutes));
        Setup::everything().run(printer)?;
        printer.note("running every test: cargo test --workspace --no-fail-fast");
        let first = cargo_test(printer, &self.args, end)?;
        let mut why = beside_tests(&first);
        let is_worth_it = first.is_in_time
            && !first.said.has_lost_tests()
            && first.said.failed.len() <= MOST_TO_REPEAT;
        let mut is_good = first.success;
        if is_worth_it && !first.said.failed.is_empty() {
            is_good = true;
            for failed in &first.said.failed {
                let text = told(failed, "failed, and is run once more, alone").join("\n");
                printer.note(&text);
                let second = cargo_test(printer, &self.alone(failed), end)?;
                is_good &= second.success;
                why.extend(match second.said.failed.first() {
                    _ if second.success => told(failed, "failed, then passed alone"),
                    None if !second.is_in_time => {
                        told(failed, "failed, and no time was left to run it again")
                    }
                    Some(again) if again.why() != failed.why() => {
                        [told(failed, "failed"), told(again, "failed again, alone")].concat()
                    }
                    _ => told(failed, "failed twice"),
                });
                why.extend(beside_tests(&second));
            }
        } else {
            for failed in &first.said.failed {
                why.extend(told(failed, "failed"));
            }
        }
        for line in &why {
            printer.data(&format!("why: {line}"));
        }
        Ok(if is_good {
            ExitCode::SUCCESS
        } else {
            ExitCode::FAILURE
        })
    }

    /// The words that run one test by itself.
    fn alone(&self, failed: &Failed) -> Vec<String> {
        let own = self.args.iter().take_while(|word| *word != "--").cloned();
        let target = failed.target.iter();
        let target = target.flat_map(|target| ["--test".to_owned(), target.clone()]);
        let only = ["--", "--exact", &failed.name].map(str::to_owned);
        own.chain(target).chain(only).collect()
    }
}

/// A test's name and what became of it, and below it why.
fn told(failed: &Failed, outcome: &str) -> Vec<String> {
    let of = failed.target.as_deref().unwrap_or("unit test");
    let mut lines = vec![format!("{} ({of}): {outcome}", failed.name)];
    lines.extend(failed.why().into_iter().map(|line| format!("    {line}")));
    lines
}

/// Why a run did not go well beside the tests that failed: time was up, something did not compile, a
/// test binary was killed.
fn beside_tests(ran: &Ran) -> Vec<String> {
    if !ran.is_in_time {
        let running: Vec<&str> = ran.said.running.iter().map(String::as_str).collect();
        return vec![format!(
            "time was up, still at work: {}",
            running.join(", ")
        )];
    }
    if !ran.success && (ran.said.failed.is_empty() || ran.said.has_lost_tests()) {
        return ran.said.errors.clone();
    }
    Vec::new()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_is_repeated_alone_where_it_stands() {
        let test = Test {
            minutes: None,
            args: ["-p", "shared", "--", "--nocapture"]
                .map(str::to_owned)
                .to_vec(),
        };
        let mut failed = Failed {
            name: "a::b".to_owned(),
            target: Some("etcd_health".to_owned()),
            output: Vec::new(),
        };
        let words = [
            "-p",
            "shared",
            "--test",
            "etcd_health",
            "--",
            "--exact",
            "a::b",
        ];
        assert_eq!(test.alone(&failed), words);
        failed.target = None;
        let words = ["-p", "shared", "--", "--exact", "a::b"];
        assert_eq!(test.alone(&failed), words);
    }
}
