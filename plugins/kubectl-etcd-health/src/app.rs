// SPDX-License-Identifier: Apache-2.0

//! Parses the command line, runs the command and maps its result to an exit code.

use std::ffi::OsString;

use clap::{Command, CommandFactory as _, Parser};
use cli::invocation::{PLUGINS, ProgramNames};
use cli::output::{Printer, PrinterArgs};

use crate::commands::{self, Command as Subcommand};
use crate::{completion, exit};

/// Check the health of an etcd cluster and show how to fix its problems
///
/// Finds the members through Kubernetes, on the nodes or at the given endpoints, and queries them in
/// parallel. Prints a verdict and the findings, most severe first. It does not modify etcd.
#[derive(Parser)]
#[command(
    name = "kubectl-etcd_health",
    display_name = "kubectl etcd-health",
    bin_name = "kubectl etcd-health",
    version,
    long_version = machine::long_version(env!("CARGO_PKG_VERSION"), env!("SOURCE_COMMIT"), inspector::EMBEDDED),
    args_conflicts_with_subcommands = true,
    after_help = EXAMPLES
)]
struct App {
    #[command(subcommand)]
    command: Option<Subcommand>,
    #[command(flatten)]
    printer: PrinterArgs,
    #[command(flatten)]
    check: commands::CheckArgs,
}

/// The names under which this plugin can be invoked.
pub const NAMES: ProgramNames = PLUGINS[0];

const HELP: cli::Help = cli::Help {
    program: NAMES.plugin,
    flags: "context all-contexts ssh endpoints output watch wal-dir list",
    tasks: cli::HEALTH_TASKS,
};

const EXAMPLES: &str = "\
Examples:
  # Check the cluster of the current context
  kubectl etcd-health
  # Check from the nodes, which needs no API server
  kubectl etcd-health --ssh ubuntu@10.0.0.1
  # Check every cluster in the kubeconfig
  kubectl etcd-health --all-contexts
  # Check etcd in Docker (RKE1, kubespray) through each node's Docker engine
  kubectl etcd-health --context prod --docker-host 'ssh://root@{address}'
  # Connect to etcd directly, with the same flags as etcdctl
  kubectl etcd-health --endpoints https://10.0.0.1:2379 --cacert ca.pem --cert c.pem --key k.pem
  # Diagnose a log
  docker logs etcd 2>&1 | kubectl etcd-health logs -

Exit codes: 0 healthy, 1 unknown, 2 usage, 3 warning, 4 degraded, 5 quorum lost
  (logs, db: 0 no problems, 1 unreadable, 2 usage error, 3 warning, 4 damaged)";

/// Returns the definition of the command line, under the name that kubectl uses for the plugin.
pub fn command() -> Command {
    App::command()
}

/// Runs the program; returns its exit code.
pub fn run(argv: Vec<OsString>) -> u8 {
    if let Some(words) = cli::completion::requested_words(&argv) {
        let text =
            cli::completion::complete(completion::with_completers(App::command(), &words), &words);
        Printer::new(/* quiet */ true, /* plain */ true).raw_data(&text);
        return exit::HEALTHY;
    }
    let name = NAMES.record_invoked_name(argv.first().map(OsString::as_os_str));
    let app: App = match cli::parse(argv, name, &HELP) {
        Ok(app) => app,
        Err(code) => return code,
    };
    machine::inspectors::provide(inspector::EMBEDDED);
    let printer = app.printer.printer();
    match commands::run(app.command, &app.check, NAMES.file, printer) {
        Ok(code) => code,
        Err(error) => {
            printer.error(&error);
            exit::code_for_error(error.kind())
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
