// SPDX-License-Identifier: Apache-2.0
//! `salvage`: rebuilds a snapshot from damaged data directories on this machine, without a cluster. It reads
//! the surviving records, has a local etcd replay the write-ahead log on them, and writes a *draft*. The
//! draft becomes the snapshot only if it loses no data or the user accepts the loss.

mod etcd;

use std::io;
use std::path::{Path, PathBuf};

use base::error::{Kind, ShownError};
use base::plugin::Plugin;
use base::shell::quote;
use clap::Args;
use cli::output::Printer;
use cli::system::{DiskSpace, RESERVED_PERCENT, sync_dir};
use cluster::data::LocalInput;
use diagnosis::distributions::restore_snapshot;
use engine::interrupt::cancel_on_interrupt;
use engine::output;
use model::{Distribution, REVISION_BUMP};
use planner::Remedy;
use salvage::{
    MinorVersion, Options, ProgressCallback, Replay, STAGED_DATABASE, Salvage, SalvageError,
    Summary, unconfirmed_file,
};
use serde::Serialize;

use crate::args::existing_file;
use crate::exit;
use crate::show::Format;

const EXAMPLES: &str = "\
Examples:
  # Rebuild the database of a stopped k3s server
  kubectl etcd-replace salvage /var/lib/rancher/k3s/server/db/etcd salvaged.db
  # Use copies of the data directories of three members, and a backup
  kubectl etcd-replace salvage cp1 cp2 cp3 backup.db salvaged.db";

/// `salvage`.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct SalvageArgs {
    /// The data directories of stopped members, which are only read; a backup or a WAL directory also works
    #[arg(required = true, value_name = "DIRECTORY")]
    directories: Vec<PathBuf>,
    /// The snapshot to write, which must not exist
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Write the snapshot although keys or later writes may be missing, deleted objects may return, or the v2 store has keys
    #[arg(long)]
    accept_data_loss: bool,
    /// State that etcd's authentication was off, if a salvage cannot read that from the files
    #[arg(long)]
    auth_was_off: bool,
    /// The etcd that replays the log (default: etcd in PATH)
    #[arg(long, value_name = "FILE", value_parser = existing_file)]
    etcd_binary: Option<PathBuf>,
    /// Output format of the report
    #[arg(long, short = 'o', value_enum, default_value_t, value_name = "FORMAT")]
    output: Format,
}

#[derive(Serialize)]
struct Report<'a> {
    schema: &'static str,
    #[serde(flatten)]
    summary: Summary,
    /// `None` if the command refused to write the snapshot.
    snapshot: Option<&'a Path>,
    /// Lists the keys that the user should check.
    review_file: Option<PathBuf>,
    /// Holds the records that could not be confirmed, which the snapshot omits.
    unconfirmed_file: Option<PathBuf>,
    /// Whether there was no etcd, and a replay would recover more.
    needs_etcd: bool,
    restore: Option<Remedy>,
    /// A sound backup among the inputs that has a higher revision than the result.
    newer_backup: Option<PathBuf>,
    /// A database that needs no salvage, unless it is known to lack keys.
    sound_database: Option<PathBuf>,
    #[serde(skip)]
    cluster_version: Option<MinorVersion>,
}

