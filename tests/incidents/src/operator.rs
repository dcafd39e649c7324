// SPDX-License-Identifier: Apache-2.0
//! Runs commands, and follows the advice that they print.

use std::time::Duration;

use crate::play::{Fault, Incident, SETTLE_TIME, ensure};
use crate::screen;
use crate::script::Step;
use crate::site::{Output, Site, runs};

/// `--wait` shortens the time for which a real run waits for a member that cannot start.
pub(crate) const REPAIR: &str = "kubectl etcd-replace repair --yes --wait 40s";
const MAX_COMMANDS: usize = 10;
/// The lock of a run whose process has ended expires within this time.
const LOCK_TIME: Duration = Duration::from_secs(60);
const CONSENTS: [&str; 4] = [
    "--keep",
    "--even-if-more-data",
    "--accept-data-loss",
    "--overwrite",
];

impl<S: Site> Incident<S> {
    /// Adds the access flags, which the transcript leaves out.
    pub(crate) fn with_access(&self, line: &str) -> String {
        match line.starts_with("kubectl ") && !line.contains("--ssh") {
            true => format!("{line} {}", self.access),
            false => line.to_owned(),
        }
    }

    pub(crate) fn command(&mut self, line: &str, pause_at: Option<&str>) -> Result<(), Fault> {
        if self.is_paused {
            return Err(Fault::Impossible("a command is paused".to_owned()));
        }
        self.forget_destroyed_writes();
        let (line, home) = (self.with_access(line), self.site.home());
        self.show(&format!(
            "\n> $ {}",
            line.replace(&format!(" {}", self.access), "")
        ));
        let has_consent = CONSENTS.iter().any(|flag| line.contains(flag));
        self.has_consent |= has_consent;
        let (earlier_runs, listed) = (runs(&home).len(), self.listed_keys());
        let conditions = self.conditions();
        if self.has_writer {
            self.site.start_writer(&self.ledger);
        }
        let output = self.site.run(&line, pause_at);
        self.site.stop_writer();
        let Some(output) = output else {
            self.is_paused = true;
            return Ok(());
        };
        self.show_output(output);
        if pause_at.is_some() {
            return Err(Fault::Impossible("the command has no such step".to_owned()));
        }
        let given_up = &self.listed_keys() - &listed;
        ensure(
            has_consent || !given_up.iter().any(|key| self.ledger.needs_consent(key)),
            "data was given up without consent",
        )?;
        self.check_claims(&line, &conditions)?;
        screen::check(&line, &self.last_output, runs(&home).len() - earlier_runs)
    }

    /// The next commands run on a workstation without the journals, snapshots and caches of the earlier ones.
    pub(crate) fn change_operator(&mut self) {
        self.listed_earlier = self.listed_keys();
        for directory in [".local/state", ".cache"] {
            let _ = std::fs::remove_dir_all(self.site.home().join(directory).join("kubectl-etcd"));
        }
    }

    fn show_output(&mut self, output: Output) {
        self.show(&output.text);
        self.show(&format!("> exit {}\n\n", output.code));
        self.last_output = output;
    }

    pub(crate) fn end_pause(&mut self, step: &Step) -> Result<(), Fault> {
        if !std::mem::take(&mut self.is_paused) {
            return Err(Fault::Impossible("no command is paused".to_owned()));
        }
        self.forget_destroyed_writes();
        if *step == Step::Continue {
            let output = self.site.continue_paused();
            self.show_output(output);
        } else {
            self.site.kill_paused();
            self.site.sleep(SETTLE_TIME);
        }
        Ok(())
    }

