// SPDX-License-Identifier: Apache-2.0

use std::time::Duration;

use base::error::{Kind, ShownError};
use clap::ValueEnum;
use cli::output::Printer;
use cli::system::stopped;
use cluster::access::args::{AccessArgs, ViaArg};
use cluster::access::{
    Environment, Settings, TopologyCache, follows_context, open, parse_duration, settings,
    with_password,
};
use cluster::kubernetes::helper_pod::remove_all;
use cluster::kubernetes::{Selection, cluster_roles, current_context};
use cluster::observe::{ObserveOptions, SampleCache, observe};
use cluster::postmortem::{PostmortemOptions, add_evidence};
use diagnosis::model::{Assessment, Verdict, Via};
use diagnosis::rules::assess;
use diagnosis::upgrade::UpgradeTarget;
use health_report::{ContextReport, FleetReport, OutputFormat, ReportOptions, render};

use super::fleet::{self, FleetArgs};
use super::watch;
use crate::exit;

/// Arguments of the check.
#[derive(Clone, Debug, clap::Args)]
pub struct CheckArgs {
    /// Output format
    #[arg(
        short,
        long,
        value_enum,
        default_value_t,
        value_name = "FORMAT",
        help_heading = "Output"
    )]
    pub output: OutputFormat,
    /// Omit the headers and the summary
    #[arg(long, help_heading = "Output")]
    pub no_headers: bool,
    /// Repeat the check every SECONDS and show what changed
    #[arg(
        long,
        value_name = "SECONDS",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "5",
        value_parser = clap::value_parser!(u64).range(1..),
        help_heading = "Output"
    )]
    pub watch: Option<u64>,
    /// Exit with 0 if the verdict is better than LEVEL; an unknown verdict always exits with 1
    #[arg(
        long,
        value_enum,
        default_value_t,
        value_name = "LEVEL",
        help_heading = "Output"
    )]
    pub fail_on: FailOn,
    /// Sample etcd's metrics twice, this far apart, to measure current rates
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, help_heading = "Output")]
    pub sample: Option<Duration>,
    /// Report what would break in an upgrade to etcd 3.6 or 3.7
    #[arg(long, value_name = "VERSION", conflicts_with_all = ["watch", "fleet", "fail_on", "rbac"], help_heading = "Output")]
    pub upgrade_to: Option<UpgradeTarget>,
    /// Print the ClusterRoles for each access method, or for the one given with --via, and exit
    #[arg(long, help_heading = "Access")]
    pub rbac: bool,
    /// Copy a crashed member's database from its node and check it for corruption, if it is no
    /// larger than MIB (default 256)
    #[arg(
        long,
        value_name = "MIB",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "256",
        help_heading = "Access"
    )]
    pub read_db: Option<u32>,
    /// Which contexts to check
    #[command(flatten)]
    pub fleet: FleetArgs,
    /// How to reach etcd
    #[command(flatten)]
    pub access: AccessArgs,
}

/// `--fail-on`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum FailOn {
    /// Any finding that needs attention
    #[default]
    Warning,
    /// A member is unhealthy
    Degraded,
    /// The cluster has lost quorum
    QuorumLost,
}

/// The check: once, or again and again.
pub fn cmd_check(args: &CheckArgs, printer: Printer) -> Result<u8, ShownError> {
    if args.rbac {
        let roles = cluster_roles(args.access.via().map(Via::from));
        if roles.is_empty() {
            return Err(ShownError::usage("this access method needs no Kubernetes permissions")
                .hinted("`--rbac` applies to `--via api`, `api-portforward`, `api-exec` and `api-helper`"));
        }
        printer.exact(&roles);
        return Ok(exit::HEALTHY);
    }
    net::install_crypto();
    if args.fleet.is_requested() {
        return fleet::run(args, printer);
    }
    if args.watch.is_some() && args.output == OutputFormat::Prometheus {
        return Err(
            ShownError::usage("`-o prometheus` cannot be used with `--watch`").hinted(
                "run the check from cron or a systemd timer, and write each result to a file",
            ),
        );
    }
    // Before anything is drawn, and once for all rounds of a watch.
    let args = &CheckArgs {
        access: with_password(&args.access)?,
        ..args.clone()
    };
    runtime()?.block_on(async {
        let work = async {
            if let Some(target) = args.upgrade_to {
                return super::upgrade::cluster(args, target, printer).await;
            }
            match args.watch {
                Some(seconds) => watch::run(args, Duration::from_secs(seconds), printer).await,
                None => report(args, printer).await,
            }
        };
        let done = tokio::select! {
            done = work => done,
            () = interrupted(args) => Err(ShownError::new(Kind::Interrupted, "interrupted")),
        };
        remove_helper_pods(printer).await;
        done
    })
}

