// SPDX-License-Identifier: Apache-2.0
//! The entry point: parses the command line and dispatches to the requested action.

use std::ffi::OsString;
use std::process::ExitCode;

use base::error::ShownError;
use clap::CommandFactory as _;
use cli::completion::requested_words;
use cli::output::Printer;

use crate::args::{Cli, Command, HELP};
use crate::names::invoked_name;
use crate::plugin_call::{PluginCall, metadata, parse_call};
use crate::{completion, diff, exit, gather, install, print, recreate, remove_old};
use cli::invocation::{INSPECT_RUN, INSPECT_RUN_FOR_KUBECTL};

pub fn command() -> clap::Command {
    Cli::command()
}

/// Answers a request for completions or plugin metadata, or else runs the command in `argv`.
pub fn run(argv: Vec<OsString>) -> ExitCode {
    net::install_crypto();
    let name = invoked_name(argv.first().map(OsString::as_os_str));
    // Test the program's name alone, because `parse_call` handles an explicit `__complete`.
    let is_kubectl_completion_helper = !argv.is_empty() && requested_words(&argv[..1]).is_some();
    if is_kubectl_completion_helper {
        return print_reply(&completion::complete(&argv[1..]));
    }
    let argv = match parse_call(argv) {
        PluginCall::Metadata => return print_reply(&metadata()),
        PluginCall::Complete(words) => return print_reply(&completion::complete(&words)),
        PluginCall::Run(argv) => argv,
    };
    let cli: Cli = match cli::parse(argv, &name, &HELP) {
        Ok(cli) => cli,
        Err(code) => return ExitCode::from(code),
    };
    let printer = Printer::new(cli.output.quiet, cli.printer.plain);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| ShownError::failed("cannot start").caused_by(error));
    let result = runtime.and_then(|runtime| runtime.block_on(dispatch(&cli, printer)));
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            printer.error(&error);
            exit::code(error.kind())
        }
    }
}

async fn dispatch(cli: &Cli, printer: Printer) -> Result<(), ShownError> {
    match &cli.command {
        Some(Command::InstallPlugin { dir }) => {
            return install::install(dir.as_deref(), cli.engine.config.as_deref(), printer);
        }
        Some(Command::Completion(command)) => {
            return command.run(INSPECT_RUN.file, INSPECT_RUN_FOR_KUBECTL, printer);
        }
        None => {}
    }
    if cli.act.recreate {
        return recreate::recreate(cli, printer).await;
    }
    if cli.act.remove_old {
        return remove_old::remove_old(cli, printer).await;
    }
    if cli.act.discard_files {
        return Err(ShownError::usage("--discard-files has no effect here")
            .with_hint("add `--recreate` or `--remove-old`"));
    }
    let sources = gather::sources(cli).await?;
    match &cli.act.diff {
        Some(other) => diff::show(cli, other.as_deref(), sources, printer).await,
        None => print::print(cli, sources, printer),
    }
}

/// Prints the reply to a request from docker, kubectl or a shell.
fn print_reply(text: &str) -> ExitCode {
    Printer::new(/* quiet */ true, /* plain */ true).raw_data(text);
    ExitCode::SUCCESS
}