pub async fn run(args: &SalvageArgs, printer: Printer) -> Result<u8, ShownError> {
    if args.file.symlink_metadata().is_ok() {
        let sentence = format!("\"{}\" already exists", args.file.display());
        return Err(ShownError::usage(sentence)
            .with_hint("end the command with the name of a new file for the snapshot"));
    }
    let etcd = args.etcd_binary.clone();
    let etcd = etcd.or_else(|| std::path::absolute(which::which("etcd").ok()?).ok());
    let inputs = args.directories.iter().map(|path| LocalInput::open(path));
    let inputs = inputs.collect::<Result<Vec<_>, _>>()?;
    let report = tokio::select! {
        biased;
        () = cli::system::hangup_signal() => return Err(ShownError::new(Kind::Interrupted, "stopped by SIGHUP: nothing was changed")),
        report = cancel_on_interrupt(rebuild(args, &inputs, etcd.as_deref(), printer)) => report,
    };
    let report = report.map_err(|error| {
        inputs
            .iter()
            .rfold(error, |error, input| input.named_in(error))
    })?;
    match args.output {
        Format::Text => printer.text(&format_report(&report)),
        format => output::print_data(printer, format, &report)?,
    }
    let download = etcd::download_hint(report.cluster_version);
    if let Some(backup) = &report.newer_backup {
        let backup = quote(&backup.to_string_lossy());
        let advice = |file: &str| {
            format!(
                "use that backup alone, unless the cluster was restored or created again after it was taken:\n  {}",
                Plugin::Replace.line(&format!("salvage {backup} {file}"))
            )
        };
        if report.snapshot.is_some() {
            printer.warning(&format!(
                "the snapshot lacks writes that {backup} has. To keep them, {}",
                advice("NEW_FILE")
            ));
        } else if !report.needs_etcd {
            return Err(ShownError::refused(format!(
                "no snapshot was written, because it would lack writes that {backup} has"
            ))
            .with_hint(advice(&quote(&args.file.to_string_lossy())))
            .with_hint("otherwise leave the backup out, or add `--accept-data-loss`"));
        }
    }
    if let Some(database) = &report.sound_database {
        let database = quote(&database.to_string_lossy());
        let risk =
            format!("{database} is sound, and a salvage can bring back its oldest deleted keys");
        let check = Plugin::Health.line(&format!("db {database}"));
        let advice = format!("use that file as it is. `{check}` says how to restore it");
        if report.snapshot.is_some() {
            printer.warning(&format!("{risk}. Unless it lacks keys, {advice}"));
        } else if !report.needs_etcd {
            return Err(
                ShownError::refused(format!("no snapshot was written, because {risk}"))
                    .with_hint(advice)
                    .with_hint(
                        "only if etcd has lost keys that nobody deleted, add `--accept-data-loss`",
                    ),
            );
        }
    }
    match (report.snapshot, report.needs_etcd) {
        (None, true) => Err(ShownError::refused("no snapshot was written, because there is no etcd in PATH to replay the log")
            .with_hint(download)
            .with_hint("to write the snapshot without the writes in the log, add `--accept-data-loss`")),
        (None, false) if !report.summary.loses_v3_data() => Err(ShownError::refused("no snapshot was written, because a snapshot cannot hold the keys of the v2 store").with_hint(
            "they remain in these files, so keep the files. To write the snapshot without those keys, add `--accept-data-loss`",
        )),
        (None, false) => Err(ShownError::refused("no snapshot was written, because it may lack data").with_hint(
            "add the directories of other members or a recent backup. To write it from these files, add `--accept-data-loss`",
        )),
        (Some(_), true) => {
            printer.warning(&format!("the log was not replayed. To include its writes, {download}"));
            Ok(exit::DONE)
        }
        (Some(_), false) => Ok(exit::DONE),
    }
}

