// SPDX-License-Identifier: Apache-2.0
//! What a runner provides: nodes with etcd, and a workstation with the plugins.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::ledger::Ledger;
use crate::pause::{Pause, Progress};
use crate::script::{Control, Disk, Node, Release};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Server {
    Service(Node),
    /// The etcd of [`Site::start_alone`].
    Alone(Node),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    Up,
    Down,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Keys {
    pub revision: i64,
    /// The value and the last revision of each key.
    pub values: BTreeMap<String, (String, i64)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub id: u64,
    pub name: String,
    pub peer_url: String,
    pub is_learner: bool,
}

#[derive(Clone, Debug, Default)]
pub struct Transaction {
    /// A key and the last revision that it must have, which is 0 for a new key.
    pub condition: Option<(String, i64)>,
    pub puts: Vec<(String, String)>,
    pub deletions: Vec<String>,
}

/// A request that passes through the log.
#[derive(Clone, Debug)]
pub enum Change {
    Write(Transaction),
    Compact(i64),
    ListAlarms,
    GrantAndRevokeLease,
    AddVoter(Node),
    AddLearner(Node),
    Remove(u64),
}

/// Both streams of a command, as a terminal shows them, and its exit code.
#[derive(Clone, Debug, Default)]
pub struct Output {
    pub text: String,
    pub code: i32,
}

pub trait Site {
    /// Where this process finds the member's data directory.
    fn data_dir(&self, node: Node) -> PathBuf;
    /// A directory for copies of the member's files, in which the plugins do not look.
    fn copy_dir(&self, node: Node) -> PathBuf;
    /// The operator's home directory, in which commands run.
    fn home(&self) -> PathBuf;
    /// The flags with which the plugins reach every node.
    fn access(&self) -> String;
    fn member_name(&self, node: Node) -> String;
    fn peer_url(&self, node: Node) -> String;

    fn sleep(&mut self, time: Duration);
    /// Does not wait until a member that it starts is ready.
    fn control(&mut self, node: Node, control: Control);
    fn set_link(&mut self, node: Node, link: Link);
    /// Sets a variable such as `ETCD_NAME` for the member's next start, or removes it if the value is empty.
    fn set(&mut self, node: Node, variable: &str, value: &str);
    fn cut_power(&mut self, node: Node);
    /// Installs another release for the member's next start.
    fn install(&mut self, node: Node, release: Release);
    fn inject(&mut self, _: Node, fault: &str) -> Result<(), String> {
        Err(format!("this site lacks the fault {fault}"))
    }
    fn set_disk(&mut self, _: Node, _: Disk) -> Result<(), String> {
        Err("this site cannot fill a disk".to_owned())
    }
    /// What a run has added or disabled outside the data directory, and has to undo before it ends.
    fn leftovers(&mut self, node: Node) -> Vec<String>;
    /// Whether an etcd has the node's files open.
    fn is_running(&mut self, node: Node) -> bool;
    /// Called before and after the script reads or changes the files of nodes.
    fn sync_files(&mut self) {}

    /// Runs `snapshot restore` for a cluster of these nodes. `directory` is a new one in the data directory.
    fn restore(&mut self, node: Node, nodes: &[Node], snapshot: &Path, directory: &str);
    /// Runs etcd on the node's files with `--force-new-cluster`, where no peer reaches it.
    fn start_alone(&mut self, node: Node);
    fn stop_alone(&mut self, node: Node);

    /// Reads all keys with a quorum.
    fn read(&mut self, server: Server) -> Result<Keys, String>;
    /// Reads all keys that this member has, without asking another.
    fn read_own(&mut self, node: Node) -> Result<Keys, String>;
    fn members(&mut self, node: Node) -> Result<Vec<Member>, String>;
    fn change(&mut self, server: Server, change: &Change) -> Result<(), String>;
    fn save_snapshot(&mut self, node: Node, path: &Path) -> Result<(), String>;
    /// Keeps creating the keys of [`Ledger::next_in_background`], through any member that accepts them.
    fn start_writer(&mut self, ledger: &Ledger);
    fn stop_writer(&mut self);

    /// A command pauses at most once.
    fn run(&mut self, command: &str, pause: &Pause) -> Progress;
    fn continue_paused(&mut self) -> Output;
    fn kill_paused(&mut self);
    /// The paused command gets this signal when it continues.
    fn press_ctrl_c(&mut self);
    /// Ends the ssh connections of the paused command.
    fn drop_ssh(&mut self);
}

/// The directories of the runs of `kubectl etcd-replace`, oldest first.
pub fn runs(home: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(home.join(".local/state/kubectl-etcd/replace"));
    let entries = entries.into_iter().flatten().flatten();
    let mut paths = Vec::from_iter(entries.map(|entry| entry.path()));
    paths.sort();
    paths
}

/// The files below a path. Links are not followed.
pub fn files_below(path: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = walkdir::WalkDir::new(path).into_iter().flatten();
    let files = entries.filter(|entry| entry.file_type().is_file());
    files.map(walkdir::DirEntry::into_path)
}

/// Sets a variable in an environment file, or removes it if the value is empty.
pub fn set_in_file(path: &Path, variable: &str, value: &str) {
    let mut text = String::new();
    for line in std::fs::read_to_string(path).unwrap().lines() {
        if line.split('=').next() != Some(variable) {
            text += &format!("{line}\n");
        }
    }
    if !value.is_empty() {
        text += &format!("{variable}={value}\n");
    }
    std::fs::write(path, text).unwrap();
}
