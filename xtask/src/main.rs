// SPDX-License-Identifier: Apache-2.0

//! What a developer runs: `cargo xtask COMMAND`. One file per command, one line in [`Command`].

mod bench;
mod demo;
mod deny;
mod docs;
mod fuzz;
mod lab;
#[cfg(test)]
mod layers;
mod record;
mod setup;
#[cfg(test)]
mod source_rules;
mod test;
#[cfg(test)]
mod workflows;

use std::process::ExitCode;

use base::error::ShownError;
use clap::{Parser, Subcommand};
use cli::output::Printer;

#[derive(Debug, Parser)]
#[command(
    name = "cargo xtask",
    bin_name = "cargo xtask",
    about = "Development tasks for kubectl-etcd"
)]
struct Xtask {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run benchmarks and compare with other tools
    #[command(subcommand)]
    Bench(bench::Bench),
    /// Fuzz a file reader for a specified time
    #[command(subcommand)]
    Fuzz(fuzz::Fuzz),
    /// Regenerate the reference pages, manual pages and completion scripts
    Docs(docs::Docs),
    /// Check the dependencies against deny.toml: licences, bans and sources
    Deny(deny::Deny),
    #[command(flatten)]
    Delivery(delivery::Command),
    /// Start an etcd cluster, corrupt one member, diagnose it and repair it
    Demo(demo::Demo),
    /// Install the test dependencies and run the tests
    Test(test::Test),
    /// Install and unpack everything the lab and the tests need
    Setup(setup::Setup),
    /// Manage a lab: a real etcd cluster for fault injection
    #[command(subcommand)]
    Lab(lab::Lab),
}

fn main() -> ExitCode {
    let printer = Printer::new(false, false);
    match run(Xtask::parse().command, printer) {
        Ok(code) => code,
        Err(error) => {
            printer.error(&error);
            ExitCode::FAILURE
        }
    }
}

fn run(command: Command, printer: Printer) -> Result<ExitCode, ShownError> {
    match command {
        Command::Bench(bench) => bench.run(printer),
        Command::Fuzz(fuzz) => fuzz.run(printer),
        Command::Docs(docs) => docs.run(printer),
        Command::Deny(deny) => deny.run(printer),
        Command::Delivery(command) => command.run(printer),
        Command::Demo(demo) => demo.run(printer),
        Command::Test(test) => test.run(printer),
        Command::Setup(setup) => setup.run(printer),
        Command::Lab(lab) => lab.run(printer),
    }
}