/// Salvages the files and writes the snapshot, unless it loses data without `--accept-data-loss`.
/// The list of keys to review is written in either case.
async fn rebuild<'a>(
    args: &'a SalvageArgs,
    inputs: &[LocalInput],
    etcd: Option<&Path>,
    printer: Printer,
) -> Result<Report<'a>, ShownError> {
    let target = std::path::absolute(&args.file).map_err(cannot_write(&args.file))?;
    let parent = target.parent().unwrap_or(&target);
    // The draft is written beside the result, so that its disk has space and it can be renamed.
    let scratch = tempfile::Builder::new()
        .prefix(".salvage-")
        .tempdir_in(parent);
    let scratch = scratch.map_err(cannot_write(parent))?;
    let draft = scratch.path().join("snapshot.db");
    let mut salvage = read_files(args, inputs, etcd, printer).await?;
    let mut summary = salvage.summary();
    // A closure, because each draft updates the summary and can reveal a loss.
    let may_write = |summary: &Summary| !summary.loses_data() || args.accept_data_loss;
    if may_write(&summary) {
        (salvage, summary) = write_draft(salvage, etcd, &draft, printer).await?;
        // If the replay contradicts the database, `retry` looks for another revision to replay from.
        if summary.differing_records > 0 && may_write(&summary) && salvage.retry() {
            (salvage, summary) = write_draft(salvage, etcd, &draft, printer).await?;
        }
    }
    let name_of = |path: &Path| {
        let input = inputs.iter().find(|input| input.path() == path);
        input.map_or(path, LocalInput::name).to_owned()
    };
    for file in summary.files_mut() {
        *file = name_of(Path::new(file.as_str())).display().to_string();
    }
    let mut report = Report {
        sound_database: salvage.sound_database_in_doubt().map(name_of),
        newer_backup: salvage.newer_backup(&summary).map(name_of),
        schema: "kubectl-etcd/salvage-report/v1",
        summary,
        snapshot: None,
        review_file: None,
        unconfirmed_file: None,
        needs_etcd: salvage.would_gain_from_replay(),
        restore: None,
        cluster_version: salvage.cluster_version(),
    };
    if report.summary.keys_to_review > 0 {
        let mut review_file = args.file.clone();
        review_file.as_mut_os_string().push(".review.txt");
        salvage.write_review(&review_file)?;
        if report.summary.unconfirmed_records > 0 {
            report.unconfirmed_file = Some(unconfirmed_file(&review_file));
        }
        report.review_file = Some(review_file);
    }
    if may_write(&report.summary) {
        let disk = DiskSpace::of(parent).map_err(cannot_write(parent))?;
        // The draft already takes its space.
        if let Some(missing) = disk.and_then(|it| it.shortfall(0)) {
            return Err(ShownError::refused(format!(
                "no snapshot was written, because it would leave less than {RESERVED_PERCENT}% of the disk of {parent:?} free"
            ))
            .with_hint(format!(
                "free {} MB there, or name a file on another disk",
                missing.div_ceil(1_000_000)
            )));
        }
        let renamed = std::fs::rename(&draft, &target).and_then(|()| sync_dir(parent));
        renamed.map_err(cannot_write(&args.file))?;
        let distribution = args.directories.iter().find_map(|dir| distribution_of(dir));
        report.snapshot = Some(args.file.as_path());
        report.restore = Some(restore_snapshot(distribution, &target.to_string_lossy()));
    }
    Ok(report)
}

/// Reads the damaged files, and checks that `etcd` is recent enough if it must replay their log.
async fn read_files(
    args: &SalvageArgs,
    inputs: &[LocalInput],
    etcd: Option<&Path>,
    printer: Printer,
) -> Result<Salvage, ShownError> {
    let paths = Vec::from_iter(inputs.iter().map(|input| input.path().to_owned()));
    let replay = etcd.map_or(Replay::Impossible, |_| Replay::Possible);
    let options = Options {
        replay,
        auth_was_off: args.auth_was_off,
    };
    // The extra `Ok` passes a `SalvageError` through unconverted, so that it can be matched below.
    let read = run_with_progress(printer, move |notify| {
        Ok(Salvage::read(&paths, options, notify))
    })
    .await?;
    let salvage = read.map_err(|error| match error {
        SalvageError::NeedsEtcd { version } => {
            ShownError::refused(error.to_string()).with_hint(etcd::download_hint(version))
        }
        error => error.into(),
    })?;
    if let Some(etcd) = etcd.filter(|_| salvage.needs_replay()) {
        etcd::check_version(etcd, &salvage).await?;
    }
    Ok(salvage)
}

