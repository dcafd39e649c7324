// SPDX-License-Identifier: Apache-2.0

//! The `top` command, which shows what fills etcd and who writes to it.

use std::cell::{Cell, LazyCell};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use base::error::{Kind, ShownError};
use clap::ValueHint;
use cli::invocation::with_invoked_names;
use cli::output::Printer;
use cli::system::shutdown_signal;
use cluster::access::args::AccessArgs;
use cluster::access::{Settings, parse_duration, prompt_for_password, settings};
use cluster::data::LocalInput;
use cluster::top::read_cluster;
use top::{Cause, Report};

use super::assess::{remove_helpers, runtime};
use crate::exit;

const EXAMPLES: &str = "\
Examples:
  # Show what fills the cluster of the current context
  kubectl etcd-health top
  # Measure the writes for longer
  kubectl etcd-health top --sample 30s
  # Analyse a snapshot offline
  kubectl etcd-health top snapshot.db

Exit codes:
  0 nothing unusual, 1 unreadable, 2 usage error, 3 any other conclusion";

/// `--watch` pauses for at least this multiple of the time that it spent reading keys.
const PAUSE_FACTOR: u32 = 4;
const CLEAR_SCREEN: &str = "\x1b[H\x1b[2J";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
enum Format {
    /// Human-readable text
    #[default]
    #[value(alias = "table")]
    Text,
    /// JSON
    Json,
    /// YAML
    Yaml,
}

#[derive(Clone, Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct TopArgs {
    /// A snapshot (also in an archive), a db file or a data directory to read instead of the cluster
    #[arg(value_name = "FILE", value_hint = ValueHint::AnyPath, conflicts_with_all = ["watch", "sample"])]
    file: Option<PathBuf>,
    /// Output format
    #[arg(
        short,
        long,
        value_enum,
        default_value_t,
        value_name = "FORMAT",
        help_heading = "Output"
    )]
    output: Format,
    /// Repeat after a pause of SECONDS, or longer if the database is large
    #[arg(long, value_name = "SECONDS", num_args = 0..=1, require_equals = true, default_missing_value = "5",
        value_parser = clap::value_parser!(u64).range(1..), help_heading = "Output")]
    watch: Option<u64>,
    /// Measure the writes for this long; 0 skips that
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = parse_duration, help_heading = "Output")]
    sample: Duration,
    #[command(flatten)]
    access: AccessArgs,
}

/// Reports on a file or on the running cluster. An interrupted `--watch` returns its last exit code.
pub fn cmd_top(args: &TopArgs, printer: Printer) -> Result<u8, ShownError> {
    if let Some(path) = &args.file {
        let spinner = printer.progress("reading the file", None);
        let report = read_file(path);
        spinner.finish_and_clear();
        return Ok(print(report?, &args.access.to_flags(), args, printer));
    }
    net::install_crypto();
    let mut settings = settings(&prompt_for_password(&args.access)?)?;
    settings.progress = Some(printer);
    runtime()?.block_on(async {
        let last_exit_code = Cell::new(None);
        let result = tokio::select! {
            result = run_rounds(args, &settings, printer, &last_exit_code) => result,
            () = shutdown_signal() => last_exit_code.get().ok_or_else(|| ShownError::new(Kind::Interrupted, "interrupted")),
        };
        remove_helpers(printer).await;
        result
    })
}

/// Builds the report from a database, a data directory or a snapshot, which may be compressed.
fn read_file(path: &Path) -> Result<Report, ShownError> {
    let input = LocalInput::open(path)?;
    let source_name = input.name().display().to_string();
    let report = top::read_and_check_file(input.path(), &source_name);
    let mut report = report.map_err(|error| input.named_in(error))?;
    if !matches!(
        report.conclusion.kind,
        Cause::NothingUnusual | Cause::Damaged
    ) {
        report.notes.push(
            "Run these commands only against the cluster that the file came from.".to_owned(),
        );
    }
    report.source_name = source_name;
    Ok(report)
}

/// Runs once, or until it is cancelled. `last_exit_code` receives the exit code of each round.
async fn run_rounds(
    args: &TopArgs,
    settings: &Settings,
    printer: Printer,
    last_exit_code: &Cell<Option<u8>>,
) -> Result<u8, ShownError> {
    loop {
        let spinner = LazyCell::new(|| printer.progress("finding the members", None));
        // The spinner appears at its first use. With ssh, it would erase password prompts if shown now.
        if settings.ssh.is_empty() {
            spinner.tick();
        }
        let (started, read_duration) = (Instant::now(), Cell::new(Duration::ZERO));
        let progress = |keys: u64| {
            spinner.set_message(format!("reading keys ({keys}) and sampling writes"));
            read_duration.set(started.elapsed());
        };
        let result = read_cluster(settings.clone(), args.sample, &progress).await;
        spinner.finish_and_clear();
        let result = result.map(|report| print(report, &settings.flags, args, printer));
        // `--watch` continues after any error except a usage error, which every round would repeat.
        let is_usage_error = matches!(&result, Err(error) if error.kind() == Kind::Usage);
        let Some(seconds) = args.watch.filter(|_| !is_usage_error) else {
            return result;
        };
        let result = result.inspect_err(|error| printer.error(error));
        last_exit_code.set(Some(result.unwrap_or(exit::UNKNOWN)));
        let pause = Duration::from_secs(seconds).max(read_duration.get() * PAUSE_FACTOR);
        tokio::time::sleep(pause).await;
    }
}

/// Prints the report with the access `flags` added to its commands, and returns the exit code.
fn print(mut report: Report, flags: &[String], args: &TopArgs, printer: Printer) -> u8 {
    if report.conclusion.kind != Cause::Damaged {
        report.add_flags(flags);
    }
    if args.output == Format::Json {
        printer.data(&report.to_json());
    } else if args.output == Format::Yaml {
        let separator = if args.watch.is_some() { "---\n" } else { "" };
        let value = serde_json::from_str(&report.to_json()).unwrap_or_default();
        printer.data(&format!("{separator}{}", health_report::yaml(&value)));
    } else {
        let text = top::render(&report, printer.stdout_columns(), printer.is_plain());
        let clear_or_separator = match args.watch {
            Some(_) if printer.stdout_is_terminal() && !printer.is_plain() => CLEAR_SCREEN,
            Some(_) => "\n",
            None => "",
        };
        let text = with_invoked_names(&text);
        printer.data(&format!("{clear_or_separator}{text}"));
    }
    match report.conclusion.kind {
        Cause::NothingUnusual => exit::HEALTHY,
        _ => exit::WARNING,
    }
}
