// SPDX-License-Identifier: Apache-2.0

//! The flags of every command that looks at a member or changes one.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;
use cluster::access::args::AccessArgs;
use cluster::access::{self, parse_duration};
use engine::command::Mode;
use engine::interrupt::cancel_on_interrupt;
use engine::journal::runs_directory;
use engine::output::Format;
use engine::{Choices, Environment, Options};
use planner::RefusalId;

use crate::overrides::{self, Overrides};

/// Flags of all commands that may change something.
#[derive(Args, Clone, Debug, Default)]
pub struct RunArgs {
    /// How to reach etcd and the engines.
    #[command(flatten)]
    pub access: AccessArgs,
    /// Save the snapshot in this directory (default: kubectl-etcd/snapshots in the XDG state directory)
    #[arg(long, value_name = "DIRECTORY", help_heading = "Operation")]
    pub snapshot_dir: Option<PathBuf>,
    /// Keep the safety snapshot in this directory on a healthy node, instead of downloading it
    #[arg(
        long,
        value_name = "DIRECTORY",
        help_heading = "Operation",
        conflicts_with = "snapshot_dir"
    )]
    pub snapshot_on_node: Option<String>,
    /// Run this helper binary on the node instead of the built-in one
    #[arg(long, value_name = "FILE", help_heading = "Operation")]
    pub helper_binary: Option<PathBuf>,
    /// How long to wait for a member to be in sync, such as 90s or 2h [default: 30m]
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = "Operation")]
    pub wait: Option<Duration>,
    #[command(flatten)]
    pub overrides: Overrides,
}

/// The flags of a replacement, which include those of every other operation that can be resumed.
#[derive(Args, Clone, Debug)]
#[command(args = overrides::flags(RefusalId::ALL))]
pub struct ReplaceArgs {
    #[command(flatten)]
    pub run: RunArgs,
    /// Move the old data to this directory on another disk of the node. The original is deleted only after the copy is verified
    #[arg(long, value_name = "DIRECTORY", value_parser = node_directory, help_heading = "Replacement")]
    pub aside_dir: Option<String>,
    /// Add the new member as a voter instead of a learner
    #[arg(long, help_heading = "Replacement")]
    pub no_learner: bool,
    /// Also remove this broken member, because etcd before 3.5.30 and 3.6.11 adds no member while another is down. Its data is kept; replace it next (repeatable)
    #[arg(long, value_name = "MEMBER", help_heading = "Replacement")]
    pub also_remove: Vec<String>,
}

/// The programs that a recovery needs if the nodes lack them.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub struct ProgramArgs {
    /// A Linux etcdutl binary on this machine, for nodes that have no restore tool
    #[arg(long, value_name = "FILE", value_parser = existing_file, help_heading = "Recovery")]
    pub etcdutl: Option<PathBuf>,
    /// A Linux etcd binary of the cluster's version on this machine, if the node's own cannot be found
    #[arg(long, value_name = "FILE", value_parser = existing_file, help_heading = "Recovery")]
    pub etcd_binary: Option<PathBuf>,
}

/// Returns the absolute path of an existing file, because `resume` may be run in another directory.
pub fn existing_file(text: &str) -> std::io::Result<PathBuf> {
    match std::fs::metadata(text)?.is_file() {
        true => std::path::absolute(text),
        false => Err(std::io::Error::other("it is not a regular file")),
    }
}

pub fn parse_keep(text: &str) -> Result<NonZeroUsize, &'static str> {
    text.parse()
        .or(Err("it must be a whole number of at least 1"))
}

/// The flags that decide how far a command goes.
#[derive(Args, Clone, Debug)]
pub struct ModeArgs {
    /// Show the plan without running it
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long, short = 'y')]
    pub yes: bool,
    /// Output format of the report, or of the plan if nothing is changed
    #[arg(long, short = 'o', value_enum, default_value_t, value_name = "FORMAT")]
    pub output: Format,
}

impl ModeArgs {
    pub fn mode(&self) -> Mode {
        Mode {
            dry_run: self.dry_run,
            yes: self.yes,
            output: self.output,
        }
    }
}

impl ReplaceArgs {
    pub fn options(&self) -> Result<Options, ShownError> {
        let mut options = self.run.options()?;
        options.aside_dir.clone_from(&self.aside_dir);
        options.choices.no_learner = self.no_learner;
        options.choices.also_remove.clone_from(&self.also_remove);
        Ok(options)
    }
}

