// SPDX-License-Identifier: Apache-2.0

use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use base::error::ShownError;
use base::human::counted;
use clap::Args;
use cli::output::Printer;
use cli::system::sync_dir;
use diagnosis::recovery::REVISION_BUMP;
use engine::interrupt::unless_stopped;
use engine::output;
use salvage::{
    Case, REPLAY_FLAGS, Replay, STAGED_DATABASE, Salvage, SalvageError, Summary, Watch, is_replayed,
};
use serde::Serialize;

use super::recover::existing_file;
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
    /// Write the snapshot although keys may be missing or deleted objects may return
    #[arg(long)]
    accept_data_loss: bool,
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
    /// Missing if the command refused to write it.
    snapshot: Option<&'a Path>,
    review_file: Option<PathBuf>,
}

/// Rebuilds a database from the files, and writes it as a snapshot.
pub async fn run(args: &SalvageArgs, printer: Printer) -> Result<u8, ShownError> {
    if args.file.symlink_metadata().is_ok() {
        let sentence = format!("\"{}\" already exists", args.file.display());
        return Err(ShownError::usage(sentence)
            .hinted("end the command with the name of a new file for the snapshot"));
    }
    let etcd = args.etcd_binary.clone();
    let etcd = etcd.or_else(|| std::path::absolute(which::which("etcd").ok()?).ok());
    let report = unless_stopped(rebuild(args, etcd.as_deref(), printer)).await?;
    match args.output {
        Format::Text => printer.text(&text(&report)),
        format => output::data(printer, format, &report)?,
    }
    if report.snapshot.is_none() {
        return Err(ShownError::refused("no snapshot was written, because it may lack data").hinted(
            "add the directories of other members or a recent backup. To write it from these files, add `--accept-data-loss`",
        ));
    }
    if etcd.is_none() && report.summary.writes_left_out > 0 {
        printer.warning(&format!(
            "there is no etcd in PATH, so {} could not be replayed. To include them, run this command again with `--etcd-binary FILE`",
            counted(report.summary.writes_left_out, "write")
        ));
    }
    Ok(exit::DONE)
}

async fn rebuild<'a>(
    args: &'a SalvageArgs,
    etcd: Option<&Path>,
    printer: Printer,
) -> Result<Report<'a>, ShownError> {
    let target = std::path::absolute(&args.file).map_err(cannot_write(&args.file))?;
    let parent = target.parent().unwrap_or(&target);
    // Beside the result, so that it is on a disk with room for it and can be renamed.
    let scratch = tempfile::Builder::new()
        .prefix(".salvage-")
        .tempdir_in(parent);
    let scratch = scratch.map_err(cannot_write(parent))?;
    let draft = scratch.path().join("snapshot.db");
    let paths = args.directories.clone();
    let replay = etcd.map_or(Replay::Impossible, |_| Replay::Possible);
    let mut salvage = blocking(printer, move |watch| Salvage::read(&paths, replay, watch)).await?;
    let mut summary = salvage.summary();
    let is_agreed = |summary: &Summary| summary.case == Case::Complete || args.accept_data_loss;
    if is_agreed(&summary) {
        (salvage, summary) = attempt(salvage, etcd, &draft, printer).await?;
        if summary.differing_records > 0 && is_agreed(&summary) && salvage.retry() {
            (salvage, summary) = attempt(salvage, etcd, &draft, printer).await?;
        }
    }
    let mut review_file = None;
    if summary.keys_to_review > 0 {
        let mut name = args.file.clone().into_os_string();
        name.push(".review.txt");
        salvage.write_review(review_file.insert(PathBuf::from(name)))?;
    }
    if is_agreed(&summary) {
        let renamed = std::fs::rename(&draft, &target).and_then(|()| sync_dir(parent));
        renamed.map_err(cannot_write(&args.file))?;
    }
    Ok(Report {
        schema: "kubectl-etcd/salvage-report/v1",
        snapshot: is_agreed(&summary).then_some(&args.file),
        summary,
        review_file,
    })
}