/// A runtime on the current thread.
pub fn runtime() -> Result<tokio::runtime::Runtime, ShownError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    runtime.map_err(|error| ShownError::failed("cannot start the async runtime").caused_by(error))
}

/// Removes the helper pods that the current thread created.
pub async fn remove_helper_pods(printer: Printer) {
    for (object, error) in remove_all().await {
        printer.warning(&format!("{object} could not be removed: {error}"));
    }
}

async fn report(args: &CheckArgs, printer: Printer) -> Result<u8, ShownError> {
    let settings = settings(&args.access)?;
    // A spinner would erase the password prompts of ssh and sudo.
    let spinner = settings
        .ssh
        .is_empty()
        .then(|| printer.progress("checking the members", None));
    let result = once(args, settings, true).await;
    if let Some(spinner) = spinner {
        spinner.finish_and_clear();
    }
    let options = report_options(args, printer);
    if args.output == OutputFormat::Prometheus {
        // Also after an error: monitoring has to learn that the verdict is unknown.
        let report = ContextReport::new(
            context_name(&args.access),
            String::new(),
            fleet::outcome(result.clone()),
        );
        printer.data(&FleetReport::new(vec![report]).render(options));
    } else if let Ok(assessment) = &result {
        printer.data(&render(assessment, options));
    }
    Ok(exit_code(result?.verdict, args.fail_on))
}

/// The context that was checked. It is empty if the cluster was selected without one.
fn context_name(access: &AccessArgs) -> String {
    let selection = Selection {
        kubeconfig: access.kube.kubeconfig.clone(),
        ..Selection::default()
    };
    let current = || Some(current_context(&selection).ok()??.name);
    let name = access.kube.context.clone().or_else(current);
    name.filter(|_| follows_context(access, &Environment::from_process()))
        .unwrap_or_default()
}

/// A wish to stop, where it must not simply kill: a helper pod has to be removed. A watch listens itself.
async fn interrupted(args: &CheckArgs) {
    let makes_pods = matches!(args.access.via(), Some(ViaArg::ApiHelper));
    if !makes_pods || args.watch.is_some() {
        std::future::pending::<()>().await;
    }
    stopped().await;
}

/// One round: access, observation, findings.
pub async fn once(
    args: &CheckArgs,
    settings: Settings,
    hash: bool,
) -> Result<Assessment, ShownError> {
    let access = open(settings).await?;
    let nodes = access.settings.nodes.clone();
    let keys = access.cache_keys.clone();
    let options = ObserveOptions {
        without_hash: !hash,
        sample: args.sample,
        samples: SampleCache::in_home(),
        only_known: false,
    };
    let observation = observe(access, &options).await?;
    // Only what a quorum confirmed is worth remembering, and not in the place of a cluster that was larger.
    if observation.has_current_list()
        && observation.access.seen_before().is_none()
        && let Some(cache) = TopologyCache::in_home()
    {
        // A cache that cannot be written spoils nothing now.
        let _ = cache.save(&observation, &keys);
    }
    let mut assessment = assess(observation);
    // Not at each round of a watch: whole files are read.
    if hash {
        let options = PostmortemOptions {
            copy_bytes: args.read_db.map(|mib| u64::from(mib) << 20),
            docker_context: args.access.docker.docker_context.clone(),
            nodes,
        };
        add_evidence(&mut assessment, &options).await;
    }
    Ok(assessment)
}

/// How to print.
pub fn report_options(args: &CheckArgs, printer: Printer) -> ReportOptions {
    ReportOptions {
        format: args.output,
        no_headers: args.no_headers,
        columns: printer.stdout_columns(),
        plain: printer.is_plain(),
        all_evidence: args.read_db.is_some(),
    }
}

/// The exit code of a verdict, with the bar where `--fail-on` puts it. "Could not tell" is never
/// taken for healthy.
pub fn exit_code(verdict: Verdict, fail_on: FailOn) -> u8 {
    let bar = match fail_on {
        FailOn::Warning => exit::WARNING,
        FailOn::Degraded => exit::DEGRADED,
        FailOn::QuorumLost => exit::QUORUM_LOST,
    };
    let code = exit::of_verdict(verdict);
    if verdict != Verdict::Unknown && code < bar {
        exit::HEALTHY
    } else {
        code
    }
}