impl RunArgs {
    pub fn options(&self) -> Result<Options, ShownError> {
        // Store absolute paths, because `resume` may be run in another directory.
        let absolute = |path: &PathBuf| std::path::absolute(path).unwrap_or_else(|_| path.clone());
        Ok(Options {
            choices: Choices {
                overridden: self.overrides.given.clone(),
                snapshot_dir: self.snapshot_dir.as_ref().map(absolute),
                snapshot_on_node: self.snapshot_on_node.clone(),
                helper_binary: self.helper_binary.as_ref().map(absolute),
                wait: self.wait,
                dial_timeout: self.access.etcd.dial_timeout,
                command_timeout: self.access.etcd.command_timeout,
                request_timeout: self.access.kube.request_timeout,
                ..Choices::default()
            },
            runs_dir: runs_directory()?,
            aside_dir: None,
            access_flags: self.access.to_flags(),
            declared_overrides: self.overrides.declared.clone(),
            keep: None,
        })
    }

    /// Builds an operation's environment from these flags alone.
    pub fn environment(&self, printer: Printer) -> Result<Environment, ShownError> {
        environment(self.options()?, self.access.clone(), printer)
    }
}

/// Builds an operation's environment. The timeouts come from `options`, where `resume` has restored them.
pub fn environment(
    mut options: Options,
    mut access: AccessArgs,
    printer: Printer,
) -> Result<Environment, ShownError> {
    access.etcd.dial_timeout = options.choices.dial_timeout;
    access.etcd.command_timeout = options.choices.command_timeout;
    access.kube.request_timeout = options.choices.request_timeout;
    let settings = access::settings_for_change(&access)?;
    if settings.flags != access.to_flags() {
        options.access_flags.clone_from(&settings.flags);
    }
    Ok(Environment {
        options,
        settings: access::Settings {
            silent_ports: Some(Default::default()),
            ..settings
        },
        printer,
    })
}

#[derive(clap::Parser)]
#[command(no_binary_name = true)]
struct Flags {
    #[command(flatten)]
    access: AccessArgs,
}

/// Parses the access flags of a journal or a plan, which are quoted for a shell.
pub fn parse_access_flags(flags: &[String]) -> Result<AccessArgs, clap::Error> {
    let words = flags
        .iter()
        .flat_map(|flag| shlex::split(flag).unwrap_or_default());
    <Flags as clap::Parser>::try_parse_from(words).map(|flags| flags.access)
}

/// Opens an operation, which changes nothing, while a spinner is shown and Ctrl-C is handled.
pub async fn open_with_spinner<O>(
    environment: Environment,
    open: impl AsyncFnOnce(Environment) -> Result<O, ShownError>,
) -> Result<O, ShownError> {
    // A spinner would erase the password prompts of ssh and sudo.
    let shows_spinner = environment.settings.ssh.is_empty();
    let _spinner =
        shows_spinner.then(|| environment.printer.progress("checking the members", None));
    cancel_on_interrupt(open(environment)).await
}

/// Parses an absolute path and removes trailing slashes. It stays a string, because the node may run a
/// different operating system from this machine.
pub fn node_directory(text: &str) -> Result<String, String> {
    let directory = text.trim_end_matches('/');
    let mut parts = directory.split('/').skip(1);
    let is_plain = parts.all(|part| !matches!(part, "" | "." | ".."));
    if !directory.starts_with('/') || !is_plain {
        return Err(
            "it must be the absolute path of a directory on the node, such as /mnt/backup"
                .to_owned(),
        );
    }
    Ok(directory.to_owned())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::{ReplaceArgs, node_directory};

    #[derive(Parser)]
    struct TestCli {
        #[command(flatten)]
        replace: ReplaceArgs,
    }

    /// Users paste the command that a failed run prints, so it must parse to the same flags.
    #[test]
    fn the_resume_command_repeats_every_flag() {
        let given = [
            "x",
            "--aside-dir=/mnt/old data",
            "--snapshot-dir=/mnt/it's here",
            "--no-learner",
            "--helper-binary=/opt/helper",
            "--wait=90s",
            "--even-if-healthy",
            "--trust-image-version",
            "--docker-host=ssh://root@{address}",
        ];
        let replace = TestCli::parse_from(given).replace;
        let command = replace.options().unwrap().resume_command("n2");
        let words = shlex::split(&command).unwrap();
        assert_eq!(words[..4], ["kubectl", "etcd-replace", "resume", "n2"]);
        let again = TestCli::parse_from(["x".to_owned()].iter().chain(&words[4..])).replace;
        assert_eq!(format!("{again:?}"), format!("{replace:?}"));

        let command = TestCli::parse_from(["x"]).replace.options().unwrap();
        assert_eq!(
            command.resume_command("n2"),
            "kubectl etcd-replace resume n2"
        );
    }

    #[test]
    fn only_a_full_path_names_a_directory_of_the_node() {
        assert_eq!(node_directory("/mnt/backup/").as_deref(), Ok("/mnt/backup"));
        for text in ["", "/", "backup", "/mnt/../var", "/mnt//backup", "~/backup"] {
            assert!(node_directory(text).is_err(), "{text}");
        }
    }
}
