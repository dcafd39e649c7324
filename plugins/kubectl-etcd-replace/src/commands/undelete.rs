// SPDX-License-Identifier: Apache-2.0

//! `undelete`: creates deleted Kubernetes objects again.

use std::path::PathBuf;

use base::error::ShownError;
use base::human::human_time;
use clap::{ArgGroup, Args, ValueHint};
use cli::output::Printer;
use engine::command;
use engine::interrupt::cancel_on_interrupt;
use jiff::Timestamp;
use operations::undelete::{
    LabelSelector, Manifests, Namespaces, OlderValues, Request, Saving, Undeletion, Window,
};

use crate::args::{ModeArgs, RunArgs};

const EXAMPLES: &str = "\
Examples:
  # Return a namespace that was deleted in the last five minutes
  kubectl etcd-replace undelete namespace/shop

  # Return it hours later, from the members' files
  kubectl etcd-replace undelete namespace/shop --ssh ubuntu@cp1

  # Undo `kubectl delete -f app.yaml`
  kubectl etcd-replace undelete -f app.yaml

  # See what was deleted lately, with a command for each deletion
  kubectl etcd-replace undelete --all -A --dry-run

  # Return one Secret from a backup
  kubectl etcd-replace undelete secret/payment-key -n shop --from backup.db

  # Return what a repair has given up
  kubectl etcd-replace undelete --all -n shop --from n3:/var/lib/etcd/member.before-20270103T101530Z --ssh ubuntu@n3";

#[derive(Args)]
#[command(after_help = EXAMPLES)]
#[command(group = ArgGroup::new("many").args(["all", "selector", "since", "until"]).multiple(true))]
#[command(mut_arg("namespace", |arg| arg.help("The namespace of the objects [default: that of the context]")))]
#[command(mut_arg("snapshot_dir", |arg| arg.help("Keep the objects of a confirmed run in this directory")))]
#[command(mut_arg("snapshot_on_node", |arg| arg.hide(true)))]
#[command(mut_arg("statefulset", |arg| arg.hide(true)))]
#[command(mut_arg("wait", |arg| arg.hide(true)))]
pub struct UndeleteArgs {
    /// The objects, as in kubectl. A namespace or a CRD includes its objects
    #[arg(value_name = "TYPE/NAME", required_unless_present_any = ["many", "filename"])]
    objects: Vec<String>,
    /// Select the objects that these files or directories name, or - for stdin. Their contents come from etcd
    #[arg(long, short = 'f', value_name = "PATH", value_delimiter = ',', value_hint = ValueHint::AnyPath)]
    #[arg(conflicts_with_all = ["objects", "all", "selector", "all_namespaces"])]
    filename: Vec<PathBuf>,
    /// Also read the subdirectories of -f
    #[arg(long, short = 'R', requires = "filename")]
    recursive: bool,
    /// Select every object of the namespace, or of the given types
    #[arg(long)]
    all: bool,
    /// Select the objects with these labels, as in kubectl
    #[arg(long, short = 'l', value_name = "SELECTOR")]
    selector: Option<LabelSelector>,
    /// Select what was deleted within a duration such as 2m, or since a time such as 2027-01-04T20:05:00Z
    #[arg(long, value_name = "WHEN", value_parser = duration_or_time)]
    since: Option<Timestamp>,
    /// Select what was deleted up to a duration ago, or up to a time
    #[arg(long, value_name = "WHEN", value_parser = duration_or_time)]
    until: Option<Timestamp>,
    /// Instead of one namespace, select all of them and the objects outside them
    #[arg(long, short = 'A', requires = "many", conflicts_with = "namespace")]
    all_namespaces: bool,
    /// A snapshot, archive or data directory, or MEMBER:/PATH on a node [default: etcd's history]
    #[arg(long, value_name = "PATH", value_hint = ValueHint::AnyPath)]
    from: Option<PathBuf>,
    /// The EncryptionConfiguration for etcd's files, as a file or a pipe [default: that of the nodes, with --ssh]
    #[arg(long, value_name = "FILE", value_parser = file_or_pipe)]
    encryption_config: Option<PathBuf>,
    /// Also create the objects whose value in etcd's files is not proved to be their last one
    #[arg(long)]
    include_older: bool,
    /// Save what is found to this new file for --from, also in a dry run. Its Secrets can be unencrypted
    #[arg(long, value_name = "FILE", value_parser = new_file, value_hint = ValueHint::FilePath)]
    save: Option<PathBuf>,
    #[command(flatten)]
    mode: ModeArgs,
    #[command(flatten)]
    run: RunArgs,
}

