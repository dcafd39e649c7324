// SPDX-License-Identifier: Apache-2.0

//! A lab, the plugin, and what can be seen of both.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use lab::{Lab, LabSpec, Node, Output, PATIENCE, Running, SharedLab, User, eventually};
use serde_json::Value;

pub const PLUGIN: &str = lab::program!("kubectl-etcd_replace");

/// For what takes its time on a busy test machine: log-ins by ssh, a look at everything.
pub const PATIENT: [&str; 2] = ["--dial-timeout=5s", "--command-timeout=15s"];

/// A lab in its healthy state, and a state folder of this test's own.
pub struct Stand {
    pub lab: SharedLab,
    pub user: User,
}

impl Stand {
    pub fn new() -> Self {
        Self::of(LabSpec::named("replace").without_api())
    }

    pub fn of(spec: LabSpec) -> Self {
        Self {
            lab: Lab::one_of(spec, 3).unwrap(),
            user: new_user(),
        }
    }

    pub fn broken(fault: &str, node: usize) -> Self {
        let stand = Self::new();
        stand.lab.inject(fault, node);
        stand
    }

    /// `--docker-host` for every node, over its socket.
    pub fn sockets(&self) -> Vec<String> {
        self.lab.docker_flags()
    }

    pub fn command(&self, words: &[&str]) -> Command {
        self.command_of(Path::new(PLUGIN), words)
    }

    fn command_of(&self, program: &Path, words: &[&str]) -> Command {
        let mut command = self.user.command(program);
        command.args(words);
        command
    }

    /// etcd-health with just these words.
    pub fn health(&self, words: &[&str]) -> Command {
        self.command_of(lab::health_binary(), words)
    }

    /// Runs etcd-health with access through the sockets and JSON output.
    pub fn diagnose(&self, words: &[&str]) -> Output {
        Output::of(
            self.health(words)
                .arg("--output=json")
                .args(self.sockets())
                .args(PATIENT),
        )
    }

    /// Runs the plugin with access through the sockets.
    pub fn replace(&self, words: &[&str]) -> Output {
        Output::of(self.command(words).args(self.sockets()))
    }

    /// Runs the plugin with just these words.
    pub fn plain(&self, words: &[&str]) -> Output {
        Output::of(&mut self.command(words))
    }

    /// The plugin with access through ssh to the nodes.
    pub fn over_ssh(&self, words: &[&str]) -> Command {
        let mut command = self.command(words);
        for node in self.lab.members() {
            let host = format!("{}={}", node.name, node.ssh_host());
            command.args(["--docker-host", &host]);
        }
        let path = std::env::var("PATH").unwrap();
        let wrapper = self.lab.ssh().wrapper_folder;
        command.args(PATIENT);
        command.env("PATH", format!("{}:{path}", wrapper.display()));
        command
    }

    /// Starts the plugin and returns when the journal shows `mark`.
    pub fn run_until(&self, words: &[&str], mark: &str) -> Running {
        self.start_until(self.command(words).args(self.sockets()), mark)
    }

    /// Starts a command and returns when the journal shows `mark`.
    pub fn start_until(&self, command: &mut Command, mark: &str) -> Running {
        Running::start(command).until(mark, || self.user.count(mark) > 0)
    }

    pub fn name(&self, node: usize) -> String {
        self.lab.node(node).name.clone()
    }

    /// Every member answers and is listed, and all hold the same data.
    pub fn assert_whole(&self) {
        self.lab.assert_consistent();
    }

    /// etcd-health exits with 0; a slow disk of the test machine is no news.
    pub fn assert_well(&self) {
        let output = self.diagnose(&["--fail-on=degraded"]);
        output.assert_exit(0, &[]);
        let report = output.json();
        let healthy = report["healthy_members"].as_array().unwrap().len();
        assert_eq!(healthy, self.lab.members().len(), "{report}");
    }

    /// The target comes back from two restarts as the same member.
    pub fn assert_survives_restarts(&self, node: usize) {
        for _ in 0..2 {
            self.lab.node(node).docker(["restart", "etcd"]).succeed();
            self.lab.wait_healthy(PATIENCE).unwrap();
        }
        self.assert_whole();
    }

