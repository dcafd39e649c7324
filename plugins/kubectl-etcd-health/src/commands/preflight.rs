// SPDX-License-Identifier: Apache-2.0

//! The `preflight` command, which tells whether a node may be rebooted.

use base::error::{Kind, ShownError};
use base::plugin::Plugin;
use base::shell::quote;
use base::terminal::printable_json;
use cli::output::Printer;
use cli::system::shutdown_signal;
use cluster::access::args::AccessArgs;
use cluster::access::{Settings, open, prompt_for_password, settings};
use cluster::next_start::{Examiner, Horizon};
use cluster::observe::{ObserveOptions, observe};
use diagnosis::preflight::{Forecast, forecast, node_of, worst};
use diagnosis::report::Verdict;
use diagnosis::upgrade::{UpgradeTarget, check_cluster_and_files};
use diagnosis::view::{ClusterView, MemberView};
use health_report::{ReportOptions, preflight_metrics, pretty_json, render_preflight};
use model::{Observation, Via};

use super::assess::{remove_helpers, runtime};
use crate::exit;

const EXAMPLES: &str = "\
Examples:
  # Check every node
  kubectl etcd-health preflight --ssh ubuntu@10.0.0.1
  # Check one node, and exit with 0 only if it may be rebooted
  kubectl etcd-health preflight cp2 --ssh ubuntu@10.0.0.1
  # Check the pods of a StatefulSet
  kubectl etcd-health preflight --namespace shop

Exit codes:
  0 safe, 1 unknown, 2 usage error, 3 risky, 4 not safe, 5 quorum lost";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
enum Format {
    /// Human-readable text
    #[default]
    #[value(alias = "table")]
    Text,
    /// JSON
    Json,
    /// Metrics for node_exporter's textfile collector
    Prometheus,
}

#[derive(Clone, Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct PreflightArgs {
    /// The node, or the name, id or address of its member [default: every node]
    node: Option<String>,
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
    /// Also report what would break in an upgrade to etcd 3.6 or 3.7
    #[arg(long, value_name = "VERSION", help_heading = "Output")]
    upgrade_to: Option<UpgradeTarget>,
    /// Require a sound backup in this file or directory, on this machine or the nodes
    #[arg(long, value_name = "PATH", value_hint = clap::ValueHint::AnyPath)]
    backups: Option<String>,
    #[command(flatten)]
    access: AccessArgs,
}

pub fn cmd_preflight(args: &PreflightArgs, printer: Printer) -> Result<u8, ShownError> {
    net::install_crypto();
    let mut settings = settings(&prompt_for_password(&args.access)?)?;
    settings.progress = Some(printer);
    let result = runtime()?.block_on(async {
        let result = tokio::select! {
            result = Box::pin(check(args, settings)) => result,
            () = shutdown_signal() => Err(ShownError::new(Kind::Interrupted, "interrupted")),
        };
        remove_helpers(printer).await;
        result
    });
    if args.output == Format::Prometheus {
        let (context, access) = super::check::metric_labels(&args.access);
        printer.data(&preflight_metrics(
            &context,
            &access,
            result.as_ref().ok().map(|(forecast, _)| forecast),
        ));
    }
    let (forecast, next) = result?;
    let options = ReportOptions {
        columns: printer.stdout_columns(),
        plain: printer.is_plain(),
        ..ReportOptions::default()
    };
    match args.output {
        Format::Text => printer.data(&render_preflight(&forecast, next.as_deref(), options)),
        Format::Json => printer.data(&printable_json(&pretty_json(&forecast))),
        Format::Prometheus => {}
    }
    Ok(exit::code_for_verdict(forecast.verdict))
}

