// SPDX-License-Identifier: Apache-2.0

//! A lab, and a user's machine from which the plugins run.

use std::fs;
use std::process::Command;

use lab::{Lab, LabSpec, Run, SharedLab, User, eventually};

const REPLACE: &str = lab::program!("kubectl-etcd_replace");

pub struct Workstation {
    pub lab: SharedLab,
    pub account: User,
}

impl Workstation {
    /// The `ssh` on its PATH records each call and adds `$SSH_OPTIONS`, as a user's config would.
    pub fn new() -> Self {
        let lab = Lab::shared(LabSpec::named("ssh")).unwrap();
        let account = User::default().timeouts("10s", "20s");
        let home = account.home.path().to_owned();
        let script = format!(
            "#!/bin/sh\necho \"$$ $*\" >>\"$HOME/calls\"\nexec {}/ssh $SSH_OPTIONS \"$@\"\n",
            lab.ssh().wrapper_folder.display()
        );
        let install = Run::new("sh").args(["-c", "cat >ssh && chmod +x ssh"]);
        install.dir(&home).input(script).succeed();
        let path = format!("{}:/usr/bin:/bin", home.display());
        let account = account.env("PATH", path).env("TMPDIR", home);
        Self { lab, account }
    }

    pub fn health(&self, arguments: &str) -> Command {
        let mut command = self.account.command(lab::health_binary());
        command
            .arg("--fail-on=degraded")
            .args(shlex::split(arguments).unwrap());
        command
    }

    pub fn replace(&self, arguments: &str) -> Command {
        let mut command = self.account.command(REPLACE);
        command.args(shlex::split(arguments).unwrap());
        command
    }

    /// The process ids of the ssh clients started since the last call.
    pub fn take_ssh_calls(&self) -> Vec<String> {
        let path = self.account.file("calls");
        let calls = fs::read_to_string(&path).unwrap_or_default();
        fs::write(path, "").unwrap();
        calls
            .lines()
            .map(|line| line.split(' ').next().unwrap().to_owned())
            .collect()
    }

    /// Whether any file on the workstation contains this text.
    pub fn has_stored(&self, text: &str) -> bool {
        let grep = Run::new("grep").args(["-rqF", "--exclude-dir=snapshots", text]);
        grep.arg(self.account.home.path()).try_it()
    }

    pub fn on_node(&self, node: usize, script: &str) -> String {
        self.lab
            .node(node)
            .run(["sh", "-ec", script])
            .unwrap()
            .succeed()
    }

    /// The nodes still reach each other, but accept only ssh from the workstation.
    pub fn allow_only_ssh(&self) {
        let nodes: Vec<_> = self
            .lab
            .nodes()
            .iter()
            .map(|node| node.address.to_string())
            .collect();
        let rules = format!(
            "iptables -w -A INPUT -s 127.0.0.1,{} -j ACCEPT
             iptables -w -A INPUT -p tcp --syn ! --dport 22 -j REJECT",
            nodes.join(",")
        );
        for node in 0..3 {
            self.on_node(node, &rules);
            assert!(std::net::TcpStream::connect((self.lab.node(node).address, 2379)).is_err());
        }
    }

    pub fn open_firewall(&self) {
        for node in 0..3 {
            self.on_node(node, "iptables -w -F");
        }
    }

    pub fn assert_nothing_left(&self) {
        let list =
            "find /run /var/lib /var/lib/etcd /var/lib/home/* -maxdepth 1 -name '.kubectl-etcd*'
                    find /proc/[0-9]*/exe -lname '*kubectl-etcd*' 2>/dev/null || true";
        for node in 0..3 {
            eventually("the helper's exit", || {
                match self.on_node(node, list).trim() {
                    "" => Ok(()),
                    left => Err(left.to_owned()),
                }
            });
        }
        assert!(!self.has_stored("PRIVATE KEY"));
    }
}

/// Runs the command, checks its exit code and that it prints each phrase, and returns its output.
#[track_caller]
pub fn expect(command: &mut Command, code: i32, phrases: &[&str]) -> String {
    lab::Output::of(command).expect(code, phrases)
}
