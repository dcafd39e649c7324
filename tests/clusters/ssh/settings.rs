// SPDX-License-Identifier: Apache-2.0

//! The settings that people have in their ssh configuration and in sudoers.

use std::fs;
use std::process::Command;
use std::time::Duration;

use lab::{Run, Scenarios};

use crate::ssh::terminal::{PASSWORD, Terminal};
use crate::ssh::workstation::{Workstation, expect};

use Setting::{
    ControlMaster, OpenMaster, PasswordJumpHost, QuietWithPassphrase, RemoteCommand, RequireTty,
};

const INTERRUPTED: i32 = 5;
const KILLED_BY_SIGINT: i32 = 130;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Setting {
    /// `ControlMaster auto` with `ControlPersist`.
    ControlMaster,
    /// The same, with connections that the user has already opened.
    OpenMaster,
    PasswordJumpHost,
    RemoteCommand,
    /// `LogLevel QUIET` and an encrypted key.
    QuietWithPassphrase,
    RequireTty,
}

const EACH: &[&[Setting]] = &[
    &[ControlMaster],
    &[OpenMaster],
    &[PasswordJumpHost],
    &[PasswordJumpHost, ControlMaster],
    &[RemoteCommand],
    &[QuietWithPassphrase],
    &[RequireTty],
];
/// All settings in two replacements, of which one logs in with prompts and one without.
const COMBINED: &[&[Setting]] = &[
    &[OpenMaster, RemoteCommand, RequireTty],
    &[PasswordJumpHost, ControlMaster, QuietWithPassphrase],
];

#[test]
fn health_works_with_each_setting() {
    let user = Workstation::new();
    let mut scenarios = Scenarios::default();
    for settings in EACH {
        scenarios.run(&format!("{settings:?}"), || {
            let setup = Setup::new(&user, settings);
            let mut terminal = Terminal::run(&user, &setup.health("ubuntu"));
            assert_reached_all_nodes(&terminal.finish(PASSWORD, 0));
            let prompts = match settings {
                [PasswordJumpHost, ControlMaster] => 1,
                [PasswordJumpHost | QuietWithPassphrase] => 3,
                _ => 0,
            };
            assert_eq!(terminal.prompts(), prompts, "{}", terminal.screen());
        });
    }
    scenarios.run("prompts", || a_jump_host_waits_for_its_user(&user));
    scenarios.run("dead master", || a_dead_master_is_bypassed(&user));
    scenarios.run("requiretty and a password", || {
        let health = Setup::new(&user, &[RequireTty]);
        let mut terminal = Terminal::run(&user, &health.health("operator"));
        assert_reached_all_nodes(&terminal.finish(PASSWORD, 0));
        assert!(!user.has_stored("$lab password"));
    });
    scenarios.end();
    user.assert_nothing_left();
}

#[test]
fn sample_of_replacements_that_stop_at_ctrl_c() {
    let mut scenarios = Scenarios::default();
    for settings in lab::sample([EACH, COMBINED].concat(), |it| format!("{it:?}")) {
        scenarios.run(&format!("{settings:?}"), || interrupt_and_resume(settings));
    }
    scenarios.end();
}

