// SPDX-License-Identifier: Apache-2.0

//! `cargo xtask fuzz`: throws broken bytes at a reader for a stated time.

mod build;
mod corpus;
mod db;
mod stats;

use base::error::ShownError;
use clap::Subcommand;
use cli::output::Printer;

/// What can be fuzzed.
#[derive(Debug, Subcommand)]
pub enum Fuzz {
    /// Fuzz the readers of etcd's files with libFuzzer
    Db(db::FuzzDb),
}

impl Fuzz {
    /// Runs it.
    pub fn run(self, printer: Printer) -> Result<std::process::ExitCode, ShownError> {
        match self {
            Self::Db(db) => db.run(printer),
        }
    }
}