/// Replays the log, if there is an etcd, and writes the result to `draft`.
async fn attempt(
    mut salvage: Salvage,
    etcd: Option<&Path>,
    draft: &Path,
    printer: Printer,
) -> Result<(Salvage, Summary), ShownError> {
    let directory = draft.with_file_name("replay");
    let _ = std::fs::remove_dir_all(&directory);
    let mut replayed = None;
    if let Some(etcd) = etcd.filter(|_| salvage.needs_replay()) {
        let staged = directory.clone();
        let stage = move |watch: Watch<'_>| salvage.stage(&staged, watch).map(|_| salvage);
        salvage = blocking(printer, stage).await?;
        let _progress = printer.progress("replaying the log", None);
        replay(etcd, &directory).await.map_err(|cause| {
            ShownError::failed(format!("\"{}\" cannot replay the log", etcd.display()))
                .caused_by(cause)
                .hinted("name an etcd of the cluster's version with `--etcd-binary FILE`")
        })?;
        replayed = Some(directory.join(STAGED_DATABASE));
    }
    let draft = draft.to_owned();
    blocking(printer, move |watch| {
        let summary = salvage.finish(replayed.as_deref(), &draft, Some(REVISION_BUMP), watch)?;
        Ok((salvage, summary))
    })
    .await
}

/// Runs etcd in the staged directory until it has committed the whole log.
async fn replay(etcd: &Path, directory: &Path) -> io::Result<()> {
    let log = directory.join("etcd.log");
    let mut command = tokio::process::Command::new(etcd);
    // The user's own settings could point it at the real data, or open a port.
    let names = std::env::vars_os().map(|(name, _)| name);
    let settings = names.filter(|name| name.as_encoded_bytes().starts_with(b"ETCD_"));
    for name in settings.filter(|name| name != "ETCD_UNSUPPORTED_ARCH") {
        command.env_remove(name);
    }
    let mut child = command
        .arg("--data-dir=.")
        .args(REPLAY_FLAGS)
        .current_dir(directory)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(std::fs::File::create(&log)?)
        .kill_on_drop(true)
        .spawn()?;
    // A single look can catch a page of a transaction that is not committed yet.
    let mut was_replayed = false;
    while child.try_wait()?.is_none() {
        let is_replayed = is_replayed(&directory.join(STAGED_DATABASE));
        if std::mem::replace(&mut was_replayed, is_replayed) && is_replayed {
            return child.kill().await;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let output = String::from_utf8_lossy(&std::fs::read(log)?).into_owned();
    let reason = node::fatal_line(output.lines());
    let reason = reason.or_else(|| output.lines().next().map(str::to_owned));
    Err(io::Error::other(reason.unwrap_or_else(|| {
        "it exited without a message".to_owned()
    })))
}

/// Runs `work` on another thread, so that Ctrl-C is noticed, and shows its progress.
async fn blocking<T: Send + 'static>(
    printer: Printer,
    work: impl FnOnce(Watch<'_>) -> Result<T, SalvageError> + Send + 'static,
) -> Result<T, ShownError> {
    let progress = printer.progress("reading the files", Some(0));
    let result = tokio::task::spawn_blocking(move || work(&db_report::follow(&progress))).await;
    Ok(
        result
            .map_err(|error| ShownError::failed("the salvage was aborted").caused_by(error))??,
    )
}

fn cannot_write(path: &Path) -> impl FnOnce(io::Error) -> ShownError {
    let path = path.to_owned();
    |source| SalvageError::Write { path, source }.into()
}

fn text(report: &Report<'_>) -> String {
    let mut lines = report.summary.table();
    lines.push(String::new());
    lines.extend(report.summary.claims());
    lines.extend((report.review_file.iter()).map(|path| report.summary.review_advice(path)));
    lines.extend(report.snapshot.map(|path| {
        format!(
            "\nWrote {}, with a bumped and compacted revision. Restore it like any other snapshot, and keep the damaged files until the cluster works.",
            path.display()
        )
    }));
    lines.join("\n")
}
