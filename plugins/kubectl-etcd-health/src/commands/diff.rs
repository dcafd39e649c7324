// SPDX-License-Identifier: Apache-2.0

//! The `diff` command, which names the keys in which two sets of data differ.

use std::path::{Path, PathBuf};

use base::error::{Kind, ShownError};
use clap::{Args, ValueHint};
use cli::output::Printer;
use cli::system::shutdown_signal;
use cluster::access::args::AccessArgs;
use cluster::access::{prompt_for_password, settings};
use cluster::data::{LocalInput, RunningCluster};
use diff_report::Difference;
use etcd_files::contents::Depth;
use recovery::containment::{Circumstances, Containment};
use serde::Serialize;

use super::assess::{remove_helpers, runtime};
use super::db::TextOrJson;
use crate::exit;

const EXAMPLES: &str = "\
Examples:
  # Show what a restore of this backup would undo
  kubectl etcd-health diff backup.db --ssh ubuntu@10.0.0.1

  # Compare two snapshots offline
  kubectl etcd-health diff monday.db tuesday.db

  # Check whether the data that was set aside on a node is still needed
  kubectl etcd-health diff cp1:/var/lib/etcd/member.before-20261122T101530Z --ssh ubuntu@10.0.0.1

Exit codes: 0 equal, 1 unreadable or inconclusive, 2 usage error, 3 different";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct DiffArgs {
    /// A snapshot (also in an archive) or a data directory, or MEMBER:/PATH for one on a node
    #[arg(value_hint = ValueHint::AnyPath)]
    a: PathBuf,
    /// The same for the other side [default: the running cluster]
    #[arg(value_hint = ValueHint::AnyPath)]
    b: Option<PathBuf>,
    /// Output format. JSON lists every key that differs
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    output: TextOrJson,
    #[command(flatten)]
    access: AccessArgs,
}

#[derive(Serialize)]
struct Report {
    schema: &'static str,
    partial: bool,
    #[serde(flatten)]
    difference: Difference,
    /// Whether the history of B includes the writes of A.
    a_in_b: Option<Containment>,
}

pub fn cmd_diff(args: &DiffArgs, printer: Printer) -> Result<u8, ShownError> {
    let runtime = runtime()?;
    let report = runtime.block_on(async {
        let result = tokio::select! {
            result = Box::pin(compare(args, printer)) => result,
            () = shutdown_signal() => Err(ShownError::new(Kind::Interrupted, "interrupted")),
        };
        remove_helpers(printer).await;
        result
    });
    // After an error on one side, the other may still be being read.
    runtime.shutdown_background();
    let report = report?;
    if args.output == TextOrJson::Json {
        printer.data(&base::terminal::printable_json(
            &serde_json::to_string_pretty(&report).unwrap_or_default(),
        ));
    } else {
        let history = report
            .a_in_b
            .as_ref()
            .map(|result| format!("\n\nHistory: {}.", result.describe("A", "B")));
        printer.data(&(report.difference.report() + &history.unwrap_or_default()));
    }
    Ok(match (report.difference.is_empty(), report.partial) {
        (false, _) => exit::WARNING,
        (true, true) => exit::UNKNOWN,
        (true, false) => exit::HEALTHY,
    })
}

async fn compare(args: &DiffArgs, printer: Printer) -> Result<Report, ShownError> {
    let connection = tokio::sync::OnceCell::new();
    let cluster = || {
        connection.get_or_try_init(async || {
            net::install_crypto();
            RunningCluster::open(settings(&prompt_for_password(&args.access)?)?).await
        })
    };
    let open = async |path: &Path| {
        if let Some((member, path)) = cluster::data::split_node_path(path) {
            return Ok((cluster().await?.on_node(member, path).await?, None));
        }
        let input = LocalInput::open(path)?;
        // A wrong path is reported before any login.
        etcd_files::format::find_files(input.path(), None)?;
        Ok::<_, ShownError>((input.data(), Some(input)))
    };
    let ((a, _unpacked_a), b, _unpacked_b, _spinner);
    (a, _unpacked_a) = open(&args.a).await?;
    let (difference, b) = if let Some(path) = &args.b {
        (b, _unpacked_b) = open(path).await?;
        _spinner = printer.progress("comparing the data", None);
        (a.difference(&b).await?, Some(b))
    } else {
        let cluster = cluster().await?;
        _spinner = printer.progress("comparing the data", None);
        cluster.difference(&a).await?
    };
    let mut a_in_b = None;
    if let Some(b) = b.filter(|_| !difference.is_empty() && difference.b.limits.is_empty()) {
        let mut outline = a.outline(Depth::Recent).await?;
        a_in_b = Some(
            a.judge(&mut outline, &b, Circumstances::default())
                .await?
                .containment,
        );
    }
    Ok(Report {
        schema: "kubectl-etcd/diff/v1",
        partial: difference.is_partial(),
        difference,
        a_in_b,
    })
}