    /// The commands of each choice in the last output. An operator does not call a machine destroyed that is not.
    fn choices(&self) -> Vec<Vec<String>> {
        let is_true = |command: &String| {
            let words = Vec::from_iter(command.split(' '));
            words.windows(2).all(|pair| {
                !["--destroyed", "remove"].contains(&pair[0])
                    || self
                        .destroyed
                        .iter()
                        .any(|it| it.to_string() == pair[1] || self.site.peer_url(*it) == pair[1])
            })
        };
        let text = &self.last_output.text;
        let mut choices = screen::choices(text);
        // This answer is printed as flags, so that nobody pastes it without reading.
        if let Some((_, flags)) = text.split_once("add `--destroyed ") {
            let flags = flags.split('`').next().unwrap_or_default();
            if text.contains("This command needs one more answer") {
                for command in choices.iter_mut().flatten() {
                    *command += &format!(" --destroyed {flags}");
                }
            } else {
                choices.insert(0, vec![format!("{REPAIR} --destroyed {flags}")]);
            }
        }
        // This command stands inside its condition, for the same reason.
        for condition in text.split("is permanently gone, run `").skip(1) {
            let command = condition.split('`').next().unwrap_or_default();
            choices.insert(0, vec![command.to_owned()]);
        }
        for commands in &mut choices {
            commands.retain(|it| {
                let has_new_host = |it: &str| {
                    !self
                        .access
                        .contains(it.split(' ').next().unwrap_or_default())
                };
                it.contains("etcd-replace ")
                    || it.contains("systemctl ")
                    || it.starts_with("rm ")
                    || it.starts_with("kubectl etcd-health ")
                        && it.split(" --ssh ").skip(1).any(has_new_host)
            });
        }
        choices.retain(|commands| !commands.is_empty() && commands.iter().all(is_true));
        // A script that has a backup to restore names it itself.
        choices.retain(|commands| commands.iter().all(|it| !it.contains("--snapshot BACKUP")));
        choices
    }

    pub(crate) fn choose(&mut self, choice: usize) -> Result<(), Fault> {
        let Some(commands) = self.choices().into_iter().nth(choice) else {
            return Err(Fault::Violation("that choice was not offered".to_owned()));
        };
        self.run_printed(&commands)
    }

    /// Stops at the first command that fails, as a person would.
    fn run_printed(&mut self, commands: &[String]) -> Result<(), Fault> {
        for command in commands {
            if let Some(files) = command.strip_prefix("rm ") {
                self.show(&format!("\n> $ {command}\n"));
                let files = files.replace('~', self.site.home().to_str().unwrap());
                for file in shlex::split(&files).unwrap() {
                    std::fs::remove_file(file).unwrap();
                }
                self.last_output = Output::default();
                continue;
            }
            let mut line = command.replace(" --dry-run", "");
            // A check that includes another node shows the operator which flags to use from now on.
            if let Some(flags) = line.strip_prefix("kubectl etcd-health --ssh ") {
                self.access = format!("--ssh {flags}");
            }
            let asks_nothing = [" snapshot", " status", " --yes"]
                .iter()
                .any(|it| line.contains(it));
            if line.contains("etcd-replace ") && !asks_nothing {
                line += " --yes";
            }
            self.command(&line, None)?;
            if self.last_output.code != 0 {
                break;
            }
        }
        Ok(())
    }

    /// Runs `repair` and the commands that it prints until the cluster is whole, and checks the result.
    pub(crate) fn follow(&mut self, mut choice: usize) -> Result<(), Fault> {
        self.last_output = Output::default();
        for _ in 0..MAX_COMMANDS {
            let earlier = self.last_output.text.clone();
            let choices = self.choices();
            if earlier.contains("(another-replace)") {
                self.site.sleep(LOCK_TIME);
            }
            if !choices.is_empty() {
                self.run_printed(&choices[choice.min(choices.len() - 1)])?;
                // Only the attempt shows that a salvage finds nothing. The operator then takes the first choice.
                let text = &self.last_output.text;
                if text.contains("(no-source)") && text.contains("--salvage") {
                    choice = 0;
                }
            } else if !self.last_output.text.is_empty()
                && let Some(node) = self.disconnected.first()
            {
                self.play(&format!("reconnect {node}"))?;
                self.last_output = Output::default();
            } else {
                self.command(REPAIR, None)?;
            }
            if self.last_output.code == 0 && self.is_whole() {
                return self.check_result();
            }
            if self.last_output.text == earlier && self.disconnected.is_empty() {
                break;
            }
        }
        ensure(false, "the printed commands do not end the incident")
    }
}