fn interrupt_and_resume(settings: &[Setting]) {
    let user = Workstation::new();
    user.lab.inject("multiref", 1);
    let setup = Setup::new(&user, settings);
    let replace = |arguments: &str| {
        let command = user.replace(&format!("{arguments} --ssh ubuntu@n1"));
        Terminal::run(&user, &setup.apply(command))
    };
    let mut terminal = replace("node n2 --yes");
    terminal.answer_until(PASSWORD, |_| {
        user.account.journal().contains(r#""step":"stop""#)
    });
    terminal.press_ctrl_c();
    let screen = terminal.finish(PASSWORD, INTERRUPTED);
    assert!(screen.contains("replace resume"), "{screen}");
    assert!(!screen.contains("was lost"), "{screen}");
    assert!(!screen.contains("were lost"), "{screen}");

    replace("resume").finish(PASSWORD, 0);
    user.lab.assert_consistent();
    user.assert_nothing_left();
}

#[track_caller]
fn assert_reached_all_nodes(report: &str) {
    let nodes = report.matches(r#""seen_on": "ssh://"#).count();
    assert_eq!(nodes, 3, "{report}");
}

fn a_jump_host_waits_for_its_user(user: &Workstation) {
    let failed_logins = || user.on_node(0, "grep 'Failed .* bastion' /var/log/sshd.log || true");
    let (setup, before) = (Setup::new(user, &[PasswordJumpHost]), failed_logins());
    let phrases = ["needs a password", "in a terminal"];
    expect(&mut setup.health("ubuntu"), 2, &phrases);

    let askpass = setup.directory.path().join("askpass");
    let script = format!("#!/bin/sh\necho {}\n", base::shell::quote(PASSWORD));
    let install = Run::new("install").arg("/dev/stdin").arg(&askpass);
    install.input(script).succeed();
    let mut health = setup.health("ubuntu");
    health.env("SSH_ASKPASS", askpass);
    assert_reached_all_nodes(&expect(health.env("SSH_ASKPASS_REQUIRE", "force"), 0, &[]));

    let mut terminal = Terminal::run(user, &setup.health("ubuntu"));
    terminal.answer_until(PASSWORD, Terminal::is_asking);
    terminal.press_ctrl_c();
    let screen = terminal.finish(PASSWORD, KILLED_BY_SIGINT);
    assert_eq!(terminal.prompts(), 1, "{screen}");

    // A login without prompts gets three times the dial timeout, and this user takes longer.
    let mut terminal = Terminal::run(user, setup.health("ubuntu").arg("--dial-timeout=4s"));
    terminal.answer_until(PASSWORD, Terminal::is_asking);
    std::thread::sleep(Duration::from_secs(14));
    assert_reached_all_nodes(&terminal.finish(PASSWORD, 0));
    assert_eq!(failed_logins(), before, "an empty password was sent");
}

fn a_dead_master_is_bypassed(user: &Workstation) {
    let setup = Setup::new(user, &[OpenMaster]);
    let client = setup.ssh(&["ubuntu@n1", "echo $SSH_CLIENT"]).succeed();
    let port = client.split(' ').nth(1).unwrap();
    let rule = format!("iptables -w -A INPUT -p tcp --sport {port} --dport 22 -j DROP");
    user.on_node(0, &rule);
    let mut health = setup.health("ubuntu");
    assert_reached_all_nodes(&expect(health.arg("--dial-timeout=4s"), 0, &[]));
}

/// The user's ssh configuration file and the nodes' sudoers, until it is dropped.
struct Setup<'a> {
    user: &'a Workstation,
    directory: tempfile::TempDir,
}

impl<'a> Setup<'a> {
    fn new(user: &'a Workstation, settings: &[Setting]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().display().to_string();
        let setup = Self { user, directory };
        let mut rest = fs::read_to_string(user.lab.ssh().config).unwrap();
        let jump = user.lab.node(0).address;
        let mut config =
            format!("Host jump\nHostName {jump}\nProxyJump none\nHost *\nBatchMode no\n");
        for setting in settings {
            match setting {
                ControlMaster | OpenMaster => {
                    config += &format!(
                        "ControlMaster auto\nControlPath {path}/%C.socket\nControlPersist 300\n"
                    );
                }
                PasswordJumpHost => config += "ProxyJump bastion@jump\n",
                RemoteCommand => config += "RemoteCommand tmux attach\nRequestTTY force\n",
                QuietWithPassphrase => {
                    let (plain, key) = (user.lab.folder().join("ssh/user"), format!("{path}/key"));
                    fs::copy(&plain, &key).unwrap();
                    let encrypt = ["-qp", "-a1", "-P", "", "-N", PASSWORD, "-f", &key];
                    Run::new("ssh-keygen").args(encrypt).succeed();
                    rest = rest.replace(plain.to_str().unwrap(), &key);
                    config += "LogLevel QUIET\n";
                }
                RequireTty => {
                    for node in 0..3 {
                        user.on_node(node, "echo 'Defaults requiretty' >>/etc/sudoers");
                    }
                }
            }
        }
        fs::write(setup.config(), config + &rest).unwrap();
        if settings.contains(&OpenMaster) {
            for node in user.lab.nodes() {
                let destination = format!("ubuntu@{}", node.address);
                let login = ["-T", "-oRemoteCommand=none", &destination, "true"];
                setup.ssh(&login).succeed();
            }
        }
        setup
    }

    fn config(&self) -> String {
        format!("{}/config", self.directory.path().display())
    }

    fn ssh(&self, arguments: &[&str]) -> Run {
        Run::new("ssh").args(["-F", &self.config()]).args(arguments)
    }

    fn apply(&self, mut command: Command) -> Command {
        command.env("SSH_OPTIONS", format!("-F {}", self.config()));
        command
    }

    fn health(&self, login: &str) -> Command {
        self.apply(self.user.health(&format!("-ojson --ssh {login}@n1")))
    }
}

impl Drop for Setup<'_> {
    fn drop(&mut self) {
        for entry in fs::read_dir(&self.directory).unwrap().flatten() {
            let path = entry.path().display().to_string();
            if path.ends_with(".socket") {
                self.ssh(&["-S", &path, "-O", "exit", "n1"]).try_it();
            }
        }
        for node in 0..3 {
            let undo = "sed -i /requiretty/d /etc/sudoers; iptables -w -F INPUT";
            self.user.on_node(node, undo);
        }
    }
}