fn duration_or_time(text: &str) -> Result<Timestamp, String> {
    text.parse().or_else(|_| {
        let duration = cluster::access::args::parse_duration(text)?;
        Timestamp::now()
            .checked_sub(duration)
            .map_err(|error| error.to_string())
    })
}

/// With a pipe such as `<(sops -d FILE)`, the keys stay off the disk.
fn file_or_pipe(text: &str) -> std::io::Result<PathBuf> {
    if std::fs::metadata(text)?.is_dir() {
        return Err(std::io::ErrorKind::IsADirectory.into());
    }
    std::path::absolute(text)
}

fn new_file(text: &str) -> std::io::Result<PathBuf> {
    if std::fs::symlink_metadata(text).is_ok() {
        return Err(std::io::Error::other(
            "it already exists. Name a new file, or read this one with `--from`",
        ));
    }
    std::path::absolute(text)
}

pub async fn run(args: &UndeleteArgs, printer: Printer) -> Result<u8, ShownError> {
    let mut run = args.run.clone();
    // Elsewhere, this flag selects an application's etcd.
    let namespaces = match run.access.kube.namespace.take() {
        Some(name) if !name.is_empty() => Namespaces::One(name),
        _ if args.all_namespaces => Namespaces::All,
        _ => Namespaces::OfContext,
    };
    let mut from = args.from.clone();
    if let Some(path) = from
        .as_mut()
        .filter(|it| cluster::data::split_node_path(it).is_none())
    {
        *path = cluster::data::LocalInput::find(path)?;
        // `resume` may be run in another directory.
        *path = std::fs::metadata(&path)
            .and_then(|_| std::path::absolute(&path))
            .map_err(|error| {
                ShownError::usage(format!("cannot read {path:?}"))
                    .caused_by(error)
                    .with_hint("Name a file on this machine, or one on a node as MEMBER:/PATH.")
            })?;
    }
    let window = Window {
        since: args.since,
        until: args.until,
    };
    if let (Some(since), Some(until)) = (args.since, args.until)
        && until < since
    {
        return Err(ShownError::usage(format!(
            "`--until` ({}) is before `--since` ({})",
            human_time(until),
            human_time(since)
        ))
        .with_hint("Swap the two."));
    }
    let has_names = args.objects.len() > 1
        || args.objects.iter().any(|it| it.contains('/'))
        || !args.filename.is_empty();
    let request = Request {
        words: args.objects.clone(),
        manifests: Manifests::read(&args.filename, args.recursive)?,
        all: args.all || args.selector.is_some() || !window.is_open() && !has_names,
        namespaces,
        from,
        encryption_config: args.encryption_config.clone(),
        selector: args.selector.clone(),
        window,
        older: if args.include_older {
            OlderValues::Included
        } else {
            OlderValues::LeftOut
        },
        ..Request::default()
    };
    let mode = args.mode.mode();
    let saving = Saving {
        file: args.save.clone(),
        is_confirmed: mode.yes && !mode.dry_run,
    };
    let mut undeletion = cancel_on_interrupt(Undeletion::open(
        run.environment(printer.fitting_lines())?,
        request,
        saving,
    ))
    .await
    .map_err(with_api_hint)?;
    command::start(&mut undeletion, mode).await
}

fn with_api_hint(error: ShownError) -> ShownError {
    match error.id() {
        Some("api-unreachable" | "api-without-etcd") => error.with_hint(
            "objects are created through the API server. Find out why it fails with `kubectl etcd-health --ssh USER@NODE`",
        ),
        _ => error,
    }
}

#[cfg(unix)]
#[test]
fn the_encryption_configuration_need_not_be_a_regular_file() {
    assert!(file_or_pipe("/dev/null").is_ok() && file_or_pipe("/").is_err());
}
