// SPDX-License-Identifier: Apache-2.0

//! The flags of every command that looks at a member or changes one.

use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;
use cluster::access::args::AccessArgs;
use cluster::access::{self, parse_duration};
use engine::command::Mode;
use engine::interrupt::unless_stopped;
use engine::journal::runs_directory;
use engine::output::Format;
use engine::{Choices, Environment, Network, Options};

use crate::overrides::Overrides;

/// Flags of all commands that may change something.
#[derive(Args, Clone, Debug, Default)]
pub struct ReplaceArgs {
    /// How to reach etcd and the engines.
    #[command(flatten)]
    pub access: AccessArgs,
    /// Save the snapshot in this directory (default: kubectl-etcd/snapshots in the XDG state directory)
    #[arg(long, value_name = "DIRECTORY", help_heading = "Replacement")]
    pub snapshot_dir: Option<PathBuf>,
    /// Move the old data to this directory on another disk of the node. The original is deleted only after the copy is verified
    #[arg(long, value_name = "DIRECTORY", value_parser = node_directory, help_heading = "Replacement")]
    pub aside_dir: Option<String>,
    /// Add the new member as a voter instead of a learner
    #[arg(long, help_heading = "Replacement")]
    pub no_learner: bool,
    /// Also remove this broken member, because etcd before 3.5.30 and 3.6.11 adds no member while another is down. Its data is kept; replace it next (repeatable)
    #[arg(long, value_name = "MEMBER", help_heading = "Replacement")]
    pub also_remove: Vec<String>,
    /// Run this helper binary on the node instead of the built-in one
    #[arg(long, value_name = "FILE", help_heading = "Replacement")]
    pub helper_binary: Option<PathBuf>,
    /// How long to wait for a member to be in sync, such as 90s or 2h [default: 30m]
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = "Replacement")]
    pub wait: Option<Duration>,
    /// Overrides.
    #[command(flatten)]
    pub overrides: Overrides,
}

/// The flags that decide how far a command goes.
#[derive(Args, Clone, Debug)]
pub struct ModeArgs {
    /// Show the plan and change nothing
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

/// Hides and rejects the overrides and the flags of `node`, except for those in `kept`.
pub fn only(kept: &'static [&'static str]) -> impl Fn(clap::Arg) -> clap::Arg {
    move |argument| {
        let id = argument.get_id().as_str();
        let of_node = [
            "aside_dir",
            "also_remove",
            "no_learner",
            "trust_image_version",
        ];
        match (id.starts_with("even_if_") || of_node.contains(&id)) && !kept.contains(&id) {
            true => rejected(argument),
            false => argument,
        }
    }
}

pub fn rejected(argument: clap::Arg) -> clap::Arg {
    let reason = "this flag does not apply to this command";
    match argument.get_action().takes_values() {
        true => argument.value_parser(move |_: &str| Err::<String, _>(reason)),
        false => argument
            .value_parser(move |value: &str| (value == "false").then_some(false).ok_or(reason)),
    }
    .hide(true)
}

impl ReplaceArgs {
    pub fn options(&self) -> Result<Options, ShownError> {
        // `resume` may be run in another directory.
        let absolute = |path: &PathBuf| std::path::absolute(path).unwrap_or_else(|_| path.clone());
        Ok(Options {
            choices: Choices {
                overridden: self.overrides.ids(),
                no_learner: self.no_learner,
                also_remove: self.also_remove.clone(),
                snapshot_dir: self.snapshot_dir.as_ref().map(absolute),
                helper_binary: self.helper_binary.as_ref().map(absolute),
                wait: self.wait,
                dial_timeout: self.access.etcd.dial_timeout,
                command_timeout: self.access.etcd.command_timeout,
                request_timeout: self.access.kube.request_timeout,
            },
            runs: runs_directory()?,
            aside_dir: self.aside_dir.clone(),
            access_flags: self.access.to_flags(),
        })
    }

    pub fn environment(&self, printer: Printer) -> Result<Environment, ShownError> {
        environment(self.options()?, self.access.clone(), printer)
    }
}

pub fn environment(
    options: Options,
    mut access: AccessArgs,
    printer: Printer,
) -> Result<Environment, ShownError> {
    access.etcd.dial_timeout = options.choices.dial_timeout;
    access.etcd.command_timeout = options.choices.command_timeout;
    access.kube.request_timeout = options.choices.request_timeout;
    Ok(Environment {
        options,
        settings: access::settings(&access)?,
        printer,
        backend: Rc::new(Network),
    })
}

/// Opens an operation, which changes nothing, while a spinner is shown and Ctrl-C is handled.
pub async fn open<O>(
    environment: Environment,
    open: impl AsyncFnOnce(Environment) -> Result<O, ShownError>,
) -> Result<O, ShownError> {
    // A spinner would erase the password prompts of ssh and sudo.
    let shows_spinner = environment.settings.ssh.is_empty();
    let _spinner =
        shows_spinner.then(|| environment.printer.progress("checking the members", None));
    unless_stopped(open(environment)).await
}

/// An absolute path without trailing slashes. It is text, because the node may run another operating
/// system than this machine.
fn node_directory(text: &str) -> Result<String, String> {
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
    struct Only {
        #[command(flatten)]
        replace: ReplaceArgs,
    }

    /// What is printed at the end of a failed run is pasted as it is.
    #[test]
    fn the_command_that_goes_on_repeats_every_flag() {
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
        let replace = Only::parse_from(given).replace;
        let command = replace.options().unwrap().resume_command("n2");
        let words = shlex::split(&command).unwrap();
        assert_eq!(words[..4], ["kubectl", "etcd-replace", "resume", "n2"]);
        let again = Only::parse_from(["x".to_owned()].iter().chain(&words[4..])).replace;
        assert_eq!(format!("{again:?}"), format!("{replace:?}"));

        let command = Only::parse_from(["x"]).replace.options().unwrap();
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
