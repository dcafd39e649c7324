// SPDX-License-Identifier: Apache-2.0
//! What a runner provides: nodes with etcd as a systemd service, and a workstation with the plugins.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::ledger::Ledger;
use crate::script::{Control, Node};

pub const DATA_DIR: &str = "/var/lib/etcd";
pub const SETTINGS_FILE: &str = "/etc/etcd/etcd.env";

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
    /// Where this process finds a file of a node.
    fn path(&self, node: Node, path: &str) -> PathBuf;
    /// The operator's home directory, in which commands run.
    fn home(&self) -> PathBuf;
    fn peer_url(&self, node: Node) -> String;

    fn sleep(&mut self, time: Duration);
    /// Does not wait until a member that it starts is ready.
    fn control(&mut self, node: Node, control: Control);
    fn set_link(&mut self, node: Node, link: Link);
    /// Whether an etcd has the node's files open.
    fn is_running(&mut self, node: Node) -> bool;
    /// Called before and after the script reads or changes the files of nodes.
    fn sync_files(&mut self) {}

    /// Runs `snapshot restore` for a cluster of these nodes. `directory` does not exist.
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

    /// Runs a command. Returns `None` if it has written `pause_at` to a journal, and is paused.
    fn run(&mut self, command: &str, pause_at: Option<&str>) -> Option<Output>;
    fn continue_paused(&mut self) -> Output;
    fn kill_paused(&mut self);
}

/// The directories of the runs of `kubectl etcd-replace`.
pub fn runs(home: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(home.join(".local/state/kubectl-etcd/replace"));
    let entries = entries.into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).collect()
}

/// The files below a path. Links are not followed.
pub fn files_below(path: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = walkdir::WalkDir::new(path).into_iter().flatten();
    let files = entries.filter(|entry| entry.file_type().is_file());
    files.map(walkdir::DirEntry::into_path)
}

/// How often the journals have this text.
pub fn count_in_journals(home: &Path, mark: &str) -> usize {
    let mut count = 0;
    for path in files_below(&home.join(".local/state/kubectl-etcd/replace")) {
        if path.ends_with("journal.jsonl") {
            let text = std::fs::read_to_string(path).unwrap_or_default();
            count += text.matches(mark).count();
        }
    }
    count
}