    /// Nothing of raft comes to a node or goes from it any more.
    pub fn cut(&self, node: usize) {
        for chain in ["INPUT", "OUTPUT"] {
            for side in ["--dport", "--sport"] {
                let rule = ["-A", chain, "-p", "tcp", side, "2380", "-j", "DROP"];
                let iptables = self.lab.node(node).in_network(["iptables", "-w"]);
                iptables.args(rule).succeed();
            }
        }
    }

    /// Undoes [`Stand::cut`].
    pub fn mend(&self, node: usize) {
        let iptables = self.lab.node(node).in_network(["iptables", "-w", "-F"]);
        iptables.succeed();
    }

    /// Waits until the list has this name for the member of a node.
    pub fn wait_listed_as(&self, node: usize, name: &str) {
        let url = self.lab.node(node).peer_url();
        eventually(&format!("the name \"{name}\" in the list"), || {
            let members = self.lab.member_list(0).map_err(|error| error.to_string())?;
            let entry = members.iter().find(|m| m.peer_urls.contains(&url));
            match entry {
                Some(entry) if entry.name == name => Ok(()),
                _ => Err(format!("{members:?}")),
            }
        });
    }

    pub fn inspect(&self, node: usize, container: &str) -> Value {
        inspect(self.lab.node(node), container)
    }

    /// Names of the containers of a node, sorted.
    pub fn containers(&self, node: usize) -> Vec<String> {
        let all = self
            .lab
            .node(node)
            .docker(["ps", "--all", "--format", "{{.Names}}"])
            .succeed();
        let mut names: Vec<String> = all.lines().map(str::to_owned).collect();
        names.sort();
        names
    }

    /// What must be the same after a refusal: the member list, the containers with what was asked
    /// of them, and the files of a node whose etcd does not run.
    pub fn picture(&self, asked: usize, target: usize) -> Picture {
        let list = self.lab.etcdctl_on([self.lab.node(asked)]);
        let list = list.args(["member", "list"]).done().unwrap();
        let mut containers = BTreeMap::new();
        for node in 0..self.lab.members().len() {
            for name in self.containers(node) {
                let inspect = self.inspect(node, &name);
                containers.insert(
                    format!("{node} {name}"),
                    format!(
                        "{} {} {} {}",
                        inspect["Id"],
                        inspect["Config"],
                        inspect["HostConfig"],
                        inspect["State"]["Paused"]
                    ),
                );
            }
        }
        Picture {
            members: list.stdout,
            containers,
            files: files(&self.lab.node(target).data_dir()),
        }
    }
}

/// A user whose XDG directories are not the default ones.
pub fn new_user() -> User {
    let user = User::default();
    let [state, cache, config] = ["state", "cache", "config"].map(|name| user.file(name));
    user.env("XDG_STATE_HOME", state)
        .env("XDG_CACHE_HOME", cache)
        .env("XDG_CONFIG_HOME", config)
}

/// See [`Stand::picture`].
#[derive(Debug, PartialEq, Eq)]
pub struct Picture {
    pub members: String,
    pub containers: BTreeMap<String, String>,
    pub files: Vec<String>,
}

/// Inode, owner, mode and path of every file and folder: what a rename, a copy, or a new file
/// would change, and an etcd that goes on crash-looping does not.
pub fn files(folder: &Path) -> Vec<String> {
    fn walk(folder: &Path, found: &mut Vec<String>) {
        let Ok(entries) = fs::read_dir(folder) else {
            return;
        };
        let mut entries: Vec<PathBuf> = entries.filter_map(|e| Some(e.ok()?.path())).collect();
        entries.sort();
        for path in entries {
            let Ok(facts) = fs::symlink_metadata(&path) else {
                continue;
            };
            // etcd preallocates the next segment under this name at any time, and at each start it
            // tries whether it may write.
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            if name.ends_with(".tmp") || name == ".touch" {
                continue;
            }
            found.push(format!(
                "{} {} {} {:o} {}",
                facts.ino(),
                facts.uid(),
                facts.gid(),
                facts.mode(),
                path.display()
            ));
            if facts.is_dir() {
                walk(&path, found);
            }
        }
    }
    let mut found = Vec::new();
    walk(folder, &mut found);
    found
}

pub fn inspect(node: &Node, container: &str) -> Value {
    let text = node.docker(["inspect", container]).succeed();
    let mut list: Value = serde_json::from_str(&text).unwrap();
    list[0].take()
}
