// SPDX-License-Identifier: Apache-2.0

use std::process::ExitCode;
use std::time::Instant;

use base::error::ShownError;
use base::table::{Align, draw};
use clap::Args;
use cli::output::Printer;

use super::entries::{ENTRIES, Entry};
use super::filters;
use crate::test::BUILD_TESTS;

/// `cargo xtask soak`
#[derive(Debug, Args)]
pub struct Soak {
    /// The entries to run [default: all]
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// List the entries and run nothing
    #[arg(long)]
    list: bool,
}

impl Soak {
    /// Runs the entries in turn, and then prints the result of each.
    pub fn run(self, printer: Printer) -> Result<ExitCode, ShownError> {
        if self.list {
            let rows = ENTRIES.iter().map(|entry| [entry.name, entry.what]);
            printer.data(&draw(&[Align::Left(22)], 1, rows));
            return Ok(ExitCode::SUCCESS);
        }
        let chosen = chosen(&self.names)?;
        // For one suite, cargo builds only the plugin of its package, and the others could be outdated.
        if chosen.iter().any(|entry| entry.is_lab()) && !cargo(&BUILD_TESTS, &[])? {
            return Err(ShownError::failed("the tests do not build")
                .with_hint("correct the errors above, and run the entry again"));
        }
        for entry in &chosen {
            filters::check(entry)?;
        }
        let mut lines = Vec::new();
        let mut is_good = true;
        for entry in chosen {
            printer.note(&format!("{}: {}", entry.name, entry.what));
            let begun = Instant::now();
            let passed = cargo(&entry.arguments(), entry.env)?;
            is_good &= passed;
            let minutes = begun.elapsed().as_secs_f64() / 60.0;
            let result = if passed { "passed" } else { "FAILED" };
            lines.push([entry.name.into(), format!("{minutes:.1} min   {result}")]);
        }
        printer.data(&draw(&[Align::Left(22), Align::Right(19)], 1, lines));
        Ok(ExitCode::from(u8::from(!is_good)))
    }
}

fn chosen(names: &[String]) -> Result<Vec<&'static Entry>, ShownError> {
    if names.is_empty() {
        return Ok(ENTRIES.iter().collect());
    }
    let find = |name: &String| {
        ENTRIES
            .iter()
            .find(|entry| entry.name == name)
            .ok_or_else(|| {
                ShownError::usage(format!("there is no soak \"{name}\""))
                    .with_hint("see them with `cargo xtask soak --list`")
            })
    };
    names.iter().map(find).collect()
}

fn cargo(arguments: &[&str], env: &[(&str, &str)]) -> Result<bool, ShownError> {
    let status = crate::cargo::cargo()
        .args(arguments)
        .envs(env.iter().copied())
        .status();
    status.map(|status| status.success()).map_err(|error| {
        ShownError::failed(format!("cannot run `cargo {}`", arguments.join(" "))).caused_by(error)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_is_found_by_its_name() {
        for entry in ENTRIES {
            let found = chosen(&[entry.name.to_owned()]);
            assert!(found.is_ok_and(|found| found.len() == 1), "{}", entry.name);
        }
        assert!(chosen(&["none".to_owned()]).is_err());
    }
}
