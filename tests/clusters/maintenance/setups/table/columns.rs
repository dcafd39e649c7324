// SPDX-License-Identifier: Apache-2.0

//! What happens to each set-up, on three members of etcd 3.5.16 that are reached over ssh.

use lab::{Sandboxes, ServiceLab, User, eventually, printed_commands};
use serde_json::Value;

use crate::maintenance::data::Data;
use crate::maintenance::setups::{CORRUPT, wait_for};

const KEYS: &str = "/acknowledged/";
const NODES: [usize; 3] = [0, 1, 2];
const REFUSED: i32 = 3;
const UNKNOWN: i32 = 1;

/// Moves the settings to `$env`, where no installer has them, and defines the functions that the rows use.
/// `unit` writes the unit with these lines, and `plain` adds them to those of a plain unit.
const PRELUDE: &str = r#"env=/etc/etcd/settings; mv /etc/etcd/etcd.env $env
unit() { printf '%s\n' '[Install]' WantedBy=multi-user.target '[Service]' Type=notify "$@" >/etc/systemd/system/etcd.service; }
plain() { unit EnvironmentFile=$env ExecStart=/usr/bin/etcd Restart=on-failure RestartSec=5 "$@"; }
wrapper() { printf '%s\n' '#!/bin/sh' "$@" >/etc/etcd/start; chmod 755 /etc/etcd/start; unit ExecStart=/etc/etcd/start; }
"#;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Cure {
    /// The plugin's own commands are enough.
    Automatic,
    /// The plugin refuses, and prints a procedure.
    Printed,
}

pub struct Row {
    /// A script that sets a node up before the first start.
    pub script: &'static str,
    /// The data directory, as a word for the node's shell.
    pub data_dir: &'static str,
    /// The etcdctl commands that complete the set-up.
    pub etcdctl: &'static [&'static str],
    pub sandboxes: Sandboxes,
    pub cure: Cure,
}

pub struct Site {
    pub lab: ServiceLab,
    pub user: User,
    row: Row,
    keys: Vec<Value>,
}

impl Row {
    /// Runs all columns, and returns the healthy cluster.
    pub fn cross(self, name: &str) -> Site {
        let script = format!("{PRELUDE}{}", self.script);
        let lab = ServiceLab::adapted(name, &script, self.sandboxes).unwrap();
        for command in self.etcdctl {
            Data(&|| lab.etcdctl(0)).etcdctl(&Vec::from_iter(command.split(' ')));
        }
        let mut site = Site {
            user: User::new("--ssh n1".to_owned(), &lab.directory().join("bin")),
            lab,
            row: self,
            keys: Vec::new(),
        };
        let files = site.on_each("cat /etc/etcd/se* /etc/etcd/st* 2>&1; systemctl cat etcd");
        wait_for(&site.user, "healthy", 3, "");
        match site.row.cure {
            Cure::Automatic => site.user.expect_health("preflight n2", 0, &["would start"]),
            Cure::Printed => site.user.expect_health(
                "preflight n2",
                UNKNOWN,
                &["UNKNOWN", "cannot be interpreted"],
            ),
        };
        site.repair_after(&[1], CORRUPT);
        // The node that the user names is now one of the damaged ones.
        site.repair_after(&[0, 2], CORRUPT);
        site.restart_all();
        assert_eq!(
            site.on_each("cat /etc/etcd/se* /etc/etcd/st* 2>&1; systemctl cat etcd"),
            files
        );
        site
    }
}

impl Site {
    /// Writes a key, stops the members, runs `damage` in their data directories, and repairs the cluster.
    pub fn repair_after(&mut self, nodes: &[usize], damage: &str) {
        let data = Data(&|| self.lab.etcdctl(0));
        data.etcdctl(&["put", &format!("{KEYS}{}", self.keys.len()), "kept"]);
        self.keys = data.keys(KEYS);
        for &node in nodes {
            let script = format!("systemctl stop etcd; cd {}; {damage}", self.row.data_dir);
            self.lab.shell(node, &script).unwrap();
        }
        let mut finding = "process-exited";
        if damage.contains(CORRUPT) {
            finding = "db-";
            for &node in nodes {
                assert!(self.lab.shell(node, "systemctl start etcd").is_err());
            }
        }
        let verdict = ["degraded", "quorum-lost"][nodes.len() - 1];
        wait_for(&self.user, verdict, 3, finding);
        self.cure("repair");
    }

    fn restart_all(&self) {
        let starts = || self.on_each("systemctl show -p InvocationID etcd");
        let before = starts();
        self.cure("restart");
        assert!(before.iter().zip(starts()).all(|(old, new)| *old != new));
    }

    fn cure(&self, verb: &str) {
        let command = self.user.replace(&format!("{verb} --yes"));
        if self.row.cure == Cure::Automatic {
            self.user.expect(&command, 0, &[]);
        } else {
            let starts = || self.on_each("systemctl show -p InvocationID etcd");
            let before = starts();
            let text = self
                .user
                .expect(&command, REFUSED, &["unit-not-understood"]);
            assert_eq!(starts(), before, "a refusal stopped a member");
            for printed in printed_commands(&text) {
                let is_plugin = printed.starts_with("kubectl etcd-replace");
                let line = format!("{printed}{}", if is_plugin { " --yes" } else { "" });
                let script = base::shell::quote(&line);
                self.user.expect(&format!("sh -c {script}"), 0, &[]);
            }
        }
        self.assert_whole();
    }

    pub fn assert_whole(&self) {
        for node in NODES {
            let data = Data(&|| self.lab.etcdctl(node));
            assert_eq!(data.keys(KEYS), self.keys, "the keys of node {node}");
            data.etcdctl(&["put", "/written", "1"]);
            let members = eventually("the members", || {
                self.lab.member_list(node).map_err(|it| it.to_string())
            });
            assert!(members.len() == 3 && members.iter().all(|it| !it.is_learner));
        }
        wait_for(&self.user, "healthy", 3, "");
    }

    fn on_each(&self, script: &str) -> [String; 3] {
        NODES.map(|node| self.lab.shell(node, &format!("set +e; {script}")).unwrap())
    }
}
