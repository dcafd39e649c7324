// SPDX-License-Identifier: Apache-2.0

//! The flags that all operations share, and the commands that repeat them.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::Duration;

use base::error::ShownError;
use base::plugin::Plugin;
use base::shell::quote;
use journal::Choices;
use member_manager::NodeRequest;
use planner::{Refusal, RefusalId};

const DEFAULT_WAIT: Duration = Duration::from_secs(1800);

#[derive(Clone, Debug, Default)]
pub struct Options {
    pub choices: Choices,
    /// The directory of the journals.
    pub runs_dir: PathBuf,
    /// A directory on another file system of the node, to which the old data is moved.
    pub aside_dir: Option<String>,
    /// The flags that say how to reach the cluster, such as `--ssh`, quoted for a shell.
    pub access_flags: Vec<String>,
    /// The refusals for which the running command has a flag.
    pub declared_overrides: Vec<RefusalId>,
    /// How many of its own snapshots a scheduled job keeps. It is consent to delete, so no journal stores it.
    pub keep: Option<NonZeroUsize>,
}

impl Options {
    pub fn overrides(&self, id: RefusalId) -> bool {
        self.choices.overridden.contains(&id)
    }

    pub fn mark_overridden(&self, mut refusals: Vec<Refusal>) -> Vec<Refusal> {
        for refusal in &mut refusals {
            // A refusal with weak evidence can name the flag of another.
            let mut given = self
                .choices
                .overridden
                .iter()
                .filter_map(|id| id.override_flag());
            refusal.overridden = given.any(|flag| refusal.override_flag.as_deref() == Some(flag));
        }
        refusals
    }

    /// Names the refusal's override only if the running command accepts that flag.
    pub fn error_of(&self, refusal: &Refusal) -> ShownError {
        let mut declared = self.declared_overrides.iter().map(|id| id.override_flag());
        let error = refusal.to_error();
        match refusal.override_flag.as_deref() {
            Some(flag) if refusal.choices.is_empty() && declared.any(|it| it == Some(flag)) => {
                error.with_hint(format!("To continue anyway, add `{flag}`."))
            }
            _ => error,
        }
    }

    /// How long a step may wait for a member.
    pub fn wait_timeout(&self) -> Duration {
        self.choices.wait.unwrap_or(DEFAULT_WAIT)
    }

    pub fn snapshot_dir(&self) -> PathBuf {
        let beside_journals = || self.runs_dir.with_file_name("snapshots");
        let chosen = self.choices.snapshot_dir.clone();
        chosen.unwrap_or_else(beside_journals)
    }

    /// Adds `--ssh` for the member's node to the access flags, if the node was found only through etcd's
    /// member list. After the member's removal, a resumed run needs the flag to find the node.
    pub fn remember_node(&mut self, request: &NodeRequest<'_>) {
        if let Some(node) = request.discovered_node()
            && node.is_from_member_list
            && let Ok(machine) = node.machine
        {
            let destination = machine.name().trim_start_matches("ssh://");
            self.access_flags
                .push(format!("--ssh {}", quote(destination)));
        }
    }

    /// Adds a destination to the `--ssh` flags of printed commands. Does nothing if there is no such flag
    /// yet, because any `--ssh` flag overrides the destinations in the settings file.
    pub fn add_ssh_destination(&mut self, destination: &str) {
        let flag = format!("--ssh {}", quote(destination));
        let flags = &mut self.access_flags;
        if flags.iter().any(|it| it.starts_with("--ssh ")) && !flags.contains(&flag) {
            flags.push(flag);
        }
    }

    /// Builds the command that joins a new node. etcd's member list lacks that node's address, so
    /// the user must fill it in if `--ssh` names hosts instead of a `{…}` pattern.
    pub fn join_command_template(&self) -> String {
        let names_host = |flag: &String| flag.starts_with("--ssh ") && !flag.contains('{');
        match self.access_flags.iter().any(names_host) {
            true => format!("{} --ssh USER@ITS-ADDRESS", self.command("node NAME")),
            false => self.command("node NAME"),
        }
    }

