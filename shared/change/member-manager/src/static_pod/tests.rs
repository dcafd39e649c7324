// SPDX-License-Identifier: Apache-2.0

//! Tests the manager on an in-memory node, with the tool killed between any two changes.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use kubernetes::EtcdPod;
use node_helper::Outcome;

use super::names;
use super::node::StaticPodNode;
use super::own_api_server::ApiServers;
use super::pod_watch::PodObserver;
use crate::command_line::has_join_settings;
use crate::transport::HelperRunner;
use crate::view::Obstacle;
use crate::{JoinSettings, MemberDefinition, MemberManager as _, NodeError, WaitFor};

const OLD_MANIFEST: &str = "apiVersion: v1\nkind: Pod\nmetadata:\n  name: etcd\nspec:\n  containers:\n  \
                   - name: etcd\n    command:\n    - etcd\n    - --name=n1\n    - --data-dir=/var/lib/etcd\n    \
                   volumeMounts:\n    - mountPath: /var/lib/etcd\n      name: data\n  volumes:\n  \
                   - name: data\n    hostPath:\n      path: /var/lib/etcd\n";
const STAMP: &str = "20261122T101530Z";
const DATABASE: &str = "/var/lib/etcd/member/snap/db";

/// The node's state, which outlives the tool.
#[derive(Default)]
struct Disk {
    files: RefCell<BTreeMap<String, String>>,
    /// Whether a helper holds the database lock.
    is_database_locked: Cell<bool>,
}

impl Disk {
    fn new() -> Rc<Self> {
        let disk = Self::default();
        disk.put(&manifest_path(), OLD_MANIFEST);
        Rc::new(disk)
    }

    fn put(&self, path: &str, text: &str) {
        let mut files = self.files.borrow_mut();
        files.insert(path.to_owned(), text.to_owned());
    }

    fn names(&self) -> Vec<String> {
        self.files.borrow().keys().cloned().collect()
    }

