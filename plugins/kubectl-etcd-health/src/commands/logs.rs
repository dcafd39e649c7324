// SPDX-License-Identifier: Apache-2.0

//! The `logs` command, which diagnoses saved logs and support bundles.

use std::path::PathBuf;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use base::error::ShownError;
use clap::ValueHint;
use cli::output::Printer;

use super::db::TextOrJson;

const EXAMPLES: &str = "\
Examples:
  # Diagnose a saved log and its rotated files
  kubectl etcd-health logs etcd.log etcd.log.1.gz
  # Diagnose a cluster from a support bundle
  kubectl etcd-health logs must-gather.tar.gz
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
  8 MiB per line, 64 levels of JSON nesting, 64 members, 1,000 files about etcd
  Per bundle: 64 GiB unpacked, 500,000 entries, 3 levels of archives
  Above 64 MiB, at most 500 times the compressed size";

const NOTE_INTERVAL: Duration = Duration::from_secs(20);

#[derive(Clone, Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct LogsArgs {
    /// Logs, etcdctl output, directories, tar or zip files, or - for standard input
    #[arg(value_name = "FILE", required = true, value_hint = ValueHint::AnyPath)]
    pub files: Vec<PathBuf>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    pub output: TextOrJson,
}

/// Diagnoses the cluster and each member. The worst verdict decides the exit code.
pub fn cmd_logs(args: &LogsArgs, printer: Printer) -> Result<u8, ShownError> {
    let spinner = printer.progress("reading the logs", None);
    let report = std::thread::scope(|scope| {
        let (_reading, ended) = mpsc::channel::<()>();
        let spinner = &spinner;
        // Without a terminal there is no spinner. An archive does not say how much it holds.
        scope.spawn(move || {
            while ended.recv_timeout(NOTE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                spinner.suspend(|| printer.note("still reading; the limit is 64 GiB unpacked"));
            }
        });
        log_report::diagnose(&args.files, &|warning| {
            spinner.suspend(|| printer.warning(warning))
        })
    });
    spinner.finish_and_clear();
    let report = report?;
    match args.output {
        TextOrJson::Text => printer.text(&report.text()),
        TextOrJson::Json => printer.data(&health_report::pretty_json(&report)),
    }
    Ok(report.exit_code())
}
