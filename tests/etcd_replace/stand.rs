// SPDX-License-Identifier: Apache-2.0

//! A lab, the plugin, and what can be seen of both.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

pub use lab::Output;
use lab::fault::Fault;
use lab::{Lab, LabSpec, Leash, Node, PATIENCE, SharedLab, until};
use serde_json::Value;

const PLUGIN: &str = env!("CARGO_BIN_EXE_kubectl-etcd_replace");

/// For what takes its time on a busy test machine: log-ins by ssh, a look at everything.
pub const PATIENT: [&str; 2] = ["--dial-timeout=5s", "--command-timeout=15s"];

/// A lab in its healthy state, and a state folder of this test's own.
pub struct Stand {
    pub lab: SharedLab,
    pub state: tempfile::TempDir,
}

impl Stand {
    pub fn new() -> Self {
        Self::of(LabSpec::named("replace").without_api())
    }

    pub fn of(spec: LabSpec) -> Self {
        Self {
            lab: Lab::one_of(spec, 3).unwrap(),
            state: tempfile::tempdir().unwrap(),
        }
    }

    pub fn broken(fault: &str, node: usize) -> Self {
        let stand = Self::new();
        stand
            .lab
            .break_(Fault::named(fault).unwrap(), node)
            .unwrap();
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
        let mut command = lab::user_command(program, self.state.path());
        command
            .args(words)
            .env("XDG_STATE_HOME", self.state.path().join("state"))
            .env("XDG_CACHE_HOME", self.state.path().join("cache"))
            .env("XDG_CONFIG_HOME", self.state.path().join("config"));
        command
    }

    /// etcd-health with just these words.
    pub fn health(&self, words: &[&str]) -> Command {
        let health = lab::built(
            PLUGIN.as_ref(),
            "kubectl-etcd_health",
            "kubectl-etcd-health",
        );
        self.command_of(&health.unwrap(), words)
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
        let access = self.sockets();
        let mut all: Vec<&str> = words.to_vec();
        all.extend(access.iter().map(String::as_str));
        self.plain(&all)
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
        let mut command = self.command(words);
        command.args(self.sockets());
        self.start_until(&mut command, mark)
    }

    /// Starts a command and returns when the journal shows `mark`.
    pub fn start_until(&self, command: &mut Command, mark: &str) -> Running {
        let mut child = command
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let said = collect(&mut child);
        let mut child = Leash::from(child);
        let deadline = Instant::now() + 2 * PATIENCE;
        while !self.journal().contains(mark) {
            let ended = child.try_wait().unwrap();
            assert!(
                ended.is_none(),
                "it ended with {ended:?} before {mark}: {}",
                said.join().unwrap()
            );
            assert!(Instant::now() < deadline, "no {mark} in {}", self.journal());
            thread::sleep(Duration::from_millis(5));
        }
        Running { child, said }
    }

    /// All journals, one after the other.
    pub fn journal(&self) -> String {
        let runs = self.state.path().join("state/kubectl-etcd/replace");
        let Ok(folders) = fs::read_dir(runs) else {
            return String::new();
        };
        folders
            .filter_map(|folder| fs::read_to_string(folder.ok()?.path().join("journal.jsonl")).ok())
            .collect()
    }

    /// Takes the last line of the one journal away, as a machine that lost its power would.
    pub fn lose_last_journal_line(&self) -> String {
        let runs = self.state.path().join("state/kubectl-etcd/replace");
        let folder = fs::read_dir(runs).unwrap().next().unwrap().unwrap();
        let path = folder.path().join("journal.jsonl");
        let text = fs::read_to_string(&path).unwrap();
        let last = text.lines().last().unwrap().to_owned();
        fs::write(&path, &text[..text.len() - last.len() - 1]).unwrap();
        last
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
        assert_eq!(output.code, Some(0), "{output:?}");
        let report = output.json();
        let healthy = report["healthy_members"].as_array().unwrap().len();
        assert_eq!(healthy, self.lab.members().len(), "{report}");
    }

    /// The target comes back from two restarts as the same member.
    pub fn assert_survives_restarts(&self, node: usize) {
        for _ in 0..2 {
            self.lab
                .node(node)
                .docker(["restart", "etcd"])
                .ok()
                .unwrap();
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
                iptables.args(rule).ok().unwrap();
            }
        }
    }

    /// Undoes [`Stand::cut`].
    pub fn mend(&self, node: usize) {
        let iptables = self.lab.node(node).in_network(["iptables", "-w", "-F"]);
        iptables.ok().unwrap();
    }

    /// Waits until the list has this name for the member of a node.
    pub fn wait_listed_as(&self, node: usize, name: &str) {
        let url = self.lab.node(node).peer_url();
        until(
            &format!("the name \"{name}\" in the list"),
            PATIENCE,
            || {
                let members = self.lab.member_list(0).map_err(|error| error.to_string())?;
                let entry = members.iter().find(|m| m.peer_urls.contains(&url));
                match entry {
                    Some(entry) if entry.name == name => Ok(()),
                    _ => Err(format!("{members:?}")),
                }
            },
        )
        .unwrap();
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
            .ok()
            .unwrap();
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
    let text = node.docker(["inspect", container]).ok().unwrap();
    let mut list: Value = serde_json::from_str(&text).unwrap();
    list[0].take()
}

/// A plugin at work.
pub struct Running {
    child: Leash,
    said: thread::JoinHandle<String>,
}

impl Running {
    /// kill -9.
    pub fn kill(mut self) -> String {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
        self.said.join().unwrap()
    }

    /// Freezes it, as a laptop that sleeps does.
    pub fn freeze(&self) {
        self.signal("-STOP");
    }

    /// Lets it go on.
    pub fn unfreeze(&self) {
        self.signal("-CONT");
    }

    fn signal(&self, signal: &str) {
        let id = self.child.id().to_string();
        let sent = Command::new("kill").args([signal, &id]).status().unwrap();
        assert!(sent.success());
    }

    /// Waits until it has ended; returns the exit code and what was said.
    pub fn end(mut self) -> (Option<i32>, String) {
        let status = self.child.wait().unwrap();
        (status.code(), self.said.join().unwrap())
    }

    /// Ctrl-C; returns the exit code and what was said.
    pub fn interrupt(mut self) -> (Option<i32>, String) {
        self.signal("-INT");
        let status = self.child.wait().unwrap();
        (status.code(), self.said.join().unwrap())
    }
}

/// Everything that it says, once it has ended.
pub fn collect(child: &mut Child) -> thread::JoinHandle<String> {
    let stderr = child.stderr.take().unwrap();
    let mut stdout = child.stdout.take().unwrap();
    thread::spawn(move || {
        let err = thread::spawn(move || {
            BufReader::new(stderr)
                .lines()
                .map_while(Result::ok)
                .collect::<Vec<_>>()
                .join("\n")
        });
        let mut text = String::new();
        let _ = std::io::Read::read_to_string(&mut stdout, &mut text);
        text + &err.join().unwrap()
    })
}
