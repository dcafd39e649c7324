// SPDX-License-Identifier: Apache-2.0

//! A cluster on Docker nodes, and the ways in which it loses its quorum.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use lab::{Lab, LabSpec, SharedLab, Writers, Written, eventually};

use crate::recover::operator::{Operator, corrupt};

pub type Keys = BTreeSet<String>;

/// Clients that write without a pause, so that a crash always interrupts some writes.
pub fn start_writers(urls: &[String], tls: &[PathBuf; 3]) -> Writers {
    let writers = Writers::start(urls, tls, 6, Duration::ZERO).unwrap();
    eventually("300 acknowledged writes", || match writers.acknowledged() {
        300.. => Ok(()),
        count => Err(count.to_string()),
    });
    writers
}

/// How many of the keys etcdctl does not find.
pub fn missing(keys: &Keys, etcdctl: lab::Run) -> usize {
    let written = Written {
        acknowledged: keys.clone(),
        ..Written::default()
    };
    written.missing(etcdctl).unwrap().len()
}

pub struct Outage {
    pub lab: SharedLab,
    pub user: Operator,
}

impl Outage {
    pub fn new() -> Self {
        Self::of(LabSpec::named("replace"))
    }

    pub fn of(spec: LabSpec) -> Self {
        let lab = Lab::one_of(spec.without_api(), 3).unwrap();
        Self {
            user: Operator::new(lab.docker_flags(), lab.ssh().wrapper_folder),
            lab,
        }
    }

    pub fn name(&self, node: usize) -> String {
        self.lab.node(node).member_name()
    }

    pub fn writers(&self, nodes: &[usize]) -> Writers {
        let lab = &self.lab;
        let urls: Vec<_> = nodes
            .iter()
            .map(|node| lab.node(*node).client_url())
            .collect();
        start_writers(&urls, &[lab.ca(), lab.client_cert(), lab.client_key()])
    }

    /// Sends SIGKILL to all of these members at once.
    pub fn kill(&self, nodes: &[usize]) {
        std::thread::scope(|scope| {
            for node in nodes.iter().map(|node| self.lab.node(*node)) {
                scope.spawn(|| {
                    node.docker(["kill", "etcd"]).try_it();
                    node.stop_etcd().unwrap();
                });
            }
        });
    }

    /// Kills these members while clients write to them.
    pub fn crash(&self, nodes: &[usize]) -> Keys {
        let writers = self.writers(nodes);
        self.kill(nodes);
        writers.stop().acknowledged
    }

    pub fn corrupt(&self, nodes: &[usize]) {
        for node in nodes {
            corrupt(&self.lab.node(*node).data_dir());
        }
    }

    pub fn wipe(&self, nodes: &[usize]) {
        for node in nodes {
            fs::remove_dir_all(self.lab.node(*node).data_dir().join("member")).unwrap();
        }
    }

    pub fn start(&self, nodes: &[usize]) {
        for node in nodes {
            self.lab.node(*node).start_etcd().unwrap();
        }
    }

    /// Stops the engines of members that are down, so that their nodes cannot be reached.
    pub fn power_off(&self, nodes: &[usize]) {
        for node in nodes {
            self.lab.node(*node).stop_service("engine").unwrap();
        }
    }

    /// The checksums of the database and the log in `directory` on every node.
    pub fn checksums(&self, directory: &str) -> BTreeMap<(usize, String), String> {
        let mut checksums = BTreeMap::new();
        for node in self.lab.members() {
            for part in ["snap", "wal"] {
                for file in fs::read_dir(node.data_dir().join(directory).join(part))
                    .unwrap()
                    .flatten()
                {
                    let sum = lab::Run::new("cksum").arg(file.path()).succeed();
                    let name = file.file_name().into_string().unwrap();
                    checksums.insert(
                        (node.index, name),
                        sum.split(' ').next().unwrap().to_owned(),
                    );
                }
            }
        }
        checksums
    }

    /// Exactly these nodes are voters, each has every key, and the cluster accepts writes.
    #[track_caller]
    pub fn assert_recovered(&self, nodes: &[usize], keys: &Keys) {
        let members = self.lab.member_list(nodes[0]).unwrap();
        assert!(
            members.len() == nodes.len() && members.iter().all(|member| !member.is_learner),
            "{members:?}"
        );
        for node in nodes.iter().map(|node| self.lab.node(*node)) {
            assert_eq!(
                missing(keys, self.lab.etcdctl_on([node])),
                0,
                "of {} on {}",
                keys.len(),
                node.name
            );
            self.lab
                .etcdctl_on([node])
                .call(["put", "after", "recovery"]);
        }
        self.assert_released(nodes);
    }

    /// The members restart by themselves again, and no lock or scratch directory is left.
    #[track_caller]
    pub fn assert_released(&self, nodes: &[usize]) {
        for node in nodes.iter().map(|node| self.lab.node(*node)) {
            let policy = node.docker([
                "inspect",
                "--format={{.HostConfig.RestartPolicy.Name}}",
                "etcd",
            ]);
            assert_eq!(policy.succeed().trim(), "always");
            for entry in fs::read_dir(node.data_dir()).unwrap().flatten() {
                assert!(
                    entry.file_name().to_string_lossy().starts_with("member"),
                    "{entry:?}"
                );
            }
        }
    }

    pub fn backup(&self) -> String {
        let path = self.user.account.file("back up.db").display().to_string();
        self.lab.etcdctl_at(0).call(["snapshot", "save", &path]);
        path
    }
}
