// SPDX-License-Identifier: Apache-2.0

//! What the user chose.

use std::path::PathBuf;
use std::time::Duration;

use base::shell::quote;
use diagnosis::model::RefusalId;

use super::journal::{JournalError, runs_folder};

/// What the user chose; the same for planning and running.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Refusal ids that the user overrode, each by its own flag.
    pub overridden: Vec<RefusalId>,
    /// Add a voter even where a learner could be.
    pub no_learner: bool,
    /// Other broken members to remove together with the target, by name or id.
    pub also_remove: Vec<String>,
    /// Where journals go; none: [`runs_folder`].
    pub runs: Option<PathBuf>,
    /// Where snapshots go.
    pub snapshot_dir: PathBuf,
    /// A folder of the node, on another file system, where the old data goes.
    pub aside_dir: Option<String>,
    /// A helper program to use instead of the embedded one.
    pub helper_binary: Option<PathBuf>,
    /// How long to wait for the new member to be in sync.
    pub wait: Duration,
    /// The access flags in use, to repeat in remedies.
    pub access_flags: Vec<String>,
    /// The replacement's own flags in use, those above and the overrides apart, to repeat where it goes on.
    pub own_flags: Vec<String>,
}

impl Options {
    /// Whether a refusal was overridden.
    pub fn overrides(&self, id: RefusalId) -> bool {
        self.overridden.contains(&id)
    }

    /// The folder of the journals.
    ///
    /// # Errors
    /// No home folder.
    pub fn runs(&self) -> Result<PathBuf, JournalError> {
        self.runs.clone().map_or_else(runs_folder, Ok)
    }

    /// etcd-health's command with the access flags in use.
    pub fn health_command(&self) -> String {
        let mut text = "kubectl etcd-health".to_owned();
        for flag in &self.access_flags {
            text.push(' ');
            text.push_str(flag);
        }
        text
    }

    /// What goes on with the replacement of a member just as it was begun: without its overrides it would
    /// be refused, and without its other flags it would do something else.
    pub fn resume_command(&self, member: &str) -> String {
        let overrides = self.overridden.iter();
        let overrides = overrides.filter_map(|id| id.override_flag());
        let flags = self.own_flags.iter().map(String::as_str).chain(overrides);
        let flags: String = flags.map(|flag| format!(" {flag}")).collect();
        self.command_on("resume", member, &flags)
    }

    /// What takes the replacement of a member back.
    pub fn rollback_command(&self, member: &str) -> String {
        self.command(&format!("rollback {}{}", quote(member), self.helper_flag()))
    }

    /// What removes that which a replacement of a member set aside.
    pub fn cleanup_command(&self, member: &str) -> String {
        self.command_on("cleanup", member, &self.helper_flag())
    }

    /// The node needs the same helper program again.
    fn helper_flag(&self) -> String {
        let mut flags = self.own_flags.iter();
        let flag = flags.find(|flag| flag.starts_with("--helper-binary"));
        flag.map(|flag| format!(" {flag}")).unwrap_or_default()
    }

    /// A command on a member that has to do with its old data.
    fn command_on(&self, verb: &str, member: &str, more: &str) -> String {
        let aside = self.aside_dir.as_deref();
        let aside = aside.map(|folder| format!(" --aside-dir {}", quote(folder)));
        let aside = aside.unwrap_or_default();
        self.command(&format!("{verb} {}{aside}{more}", quote(member)))
    }

    /// A command of this plugin with the access flags in use.
    pub fn command(&self, words: &str) -> String {
        let mut text = format!("kubectl etcd-replace {words}");
        for flag in &self.access_flags {
            text.push(' ');
            text.push_str(flag);
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_goes_on_has_every_flag_that_it_was_begun_with() {
        let options = Options {
            overridden: vec![RefusalId::NoRoom, RefusalId::HashUnknown],
            aside_dir: Some("/mnt/old data".to_owned()),
            access_flags: vec!["--docker-host ssh://root@10.0.0.2".to_owned()],
            own_flags: vec!["--no-learner".to_owned()],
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
}
