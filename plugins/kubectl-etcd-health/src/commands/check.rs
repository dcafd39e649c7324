// SPDX-License-Identifier: Apache-2.0

use std::time::Duration;

use base::error::{Kind, ShownError};
use clap::ValueEnum;
use cli::output::Printer;
use cli::system::stopped;
use cluster::access::args::{AccessArgs, ViaArg};
use cluster::access::{TopologyCache, open, parse_duration, settings, with_password};
use cluster::kubernetes::cluster_roles;
use cluster::kubernetes::helper_pod::remove_all;
use cluster::observe::{ObserveOptions, SampleCache, observe};
use cluster::postmortem::{PostmortemOptions, add_evidence};
use diagnosis::model::{Assessment, Verdict, Via};
use diagnosis::rules::assess;
use health_report::{OutputFormat, ReportOptions, render};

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
    /// Leave out the headers and the summary
    #[arg(long, help_heading = "Output")]
    pub no_headers: bool,
    /// Repeat every SECONDS and mark what changed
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
    /// Exit with 0 for verdicts better than LEVEL
    #[arg(
        long,
        value_enum,
        default_value_t,
        value_name = "LEVEL",
        help_heading = "Output"
    )]
    pub fail_on: FailOn,
    /// Take two samples of the metrics this far apart, to tell present rates
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, help_heading = "Output")]
    pub sample: Option<Duration>,
    /// Print the ClusterRoles that the ways through the API need (with --via: only that way's) and
    /// check nothing
    #[arg(long, help_heading = "Access")]
    pub rbac: bool,
    /// Copy the database of a member that died of it through its node's Docker engine, to say what is
    /// broken; up to MIB (default 256)
    #[arg(
        long,
        value_name = "MIB",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "256",
        help_heading = "Access"
    )]
    pub read_db: Option<u32>,
    /// How to reach etcd
    #[command(flatten)]
    pub access: AccessArgs,
}

/// `--fail-on`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum FailOn {
    /// Anything that needs a look
    #[default]
    Warning,
    /// A broken member
    Degraded,
    /// No quorum
    QuorumLost,
}

/// The check: once, or again and again.
pub fn cmd_check(args: &CheckArgs, printer: Printer) -> Result<u8, ShownError> {
    if args.rbac {
        let roles = cluster_roles(args.access.via().map(Via::from));
        if roles.is_empty() {
            return Err(ShownError::usage("this way needs no right in Kubernetes")
                .hinted("the ways that do are `--via api`, `api-portforward`, `api-exec` and `api-helper`"));
        }
        printer.exact(&roles);
        return Ok(exit::HEALTHY);
    }
    // Before anything is drawn, and once for all rounds of a watch.
    let args = &CheckArgs {
        access: with_password(&args.access)?,
        ..args.clone()
    };
    net::install_crypto();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| {
            ShownError::failed("no asynchronous runtime could be started").caused_by(error)
        })?;
    runtime.block_on(async {
        let work = async {
            match args.watch {
                Some(seconds) => watch::run(args, Duration::from_secs(seconds), printer).await,
                None => report(args, printer).await,
            }
        };
        let done = tokio::select! {
            done = work => done,
            () = interrupted(args) => Err(ShownError::new(Kind::Interrupted, "stopped by Ctrl-C")),
        };
        for (object, error) in remove_all().await {
            printer.warning(&format!("{object} could not be removed: {error}"));
        }
        done
    })
}

async fn report(args: &CheckArgs, printer: Printer) -> Result<u8, ShownError> {
    let spinner = printer.progress("asking every member", None);
    let result = once(args, true).await;
    spinner.finish_and_clear();
    let assessment = result?;
    printer.data(&render(&assessment, report_options(args, printer)));
    Ok(exit_code(&assessment, args.fail_on))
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
pub async fn once(args: &CheckArgs, hash: bool) -> Result<Assessment, ShownError> {
    let access = open(settings(&args.access)?).await?;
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
    }
}

/// The exit code of a verdict, with the bar where `--fail-on` puts it. "Could not tell" is never
/// taken for healthy.
pub fn exit_code(assessment: &Assessment, fail_on: FailOn) -> u8 {
    let bar = match fail_on {
        FailOn::Warning => exit::WARNING,
        FailOn::Degraded => exit::DEGRADED,
        FailOn::QuorumLost => exit::QUORUM_LOST,
    };
    let code = exit::of_verdict(assessment.verdict);
    if assessment.verdict != Verdict::Unknown && code < bar {
        exit::HEALTHY
    } else {
        code
    }
}
