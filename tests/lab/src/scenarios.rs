// SPDX-License-Identifier: Apache-2.0

//! Many scenarios in one long test.

#![allow(clippy::print_stdout)] // an hour's run says how far it is

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Instant;

/// The steps that replace a broken follower, by their names in the journal.
pub const STEPS: &[&str] = &[
    "observe",
    "lock",
    "snapshot",
    "save",
    "stop",
    "remove",
    "set-aside",
    "add",
    "recreate",
    "wait",
    "verify",
];

/// So many failures have a cause in common: the rest would only repeat it.
const ENOUGH: usize = 6;

/// Runs one scenario after the other. One that fails does not hide those behind it: an hour's run
/// tells of all at once.
#[derive(Debug, Default)]
pub struct Scenarios {
    passed: usize,
    failed: Vec<String>,
}

impl Scenarios {
    /// Runs one, and returns what it came to, or nothing where it failed.
    ///
    /// # Panics
    /// When too many have failed.
    pub fn run<T>(&mut self, name: &str, scenario: impl FnOnce() -> T) -> Option<T> {
        let begun = Instant::now();
        let result = catch_unwind(AssertUnwindSafe(scenario));
        let word = if result.is_ok() { "passed" } else { "FAILED" };
        println!("{word} after {} s: {name}", begun.elapsed().as_secs());
        match &result {
            Ok(_) => self.passed += 1,
            Err(panic) => {
                // The summary repeats the cause, because CI may keep only the end of the output.
                let formatted = panic.downcast_ref::<String>().map(String::as_str);
                let cause = formatted.or_else(|| panic.downcast_ref::<&str>().copied());
                let cause = cause.unwrap_or("no message");
                self.failed.push(format!("{name} ({cause})"));
                assert!(self.failed.len() < ENOUGH, "{}", self.summary());
            }
        }
        result.ok()
    }

    /// Fails when one of them did.
    ///
    /// # Panics
    /// With the names of those that failed.
    pub fn end(self) {
        println!("{}", self.summary());
        assert!(self.failed.is_empty(), "{}", self.summary());
    }

    fn summary(&self) -> String {
        format!(
            "{} scenarios passed, {} failed: {}",
            self.passed,
            self.failed.len(),
            self.failed.join("; ")
        )
    }
}

/// Runs this run's [share](crate::sample) of independent scenarios.
pub fn run_sample(all: &[(&str, fn())]) {
    let mut scenarios = Scenarios::default();
    for (name, scenario) in crate::sample(all, |it| it.0.to_owned()) {
        scenarios.run(name, scenario);
    }
    scenarios.end();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_that_fails_does_not_hide_the_next() {
        let mut scenarios = Scenarios::default();
        assert_eq!(scenarios.run("good", || 1), Some(1));
        assert_eq!(
            scenarios.run("bad", || -> u8 { panic!("on purpose") }),
            None
        );
        assert_eq!(scenarios.run("good again", || 2), Some(2));
        assert_eq!(
            scenarios.summary(),
            "2 scenarios passed, 1 failed: bad (on purpose)"
        );
        assert!(catch_unwind(|| scenarios.end()).is_err());
    }
}
