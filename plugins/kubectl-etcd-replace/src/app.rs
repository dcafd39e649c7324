// SPDX-License-Identifier: Apache-2.0
//! Parses the command line, runs the subcommand, and turns its result into an exit code.

use std::ffi::OsString;

use clap::{Command, CommandFactory as _, Parser};
use cli::invocation::{PLUGINS, ProgramNames};
use cli::output::{Printer, PrinterArgs};

use crate::commands::{self, Command as Subcommand};
use crate::{completion, exit};

/// Repair an etcd cluster, with safety checks before each change
///
/// Each command that changes the cluster shows a plan and asks for confirmation. It keeps the old data
/// unless the plan says otherwise, and can be resumed. `node` and `remove` save a verified snapshot before
/// they remove a member.
#[derive(Parser)]
#[command(
    name = "kubectl-etcd_replace",
    display_name = "kubectl etcd-replace",
    bin_name = "kubectl etcd-replace",
    version,
    long_version = machine::long_version(env!("CARGO_PKG_VERSION"), env!("SOURCE_COMMIT"), inspector::EMBEDDED),
    after_help = EXAMPLES
)]
struct App {
    #[command(flatten)]
    printer: PrinterArgs,
    #[command(subcommand)]
    command: Subcommand,
}

pub const NAMES: ProgramNames = PLUGINS[1];

const HELP: cli::Help = cli::Help {
    program: NAMES.plugin,
    flags: "quota source snapshot overwrite from-other-cluster salvage destroyed confirm pull lost-quorum keep from all encryption-config ssh context docker-host dry-run yes output",
    tasks: cli::REPLACE_TASKS,
};

const EXAMPLES: &str = "\
Examples:
  # Show what is wrong, ask for confirmation, and repair it
  kubectl etcd-replace repair --ssh ubuntu@10.0.0.1
  # Replace one member
  kubectl etcd-replace node node-1 --ssh 'ubuntu@{address}'
  # Only show that plan, with the equivalent manual commands
  kubectl etcd-replace node node-1 --ssh 'ubuntu@{address}' --dry-run
  # Resume an interrupted run
  kubectl etcd-replace resume
  # Practice on a disposable cluster
  kubectl etcd-replace rehearse --pull

Exit codes:
  0 done and verified, 1 failed (usually resumable), 2 usage, 3 refused,
  4 planned only or not confirmed, 5 stopped by Ctrl-C";

/// Returns the definition of the command line, under the name that kubectl uses for the plugin.
pub fn command() -> Command {
    App::command()
}

/// Runs the program; returns its exit code.
pub fn run(argv: Vec<OsString>) -> u8 {
    if let Some(words) = cli::completion::requested_words(&argv) {
        let text = cli::completion::complete(completion::command(App::command(), &words), &words);
        Printer::new(/* quiet */ true, /* plain */ true).raw_data(&text);
        return exit::DONE;
    }
    let name = NAMES.record_invoked_name(argv.first().map(OsString::as_os_str));
    let app: App = match cli::parse(argv, name, &HELP) {
        Ok(app) => app,
        Err(code) => return code,
    };
    machine::inspectors::provide(inspector::EMBEDDED);
    let printer = app.printer.printer();
    match commands::run(app.command, printer) {
        Ok(code) => code,
        Err(error) => {
            printer.error(&error);
            exit::of_error(error.kind())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_tree_is_sound() {
        App::command().debug_assert();
    }
}