    /// Simulates one helper command and returns its output.
    fn run(&self, args: &[&str]) -> String {
        let mut files = self.files.borrow_mut();
        let failed = |errno: i32| {
            let did = args[0];
            format!(r#"{{"did":"{did}","path":"","ok":false,"tried":"{did}","errno":{errno}}}"#)
        };
        match *args {
            ["stat", path] => {
                let kind = if path == names::MANIFEST_DIR {
                    "folder"
                } else if files.contains_key(path) {
                    "file"
                } else {
                    "absent"
                };
                format!(r#"{{"did":"stat","path":"{path}","kind":"{kind}","ok":true}}"#)
            }
            ["tree", folder, ..] => {
                let within = |path: &&String| path.starts_with(&format!("{folder}/"));
                let entry = |path| format!(r#"{{"did":"entry","path":"{path}","kind":"file"}}"#);
                let entries: Vec<String> = files.keys().filter(within).map(entry).collect();
                entries.join("\n")
            }
            ["read", path, ..] => match files.get(path) {
                Some(text) => {
                    let hex: String = text.bytes().map(|byte| format!("{byte:02x}")).collect();
                    let bytes = text.len();
                    format!(
                        "{{\"did\":\"part\",\"path\":\"{path}\",\"hex\":\"{hex}\"}}\n\
                         {{\"did\":\"read\",\"path\":\"{path}\",\"ok\":true,\"bytes\":{bytes}}}"
                    )
                }
                None => {
                    format!(r#"{{"did":"read","path":"{path}","ok":true,"bytes":0,"absent":true}}"#)
                }
            },
            ["mkdir", path] => {
                format!(r#"{{"did":"mkdir","path":"{path}","ok":true,"made":true}}"#)
            }
            ["rename", _, to] if files.contains_key(to) => failed(17),
            ["rename", from, to] => match files.remove(from) {
                Some(text) => {
                    files.insert(to.to_owned(), text);
                    format!(r#"{{"did":"rename","from":"{from}","to":"{to}","ok":true}}"#)
                }
                None => failed(2),
            },
            ["write", path, "--from", node_helper::INPUT, ..] => {
                let text = files.get(node_helper::INPUT).cloned().unwrap();
                files.insert(path.to_owned(), text);
                format!(r#"{{"did":"write","path":"{path}","ok":true,"bytes":1}}"#)
            }
            ["lock", path, "--test"] => {
                if self.is_database_locked.get() {
                    failed(11).replace("\"errno\"", "\"held_by_another\":true,\"errno\"")
                } else {
                    format!(r#"{{"did":"lock","path":"{path}","ok":true}}"#)
                }
            }
            ["holders", .., last] => {
                let found = u8::from(self.is_database_locked.get());
                if last == "--end" {
                    self.is_database_locked.set(false);
                }
                format!(r#"{{"did":"holders","ok":true,"found":{found}}}"#)
            }
            _ => panic!("{args:?}"),
        }
    }
}

/// A runner that fails after `changes_left` changes.
struct TestRunner {
    disk: Rc<Disk>,
    changes_left: Cell<usize>,
}

impl TestRunner {
    fn is_killed_at(&self, command: &[&str]) -> bool {
        let changes = ["mkdir", "rename", "write"].contains(&command[0]);
        if !changes && !command.contains(&"--end") {
            return false;
        }
        let changes_left = self.changes_left.get();
        self.changes_left.set(changes_left.saturating_sub(1));
        changes_left == 0
    }
}

#[async_trait(?Send)]
impl HelperRunner for TestRunner {
    fn description(&self) -> &str {
        "here"
    }

    async fn send(&self, command: node_helper::Command) -> Result<Vec<Outcome>, NodeError> {
        let (args, content) = (command.words(), command.input());
        if let Some(bytes) = content {
            self.disk
                .put(node_helper::INPUT, std::str::from_utf8(bytes).unwrap());
        }
        let mut output = String::new();
        for command in args.split(|word| *word == "--") {
            if self.is_killed_at(command) {
                return Err(NodeError::Stopped);
            }
            let lines = self.disk.run(command);
            output.push_str(&format!("{lines}\n"));
            if lines.contains("\"ok\":false") {
                break;
            }
        }
        Ok(node_helper::parse(&output).unwrap())
    }

    async fn program_version(&self, _: &str) -> Result<String, NodeError> {
        Ok(String::new())
    }

    async fn start_lock_holder(&self, database: &str) -> Result<Vec<Outcome>, NodeError> {
        let test = ["lock", database, "--test"];
        let output = node_helper::parse(&self.disk.run(&test)).unwrap();
        if matches!(output[..], [Outcome::Lock { .. }]) {
            self.disk.is_database_locked.set(true);
        }
        Ok(output)
    }
}

/// A kubelet that acts immediately.
struct InstantKubelet;

#[async_trait(?Send)]
impl PodObserver for InstantKubelet {
    async fn readiness(&self, _: &ApiServers, _: &str, _: WaitFor) -> Result<(), String> {
        Err("it is NotReady".to_owned())
    }

    async fn pod(&self) -> Result<Option<EtcdPod>, NodeError> {
        Ok(None)
    }

    async fn log(&self, _: u32) -> Result<Vec<String>, NodeError> {
        Ok(Vec::new())
    }

    async fn obstacle(&self, _: &ApiServers) -> Option<Obstacle> {
        None
    }
}

fn saved_definition() -> MemberDefinition {
    MemberDefinition {
        name: names::MANIFEST_FILE.to_owned(),
        ..MemberDefinition::default()
    }
}

fn manifest_path() -> String {
    names::active_manifest_path(names::MANIFEST_FILE)
}

fn node(disk: &Rc<Disk>, allowed_changes: usize) -> StaticPodNode {
    let runner = TestRunner {
        disk: Rc::clone(disk),
        changes_left: Cell::new(allowed_changes),
    };
    StaticPodNode::new("n1", Box::new(runner), Box::new(InstantKubelet), None)
}

fn join_settings() -> JoinSettings {
    JoinSettings {
        initial_cluster: "n1=https://10.0.0.1:2380,n2=https://10.0.0.2:2380".to_owned(),
        removed: Vec::new(),
    }
}

/// Stops and re-creates the member, skipping what is already done.
async fn replace(node: &StaticPodNode) -> Result<(), NodeError> {
    let join = join_settings();
    let manifests = node.manifests().await?;
    let active = manifests.active.first();
    if active.is_some_and(|(_, manifest)| has_join_settings(&manifest.config().flags, &join)) {
        return Ok(());
    }
    if !manifests.is_database_locked_by_us && manifests.staged.is_none() {
        node.stop().await?;
    }
    node.write_join_settings(&join, STAMP).await?;
    node.start(&saved_definition()).await
}

#[tokio::test]
async fn a_replacement_killed_between_any_two_changes_can_be_resumed() {
    let mut kills = 0;
    for allowed_changes in 0.. {
        let disk = Disk::new();
        disk.put(DATABASE, "data");
        if replace(&node(&disk, allowed_changes)).await.is_ok() {
            break;
        }
        kills += 1;
        replace(&node(&disk, usize::MAX)).await.unwrap();
        let manifests = node(&disk, usize::MAX).manifests().await.unwrap();
        assert!(
            manifests.obstacles.is_empty(),
            "{allowed_changes}: {:?}",
            manifests.obstacles
        );
        let (_, current) = manifests.active.first().unwrap();
        assert!(
            has_join_settings(&current.config().flags, &join_settings()),
            "{allowed_changes}"
        );
        assert!(!manifests.is_database_locked_by_us, "{allowed_changes}");
        // Only the new manifest and the backup of the old one remain.
        let backup = names::backup_manifest_path(STAMP);
        let wanted = [&backup, &manifest_path(), node_helper::INPUT, DATABASE].map(str::to_owned);
        assert_eq!(disk.names(), wanted, "{allowed_changes}");
        assert_eq!(
            disk.files.borrow()[&backup],
            OLD_MANIFEST,
            "{allowed_changes}"
        );
    }
    assert!(kills >= 6, "{kills}");
}

#[test]
fn the_manual_commands_edit_only_a_manifest_that_needs_it() {
    let (node, new) = (node(&Disk::new(), usize::MAX), &join_settings());
    let old = super::manifest::Manifest::parse(OLD_MANIFEST).unwrap();
    let joining = super::manifest_edit::edit_manifest(&old, new).unwrap();
    for (manifest, is_edited) in [(OLD_MANIFEST, true), (&joining, false)] {
        node.cache.borrow_mut().initial_manifest = Some(manifest.to_owned());
        let commands = node.manual_commands(crate::NodeStep::Recreate { new, stamp: STAMP });
        assert_eq!(
            commands.concat().contains("sed "),
            is_edited,
            "{commands:?}"
        );
    }
}

#[tokio::test]
async fn a_lock_that_a_killed_run_left_is_taken_over_at_once() {
    let disk = Disk::new();
    disk.put(DATABASE, "data");
    disk.is_database_locked.set(true);
    let began = Instant::now();
    node(&disk, usize::MAX).stop().await.unwrap();
    assert!(began.elapsed() < Duration::from_secs(10));
    assert!(disk.is_database_locked.get());
}

/// With the old settings and no data it would create a new cluster, which the API server would serve.
#[tokio::test]
async fn a_manifest_that_came_back_is_not_taken_for_the_new_one() {
    let disk = Disk::new();
    let node = node(&disk, usize::MAX);
    node.stop().await.unwrap();
    node.write_join_settings(&join_settings(), STAMP)
        .await
        .unwrap();
    disk.put(&manifest_path(), OLD_MANIFEST);
    let refused = node.start(&saved_definition()).await.unwrap_err();
    assert!(refused.to_string().contains("someone has put a manifest"));
    assert_eq!(disk.files.borrow()[&manifest_path()], OLD_MANIFEST);
}

#[tokio::test]
async fn a_node_that_has_not_recovered_is_reported() {
    let disk = Disk::new();
    let node = node(&disk, usize::MAX);
    let stop = base::stop_flag::StopFlag::default();
    stop.stop();
    assert_eq!(
        node.wait_ready(WaitFor::Node, &stop).await,
        None,
        "it has no API server"
    );
    let api_server = "kind: Pod\nmetadata: {name: api}\nspec:\n  containers:\n  - name: api\n    \
                      command: [kube-apiserver, --advertise-address=10.0.0.1]\n";
    disk.put(
        &names::active_manifest_path("kube-apiserver.yaml"),
        api_server,
    );
    let warning = node
        .wait_ready(WaitFor::Node, &stop)
        .await
        .unwrap()
        .unwrap_err();
    assert!(
        warning.contains("n1 has not recovered yet: it is NotReady"),
        "{warning}"
    );
}
