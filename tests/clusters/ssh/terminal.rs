// SPDX-License-Identifier: Apache-2.0

//! Runs a plugin on a pseudo-terminal, and types as its user would.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::PathBuf;
use std::process::{ChildStdin, Command, Stdio};
use std::time::{Duration, Instant};

use lab::{Leash, PATIENCE, Run};

use crate::ssh::workstation::Workstation;

/// The password of `operator` and `bastion`, and the passphrase of the encrypted key.
pub const PASSWORD: &str = "it's the $lab password";
/// The prompts of sudo, of ssh for a password, and of ssh for a key.
const PROMPTS: [&str; 3] = ["[sudo] password", "'s password:", "Enter passphrase"];

pub struct Terminal {
    script: Leash,
    keyboard: ChildStdin,
    path: PathBuf,
    answered: usize,
}

impl Terminal {
    pub fn run(user: &Workstation, command: &Command) -> Self {
        let words = std::iter::once(command.get_program()).chain(command.get_args());
        let line = base::shell::join(words.map(|word| word.to_str().unwrap()));
        let path = user.account.file("screen");
        // A test runner that was started in the background passes on an ignored SIGINT.
        let line = format!("stty echo; tty; exec env --default-signal=INT {line}");
        let variables = command.get_envs();
        let mut script = user
            .account
            .command("script")
            .envs(variables.filter_map(|(name, value)| Some((name, value?))))
            .args(["-qec", &line, "/dev/null"])
            .stdin(Stdio::piped())
            .stdout(File::create(&path).unwrap())
            .spawn()
            .unwrap();
        Self {
            keyboard: script.stdin.take().unwrap(),
            script: script.into(),
            path,
            answered: 0,
        }
    }

    pub fn screen(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.path).unwrap()).into_owned()
    }

    pub fn prompts(&self) -> usize {
        let screen = self.screen();
        PROMPTS
            .map(|text| screen.matches(text).count())
            .iter()
            .sum()
    }

    /// Whether a new prompt is shown and echo is turned off.
    pub fn is_asking(&self) -> bool {
        self.prompts() > self.answered && {
            let screen = self.screen();
            let stty = Run::new("stty").args(["-aF", screen.lines().next().unwrap_or_default()]);
            stty.ok().is_ok_and(|modes| modes.contains("-echo "))
        }
    }

    /// The terminal sends SIGINT to its foreground process group.
    pub fn press_ctrl_c(&mut self) {
        self.keyboard.write_all(b"\x03").unwrap();
    }

    /// Answers every prompt until the condition holds or the plugin exits.
    pub fn answer_until(&mut self, answer: &str, condition: impl Fn(&Self) -> bool) {
        let deadline = Instant::now() + 3 * PATIENCE;
        while self.script.try_wait().unwrap().is_none() {
            let is_asking = self.is_asking();
            if condition(self) {
                return;
            }
            assert!(Instant::now() < deadline, "{}", self.screen());
            if is_asking {
                writeln!(self.keyboard, "{answer}").unwrap();
                self.answered += 1;
            }
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Answers every prompt until the plugin exits, checks its exit code and returns the screen.
    #[track_caller]
    pub fn finish(&mut self, answer: &str, code: i32) -> String {
        self.answer_until(answer, |_| false);
        let (status, screen) = (self.script.wait().unwrap(), self.screen());
        assert_eq!(status.code(), Some(code), "{screen}");
        screen
    }
}
