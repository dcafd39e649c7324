// SPDX-License-Identifier: Apache-2.0
//! Runs commands, and follows the advice that they print.

use std::time::Duration;

use crate::pause::{Pause, Progress};
use crate::play::{Fault, Incident, SETTLE_TIME, ensure};
use crate::screen;
use crate::script::{Release, Step};
use crate::site::{Output, Site, runs};

/// `--wait` shortens the time for which a real run waits for a member that cannot start.
pub(crate) const REPAIR: &str = "kubectl etcd-replace repair --yes --wait 40s";
const INTERRUPTED: i32 = 5;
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
        let flag = self.access.split(' ').next().unwrap_or_default();
        let has_access = line.split(' ').any(|it| it == "--ssh" || it == flag);
        match line.starts_with("kubectl etcd-") && !has_access {
            true => format!("{line} {}", self.access),
            false => line.to_owned(),
        }
    }

    /// Replaces the script's names of members with those of the site, and `RUN` with the id of the newest run.
    pub(crate) fn with_names(&self, line: &str) -> String {
        let mut words: Vec<String> = Vec::new();
        for word in line.split(' ') {
            let is_host = words.last().is_some_and(|it| it == "--ssh");
            words.push(
                match self.cluster.nodes().find(|it| it.to_string() == word) {
                    Some(node) if !is_host => self.site.member_name(node),
                    _ if word == "RUN" => {
                        let newest = runs(&self.site.home()).pop().unwrap();
                        newest.file_name().unwrap().display().to_string()
                    }
                    _ => word.to_owned(),
                },
            );
        }
        words.join(" ")
    }

    pub(crate) fn command(&mut self, line: &str, pause: &Pause) -> Result<(), Fault> {
        if self.paused_at.is_some() {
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
        let (conditions, directories) = (self.conditions(), self.member_directories());
        if self.has_writer {
            self.site.start_writer(&self.ledger);
        }
        let progress = self.site.run(&line, pause);
        self.site.stop_writer();
        match progress {
            Progress::Ended(output) => self.show_output(output),
            Progress::PausedAt(point) => self.paused_at = Some(point),
        }
        // A rollback deletes what its own run has restored.
        let may_delete = [" --confirm ", " rollback", "talosctl "]
            .iter()
            .any(|it| line.contains(it));
        ensure(
            may_delete || directories.is_subset(&self.member_directories()),
            "a member's files were deleted",
        )?;
        if self.paused_at.is_some() {
            return Ok(());
        } else if let Pause::At(point) = pause {
            return Err(Fault::Impossible(format!(
                "the command lacks the point {point}"
            )));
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
        let shape = screen::json_shape(&output.text);
        self.show(shape.as_ref().unwrap_or(&output.text));
        self.show(&format!("> exit {}\n\n", output.code));
        self.last_output = output;
    }

    pub(crate) fn end_pause(&mut self, step: &Step) -> Result<(), Fault> {
        if self.paused_at.take().is_none() {
            return Err(Fault::Impossible("no command is paused".to_owned()));
        }
        self.forget_destroyed_writes();
        if *step == Step::Interrupt {
            self.site.kill_paused();
            // A chain has too many points to wait at each.
            if self.line_prefix.is_empty() {
                self.site.sleep(SETTLE_TIME);
            }
            return Ok(());
        }
        if *step == Step::CtrlC {
            self.site.press_ctrl_c();
        }
        let output = self.site.continue_paused();
        self.show_output(output);
        // The last step ends in spite of the signal.
        let has_stopped = matches!(self.last_output.code, 0 | INTERRUPTED);
        ensure(
            *step != Step::CtrlC || has_stopped,
            "Ctrl-C makes a command fail",
        )
    }

    /// The commands of each choice in the last output. An operator does not call a machine destroyed that is not.
    fn choices(&self) -> Vec<Vec<String>> {
        let is_true = |command: &String| {
            let words = Vec::from_iter(command.split(' '));
            words.windows(2).all(|pair| {
                !["--destroyed", "remove"].contains(&pair[0])
                    || self.destroyed.iter().any(|it| {
                        self.site.member_name(*it) == pair[1] || self.site.peer_url(*it) == pair[1]
                    })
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
                    || it.starts_with("talosctl ")
                        && [" reset ", " bootstrap ", " reboot", " remove-member "]
                            .iter()
                            .any(|verb| it.contains(verb))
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
            let asks_nothing = [" snapshot", " status", " resume", " --yes"]
                .iter()
                .any(|it| line.contains(it));
            if line.contains("etcd-replace ") && !asks_nothing {
                line += " --yes";
            }
            self.command(&line, &Pause::Never)?;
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
            for node in self.cluster.nodes() {
                let has_failed = earlier.contains(&format!("{node}: Use the same minor version"));
                if has_failed || earlier.contains(&format!("{node} has etcd 3.6")) {
                    self.show(&format!("> install etcd 3.7 on {node}\n"));
                    self.site.install(node, Release::V3_7);
                }
                if has_failed {
                    self.play(&format!("start {node}"))?;
                }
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
                self.command(REPAIR, &Pause::Never)?;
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
