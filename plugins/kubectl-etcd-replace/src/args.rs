// SPDX-License-Identifier: Apache-2.0

//! The flags of every command that looks at a member or changes one.

use std::path::PathBuf;
use std::time::Duration;

use base::error::ShownError;
use base::shell::quote;
use clap::Args;
use cli::output::Printer;
use cluster::access::{self, parse_duration};
use replacement::journal::runs_folder;
use replacement::options::Options;
use replacement::session::{Opened, Session};
use replacement::steps::default_snapshot_folder;

use crate::interrupt::unless_stopped;
use crate::overrides::Overrides;

/// `--wait` where it is not given.
const WAIT: Duration = Duration::from_secs(1800);

/// Flags of all commands that may change something.
#[derive(Args, Clone, Debug, Default)]
pub struct ReplaceArgs {
    /// How to reach etcd and the engines.
    #[command(flatten)]
    pub access: access::args::AccessArgs,
    /// Save the snapshot in this directory (default: kubectl-etcd/snapshots in the XDG state directory)
    #[arg(long, value_name = "DIRECTORY", help_heading = "Replacement")]
    pub snapshot_dir: Option<PathBuf>,
    /// Move the old data to this directory on another disk of the node. The original is deleted only after the copy is verified
    #[arg(long, value_name = "DIRECTORY", value_parser = folder_of_node, help_heading = "Replacement")]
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
    /// How long to wait for the new member to be in sync, such as 90s or 30m
    #[arg(long, value_name = "TIME", default_value = "30m", value_parser = parse_duration, help_heading = "Replacement")]
    pub wait: Duration,
    /// Overrides.
    #[command(flatten)]
    pub overrides: Overrides,
}

impl ReplaceArgs {
    /// As the library wants it.
    pub fn options(&self) -> Result<Options, ShownError> {
        let runs = runs_folder()?;
        Ok(Options {
            overridden: self.overrides.ids(),
            no_learner: self.no_learner,
            also_remove: self.also_remove.clone(),
            runs: None,
            snapshot_dir: self
                .snapshot_dir
                .clone()
                .unwrap_or_else(|| default_snapshot_folder(&runs)),
            aside_dir: self.aside_dir.clone(),
            helper_binary: self.helper_binary.clone(),
            wait: self.wait,
            access_flags: self.access.to_flags(),
            own_flags: self.own_flags(),
        })
    }

    /// The flags that are neither of the access nor overrides, as given, to be repeated.
    fn own_flags(&self) -> Vec<String> {
        let path = |flag: &str, path: &Option<PathBuf>| {
            let path = path.as_ref()?.to_string_lossy().into_owned();
            Some(format!("{flag} {}", quote(&path)))
        };
        let no_learner = self.no_learner.then(|| "--no-learner".to_owned());
        let wait = (self.wait != WAIT).then(|| format!("--wait {}s", self.wait.as_secs()));
        [
            path("--snapshot-dir", &self.snapshot_dir),
            no_learner,
            path("--helper-binary", &self.helper_binary),
            wait,
        ]
        .into_iter()
        .flatten()
        .chain(
            self.also_remove
                .iter()
                .map(|name| format!("--also-remove {}", quote(name))),
        )
        .collect()
    }

    /// Looks at the member that `name` means.
    pub async fn open(
        &self,
        name: &str,
        adopt: bool,
        printer: Printer,
    ) -> Result<Opened, ShownError> {
        let settings = access::settings(&self.access)?;
        // A spinner would erase the password prompts of ssh and sudo.
        let progress = settings
            .ssh
            .is_empty()
            .then(|| printer.progress("checking the members", None));
        let opened = unless_stopped(Session::open(self.options()?, settings, name, adopt)).await;
        if let Some(progress) = progress {
            progress.finish_and_clear();
        }
        opened
    }
}

/// A folder by its full path, without slashes at the end; the node may run another system than this
/// machine.
fn folder_of_node(text: &str) -> Result<String, String> {
    let folder = text.trim_end_matches('/');
    let mut parts = folder.split('/').skip(1);
    let is_plain = parts.all(|part| !matches!(part, "" | "." | ".."));
    if !folder.starts_with('/') || !is_plain {
        return Err(
            "it must be the absolute path of a directory on the node, such as /mnt/backup"
                .to_owned(),
        );
    }
    Ok(folder.to_owned())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::{ReplaceArgs, folder_of_node};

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
    fn only_a_full_path_names_a_folder_of_the_node() {
        assert_eq!(folder_of_node("/mnt/backup/").as_deref(), Ok("/mnt/backup"));
        for text in ["", "/", "backup", "/mnt/../var", "/mnt//backup", "~/backup"] {
            assert!(folder_of_node(text).is_err(), "{text}");
        }
    }
}
