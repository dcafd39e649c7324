// SPDX-License-Identifier: Apache-2.0

//! Parses the command line, runs the command and maps its result to an exit code.

use std::ffi::OsString;

use clap::error::ErrorKind;
use clap::{Command, CommandFactory as _, FromArgMatches as _, Parser};
use cli::invocation::{PLUGINS, ProgramNames, examples_with_invoked_names, with_invoked_names};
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
    long_version = machine::long_version(env!("CARGO_PKG_VERSION")),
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

/// The text of `-h`. The generated help lists every access flag, which takes several screens.
const SHORT_HELP: &str = include_str!("short_help.txt");

const EXAMPLES: &str = "\
Examples:
  # Check the cluster of the current context
  kubectl etcd-health
  # Check every cluster in the kubeconfig
  kubectl etcd-health --all-contexts
  # Check etcd in Docker (RKE1, kubespray) through each node's Docker engine
  kubectl etcd-health --context prod --docker-host 'ssh://root@{address}'
  # Connect to etcd directly, with the same flags as etcdctl
  kubectl etcd-health --endpoints https://10.0.0.1:2379 --cacert ca.pem --cert c.pem --key k.pem
  # Diagnose a log
  docker logs etcd 2>&1 | kubectl etcd-health logs -

Exit codes:
  0 healthy, 1 unknown, 2 usage error, 3 warning, 4 degraded, 5 quorum lost
  (logs, db: 0 no problems, 1 unreadable, 2 usage error, 3 warning, 4 damaged)";

/// Returns the definition of the command line, under the name that kubectl uses for the plugin.
pub fn command() -> Command {
    App::command()
}

/// Runs the program; returns its exit code.
pub fn run() -> u8 {
    let argv: Vec<OsString> = std::env::args_os().collect();
    if let Some(words) = cli::completion::requested_words(&argv) {
        let text =
            cli::completion::complete(completion::with_completers(App::command(), &words), &words);
        Printer::new(/* quiet */ true, /* plain */ true).raw_data(&text);
        return exit::HEALTHY;
    }
    let name = NAMES.record_invoked_name(argv.first().map(OsString::as_os_str));
    let mut command = examples_with_invoked_names(App::command()).bin_name(name);
    if argv.iter().any(|word| word == "-h") {
        command = command.override_help(with_invoked_names(SHORT_HELP).into_owned());
    }
    let parsed = command
        .try_get_matches()
        .and_then(|m| App::from_arg_matches(&m));
    let app = match parsed {
        Ok(app) => app,
        Err(error) => {
            cli::output::print_parse_error(&error);
            return match error.kind() {
                ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => exit::HEALTHY,
                _ => exit::USAGE,
            };
        }
    };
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

    #[test]
    fn the_short_help_fits_one_screen_and_its_examples_parse() {
        assert!(SHORT_HELP.lines().count() < 24);
        assert!(SHORT_HELP.lines().all(|line| line.len() <= 80));
        for row in SHORT_HELP.lines().filter_map(|it| it.strip_prefix("  ")) {
            let (example, _description) = row.split_once("  ").unwrap();
            let example = example.replace("URL", "http://10.0.0.1:2379");
            let words = example.trim_start_matches(NAMES.plugin).split_whitespace();
            let parsed = App::try_parse_from([NAMES.file].into_iter().chain(words));
            assert!(parsed.is_ok(), "{example}");
        }
    }
}
