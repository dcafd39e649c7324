// SPDX-License-Identifier: Apache-2.0

//! The arguments of the check, in all its modes.

use std::time::Duration;

use clap::ValueEnum;
use cluster::access::args::AccessArgs;
use cluster::access::parse_duration;
use diagnosis::upgrade::UpgradeTarget;
use health_report::OutputFormat;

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
    /// Measure the members for this long, even if nothing looks slow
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

/// Arguments that select many contexts.
#[derive(Clone, Debug, clap::Args)]
#[command(
    next_help_heading = "Multiple clusters",
    group = clap::ArgGroup::new("fleet")
        .conflicts_with_all(["context", "kube_cluster", "user", "password", "watch", "rbac"])
)]
pub struct FleetArgs {
    /// Check every context in the kubeconfig and print one row for each
    #[arg(long, group = "fleet")]
    all_contexts: bool,
    /// Check the contexts that match GLOB, such as 'prod-*'; '!GLOB' excludes (can be repeated)
    #[arg(long, value_name = "GLOB", group = "fleet")]
    pub contexts: Vec<String>,
    /// Check every etcd in the current cluster, including those of applications
    #[arg(short = 'A', long, conflicts_with_all = ["fleet", "namespace", "user", "password", "watch", "rbac", "upgrade_to", "ssh", "endpoints", "docker_host", "docker_context"])]
    pub all_namespaces: bool,
    /// Number of contexts to check at the same time
    #[arg(long, value_name = "N", default_value_t = 32, requires = "fleet",
        value_parser = clap::value_parser!(u16).range(1..=256))]
    pub concurrency: u16,
    /// Time allowed for one context, after which its verdict is unknown
    #[arg(long, value_name = "DURATION", default_value = "60s", requires = "fleet", value_parser = parse_duration)]
    pub context_timeout: Duration,
}

impl FleetArgs {
    /// Whether the user asked for more than one cluster.
    pub fn is_requested(&self) -> bool {
        self.all_contexts || self.all_namespaces || !self.contexts.is_empty()
    }
}
