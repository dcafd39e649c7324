// SPDX-License-Identifier: Apache-2.0
//! The command line of `docker-inspect-run`. Doc comments in this file are its help text.

use std::path::PathBuf;

use base::error::ShownError;
use clap::{Args, Parser, Subcommand, ValueEnum};
use cli::completion::CompletionCommand;
use cli::output::PrinterArgs;
use containers::inspect::{Changes, parse_name, parse_pair};
use docker_client::EngineOptions;

pub const HELP: cli::Help = cli::Help {
    program: cli::invocation::INSPECT_RUN.file,
    flags: "all file output redact set-arg image recreate host dir",
    tasks: &[("Set up", &["install-plugin", "completion"])],
};

const EXAMPLES: &str = "\
Examples:
  # Print the command that created a container
  docker-inspect-run etcd
  # Re-create it with one argument changed, and keep the old container
  docker-inspect-run etcd --set-arg initial-cluster-state=existing --recreate
  # Read saved `docker inspect` output and mask secrets
  docker-inspect-run --file inspect.json --redact

Exit codes:
  0 success, 1 failure, 2 invalid usage, 3 refused, 5 stopped by the user";

/// Print the exact `docker run` command that created a container
///
/// Defaults of the image and the engine are left out. You can also edit the command, compare two
/// containers, or re-create a container. If that fails, the old container is restored.
#[derive(Debug, Parser)]
#[command(
    name = "docker-inspect-run",
    version,
    long_version = concat!(env!("CARGO_PKG_VERSION"), "\ncommit: ", env!("SOURCE_COMMIT")),
    args_conflicts_with_subcommands = true,
    after_help = EXAMPLES
)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Option<Command>,

    #[command(flatten)]
    pub input: Input,

    #[command(flatten)]
    pub output: OutputArgs,

    #[command(flatten)]
    pub printer: PrinterArgs,

    #[command(flatten)]
    pub change: ChangeArgs,

    #[command(flatten)]
    pub act: ActionArgs,

    #[command(flatten)]
    pub engine: EngineArgs,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Install as the Docker CLI plugin `docker inspectrun`
    #[command(
        after_help = "Examples:\n  docker-inspect-run install-plugin\n  docker-inspect-run install-plugin --dir /usr/local/lib/docker/cli-plugins"
    )]
    InstallPlugin {
        /// Plugin directory [default: cli-plugins in your Docker configuration directory]
        #[arg(long, value_name = "DIR")]
        dir: Option<PathBuf>,
    },
    /// Print the completion script of a shell, or install kubectl's completion helper
    #[command(subcommand)]
    Completion(CompletionCommand),
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Container selection")]
pub struct Input {
    /// Containers by name or ID; - reads `docker inspect` output from stdin
    #[arg(value_name = "CONTAINER")]
    pub containers: Vec<String>,

    /// Select all containers, including stopped ones
    #[arg(short, long, conflicts_with = "containers")]
    pub all: bool,

    /// Read saved `docker inspect` output instead of querying an engine
    #[arg(short, long, value_name = "FILE", conflicts_with_all = ["all", "recreate"])]
    pub file: Option<PathBuf>,

    /// Saved `docker image inspect` output of the image, for --file and -
    #[arg(long, value_name = "FILE")]
    pub image_file: Option<PathBuf>,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Output")]
pub struct OutputArgs {
    /// Output format
    #[arg(short, long, value_enum, default_value_t = Format::Shell)]
    pub output: Format,

    /// Print the command on one line
    #[arg(long)]
    pub oneline: bool,

    /// Print `docker create` instead of `docker run`
    #[arg(long)]
    pub create: bool,

    /// Create empty anonymous volumes instead of reusing the existing ones
    #[arg(long)]
    pub fresh_volumes: bool,

    /// Mask values whose names look secret, for pasting into a ticket
    #[arg(long)]
    pub redact: bool,

    /// Fail if the command cannot express a setting
    #[arg(long)]
    pub strict: bool,

    /// Print only warnings, errors and confirmation prompts on stderr
    #[arg(short, long)]
    pub quiet: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// A shell command
    Shell,
    /// A JSON array of arguments
    Argv,
    /// A Compose file
    Compose,
    /// The create request of the Engine API
    Json,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Changes")]
pub struct ChangeArgs {
    /// Change an argument (--NAME=VALUE, --NAME VALUE or ETCD_NAME=VALUE), or add one to etcd
    #[arg(long, value_name = "NAME=VALUE", allow_hyphen_values = true)]
    pub set_arg: Vec<String>,

    /// Remove an argument
    #[arg(long, value_name = "NAME", allow_hyphen_values = true)]
    pub unset_arg: Vec<String>,

