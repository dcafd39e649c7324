// SPDX-License-Identifier: Apache-2.0

//! The `db` command, which checks a database, snapshot or data directory offline.

use std::path::PathBuf;

use base::error::ShownError;
use clap::{ValueEnum, ValueHint};
use cli::output::Printer;
use cluster::data::LocalInput;
use db_report::{
    BackupFacts, CheckOptions, Detail, FilesKind, HashOptions, InspectOptions, database_file_size,
    exit_code, inspect, progress_callback, render_backup, render_backup_json,
};
use diagnosis::upgrade::UpgradeTarget;
use kube_objects::Profile;

use super::upgrade;

const EXAMPLES: &str = "\
Examples:
  # Check a stopped member's data directory
  kubectl etcd-health db /var/lib/etcd
  # Check a backup, and show what a restore needs
  kubectl etcd-health db snapshot.db
  # Look for v2 content before an upgrade
  kubectl etcd-health db /var/lib/etcd --upgrade-to 3.6
  # Compute a hash to compare with `etcdctl endpoint hashkv --cluster --rev 184467`
  kubectl etcd-health db snapshot.db --rev 184467 --compacted 180000

Exit codes:
  0 sound, 1 unreadable or inconclusive, 2 usage error, 3 warning, 4 damaged or blocked";

#[derive(Clone, Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct DbArgs {
    /// A db file, a snapshot (also in an archive of up to 16 GiB), a WAL, a raft snapshot, or a data directory
    #[arg(value_name = "PATH", value_hint = ValueHint::AnyPath)]
    pub path: PathBuf,
    /// The WAL directory, if etcd runs with --wal-dir
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub wal_dir: Option<PathBuf>,
    /// Compute the HashKV up to this revision, to compare with a member at that revision
    #[arg(long, value_name = "REVISION", value_parser = clap::value_parser!(i64).range(1..))]
    pub rev: Option<i64>,
    /// Compute the HashKV as if compacted at this revision; use the member's compact_revision
    #[arg(long, value_name = "REVISION", value_parser = clap::value_parser!(i64).range(1..))]
    pub compacted: Option<i64>,
    /// Report what in this data directory would break an upgrade to etcd 3.6 or 3.7
    #[arg(long, value_name = "VERSION", conflicts_with_all = ["rev", "compacted"])]
    pub upgrade_to: Option<UpgradeTarget>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    pub output: Format,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Human-readable text
    #[default]
    #[value(alias = "table")]
    Text,
    /// Text with the page statistics of a sound snapshot too
    Wide,
    /// JSON
    Json,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum TextOrJson {
    /// Human-readable text
    #[default]
    #[value(alias = "table")]
    Text,
    /// JSON
    Json,
}

/// Checks etcd's files offline and says what is broken, where, and what it means.
pub fn cmd_db(args: &DbArgs, printer: Printer) -> Result<u8, ShownError> {
    let options = InspectOptions {
        check: CheckOptions {
            hash: HashOptions {
                at: args.rev,
                compacted_at: args.compacted,
            },
            ..CheckOptions::for_this_machine()
        },
        wal_dir: args.wal_dir.clone(),
    };
    let spinner = printer.progress("opening the file", None);
    let input = LocalInput::open(&args.path);
    spinner.finish_and_clear();
    let input = input?;
    let path = input.path();
    let bar = printer.progress("reading the pages", database_file_size(path));
    let report = inspect(path, &options, &progress_callback(&bar));
    bar.finish_and_clear();
    let mut report = report.map_err(|error| input.named_in(error))?;
    // Show the user's path instead of the temporary file.
    report.path = input.name().display().to_string();
    if let Some(target) = args.upgrade_to {
        let upgrade_report =
            upgrade::check_inspected_files(&args.path, args.wal_dir.as_deref(), &report, target);
        let as_json = args.output == Format::Json;
        return Ok(upgrade::print(&upgrade_report, as_json, printer));
    }
    let mut profile = None;
    if report.files == FilesKind::Snapshot
        && report
            .database
            .as_ref()
            .is_some_and(|it| it.can_be_restored_from)
    {
        match Profile::read(path, &|_, _, _| None) {
            Ok(read) => profile = read,
            Err(error) => printer.warning(&format!(
                "the objects in {:?} were not read: {error}",
                args.path
            )),
        }
    }
    let backup = profile.as_ref().map(BackupFacts::new);
    let wants_hash = args.rev.is_some() || args.compacted.is_some();
    match args.output {
        Format::Text if !wants_hash => {
            printer.text(&render_backup(&report, backup.as_ref(), Detail::Summary))
        }
        Format::Text | Format::Wide => {
            printer.text(&render_backup(&report, backup.as_ref(), Detail::Everything))
        }
        Format::Json => printer.data(&render_backup_json(&report, backup.as_ref())),
    }
    Ok(exit_code(report.verdict))
}