    pub fn health_command(&self) -> String {
        Plugin::Health.line_with("", &self.access_flags)
    }

    /// Builds a `kubectl etcd-replace` command with only the access flags.
    pub fn command(&self, arguments: &str) -> String {
        self.append_flags(arguments, [])
    }

    /// Builds the `resume` command with the user's choices, so that it also works without the journal.
    pub fn resume_command(&self, name: &str) -> String {
        self.command_with_flags(&format!("resume {}", quote(name)))
    }

    /// Like [`Self::command`], but also repeats the user's choices, except the `--*-timeout` flags.
    pub fn command_with_flags(&self, arguments: &str) -> String {
        let choices = &self.choices;
        let mut flags = vec![
            self.aside_flag(),
            path_flag("--snapshot-dir", choices.snapshot_dir.as_deref()),
            choices
                .snapshot_on_node
                .as_ref()
                .map(|it| format!("--snapshot-on-node {}", quote(it))),
            choices.no_learner.then(|| "--no-learner".to_owned()),
            self.helper_flag(),
            choices.wait.map(|it| format!("--wait {}s", it.as_secs())),
        ];
        for name in &choices.also_remove {
            flags.push(Some(format!("--also-remove {}", quote(name))));
        }
        for refusal in &choices.overridden {
            flags.push(refusal.override_flag().map(str::to_owned));
        }
        self.append_flags(arguments, flags)
    }

    pub fn rollback_command(&self, name: &str) -> String {
        self.append_flags(&format!("rollback {}", quote(name)), [self.helper_flag()])
    }

    pub fn abandon_command(&self, run: &str) -> String {
        self.command(&format!("rollback {} --abandon", quote(run)))
    }

    pub fn cleanup_command(&self, member: &str) -> String {
        let arguments = format!("cleanup {}", quote(member));
        self.append_flags(&arguments, [self.aside_flag(), self.helper_flag()])
    }

    fn helper_flag(&self) -> Option<String> {
        path_flag("--helper-binary", self.choices.helper_binary.as_deref())
    }

    fn aside_flag(&self) -> Option<String> {
        path_flag("--aside-dir", self.aside_dir.as_deref().map(Path::new))
    }

    fn append_flags(
        &self,
        arguments: &str,
        flags: impl IntoIterator<Item = Option<String>>,
    ) -> String {
        let flags = flags.into_iter().flatten();
        let flags = flags.chain(self.access_flags.iter().cloned());
        Plugin::Replace.line_with(arguments, &flags.collect::<Vec<_>>())
    }
}

fn path_flag(flag: &str, path: Option<&Path>) -> Option<String> {
    Some(format!("{flag} {}", quote(&path?.to_string_lossy())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_resume_command_repeats_every_flag() {
        let options = Options {
            choices: Choices {
                overridden: vec![RefusalId::NoRoom, RefusalId::HashUnknown],
                no_learner: true,
                ..Choices::default()
            },
            aside_dir: Some("/mnt/old data".to_owned()),
            access_flags: vec!["--docker-host ssh://root@10.0.0.2".to_owned()],
            ..Options::default()
        };
        assert_eq!(
            options.resume_command("etcd-n2"),
            "kubectl etcd-replace resume etcd-n2 --aside-dir '/mnt/old data' --no-learner \
             --even-if-no-room --even-if-not-compared --docker-host ssh://root@10.0.0.2"
        );
        assert_eq!(
            options.rollback_command("etcd-n2"),
            "kubectl etcd-replace rollback etcd-n2 --docker-host ssh://root@10.0.0.2"
        );
    }

    #[test]
    fn earlier_choices_apply_unless_they_are_given_again() {
        let earlier = Choices {
            overridden: vec![RefusalId::NoRoom],
            also_remove: vec!["n3".to_owned()],
            wait: Some(Duration::from_secs(5)),
            ..Choices::default()
        };
        assert_eq!(
            Choices::default().merge_with_earlier(earlier.clone()),
            earlier
        );
        let given = Choices {
            wait: Some(DEFAULT_WAIT),
            ..earlier.clone()
        };
        assert_eq!(given.clone().merge_with_earlier(earlier), given);
    }
}