/// Guesses the distribution from the data directory's original path, or else its current one. RKE2
/// and k3s keep a `config` file in the directory, so even a copy names the original path.
fn distribution_of(directory: &Path) -> Option<Distribution> {
    let config_file = directory.join("config");
    if config_file.is_file()
        && let Ok(config) = std::fs::read_to_string(config_file)
        && let Some(original) = config.lines().find_map(|it| it.strip_prefix("data-dir:"))
        && let Some(distribution) = Distribution::from_data_directory(original)
    {
        return Some(distribution);
    }
    Distribution::from_data_directory(std::path::absolute(directory).ok()?.to_str()?)
}

/// Replays the log, if there is an etcd, and writes the result to `draft`.
async fn write_draft(
    mut salvage: Salvage,
    etcd: Option<&Path>,
    draft: &Path,
    printer: Printer,
) -> Result<(Salvage, Summary), ShownError> {
    let directory = draft.with_file_name("replay");
    // A first attempt may have left its files here.
    let _ = std::fs::remove_dir_all(&directory);
    let mut replayed = None;
    if let Some(etcd) = etcd.filter(|_| salvage.needs_replay()) {
        let data_dir = directory.clone();
        let stage =
            move |notify: ProgressCallback<'_>| salvage.stage(&data_dir, notify).map(|_| salvage);
        salvage = run_with_progress(printer, stage).await?;
        let _progress = printer.progress("replaying the log", None);
        etcd::replay(etcd, &directory).await.map_err(|cause| {
            ShownError::failed(format!("\"{}\" cannot replay the log", etcd.display()))
                .caused_by(cause)
                .with_hint(etcd::download_hint(salvage.cluster_version()))
        })?;
        replayed = Some(directory.join(STAGED_DATABASE));
    }
    let draft = draft.to_owned();
    run_with_progress(printer, move |notify| {
        let summary = salvage.finish(replayed.as_deref(), &draft, Some(REVISION_BUMP), notify)?;
        Ok((salvage, summary))
    })
    .await
}

/// Runs `work` on another thread, so that Ctrl-C is noticed, and shows its progress.
async fn run_with_progress<T: Send + 'static>(
    printer: Printer,
    work: impl FnOnce(ProgressCallback<'_>) -> Result<T, SalvageError> + Send + 'static,
) -> Result<T, ShownError> {
    let progress = printer.progress("reading the files", Some(0));
    let result =
        tokio::task::spawn_blocking(move || work(&db_report::progress_callback(&progress))).await;
    let aborted = |error| ShownError::failed("the salvage was aborted").caused_by(error);
    Ok(result.map_err(aborted)??)
}

fn cannot_write(path: &Path) -> impl FnOnce(io::Error) -> ShownError {
    let path = path.to_owned();
    |source| SalvageError::Write { path, source }.into()
}

/// Formats the summary as text, with the commands that restore the snapshot if it was written.
fn format_report(report: &Report<'_>) -> String {
    let mut lines = report.summary.table();
    lines.push(String::new());
    if report.needs_etcd {
        lines.push("There is no etcd in PATH, so the log was not replayed. `--etcd-binary` gives a better result.".to_owned());
    }
    lines.extend(report.summary.claims());
    if let Some(path) = &report.review_file {
        lines.push(report.summary.review_advice(path));
    }
    if let Some(path) = report.snapshot {
        lines.push(format!(
            "\nWrote {}, with a bumped and compacted revision. Keep the damaged files until the cluster works.",
            path.display()
        ));
    }
    for backup in &report.summary.unordered_backups {
        if let Some(path) = report.snapshot {
            let files = [backup.as_str(), &path.to_string_lossy()]
                .map(quote)
                .join(" ");
            lines.push(format!(
                "To compare it with {backup}:\n  $ {}",
                Plugin::Health.line(&format!("diff {files}"))
            ));
        }
    }
    if let Some(restore) = &report.restore {
        lines.push(restore.text.clone());
        for command in &restore.commands {
            lines.push(format!("  $ {command}"));
        }
    }
    lines.join("\n")
}