/// Also returns the command that would reach the nodes, if this one does not.
async fn check(
    args: &PreflightArgs,
    settings: Settings,
) -> Result<(Forecast, Option<String>), ShownError> {
    // Like a repair, this waits for a slow login.
    let access = open(Settings {
        is_repair: true,
        ..settings
    })
    .await?;
    let examiner = Examiner {
        settings: (*access.settings).clone(),
        dialer: access
            .relay
            .is_none()
            .then(|| access.dialer())
            .transpose()?,
        login: access.login.clone(),
    };
    // The hashes would read each database once more, and say nothing about a start.
    let options = ObserveOptions {
        without_hash: true,
        ..ObserveOptions::default()
    };
    let mut observation = Box::pin(observe(access, &options)).await?;
    observation.unfinished_runs = journal::unfinished_runs(&observation);

    let view = ClusterView::new(&observation);
    let horizon = if args.upgrade_to.is_some() {
        Horizon::Upgrade
    } else {
        Horizon::Reboot
    };
    let mut examined = Vec::new();
    // One at a time, so that a majority always has its disks to itself.
    for member in select(&view, args.node.as_deref())? {
        examined.push((
            member.id(),
            examiner.examine(&observation, member, horizon).await,
        ));
    }
    let next = command_for_nodes(args, &observation);
    let snapshots = journal::runs_directory()
        .unwrap_or_default()
        .with_file_name("snapshots");
    let backup = Box::pin(cluster::backups::check_newest(
        &examiner.settings,
        &observation,
        args.backups.as_deref(),
        &snapshots,
    ))
    .await;
    let (mut forecast, assessment) = forecast(observation, &examined);
    if let Some((verdict, reason)) = backup.objection()
        && worst([verdict, forecast.verdict]) != Some(forecast.verdict)
    {
        (forecast.verdict, forecast.summary) = (verdict, reason.to_owned());
    }
    forecast.backup = Some(backup);
    if let Some(target) = args.upgrade_to {
        let view = ClusterView::new(&assessment.observation);
        let files = examined
            .iter()
            .filter_map(|(id, next)| Some((view.member(*id)?.label(), next.files.as_ref())));
        let report = check_cluster_and_files(&assessment, &Vec::from_iter(files), target);
        let verdict = worst([forecast.verdict, report.verdict.into()]).unwrap_or(Verdict::Unknown);
        if verdict != forecast.verdict {
            forecast.summary = format!("the check of the upgrade to etcd {target} has not passed");
        }
        (forecast.verdict, forecast.upgrade) = (verdict, Some(report));
    }
    Ok((forecast, next))
}

/// The members on the node that `name` stands for, or else all.
fn select<'v, 'a>(
    view: &'v ClusterView<'a>,
    name: Option<&str>,
) -> Result<Vec<&'v MemberView<'a>>, ShownError> {
    let members = Vec::from_iter(view.listed().map(|(_, member)| member));
    let Some(name) = name.filter(|_| !members.is_empty()) else {
        return Ok(members);
    };
    let mut node = name;
    if members.iter().all(|it| node_of(it.observed) != name) {
        let target = cluster::target::find(view.observation, name, /* is_node */ false)?.target;
        let member = view
            .member_of(&target)
            .filter(|it| it.listed().is_some())
            .ok_or_else(|| {
                let hint = format!("List the members:\n  {}", view.commands().health_command());
                ShownError::usage(format!("no member of this cluster was found on {name:?}"))
                    .with_hint(hint)
            })?;
        node = node_of(member.observed);
    }
    Ok(members
        .into_iter()
        .filter(|it| node_of(it.observed) == node)
        .collect())
}

fn command_for_nodes(args: &PreflightArgs, observation: &Observation) -> Option<String> {
    if matches!(observation.access.via, Via::Ssh | Via::Local | Via::Talos)
        || observation.stateful_set().is_some()
    {
        return None;
    }
    let mut words = vec!["preflight".to_owned()];
    words.extend(args.node.iter().map(|it| quote(it).to_string()));
    words.extend(
        args.upgrade_to
            .map(|it| format!("--upgrade-to {}", it.argument())),
    );
    words.extend(
        args.backups
            .iter()
            .map(|it| format!("--backups {}", quote(it))),
    );
    let flags = ClusterView::new(observation).commands().ssh_flags();
    Some(Plugin::Health.line_with(&words.join(" "), &flags))
}