    /// Set an environment variable
    #[arg(long, value_name = "NAME=VALUE", allow_hyphen_values = true)]
    pub set_env: Vec<String>,

    /// Remove an environment variable
    #[arg(long, value_name = "NAME", allow_hyphen_values = true)]
    pub unset_env: Vec<String>,

    /// Set a label
    #[arg(long, value_name = "NAME=VALUE", allow_hyphen_values = true)]
    pub set_label: Vec<String>,

    /// Use another image
    #[arg(long, value_name = "IMAGE")]
    pub image: Option<String>,

    /// Use another container name
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
}

impl ChangeArgs {
    pub fn changes(&self) -> Result<Changes, ShownError> {
        let pairs = |list: &[String]| {
            list.iter()
                .map(|text| parse_pair(text))
                .collect::<Result<Vec<_>, _>>()
        };
        if self.image.as_deref() == Some("") {
            return Err(ShownError::usage("--image requires an image name"));
        }
        Ok(Changes {
            set_args: pairs(&self.set_arg)?,
            unset_args: self.unset_arg.clone(),
            set_env: pairs(&self.set_env)?,
            unset_env: self.unset_env.clone(),
            set_labels: pairs(&self.set_label)?,
            image: self.image.clone(),
            name: self.name.as_deref().map(parse_name).transpose()?,
        })
    }
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Compare and re-create")]
pub struct ActionArgs {
    /// Compare with container OTHER, or with the result of the printed command; secrets are masked
    #[arg(long, value_name = "OTHER", num_args = 0..=1)]
    pub diff: Option<Option<String>>,

    /// Re-create the container with the changes; the old one is stopped and kept
    #[arg(long, conflicts_with_all = ["all", "diff", "redact", "output", "oneline", "create", "strict", "image_file"])]
    pub recreate: bool,

    /// Start the new container even if the old one was stopped
    #[arg(long, requires = "recreate")]
    pub start: bool,

    /// Do not ask for confirmation
    #[arg(short, long)]
    pub yes: bool,

    /// Remove the old container at the end; without --recreate, remove those kept by earlier runs
    #[arg(long)]
    pub remove_old: bool,

    /// With --recreate or --remove-old, go on without the files that are outside the container's volumes
    #[arg(long)]
    pub discard_files: bool,

    /// Continue even if other containers use this one's network, namespaces or volumes
    #[arg(long, requires = "recreate")]
    pub allow_references: bool,

    /// Clean up after an interrupted run from another machine; make sure that it has stopped
    #[arg(long, requires = "recreate")]
    pub take_over: bool,

    /// How long the new container may take to become healthy, in seconds [default: all attempts of
    /// its health check, at least 120]
    #[arg(long, value_name = "SECONDS", requires = "recreate")]
    pub wait: Option<u64>,

    /// How long a new container without a health check must stay up, in seconds
    #[arg(
        long,
        value_name = "SECONDS",
        default_value_t = 5,
        requires = "recreate"
    )]
    pub stay_up: u64,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Engine connection (same flags as docker)")]
pub struct EngineArgs {
    /// Engine: unix:///path, ssh://user@host, tcp://host:port
    #[arg(short = 'H', long, value_name = "ADDRESS")]
    pub host: Option<String>,

    /// Docker context
    #[arg(short = 'c', long, value_name = "NAME")]
    pub context: Option<String>,

    /// Docker configuration directory
    #[arg(long, value_name = "DIR")]
    pub config: Option<PathBuf>,

    /// Use TLS without verifying the engine's certificate
    #[arg(long)]
    pub tls: bool,

    /// Use TLS and verify the engine's certificate
    #[arg(long)]
    pub tlsverify: bool,

    /// CA certificate
    #[arg(long, value_name = "FILE")]
    pub tlscacert: Option<PathBuf>,

    /// Client certificate
    #[arg(long, value_name = "FILE")]
    pub tlscert: Option<PathBuf>,

    /// Client key
    #[arg(long, value_name = "FILE")]
    pub tlskey: Option<PathBuf>,

    /// Accepted for compatibility with docker
    #[arg(short = 'D', long, hide = true)]
    pub debug: bool,

    /// Accepted for compatibility with docker
    #[arg(short = 'l', long, hide = true, value_name = "LEVEL")]
    pub log_level: Option<String>,
}

impl EngineArgs {
    pub fn options(&self) -> EngineOptions {
        EngineOptions {
            host: self.host.clone(),
            context: self.context.clone(),
            config_dir: self.config.clone(),
            tls: self.tls,
            tls_verify: self.tlsverify,
            tls_ca: self.tlscacert.clone(),
            tls_cert: self.tlscert.clone(),
            tls_key: self.tlskey.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    #[test]
    fn the_command_line_is_consistent() {
        super::Cli::command().debug_assert();
    }
}
