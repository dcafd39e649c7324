// SPDX-License-Identifier: Apache-2.0
//! `status`: shows the unfinished runs on this machine, and the holder of the lock in etcd.

use base::error::{Kind, ShownError};
use clap::Args;
use cli::output::Printer;
use cluster::access::{self, args::AccessArgs};
use engine::interrupt::cancel_on_interrupt;
use engine::journal::{Run, load_runs, runs_directory};
use engine::{Cluster, Options};
use member_manager::view::LockHolder;
use serde::Serialize;

use crate::exit;
use crate::show::{self, Format};

const EXAMPLES: &str = "\
Examples:
  # List unfinished runs and show who holds the lock in etcd
  kubectl etcd-replace status --ssh 'ubuntu@{address}'
  # Print the same as JSON
  kubectl etcd-replace status --context prod -o json";

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct StatusArgs {
    /// Output format
    #[arg(long, short = 'o', value_enum, default_value_t, value_name = "FORMAT")]
    pub output: Format,
    /// How to reach etcd.
    #[command(flatten)]
    pub access: AccessArgs,
}

const STATUS_SCHEMA: &str = "kubectl-etcd/replace-status/v1";

#[derive(Serialize)]
struct Status {
    schema: &'static str,
    unfinished: Vec<Run>,
    /// Who holds the lock in etcd; null where nobody does or etcd could not be asked.
    lock: Option<LockHolder>,
    /// Why etcd could not be asked.
    lock_error: Option<String>,
}

/// Prints the unfinished runs, and the lock's holder if etcd can be reached.
pub async fn run(args: &StatusArgs, printer: Printer) -> Result<u8, ShownError> {
    let mut unfinished = load_runs(&runs_directory()?)?;
    unfinished.retain(Run::is_unfinished);
    // During a recovery, no member is expected to answer.
    let is_outage_expected = unfinished.iter().any(|run| run.operation.stops_cluster());
    let (lock, lock_error) = match cancel_on_interrupt(read_lock_holder(args)).await {
        Ok(holder) => (holder, None),
        Err(error) if error.kind() == Kind::Interrupted => return Err(error),
        // Fail if the user's access flags reach no member, because the flags may be wrong.
        Err(error) if args.access.any_given() && !is_outage_expected => {
            if args.output == Format::Text && !unfinished.is_empty() {
                print_unfinished(printer, &unfinished);
            }
            return Err(error);
        }
        Err(error) => (None, Some(error.message().to_owned())),
    };
    if args.output != Format::Text {
        let status = Status {
            schema: STATUS_SCHEMA,
            unfinished,
            lock,
            lock_error,
        };
        show::print_data(printer, args.output, &status)?;
        return Ok(exit::DONE);
    }
    if unfinished.is_empty() {
        printer.data("no run that was started on this machine is unfinished");
    } else {
        print_unfinished(printer, &unfinished);
    }
    match (lock, lock_error) {
        (Some(holder), _) => printer.data(&format!(
            "the cluster's lock is held by {} since {} (run {})",
            holder.who, holder.since, holder.run
        )),
        (None, Some(why)) => printer.note(&format!("the cluster's lock could not be read: {why}")),
        (None, None) => printer.data("nobody holds the cluster's lock in etcd"),
    }
    Ok(exit::DONE)
}

fn print_unfinished(printer: Printer, runs: &[Run]) {
    show::print_runs(printer, runs);
    for run in runs {
        // The run may belong to another cluster than the one that this command's flags reach.
        let options = Options {
            access_flags: run.access_flags.clone(),
            ..Options::default()
        };
        let (title, command) = (run.title(), options.resume_command(&run.run));
        printer.note(&format!(
            "If {title} is no longer running, resume it:\n  {command}"
        ));
    }
}

async fn read_lock_holder(args: &StatusArgs) -> Result<Option<LockHolder>, ShownError> {
    let cluster = Cluster::new(access::settings(&args.access)?);
    let holder = cluster.lock_holder(&cluster.observe_fully().await?).await?;
    // The token is left out of the output, because only the locking code uses it.
    Ok(holder.map(|holder| LockHolder {
        token: String::new(),
        ..holder
    }))
}
