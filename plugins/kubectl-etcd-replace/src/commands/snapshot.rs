// SPDX-License-Identifier: Apache-2.0
//! `snapshot`: saves a verified snapshot on this machine.

use std::num::NonZeroUsize;
use std::path::PathBuf;

use base::error::ShownError;
use base::human::human_bytes;
use clap::Args;
use cli::output::{Printer, Style};
use cluster::access::args::AccessArgs;
use engine::interrupt::cancel_on_interrupt;
use operations::backup;

use crate::args::{RunArgs, parse_keep};
use crate::exit;
use crate::metrics_file::MetricsFile;
use crate::show::{self, Format};

const EXAMPLES: &str = "\
Examples:
  # Save a verified snapshot of the current context's cluster
  kubectl etcd-replace snapshot backup.db

  # Save it in the snapshot directory, where `recover` looks for backups
  kubectl etcd-replace snapshot --ssh ubuntu@10.0.0.1

  # Keep the last 24 backups. docs/guides/backups.md has a timer and a CronJob
  kubectl etcd-replace snapshot /var/backups/etcd/prod --keep 24 --context prod";

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct SnapshotArgs {
    /// The new file, or with --keep a directory (default: kubectl-etcd/snapshots in the XDG state directory)
    pub path: Option<PathBuf>,
    /// After the verification, delete all but the last N backups that runs with this flag have saved of this cluster
    #[arg(long, value_name = "N", value_parser = parse_keep)]
    pub keep: Option<NonZeroUsize>,
    /// Record the last successful backup in this file, for node_exporter's textfile collector
    #[arg(long, value_name = "FILE", requires = "keep")]
    pub metrics_file: Option<PathBuf>,
    /// Output format
    #[arg(long, short = 'o', value_enum, default_value_t, value_name = "FORMAT")]
    pub output: Format,
    #[command(flatten)]
    pub access: AccessArgs,
}

pub async fn run(args: &SnapshotArgs, printer: Printer) -> Result<u8, ShownError> {
    let flags = RunArgs {
        access: args.access.clone(),
        ..RunArgs::default()
    };
    let metrics = args.metrics_file.as_deref().map(MetricsFile);
    // A fault of the monitoring must not prevent the backup, and the last step reports it.
    let _ = metrics.as_ref().map(MetricsFile::create_if_missing);
    let mut environment = flags.environment(printer)?;
    environment.options.keep = args.keep;
    let saved = cancel_on_interrupt(backup::save(environment, args.path.as_deref())).await?;
    match args.output {
        Format::Text => printer.data(&format!(
            "{} {}: {} from {} at revision {}, with a verified checksum and pages{}",
            Style::Good.paint("saved"),
            saved.path.display(),
            human_bytes(saved.bytes.cast_signed()),
            saved.member,
            saved.revision.unwrap_or_default(),
            match &saved.unconfirmed {
                Some(why) =>
                    format!("; it is unknown whether the cluster has the same data, because {why}"),
                None => String::new(),
            }
        )),
        format => show::print_data(printer, format, &saved)?,
    }
    for path in &saved.deleted {
        printer.note(&format!("deleted {}", path.display()));
    }
    if let Some(objection) = saved.objection {
        return Err(objection);
    }
    if !saved.is_current {
        printer.warning(&format!(
            "{} had no quorum, so the snapshot may lack the latest writes",
            saved.member
        ));
    }
    printer.note(&format!(
        "The file contains every Secret. A full backup also needs {}.",
        saved.also_needed
    ));
    if let Some(metrics) = metrics {
        metrics.record(&saved)?;
    }
    Ok(exit::DONE)
}
