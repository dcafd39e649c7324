// SPDX-License-Identifier: Apache-2.0

use std::process::ExitCode;

use clap::Parser;
use cli::output::Printer;

#[derive(Parser)]
#[command(bin_name = "cargo xtask")]
struct Delivery {
    #[command(subcommand)]
    command: delivery::Command,
}

fn main() -> ExitCode {
    let printer = Printer::new(false, false);
    let result = Delivery::parse().command.run(printer);
    result.unwrap_or_else(|error| {
        printer.error(&error);
        ExitCode::FAILURE
    })
}
