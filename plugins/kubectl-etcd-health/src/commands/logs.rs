// SPDX-License-Identifier: Apache-2.0

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use base::error::{Explain as _, ShownError};
use clap::{ValueEnum, ValueHint};
use cli::output::Printer;
use etcd_logs::{LogError, LogsReport, SavedLogs, catalogue};

const EXAMPLES: &str = "\
Examples:
  # Diagnose a saved log and its rotated files
  kubectl etcd-health logs etcd.log etcd.log.1.gz
  # Find out why a container exited
  docker logs etcd 2>&1 | kubectl etcd-health logs -
  kubectl -n kube-system logs --previous etcd-node1 | kubectl etcd-health logs -
  # Diagnose every member at once
  kubectl -n kube-system logs -l component=etcd --prefix --tail=-1 | kubectl etcd-health logs -
  # Diagnose a systemd service
  journalctl -u etcd | kubectl etcd-health logs -
  # Diagnose a static pod on its node while the API server is down
  kubectl etcd-health logs /var/log/pods/kube-system_etcd-*/etcd/*.log

Exit codes:
  0 sound, 1 unreadable or inconclusive, 2 usage error, 3 warning, 4 damaged

Limits:
  8 MiB per line, 64 levels of JSON nesting, 64 members, 16 GiB per decompressed file";

/// Arguments of `logs`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct LogsArgs {
    /// Log files in any order, or - for standard input
    #[arg(value_name = "FILE", required = true, value_hint = ValueHint::AnyPath)]
    pub files: Vec<PathBuf>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    pub output: LogFormat,
}

/// `-o` of `logs`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// Human-readable text
    #[default]
    Text,
    /// JSON
    Json,
}

/// Diagnoses each member in the saved logs. The worst member decides the exit code.
pub fn cmd_logs(args: &LogsArgs, printer: Printer) -> Result<u8, ShownError> {
    let catalogue = catalogue().map_err(|error| {
        ShownError::failed("the built-in catalogue cannot be read").caused_by(error)
    })?;
    let mut logs = SavedLogs::new(catalogue, args.files.len());
    for path in &args.files {
        let (name, mut input) = open(path)?;
        let spinner = printer.progress("reading the log", None);
        let result = logs.read(&name, &mut input);
        spinner.finish_and_clear();
        match result {
            // A log is often empty right after it was rotated.
            Err(LogError::Empty) if args.files.len() > 1 => {
                printer.warning(&format!("{name:?} is empty"))
            }
            Err(error) => return Err(in_file(&name, &error)),
            Ok(()) => {}
        }
    }
    let members = logs.diagnose()?;
    let report = LogsReport::new(&members).ok_or(LogError::Empty)?;
    match args.output {
        LogFormat::Text => printer.text(&report.text()),
        LogFormat::Json => printer.data(&health_report::pretty_json(&report)),
    }
    Ok(report.worst.verdict.exit_code())
}

fn in_file(name: &str, error: &LogError) -> ShownError {
    ShownError::unknown(format!("cannot diagnose {name:?}"))
        .caused_by(std::error::Error::source(error).unwrap_or(error))
        .hinted(error.hint().unwrap_or_default())
}

fn open(path: &Path) -> Result<(String, Box<dyn Read>), ShownError> {
    if path == Path::new("-") {
        return Ok(("standard input".to_owned(), Box::new(io::stdin())));
    }
    if path.is_dir() {
        return Err(ShownError::unknown(format!("{path:?} is a directory"))
            .hinted("pass the log files in it, or check a data directory with:\n  kubectl etcd-health db DIR"));
    }
    let file = File::open(path).map_err(|error| {
        ShownError::unknown(format!("cannot read the log {path:?}"))
            .caused_by(error)
            .hinted("pass a readable file, or - for standard input")
    })?;
    Ok((path.display().to_string(), Box::new(file)))
}
